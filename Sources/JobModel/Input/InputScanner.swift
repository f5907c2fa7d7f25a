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

  /// Consumes the longest run of `characters`.
  mutating func run(of characters: String) -> String {
    let run = rest.prefix(while: characters.utf8.contains)
    rest.removeFirst(run.count)
    return String(decoding: run, as: UTF8.self)
  }

  mutating func skipSpaces() { _ = run(of: " \t") }

  /// Consumes a decimal number; returns `nil` if it has too few digits.
  mutating func number(digits: ClosedRange<Int>) -> Int64? {
    var (value, count): (Int64, Int) = (0, 0)
    while count < digits.upperBound, let digit = takeDigit() { (value, count) = (value * 10 + digit, count + 1) }
    return digits.contains(count) ? value : nil
  }

  /// Consumes the digits after a decimal point, and returns the first three as thousandths; `nil` if there is none.
  mutating func thousandths() -> Int64? {
    guard let first = takeDigit() else { return nil }
    var (value, scale): (Int64, Int64) = (first * 100, 10)
    while let digit = takeDigit() { (value, scale) = (value + digit * scale, scale / 10) }
    return value
  }

  private mutating func takeDigit() -> Int64? {
    guard let byte = rest.first, (0x30...0x39).contains(byte) else { return nil }
    rest.removeFirst()
    return Int64(byte - 0x30)
  }
}
