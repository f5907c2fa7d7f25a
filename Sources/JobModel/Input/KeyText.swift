import ExactText

/// The keys in a file, a variable or a setting: the one reader for API keys, cluster keys and webhook secrets.
package struct KeyText: Sendable {
  /// The keys in order, each with its line number.
  package private(set) var keys: [(line: Int, text: String)] = []
  /// The numbers of the comment lines that look like a key that begins with `#`.
  package private(set) var keyLikeComments: [Int] = []

  /// The minimum length of an API key: 64 bits of entropy if it is random hexadecimal.
  package static let minimumBytes = 16

  /// Reads one key per line. Blank lines and lines that begin with `#` are skipped.
  package init(file text: String) {
    for (index, line) in Self.lines(text).enumerated() where !line.isEmpty {
      if !Self.isComment(line) {
        keys.append((index + 1, line))
      } else if Self.couldBeKey(line) {
        keyLikeComments.append(index + 1)
      }
    }
  }

  /// Reads a variable or a literal as one key, which may begin with `#`. Several lines with a comment among them are
  /// the contents of a file, as after `KEY=$(cat file)`.
  package init(value text: String) {
    let key = trimmed(text)
    let lines = Self.lines(key)
    if lines.count > 1, lines.contains(where: Self.isComment) {
      self = KeyText(file: text)
    } else if !key.isEmpty {
      keys = [(1, key)]
    }
  }

  private static func lines(_ text: String) -> [String] {
    text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).map { trimmed($0) }
  }

  private static func isComment(_ line: String) -> Bool { line.utf8.first == UInt8(ascii: "#") }

  private static func couldBeKey(_ line: String) -> Bool {
    line.utf8.count >= minimumBytes && !line.contains(where: \.isWhitespace)
      && line.contains { $0.isLetter || $0.isNumber }
  }
}
