/// Escapes the text of a chat message, and fits it into what every chat service accepts.
enum ChatText {
  /// Discord refuses more than 2,000 characters. UTF-16 units are the strictest way to count them.
  static let maximumLength = 1990
  private static let maximumLines = 30
  /// A longer link is left to the message's attachment.
  private static let longestLink = 400

  /// Shortens the longest lines in their middle, so that each still has its subject and the end of its error.
  static func fitted(_ text: String, link: String?) -> String {
    let whole = escaped(text)
    if whole.utf16.count <= maximumLength { return whole }
    let all = text.unicodeScalars.split(separator: "\n").map(Array.init).filter { string($0[...]) != link }
    let lines = all.count > maximumLines ? Array(all.prefix(maximumLines / 2) + all.suffix(maximumLines / 2)) : all
    let total = all.reduce(0) { $0 + $1.count }

    func cut(to width: Int) -> String {
      var shown = lines.map { line -> String in
        if line.count <= width { return string(line[...]) }
        return "\(string(line.prefix(width - width / 3)))…\(string(line.suffix(width / 3)))"
      }
      let omitted = lines.reduce(total) { $0 - min($1.count, width) }
      if omitted > 0 { shown.append("(\(omitted) characters omitted)") }
      if let link, escaped(link).utf16.count <= longestLink { shown.append(link) }
      return escaped(shown.joined(separator: "\n"))
    }

    var (fitting, excessive) = (0, maximumLength)
    while excessive - fitting > 1 {
      let width = (fitting + excessive) / 2
      if cut(to: width).utf16.count <= maximumLength { fitting = width } else { excessive = width }
    }
    return cut(to: fitting)
  }

  private static func string(_ scalars: ArraySlice<Unicode.Scalar>) -> String {
    String(String.UnicodeScalarView(scalars))
  }

  /// Escapes Slack's links and mentions. A zero-width space breaks up `@name` and `[label](url)`, which compatible
  /// services interpret.
  private static func escaped(_ text: String) -> String {
    var result = ""
    var previous: Unicode.Scalar = " "
    for scalar in text.unicodeScalars {
      if previous == "@" && scalar.properties.isAlphabetic || previous == "]" && scalar == "(" { result += "\u{200B}" }
      switch scalar {
      case "&": result += "&amp;"
      case "<": result += "&lt;"
      case ">": result += "&gt;"
      default: result.unicodeScalars.append(scalar)
      }
      previous = scalar
    }
    return result
  }
}
