import ExactText
import Foundation
import Gossip
import TLS
import Testing

@testable import Cluster
@testable import Wire

final class RecordFileTests {
  private let directory = FileManager.default.temporaryDirectory.appendingPathComponent(UUID().uuidString)
  private var file: RecordFile { RecordFile(path: "\(directory.path)/records") }

  init() throws { try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true) }
  deinit { try? FileManager.default.removeItem(at: directory) }

  private func record(_ name: ExactText, version: UInt64 = 1, bytes: Int = 3) -> Record {
    Record(
      kind: RecordKind(rawValue: 200), name: name, version: version, author: MemberName("a"),
      body: [UInt8](repeating: 7, count: bytes))
  }

  private func put(_ bytes: [UInt8], at path: String) throws { try Data(bytes).write(to: URL(filePath: path)) }

  @Test func `a crash at any byte of an append leaves all of the batch or none`() throws {
    let (old, batch) = ([record("a"), record("b")], [record("b", version: 2), record("c")])
    let extent = try file.write(old)
    let before = try #require(try file.contents())
    _ = try file.append(batch, after: extent)
    #expect(try file.read() == [old[0]] + batch)
    let block = try #require(try file.contents()).dropFirst(before.count)
    for count in 1...block.count {
      for tail in [Array(block.prefix(count)), [UInt8](repeating: 0, count: count)] {
        try put(before + tail, at: file.path)
        #expect(try file.read() == old)
      }
    }
    #expect(throws: (any Error).self) { try self.file.append(batch, after: extent) }
  }

  @Test func `bodies on both sides of the two-byte length survive`() throws {
    let records = [Record.maximumLargeBodyBytes, 65_534, 65_535, 65_536].map { record(ExactText("r\($0)"), bytes: $0) }
    try file.write(records)
    #expect(try file.read() == records)
    #expect(Record.batches(Array(repeating: records[0], count: 9)).map(\.count) == [8, 1])
  }

  @Test func `format 1 is read whole or not at all, and the first write replaces it`() throws {
    func sealed(_ head: String, _ rest: [UInt8]) -> [UInt8] {
      let bytes = Array("hero-supervisor records \(head)\n".utf8) + rest
      return bytes + SHA256.digest(bytes)
    }
    let (small, large) = (record("a"), record("b", bytes: 32_768))
    let parts = "\(file.path).d"
    try put(sealed("1 with records.d", ["part"].wireBytes + Record.encoded([small])), at: file.path)
    #expect(throws: RecordsUnreadable.self) { try self.file.read() }
    try FileManager.default.createDirectory(atPath: parts, withIntermediateDirectories: true)
    try put([1, 2, 3], at: "\(parts)/part")
    #expect(throws: RecordsUnreadable.self) { try self.file.read() }
    try put(sealed("1", Record.encoded([large])), at: "\(parts)/part")
    try file.write(try file.read())
    #expect(try file.read() == [small, large])
    #expect(try FileManager.default.contentsOfDirectory(atPath: directory.path) == ["records"])
  }

  @Test func `a snapshot deletes the copy of format 1 that an earlier release has left`() throws {
    try file.write([record("a")])
    try FileManager.default.createDirectory(atPath: "\(file.path).d", withIntermediateDirectories: true)
    for name in ["records.v1", "records.d/part"] { try put([1], at: "\(directory.path)/\(name)") }
    try file.write(try file.read())
    #expect(try file.read() == [record("a")])
    #expect(try FileManager.default.contentsOfDirectory(atPath: directory.path) == ["records"])
  }
}
