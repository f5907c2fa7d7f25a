import ExactText
import Supervisor

/// Describes a payload in one line, for lists.
enum ShortCommand {
  /// Returns a task's name, or else the start of the payload without its leading comment lines.
  static func text(of payload: String) -> String {
    let start = Array(payload.utf8.prefix(JobParts.payloadStartBytes))
    if let name = taskName(start) { return line(name, maximumBytes: 117) }
    let lines = start.split(separator: UInt8(ascii: "\n"))
    let first = lines.first { line in line.first { $0 > 0x20 }.map { $0 != UInt8(ascii: "#") } ?? false }
    return line(start[(first?.startIndex ?? 0)...], maximumBytes: 117)
  }

  /// Replaces each run of spaces and control characters with one space, and adds an ellipsis if it cuts the text.
  static func line(_ bytes: ArraySlice<UInt8>, maximumBytes: Int) -> String {
    let words = bytes.split { $0 <= 0x20 || $0 == 0x7F }
    return String(decoding: Array(words.joined(separator: [0x20])), as: UTF8.self).shortened(toBytes: maximumBytes)
  }

  /// Finds NAME in a payload that begins `{"task": "NAME"`. The rest of the JSON may not have been read.
  private static func taskName(_ bytes: [UInt8]) -> ArraySlice<UInt8>? {
    var rest = bytes[...]
    for token in ["{", "\"task\"", ":", "\""] {
      rest = rest.drop { $0 <= 0x20 }
      guard rest.starts(with: token.utf8) else { return nil }
      rest = rest.dropFirst(token.utf8.count)
    }
    return rest.prefix { $0 != UInt8(ascii: "\"") }
  }
}
