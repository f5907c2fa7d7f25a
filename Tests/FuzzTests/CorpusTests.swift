import Foundation
import TestKit
import Testing

/// Replays the inputs from which scripts/fuzz starts. A target that finds a fault traps.
@Suite(.timeLimit(.minutes(5)))
struct CorpusTests {
  @Test(arguments: FuzzTarget.allCases)
  func `a target accepts its corpus and survives mutations`(target: FuzzTarget) throws {
    let directory = URL(fileURLWithPath: #filePath).deletingLastPathComponent().appendingPathComponent("Corpus")
    let files = try FileManager.default.contentsOfDirectory(atPath: directory.path).sorted()
    let inputs = try files.map { [UInt8](try Data(contentsOf: directory.appendingPathComponent($0))) }
      .filter { $0.first.map(FuzzTarget.init) == target }.map { Array($0.dropFirst()) }
    #expect(!inputs.isEmpty)
    for input in inputs { #expect(target.read(input), "\(String(decoding: input, as: UTF8.self))") }
    var random = TestSeed.generator("\(target)")
    for input in inputs where !input.isEmpty {
      for _ in 0..<200 { target.read(mutated(input, &random)) }
    }
  }

  @Test func `the fuzzer builds the same targets`() throws {
    let tests = URL(fileURLWithPath: #filePath).deletingLastPathComponent().path
    let linked = try FileManager.default.contentsOfDirectory(
      atPath: "\(tests)/../../Fuzz/Sources/fuzz-decoders/Targets")
    #expect(try linked.sorted() == FileManager.default.contentsOfDirectory(atPath: "\(tests)/Targets").sorted())
  }

  private func mutated(_ input: [UInt8], _ random: inout SplitMix) -> [UInt8] {
    var bytes = input
    let index = Int.random(in: bytes.indices, using: &random)
    switch Int.random(in: 0..<4, using: &random) {
    case 0: bytes[index] = UInt8.random(in: 0...255, using: &random)
    case 1: bytes.remove(at: index)
    case 2: bytes.removeSubrange(index...)
    default: bytes.insert(contentsOf: repeatElement(bytes[index], count: 16), at: index)
    }
    return bytes
  }
}
