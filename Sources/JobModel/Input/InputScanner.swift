import ExactText

/// Text that is not a valid value of its kind.
package struct InvalidInput: Error, Hashable, Sendable {
  /// Completes "expected …". The caller adds the name of the flag or field.
  package let expected: String
}

/// Reads ASCII tokens from the front of a text, ignoring case and the whitespace around the text.
struct InputScanner {
  private var rest: ArraySlice<UInt8>

  init(_ text: String) {
    rest = trimmed(text).utf8.map { (0x41...0x5A).contains($0) ? $0 | 0x20 : $0 }[...]
  }

  var isAtEnd: Bool { rest.isEmpty }

  /// Consumes `word`, which is in lowercase, if it comes next.
  mutating func take(_ word: String) -> Bool {
    guard rest.starts(with: word.utf8) else { return false }
    rest.removeFirst(word.utf8.count)
    return true
  }

  /// Consumes the longest run of `characters`, up to `limit` of them.
  mutating func run(of characters: String, limit: Int = .max) -> String {
    let run = rest.prefix(limit).prefix(while: characters.utf8.contains)
    rest.removeFirst(run.count)
    return String(decoding: run, as: UTF8.self)
  }

  mutating func skipSpaces() { _ = run(of: " \t") }

  /// Consumes a decimal number; returns `nil` if it has too few digits.
  mutating func number(digits: ClosedRange<Int>) -> Int64? {
    let text = run(of: "0123456789", limit: digits.upperBound)
    return digits.contains(text.utf8.count) ? Int64(text) : nil
  }
}
