/// The words of other tools, and what they mean here. A section is parsed only when it is needed.
///
/// A row is some words, a sign and the rest:
///
///     ls ps = job list      a hidden alias, only where the meaning is equal
///     edit ~ update         the same error as for that verb, or else a pointer to it
///     kill : text           an error with this hint
///
/// Backticks in a hint enclose a command of this program, or an option of the command that was typed.
struct WordTable {
  struct Row {
    enum Sign: Substring {
      case alias = "="
      case pointer = "~"
      case hint = ":"
    }

    let words: [Substring]
    let sign: Sign
    let text: String

    /// The text, with the program's name in front of each command.
    var hint: String {
      if sign == .alias { return "use `\(text)`" }
      let parts = text.split(separator: "`", omittingEmptySubsequences: false).enumerated().map { index, part in
        index.isMultiple(of: 2) || part.hasPrefix("-") ? String(part) : "hero-supervisor \(part)"
      }
      return parts.joined(separator: "`")
    }

    /// The options that the text recommends for the command that was typed.
    var options: [String] {
      if sign == .alias { return [text] }
      let spans = text.split(separator: "`", omittingEmptySubsequences: false).enumerated()
      return spans.filter { !$0.offset.isMultiple(of: 2) && $0.element.hasPrefix("-") }.map {
        String($0.element.prefix { $0 != " " })
      }
    }
  }

  let sections: KeyValuePairs<String, String>

  /// Returns the rows that have a word, in the order of the table.
  func rows(for word: String, inSections isWanted: (String) -> Bool) -> [Row] {
    guard !word.utf8.contains(UInt8(ascii: " ")) else { return [] }
    let lines = sections.filter { isWanted($0.key) }.flatMap { $0.value.utf8.split(separator: UInt8(ascii: "\n")) }
    return lines.compactMap { line in
      let parts = line.split(separator: UInt8(ascii: " ")).lazy.map { Substring($0) }
      let words = Array(parts.prefix { Row.Sign(rawValue: $0) == nil })
      guard words.contains(where: { $0.utf8.elementsEqual(word.utf8) }),
        let sign = parts.dropFirst(words.count).first.flatMap({ Row.Sign(rawValue: $0) })
      else { return nil }
      return Row(words: words, sign: sign, text: parts.dropFirst(words.count + 1).joined(separator: " "))
    }
  }
}
