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

  @Test func `the catalog imports no API, registry, queue or execution code`() throws {
    try expect("Catalog", lacks: ["SupervisorAPI", "Supervisor", "Runners", "Queueing", "Execution", "HTTPServer"])
  }

  @Test func `each target imports only those in its own row of the architecture page or below`() throws {
    let page = try String(contentsOfFile: "\(root)/docs/internals/architecture.md", encoding: .utf8)
    let table = try #require(page.components(separatedBy: "\n## ").first { $0.hasPrefix("Targets") })
    let rows = table.split(separator: "\n").filter { $0.hasPrefix("| `") }.map { row in
      row.split(separator: "|")[0].matches(of: /`(.+?)`/).map { String($0.1) }
    }
    let targets = try FileManager.default.contentsOfDirectory(atPath: "\(root)/Sources").filter { $0 != "C" }
    #expect(rows.joined().sorted() == targets.sorted())
    for (index, row) in rows.enumerated() {
      for target in row { try expect(target, lacks: Array(rows[..<index].joined())) }
    }
  }

  @Test func `deployments and maintenance do not import each other`() throws {
    try expect("Deployments", lacks: ["Maintenance"])
    try expect("Maintenance", lacks: ["Deployments"])
  }

  @Test func `alerts know no node, and jobs no cluster`() throws {
    try expect("Alerts", lacks: ["Node", "NodeSettings"])
    try expect("JobModel", lacks: ["Cluster"])
  }

  private var root: String { URL(fileURLWithPath: #filePath).deletingLastPathComponent().path + "/../.." }

  private func expect(_ target: String, lacks forbidden: [String]) throws {
    let folder = "\(root)/Sources/\(target)"
    let files = try FileManager.default.subpathsOfDirectory(atPath: folder).filter { $0.hasSuffix(".swift") }
    #expect(!files.isEmpty)
    for file in files {
      let lines = try Data(contentsOf: URL(fileURLWithPath: "\(folder)/\(file)")).prefix(2000).split(separator: 10)
      let imported = lines.map { String(decoding: $0, as: UTF8.self).split(separator: " ").suffix(2) }
        .filter { $0.first == "import" }.compactMap(\.last)
      #expect(forbidden.filter { imported.contains($0[...]) } == [], "\(target)/\(file)")
    }
  }
}
