import Glibc

/// Colours states in tables: red for failed, yellow for needing attention, green for healthy. Applies only on a
/// terminal, and honours `NO_COLOR` (no-color.org).
package enum Colours {
  /// The ANSI colour code for each state: 31 is red, 33 yellow, 32 green.
  private static let codes: [(code: Int, words: [String])] = [
    (31, ["failed", "timeout", "unavailable"]),
    (33, ["suspect", "stopped", "stopping", "paused", "expired", "revoked"]),
    (32, ["alive", "completed", "running", "valid"]),
  ]

  static var areEnabled: Bool {
    func value(_ name: String) -> String { getenv(name).map { String(cString: $0) } ?? "" }
    return Screen.isTerminal && value("NO_COLOR").isEmpty && value("TERM") != "dumb"
  }

  /// Returns the text with ANSI colour codes around each state that begins a cell.
  /// - Parameter text: table rows whose cells are separated by two spaces.
  static func painted(_ text: String) -> String {
    var lines = text.split(separator: "\n", omittingEmptySubsequences: false).map(String.init)
    for (index, line) in lines.enumerated() where !line.isEmpty {
      var cells = line.split(separator: "  ", omittingEmptySubsequences: false).map(String.init)
      for (column, cell) in cells.enumerated() {
        // Splitting at two spaces leaves one in front of a cell that follows an odd number of them. The state ends at a
        // comma, after which details may follow.
        let word = cell.drop { $0 == " " }.prefix { $0 != "," }
        guard let (code, _) = codes.first(where: { $0.words.contains(String(word)) }) else { continue }
        cells[column].replaceSubrange(word.startIndex..<word.endIndex, with: "\u{1B}[\(code)m\(word)\u{1B}[0m")
      }
      lines[index] = cells.joined(separator: "  ")
    }
    return lines.joined(separator: "\n")
  }
}

extension StandardStreams {
  /// Prints tables, in colour where enabled. The cells must already be free of control characters.
  package static func out(table text: String) {
    if Colours.areEnabled { out(Array(Colours.painted(text).utf8)) } else { out(text) }
  }
}
