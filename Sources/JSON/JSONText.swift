// Primitives for scanning JSON without parsing it.
import Glibc

extension UnsafeRawBufferPointer {
  /// Returns the offset just past a string's closing quote, or `nil` if the string is unterminated.
  /// - Parameter start: the offset just past the opening quote.
  @inlinable
  package func endOfString(from start: Int) -> Int? {
    var offset = start
    while offset < count, let found = memchr(baseAddress! + offset, Int32(UInt8(ascii: "\"")), count - offset) {
      let quote = UnsafeRawPointer(found) - baseAddress!
      var backslashesStart = quote
      while backslashesStart > offset, self[backslashesStart - 1] == UInt8(ascii: "\\") { backslashesStart -= 1 }
      offset = quote + 1
      // An odd number of backslashes escapes the quote.
      if (quote - backslashesStart).isMultiple(of: 2) { return offset }
    }
    return nil
  }
}

extension UInt8 {
  /// White space of RFC 8259, section 2.
  @inlinable
  package var isJSONWhitespace: Bool { self == 0x20 || self == 0x0A || self == 0x0D || self == 0x09 }
}
