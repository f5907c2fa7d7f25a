import JSONRPC

/// Writes JSON as YAML in block style, so that each setting has its own line in a diff.
enum YAMLWriter {
  /// YAML reads a longer key only after `?`.
  private static let longestSimpleKey = 1000

  static func text(of object: JSONObject) -> String { lines(of: object).map { $0 + "\n" }.joined() }

  /// - Parameter isData: whether the object is below one of `UnevaluatedText.dataKeys`.
  private static func lines(of object: JSONObject, isData: Bool = false) -> [String] {
    object.members.flatMap { key, value -> [String] in
      let name = scalar(key, inFlow: true)
      let (head, body) = parts(of: value, isData: isData || UnevaluatedText.dataKeys.contains(key))
      let start = name.utf8.count > longestSimpleKey ? "? \(name)" : nil
      return (start.map { [$0] } ?? []) + ["\(start == nil ? name : ""):\(head.isEmpty ? "" : " \(head)")"]
        + body.map { $0.isEmpty ? "" : "  " + $0 }
    }
  }

  /// Returns what follows a key on its line, and the lines below it.
  private static func parts(of value: JSON, isData: Bool) -> (head: String, body: [String]) {
    switch value {
    case .object(let object) where !object.isEmpty: return ("", lines(of: object, isData: isData))
    case .string(let text):
      let (head, body) = block(text) ?? (scalar(text, inFlow: false), [])
      return (tag(for: text, isData: isData) + head, body)
    default: return (flow(value, isData: isData), [])
    }
  }

  /// What must precede a value.
  static func tag(for text: String, isData: Bool) -> String {
    UnevaluatedText.needsTag(text, isData: isData) ? "!!str " : ""
  }

  private static func flow(_ value: JSON, isData: Bool) -> String {
    switch value {
    case .string(let text): tag(for: text, isData: isData) + scalar(text, inFlow: true)
    case .array(let elements): "[\(elements.map { flow($0, isData: isData) }.joined(separator: ", "))]"
    case .object(let object):
      "{\(object.members.map { "\(scalar($0.key, inFlow: true)): \(flow($0.value, isData: isData))" }.joined(separator: ", "))}"
    case .double(let number): Int64(exactly: number).map { "\($0)" } ?? "\(number)"
    default: value.text
    }
  }

  /// Returns a script as a literal block, unless an editor or YAML's rules for white space could change it.
  private static func block(_ text: String) -> (head: String, body: [String])? {
    var lines = text.utf8.split(separator: 0x0A, omittingEmptySubsequences: false).map {
      String(decoding: $0, as: UTF8.self)
    }
    guard lines.count > 1 else { return nil }
    let endsInNewline = lines.last?.isEmpty == true
    if endsInNewline { lines.removeLast() }
    let blanks: [UInt8?] = [0x20, 0x09]
    guard lines.last?.isEmpty == false, let first = lines[0].utf8.first, !blanks.contains(first),
      lines.allSatisfy({
        !blanks.contains($0.utf8.last) && $0.unicodeScalars.allSatisfy { $0 == "\t" || isVisible($0) }
      })
    else { return nil }
    return (endsInNewline ? "|" : "|-", lines)
  }

  /// Returns a text on one line, in quotes if it needs them.
  /// - Parameter inFlow: whether it stands between brackets or braces.
  static func scalar(_ text: String, inFlow: Bool = false) -> String {
    if isPlain(text, inFlow: inFlow) { return text }
    let escaped = text.unicodeScalars.map { scalar -> String in
      switch scalar {
      case "\"", "\\": return "\\\(scalar)"
      case "\n": return "\\n"
      case "\t": return "\\t"
      case _ where isVisible(scalar): return String(scalar)
      default:
        let (digits, width) = (String(scalar.value, radix: 16, uppercase: true), scalar.value > 0xFFFF ? 8 : 4)
        return (width == 8 ? "\\U" : "\\u") + String(repeating: "0", count: width - digits.count) + digits
      }
    }
    return "\"\(escaped.joined())\""
  }

  /// Whether every YAML parser reads this as the same text without quotes.
  private static func isPlain(_ text: String, inFlow: Bool) -> Bool {
    let bytes = Array(text.utf8)
    func isLetter(_ byte: UInt8) -> Bool { (0x61...0x7A).contains(byte | 0x20) }
    guard let first = bytes.first, let last = bytes.last, bytes.allSatisfy({ (0x20..<0x7F).contains($0) }),
      !" :".utf8.contains(last), !bytes.contains(": ".utf8), !bytes.contains(" #".utf8),
      !inFlow || !bytes.contains(where: ",[]{}:?".utf8.contains),
      !YAMLValue.nulls.contains(text), !FieldTypes.isBoolean(text), Double(text) == nil
    else { return false }
    // After a digit, only a unit rules out a number or a date.
    let isAmount = (0x31...0x39).contains(first) && isLetter(last) && !bytes.contains(where: ":- ".utf8.contains)
    return isLetter(first) || isAmount || "/_".utf8.contains(first) || bytes.starts(with: "./".utf8)
  }

  private static func isVisible(_ scalar: Unicode.Scalar) -> Bool {
    switch scalar.properties.generalCategory {
    case .control, .format, .lineSeparator, .paragraphSeparator, .unassigned, .privateUse, .surrogate: false
    case .spaceSeparator: scalar == " "
    default: true
    }
  }
}
