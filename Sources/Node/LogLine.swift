import ExactText
import Logging
import NodeSettings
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
  /// - Parameter withPriority: adds the prefix from which journald takes the priority (sd-daemon(3)).
  func bytes(_ format: LogConfiguration.Format, withPriority: Bool = false) -> [UInt8] {
    let line = format == .text ? text : json
    return withPriority ? Array("<\(priority)>".utf8) + line : line
  }

  /// See syslog(3).
  private var priority: Int {
    switch level {
    case .critical: 2
    case .error: 3
    case .warning: 4
    case .notice: 5
    case .info: 6
    case .debug, .trace: 7
    }
  }

  /// `2026-11-24T02:02:19.123Z info  job finished job=j-1 runner=default`
  private var text: [UInt8] {
    var line = Self.emptyLine
    time.write(into: &line)
    line.append(utf8: " ")
    line.append(utf8: level.rawValue)
    // Pad the level to six columns, with at least one space.
    for _ in level.rawValue.utf8.count..<max(6, level.rawValue.utf8.count + 1) { line.append(utf8: " ") }
    Self.appendEscaped(message, to: &line, insideQuotes: false)
    for (key, value) in fields.sorted(by: { $0.key < $1.key }) {
      line.append(utf8: " ")
      Self.appendEscaped(key, to: &line, insideQuotes: false)
      line.append(utf8: "=")
      let value = value.description
      if Self.needsQuotes(value) { Self.appendJSON(value, to: &line) } else { line.append(utf8: value) }
    }
    line.append(utf8: "\n")
    return line
  }

  /// `{"time":"…","level":"info","message":"job finished","job":"j-1"}`
  private var json: [UInt8] {
    var line = Self.emptyLine
    line.append(utf8: "{\"time\":\"\(time)\",\"level\":\"\(level.rawValue)\",\"message\":")
    Self.appendJSON(message, to: &line)
    for (key, value) in fields.sorted(by: { $0.key < $1.key }) {
      line.append(utf8: ",")
      // Rename fields that collide with the three built-in keys.
      Self.appendJSON(["time", "level", "message"].contains(key) ? "\(key)_" : key, to: &line)
      line.append(utf8: ":")
      Self.appendJSON(value, to: &line)
    }
    line.append(utf8: "}\n")
    return line
  }

  /// Has room for a usual line.
  private static var emptyLine: [UInt8] {
    var line: [UInt8] = []
    line.reserveCapacity(256)
    return line
  }

  private static func appendJSON(_ value: Logger.MetadataValue, to line: inout [UInt8]) {
    switch value {
    case .string(let string): appendJSON(string, to: &line)
    case .stringConvertible(let value):
      switch value {
      case is Int, is Int64, is Int32, is UInt64, is UInt32, is UInt16, is Bool: line.append(utf8: value.description)
      case let number as Double where number.isFinite: line.append(utf8: number.description)
      default: appendJSON(value.description, to: &line)
      }
    case .array(let elements):
      line.append(utf8: "[")
      for (index, element) in elements.enumerated() {
        if index > 0 { line.append(utf8: ",") }
        appendJSON(element, to: &line)
      }
      line.append(utf8: "]")
    case .dictionary(let members):
      line.append(utf8: "{")
      for (index, member) in members.sorted(by: { $0.key < $1.key }).enumerated() {
        if index > 0 { line.append(utf8: ",") }
        appendJSON(member.key, to: &line)
        line.append(utf8: ":")
        appendJSON(member.value, to: &line)
      }
      line.append(utf8: "}")
    }
  }

  private static func appendJSON(_ string: String, to line: inout [UInt8]) {
    line.append(utf8: "\"")
    appendEscaped(string, to: &line, insideQuotes: true)
    line.append(utf8: "\"")
  }

  /// Whether there is certainly nothing to escape, as in most texts.
  private static func isPlain(_ string: String) -> Bool {
    string.allBytesSatisfy { $0 >= 0x20 && $0 < 0x7F && $0 != UInt8(ascii: "\"") && $0 != UInt8(ascii: "\\") }
  }

  private static func appendEscaped(_ string: String, to line: inout [UInt8], insideQuotes: Bool) {
    if isPlain(string) {
      line.append(utf8: string)
      return
    }
    for scalar in string.unicodeScalars {
      switch scalar {
      case "\\" where insideQuotes: line.append(utf8: "\\\\")
      case "\"" where insideQuotes: line.append(utf8: "\\\"")
      case _ where scalar.isUnprintable: line.append(utf8: scalar.escaped)
      default: line.append(utf8: String(scalar))
      }
    }
  }

  private static func needsQuotes(_ value: String) -> Bool {
    value.isEmpty
      || value.unicodeScalars.contains { $0 == " " || $0 == "\"" || $0 == "=" || $0 == "\\" || $0.isUnprintable }
  }
}
