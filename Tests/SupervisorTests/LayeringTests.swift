import Foundation
import Testing

/// SwiftPM lets a target import any module that happens to be built before it, declared or not.
struct LayeringTests {
  @Test(arguments: ["Queueing", "Execution", "JobStoreSupport", "SQLiteJobStore", "PostgresJobStore"])
  func `queues, execution and stores import neither each other nor the cluster`(target: String) throws {
    var forbidden = ["Queueing", "Execution", "SQLiteJobStore", "PostgresJobStore", "Cluster", "Runners", "Supervisor"]
    if !target.contains("Store") { forbidden += ["JobStoreSupport", "Gossip"] }
    try expect(target, lacks: forbidden)
  }

  @Test func `the writers imports no API, registry, queue or execution code`() throws {
    try expect("Catalog", lacks: ["SupervisorAPI", "Supervisor", "Runners", "Queueing", "Execution", "HTTPServer"])
  }

  @Test func `each layer of a node imports only those below it`() throws {
    let layers = [
      "Runners", "Placement", "Services", "Hosting", "Registry", "Scheduling", "Supervisor", "SupervisorAPI",
    ]
    for (index, layer) in layers.dropLast().enumerated() { try expect(layer, lacks: Array(layers[(index + 1)...])) }
    try expect("Alerts", lacks: ["Node", "NodeSettings"])
    try expect("JobModel", lacks: ["Cluster"])
  }

  private func expect(_ target: String, lacks forbidden: [String]) throws {
    let folder = URL(fileURLWithPath: #filePath).deletingLastPathComponent().path + "/../../Sources/\(target)"
    let files = try FileManager.default.subpathsOfDirectory(atPath: folder).filter { $0.hasSuffix(".swift") }
    #expect(!files.isEmpty)
    for file in files {
      let head = try String(contentsOfFile: "\(folder)/\(file)", encoding: .utf8).prefix(500)
      #expect(forbidden.filter { head.contains("import \($0)\n") } == [], "\(file)")
    }
  }
}
