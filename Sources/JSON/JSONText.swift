// Primitives for scanning JSON without parsing it.
import Glibc

extension UnsafeRawBufferPointer {
  /// Returns the offset just past a string's closing quote, or `nil` if the string is unterminated.
  /// - Parameter start: the offset just past the opening quote.
  @inlinable
  package func endOfString(from start: Int) -> Int? {
    var place = start
    while place < count, let found = memchr(baseAddress! + place, Int32(UInt8(ascii: "\"")), count - place) {
      let quote = UnsafeRawPointer(found) - baseAddress!
      var slashes = quote
      while slashes > place, self[slashes - 1] == UInt8(ascii: "\\") { slashes -= 1 }
      place = quote + 1
      if (quote - slashes).isMultiple(of: 2) { return place }
    }
    return nil
  }
}

extension UInt8 {
  /// White space of RFC 8259, section 2.
  @inlinable
  package var isJSONWhitespace: Bool { self == 0x20 || self == 0x0A || self == 0x0D || self == 0x09 }
}
