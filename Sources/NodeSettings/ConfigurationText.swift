import JSONRPC

/// Parses JSON as people write it, with comments (`//`, `/* */`, `#`) and trailing commas.
///
/// Those are replaced by spaces, so that the strict parser's lines and columns are those of the original text.
struct ConfigurationText {
  private var text: [Unicode.Scalar]
  private var position = 0
  /// Whether the last token ended a value or a key.
  private var isAfterValue = false
  /// The position of the last token, if it is a comma that follows a value.
  private var comma: Int?
  /// The positions of the brackets that are still open.
  private var brackets: [Int] = []

  /// - Throws: the cause and the position of a syntax error. It never quotes a value, which may be a secret.
  static func parse(_ text: String) throws(JSONParseError) -> JSON {
    if let json = try? JSON.parse(text) { return json }
    var reader = ConfigurationText(text)
    while reader.position < reader.text.count { try reader.readToken() }
    if let open = reader.brackets.last { throw reader.error("this \(reader.text[open]) is never closed", at: open) }
    guard reader.text.contains(where: { !$0.properties.isWhitespace }) else {
      throw reader.error("the file is empty; write {} to use the defaults", at: 0)
    }
    return try JSON.parse(String(String.UnicodeScalarView(reader.text)))
  }

  /// Sets a top-level key of a valid configuration, and keeps the comments and the layout of the rest.
  static func setting(_ key: String, to value: JSON, in source: String) throws(JSONParseError) -> String {
    var (reader, result) = (ConfigurationText(source), Array(source.unicodeScalars))
    // Each token, with the number of brackets that are open after it.
    var tokens: [(text: String, range: Range<Int>, depth: Int)] = []
    while reader.position < reader.text.count {
      let start = reader.position
      try reader.readToken()
      if isSpace(reader.text[start]) { continue }
      let range = start..<reader.position
      tokens.append((String(String.UnicodeScalarView(reader.text[range])), range, reader.brackets.count))
    }
    guard tokens.count >= 2, tokens[0].text == "{" else { throw reader.error("expected a JSON object", at: 0) }
    let found = tokens.indices.dropLast(2).first {
      tokens[$0].depth == 1 && tokens[$0 + 1].text == ":" && (try? JSON.parse(tokens[$0].text)) == .string(key)
    }
    if let found, let last = tokens[(found + 2)...].first(where: { $0.depth == 1 }) {
      result.replaceSubrange(
        tokens[found + 2].range.lowerBound..<last.range.upperBound, with: value.text.unicodeScalars)
    } else {
      let member = "\n  \(JSON.string(key).text): \(value.text)\(tokens.count == 2 ? "\n" : ",")"
      result.insert(contentsOf: member.unicodeScalars, at: tokens[0].range.upperBound)
    }
    return String(String.UnicodeScalarView(result))
  }

  private init(_ text: String) {
    // A carriage return ends a line only in a file without line feeds.
    let hasLineFeeds = text.utf8.contains(UInt8(ascii: "\n"))
    self.text = text.unicodeScalars.map { $0 == "\r" && !hasLineFeeds ? "\n" : $0 }
  }

  private mutating func readToken() throws(JSONParseError) {
    let (start, scalar) = (position, text[position])
    if Self.isSpace(scalar) { return blank(until: start + 1) }
    if scalar == "#" || has("//", at: start) { return blank(until: text[start...].firstIndex(of: "\n") ?? text.count) }
    if has("/*", at: start) {
      guard let end = (start + 2..<text.count).first(where: { has("*/", at: $0) }) else {
        throw error("this /* comment is never closed", at: start)
      }
      return blank(until: end + 2)
    }
    position += 1
    switch scalar {
    case ",", ":": break
    case "]", "}":
      guard let open = brackets.popLast(), text[open] == (scalar == "]" ? "[" : "{") else {
        throw error("this \(scalar) does not match the last opening bracket", at: start)
      }
      if let comma { text[comma] = " " }
    case "'", "\u{2018}"..."\u{201F}": throw error("strings need straight double quotes (\")", at: start)
    case _ where isAfterValue:
      throw error(brackets.isEmpty ? "text follows the end of the document" : "a comma or colon is missing", at: start)
    case "[", "{": brackets.append(start)
    case "\"": try readString(from: start)
    default: try readWord(from: start)
    }
    comma = scalar == "," && isAfterValue ? start : nil
    isAfterValue = !",:[{".unicodeScalars.contains(scalar)
  }

  private mutating func readString(from start: Int) throws(JSONParseError) {
    while position < text.count, text[position] != "\n" {
      let scalar = text[position]
      position += 1
      if scalar == "\"" { return }
      guard scalar == "\\", position < text.count else { continue }
      guard "\"\\/bfnrtu".unicodeScalars.contains(text[position]) else {
        throw error("invalid escape; write a backslash as \\\\", at: position - 1)
      }
      position += 1
    }
    throw error("this string has no closing quote on its line", at: start)
  }

  private mutating func readWord(from start: Int) throws(JSONParseError) {
    position =
      text[position...].firstIndex { Self.isSpace($0) || ",:[]{}\"/#".unicodeScalars.contains($0) } ?? text.count
    let word = String(String.UnicodeScalarView(text[start..<position]))
    guard (try? JSON.parse(word)) == nil else { return }
    if brackets.isEmpty { throw error("expected {, because the configuration is a JSON object", at: start) }
    if ["true", "false", "null", "none"].contains(word.lowercased()) {
      throw error("write true, false or null in lowercase", at: start)
    }
    if Double(word.filter { $0 != "_" }) != nil { throw error("invalid number; write it like 5 or 0.5", at: start) }
    throw error("keys and strings need double quotes", at: start)
  }

  /// Includes the invisible characters that come with text copied from a web page.
  private static func isSpace(_ scalar: Unicode.Scalar) -> Bool {
    scalar.properties.isWhitespace || scalar == "\u{FEFF}" || scalar == "\u{200B}"
  }

  private func has(_ marker: String, at index: Int) -> Bool { text[index...].starts(with: marker.unicodeScalars) }

  private mutating func blank(until end: Int) {
    for index in position..<end where text[index] != "\n" { text[index] = " " }
    position = end
  }

  private func error(_ reason: String, at index: Int) -> JSONParseError {
    let before = Array(String(String.UnicodeScalarView(text[..<index])).utf8)
    return before.withUnsafeBytes { JSONParseError(reason, at: $0.count, of: $0) }
  }
}
