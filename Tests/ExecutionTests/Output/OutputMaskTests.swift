import Testing

@testable import Execution

@Suite("Masking of secrets")
struct OutputMaskTests {
  private func masked(_ text: String, _ secrets: [String], chunkSize: Int) -> String {
    var mask = OutputMask(MaskPatterns(secrets: secrets))
    let bytes = Array(text.utf8)
    var output: [UInt8] = []
    for start in stride(from: 0, to: bytes.count, by: chunkSize) {
      output += bytes[start...].prefix(chunkSize).withUnsafeBytes { mask.pass($0) }
    }
    return String(decoding: output + mask.finish(), as: UTF8.self)
  }

  /// Compares every secret at every position.
  private func reference(_ text: String, _ secrets: [String]) -> String {
    let bytes = Array(text.utf8)
    var (output, covered) = ([UInt8](), 0)
    for index in bytes.indices {
      let length = secrets.map(\.utf8).filter { bytes[index...].starts(with: $0) }.map(\.count).max() ?? 0
      if index >= covered { output += length > 0 ? Array("***".utf8) : [bytes[index]] }
      covered = max(covered, index + length)
    }
    return String(decoding: output, as: UTF8.self)
  }

  @Test("nested, overlapping and adjacent secrets are masked in every short text, in chunks of any size")
  func exhaustive() {
    for secrets in [["0"], ["00"], ["0101"], ["001", "100"], ["01", "00110"], ["0", "011", "1110"], ["1", "01010"]] {
      for number in 256..<512 {
        let text = String(String(number, radix: 2).dropFirst())
        let expected = reference(text, secrets)
        for size in [1, 3, 8] { #expect(masked(text, secrets, chunkSize: size) == expected, "\(text) \(secrets)") }
      }
    }
  }

  @Test("a mask that is kept at any position gives the same output")
  func kept() {
    let cases = [
      ("0011000110011", ["01", "00110"]), ("1010101", ["1", "01010"]),
      ("<a long line\nab\ncd>", ["a long line\nab\ncd"]), ("<sword\u{1B}[1mfish>", ["swordfish", "sword"]),
    ]
    for (text, secrets) in cases {
      let (bytes, patterns) = (Array(text.utf8), MaskPatterns(secrets: secrets))
      for cut in bytes.indices {
        var (old, new) = (OutputMask(patterns), OutputMask(patterns))
        var output = bytes[..<cut].withUnsafeBytes { old.pass($0) }
        output += new.resume(old.kept)
        output += bytes[cut...].withUnsafeBytes { new.pass($0) }
        output += new.finish()
        #expect(String(decoding: output, as: UTF8.self) == masked(text, secrets, chunkSize: 1), "\(text) at \(cut)")
      }
    }
  }

  @Test("a value is masked without its white space, and line by line")
  func lines() {
    let secret = "{\r\n  first-line\r\n  sécond-line\r\n}\n"
    #expect(masked(secret, [secret], chunkSize: 1) == "***\n")
    #expect(masked("{ first-line sécond-line }", [secret], chunkSize: 1) == "{ *** *** }")
  }

  @Test("colours do not hide a secret, in chunks of any size")
  func colours() {
    let text = "^[1mhun^(B^[mter^[01;31m2^[0m hunt^[Ked ^[hunter2".replacing("^", with: "\u{1B}")
    let expected = "^[1m***^[0m hunt^[Ked ^[***".replacing("^", with: "\u{1B}")
    for size in 1...text.utf8.count { #expect(masked(text, ["hunter2"], chunkSize: size) == expected) }
  }

  @Test("only what may begin a secret is held back")
  func holding() {
    var mask = OutputMask(MaskPatterns(secrets: ["hunter2"]))
    let passed = Array("a hunt".utf8).withUnsafeBytes { mask.pass($0) }
    let rest = mask.finish()
    #expect(passed == Array("a ".utf8) && rest == Array("hunt".utf8))
  }
}
