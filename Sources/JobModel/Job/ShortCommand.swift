import ExactText

/// Describes a payload in one line, for lists.
package enum ShortCommand {
  /// Returns a task's name, or else the start of the payload without its leading comment lines.
  package static func text(of payload: String) -> String {
    if let name = taskName(in: payload) { return name }
    let start = Array(payload.utf8.prefix(JobParts.payloadStartBytes))
    let lines = start.split(separator: UInt8(ascii: "\n"))
    let first = lines.first { line in line.first { $0 > 0x20 }.map { $0 != UInt8(ascii: "#") } ?? false }
    return line(start[(first?.startIndex ?? 0)...], maximumBytes: 117)
  }

  /// Replaces each run of spaces and control characters with one space, and adds an ellipsis if it cuts the text.
  package static func line(_ bytes: ArraySlice<UInt8>, maximumBytes: Int) -> String {
    let words = bytes.split { $0 <= 0x20 || $0 == 0x7F }
    return String(decoding: Array(words.joined(separator: [0x20])), as: UTF8.self).shortened(toBytes: maximumBytes)
  }

  /// Finds NAME in a payload that begins `{"task": "NAME"`. The rest of the JSON may not have been read.
  package static func taskName(in payload: String) -> String? {
    var rest = payload.utf8.prefix(JobParts.payloadStartBytes)
    for token in ["{", "\"task\"", ":", "\""] {
      rest = rest.drop { $0 <= 0x20 }
      guard rest.starts(with: token.utf8) else { return nil }
      rest = rest.dropFirst(token.utf8.count)
    }
    return line(ArraySlice(rest.prefix { $0 != UInt8(ascii: "\"") }), maximumBytes: 117)
  }
}
