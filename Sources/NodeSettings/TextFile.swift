import ExactText

/// Decodes text files as editors save them.
package enum TextFile {
  /// The bytes are not text.
  package struct Failure: Error, Hashable, Sendable {
    /// The line, the cause and the remedy.
    package let reason: String
  }

  /// Decodes UTF-8 or UTF-16, and drops a byte order mark. Line endings stay as they are.
  package static func decode(_ bytes: [UInt8]) throws(Failure) -> String {
    // Without a byte order mark, UTF-16 shows by the zero half of its first character.
    let hasZeroHalf = bytes.count >= 2 && (bytes[0] == 0) != (bytes[1] == 0)
    guard hasZeroHalf || bytes.starts(with: [0xFF, 0xFE]) || bytes.starts(with: [0xFE, 0xFF]) else {
      return try decode(bytes, as: UTF8.self, named: "UTF-8")
    }
    let high = bytes[0] == 0xFE || bytes[0] == 0 ? 0 : 1
    let units = stride(from: 0, to: bytes.count, by: 2).map { index -> UInt16 in
      // A lone surrogate stands for an incomplete last unit.
      guard index + 1 < bytes.count else { return 0xD800 }
      return UInt16(bytes[index + high]) << 8 | UInt16(bytes[index + 1 - high])
    }
    return try decode(units, as: UTF16.self, named: "UTF-16")
  }

  private static func decode<Encoding: Unicode.Encoding>(
    _ units: [Encoding.CodeUnit], as encoding: Encoding.Type, named name: String
  ) throws(Failure) -> String {
    var utf8: [UInt8] = []
    let isInvalid = transcode(units.makeIterator(), from: encoding, to: UTF8.self, stoppingOnError: true) {
      utf8.append($0)
    }
    if let end = utf8.firstIndex(of: 0) ?? (isInvalid ? utf8.count : nil) {
      let line = utf8[..<end].count { $0 == UInt8(ascii: "\n") } + 1
      let cause = end < utf8.count ? "contains a NUL character" : "is not valid \(name)"
      throw Failure(reason: "line \(line) \(cause); save the file as UTF-8 text")
    }
    return String(decoding: utf8.dropFirst(utf8.beginsWithByteOrderMark ? 3 : 0), as: UTF8.self)
  }
}
