import ExactText
import Foundation
import Gossip
import Testing

@testable import Cluster

struct LargeRecordTests {
  private func record(_ name: ExactText, bytes: Int) -> Record {
    Record(
      kind: RecordKind(rawValue: 200), name: name, version: 1, author: MemberName("a"),
      body: [UInt8](repeating: 7, count: bytes))
  }

  @Test func `a push-pull transfers only the large records that differ`() throws {
    let (both, mine, theirs) = (record("b", bytes: 2000), record("m", bytes: 2000), record("t", bytes: 2000))
    let (own, peer) = (LargeRecordSync([both, mine]), LargeRecordSync([both, theirs, record("small", bytes: 1024)]))
    let response = try LargeRecordSync.Response(wireBytes: peer.response(to: own.ids).wireBytes)
    #expect(response.records == [theirs] && own.records(response.wanted) == [mine])
  }

  @Test func `a damaged or missing part is an error, and deleting the main file clears all`() throws {
    let directory = FileManager.default.temporaryDirectory.appendingPathComponent(UUID().uuidString)
    try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(at: directory) }
    let file = RecordFile(path: "\(directory.path)/records")
    let records = [record("small", bytes: 1024), record("large", bytes: Record.maximumLargeBodyBytes)]
    let part = "\(file.path).d/\(try #require(records[1].largeID))"
    try file.write(records)
    try "damage".write(toFile: part, atomically: false, encoding: .utf8)
    #expect(throws: RecordsUnreadable.self) { try file.read() }
    try FileManager.default.removeItem(atPath: file.path)
    #expect(try file.read().isEmpty)
    try file.write(records)
    #expect(try file.read() == records)
    try FileManager.default.removeItem(atPath: part)
    #expect(throws: RecordsUnreadable.self) { try file.read() }
  }
}
