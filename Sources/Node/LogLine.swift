import Configuration
import Logging
import Supervisor
import Terminal

/// Formats an event as one line of text or JSON, with fields sorted by name. Unprintable characters are escaped, so
/// that client input cannot forge a line or control a terminal.
struct LogLine {
  var time: Timestamp
  var level: Logger.Level
  var message: String
  var fields: Logger.Metadata

  /// Returns the formatted line, including the trailing newline.
  func bytes(_ format: LogConfiguration.Format) -> [UInt8] {
    switch format {
    case .text: text
    case .json: json
    }
  }

  /// `2026-11-24T02:02:19.123Z info  job finished job=j-1 runner=default`
  private var text: [UInt8] {
    var line = "\(time) \(level.rawValue)"
    // Pad the level to six columns, with at least one space.
    for _ in level.rawValue.utf8.count..<max(6, level.rawValue.utf8.count + 1) { line += " " }
    Self.appendEscaped(message, to: &line, insideQuotes: false)
    for (key, value) in fields.sorted(by: { $0.key < $1.key }) {
      line += " "
      Self.appendEscaped(key, to: &line, insideQuotes: false)
      line += "="
      let value = value.description
      if Self.needsQuotes(value) { Self.appendJSON(value, to: &line) } else { line += value }
    }
    return Array((line + "\n").utf8)
  }

  /// `{"time":"…","level":"info","message":"job finished","job":"j-1"}`
  private var json: [UInt8] {
    var line = "{\"time\":\"\(time)\",\"level\":\"\(level.rawValue)\",\"message\":"
    Self.appendJSON(message, to: &line)
    for (key, value) in fields.sorted(by: { $0.key < $1.key }) {
      line += ","
      // Rename fields that collide with the three built-in keys.
      Self.appendJSON(["time", "level", "message"].contains(key) ? "\(key)_" : key, to: &line)
      line += ":"
      Self.appendJSON(value, to: &line)
    }
    return Array((line + "}\n").utf8)
  }

  private static func appendJSON(_ value: Logger.MetadataValue, to line: inout String) {
    switch value {
    case .string(let string): appendJSON(string, to: &line)
    case .stringConvertible(let value):
      switch value {
      case is Int, is Int64, is Int32, is UInt64, is UInt32, is UInt16, is Bool: line += value.description
      case let number as Double where number.isFinite: line += number.description
      default: appendJSON(value.description, to: &line)
      }
    case .array(let elements):
      line += "["
      for (index, element) in elements.enumerated() {
        if index > 0 { line += "," }
        appendJSON(element, to: &line)
      }
      line += "]"
    case .dictionary(let members):
      line += "{"
      for (index, member) in members.sorted(by: { $0.key < $1.key }).enumerated() {
        if index > 0 { line += "," }
        appendJSON(member.key, to: &line)
        line += ":"
        appendJSON(member.value, to: &line)
      }
      line += "}"
    }
  }

  private static func appendJSON(_ string: String, to line: inout String) {
    line += "\""
    appendEscaped(string, to: &line, insideQuotes: true)
    line += "\""
  }

  /// Whether there is certainly nothing to escape, as in most texts.
  private static func isPlain(_ string: String) -> Bool {
    string.utf8.allSatisfy { $0 >= 0x20 && $0 < 0x7F && $0 != UInt8(ascii: "\"") && $0 != UInt8(ascii: "\\") }
  }

  private static func appendEscaped(_ string: String, to line: inout String, insideQuotes: Bool) {
    if isPlain(string) {
      line += string
      return
    }
    for scalar in string.unicodeScalars {
      switch scalar {
      case "\\" where insideQuotes: line += "\\\\"
      case "\"" where insideQuotes: line += "\\\""
      case _ where scalar.isUnprintable: line += scalar.escaped
      default: line.unicodeScalars.append(scalar)
      }
    }
  }

  private static func needsQuotes(_ value: String) -> Bool {
    value.isEmpty
      || value.unicodeScalars.contains { $0 == " " || $0 == "\"" || $0 == "=" || $0 == "\\" || $0.isUnprintable }
  }
}
