// simdjson decides what is JSON, libjansson says why something is not: they must not disagree.

import CJansson
import Glibc
import JSON
import TestKit
import Testing

@Suite("JSON by two libraries", .timeLimit(.minutes(5)))
struct TwoParsersTests {
  @Test("both accept the same texts, and read the same values from them", arguments: [1, 2, 3, 4] as [UInt64])
  func agreement(seed: UInt64) throws {
    var random = SplitMix(seed: seed, stream: "texts")
    var accepted = 0
    for _ in 0..<20_000 {
      let text = Self.text(&random)
      let expected = Self.read(text)
      defer { expected.map { json_decref($0) } }
      let value = try? JSON.parse(text)
      let comment: Comment = "seed \(seed): \(String(decoding: text, as: UTF8.self)) \(text)"
      #expect((value == nil) == (expected == nil), comment)
      guard let value, let expected else { continue }
      accepted += 1
      var bytes: [UInt8] = []
      value.write(into: &bytes)
      let written = try #require(Self.read(bytes), comment)
      #expect(json_equal(written, expected) == 1, comment)
      json_decref(written)
    }
    #expect(accepted > 2000)
  }

  private static func read(_ text: [UInt8]) -> UnsafeMutablePointer<json_t>? {
    // It reads over a zero byte that follows a number.
    guard !text.contains(0) else { return nil }
    return text.withUnsafeBytes {
      json_loadb(
        $0.baseAddress, $0.count, Int(JSON_REJECT_DUPLICATES | JSON_DECODE_ANY | JSON_ALLOW_NUL), nil)
    }
  }

  private static let scalars = [
    "null", "true", "false", "0", "-0", "-1", "12", "9223372036854775807", "-9223372036854775808",
    "9223372036854775808", "18446744073709551616", "0.5", "-0.0", "1e2", "1E-7", "1e308", "1e309", "1e-400",
    "4.9e-324", "2.2250738585072011e-308", "0.1234567890123456789012345678901234567890", "01", "1.", "-", "tru",
    #""""#, #""a""#, #""é\n""#, #""\u0000""#, #""\ud83d\ude00""#, #""\ud83d""#, #""\ude00x""#, #""\/\b\f\r\t\"\\""#,
    "\"\t\"", "\"\u{7F}\u{2028}\"",
  ]
  private static let keys = [#""a""#, #""b""#, #""\u0061""#, #""""#, #""é""#, #""e\u0301""#, #""\u0000""#, "a"]

  /// A value, often with something wrong in it.
  private static func text(_ random: inout SplitMix) -> [UInt8] {
    var bytes = Array(value(depth: 0, &random).utf8)
    guard Int.random(in: 0..<3, using: &random) == 0 else { return bytes }
    let place = Int.random(in: 0..<bytes.count, using: &random)
    switch Int.random(in: 0..<3, using: &random) {
    case 0: bytes.remove(at: place)
    case 1: bytes[place] = UInt8.random(in: 0...255, using: &random)
    default: bytes.insert(Array(" \t\n\r,:[]{}\"\\0e.-+x".utf8).randomElement(using: &random)!, at: place)
    }
    return bytes.isEmpty ? [0x20] : bytes
  }

  private static func value(depth: Int, _ random: inout SplitMix) -> String {
    let blank = ["", "", "", " ", "\n", "\t\r"].randomElement(using: &random)!
    let parts = 0..<Int.random(in: 0...3, using: &random)
    switch depth > 3 ? 0 : Int.random(in: 0..<4, using: &random) {
    case 2: return "[\(blank)" + parts.map { _ in value(depth: depth + 1, &random) }.joined(separator: ",") + "]"
    case 3:
      // Some objects have so many members that their keys are sorted.
      let count = Int.random(in: 0..<20, using: &random) == 0 ? 30 : parts.count
      let members = (0..<count).map { number in
        let key = count < 30 ? keys.randomElement(using: &random)! : "\"\(Int.random(in: 0..<400, using: &random))\""
        return "\(key)\(blank):\(value(depth: depth + (count < 30 ? 1 : 4), &random))"
      }
      return "{" + members.joined(separator: "\(blank),") + "}"
    default: return blank + scalars.randomElement(using: &random)! + blank
    }
  }
}
