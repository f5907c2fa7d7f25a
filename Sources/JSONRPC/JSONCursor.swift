import Glibc

/// A cursor over unvalidated JSON that finds API keys (`SecretScan`) and verbatim ids (`WrittenIDs`) without parsing.
/// On malformed input it still terminates and stays within bounds.
struct JSONCursor {
  private let bytes: UnsafeRawBufferPointer
  var offset = 0
  /// The byte range of the `id` value of the call being scanned. `SecretScan` sets it; the cursor only stores it.
  var id: Range<Int>?
  /// Whether the last `nextName` came to the brace that ends the object.
  private(set) var isAtEndOfObject = false
  /// Whether the last string was unterminated.
  private(set) var isCutOff = false

  init(_ bytes: UnsafeRawBufferPointer) {
    self.bytes = bytes
    skipWhitespace()
  }

  /// The current byte; `nil` at the end.
  var next: UInt8? { offset < bytes.count ? bytes[offset] : nil }

  private mutating func skipWhitespace() {
    while offset < bytes.count, bytes[offset].isJSONWhitespace { offset += 1 }
  }

  /// Steps past the opening bracket of an array or object.
  mutating func enter() {
    offset += 1
    skipWhitespace()
  }

  /// Advances to the next array element and returns `true`, or steps out of the array and returns `false`.
  mutating func advanceToElement() -> Bool {
    skipComma()
    guard let next, next != UInt8(ascii: "]") else {
      offset = min(offset + 1, bytes.count)
      skipWhitespace()
      return false
    }
    return true
  }

  private mutating func skipComma() {
    skipWhitespace()
    guard next == UInt8(ascii: ",") else { return }
    offset += 1
    skipWhitespace()
  }

  /// Returns the range of the next member's name, without quotes, and advances to its value. At the end of the object,
  /// steps out of it and returns `nil`.
  mutating func nextName() -> Range<Int>? {
    skipComma()
    isAtEndOfObject = next == UInt8(ascii: "}")
    guard next == UInt8(ascii: "\"") else {
      offset = isAtEndOfObject ? offset + 1 : bytes.count
      skipWhitespace()
      return nil
    }
    let start = offset + 1
    skipString()
    let name = start..<max(start, offset - 1)
    skipWhitespace()
    guard next == UInt8(ascii: ":") else {
      offset = bytes.count
      return nil
    }
    offset += 1
    skipWhitespace()
    return name
  }

  /// Advances past one value, including nested ones.
  mutating func skipValue() {
    var depth = 0
    repeat {
      guard let byte = next else { return }
      switch byte {
      case UInt8(ascii: "\""): skipString()
      case UInt8(ascii: "["), UInt8(ascii: "{"):
        depth += 1
        offset += 1
      case UInt8(ascii: "]"), UInt8(ascii: "}"):
        depth -= 1
        offset += 1
      case UInt8(ascii: ","), UInt8(ascii: ":"): offset += 1
      default: skipWord()
      }
      if depth > 0 { skipWhitespace() }
    } while depth > 0
    if depth < 0 { offset = bytes.count }
  }

  /// Advances past a string, starting at its opening quote.
  private mutating func skipString() {
    let end = bytes.endOfString(from: offset + 1)
    isCutOff = end == nil
    offset = end ?? bytes.count
  }

  /// Advances past a number or a literal such as `true`.
  private mutating func skipWord() {
    repeat { offset += 1 } while offset < bytes.count && !Self.endsWord(bytes[offset])
  }

  private static func endsWord(_ byte: UInt8) -> Bool {
    switch byte {
    case UInt8(ascii: ","), UInt8(ascii: ":"), UInt8(ascii: "]"), UInt8(ascii: "}"), UInt8(ascii: "["),
      UInt8(ascii: "{"), UInt8(ascii: "\""):
      true
    default: byte.isJSONWhitespace
    }
  }

  /// Returns whether the name equals `word` after unescaping.
  func isName(_ name: Range<Int>, _ word: StaticString) -> Bool {
    let length = word.utf8CodeUnitCount
    // An escaped character takes at most six bytes: `\uXXXX`.
    guard name.count >= length, name.count <= 6 * length else { return false }
    let start = bytes.baseAddress! + name.lowerBound
    if name.count == length { return memcmp(start, word.utf8Start, length) == 0 }
    // A longer name can match only if it contains an escape.
    guard memchr(start, Int32(UInt8(ascii: "\\")), name.count) != nil, let text = text(name) else { return false }
    return text.utf8.elementsEqual(UnsafeBufferPointer(start: word.utf8Start, count: length))
  }

  /// Unescapes the contents of a string; returns `nil` if they are invalid.
  func text(_ range: Range<Int>) -> String? {
    let quote = UInt8(ascii: "\"")
    let string = [quote] + bytes[range] + [quote]
    return (try? JSON.parse(string))?.stringValue
  }

  /// Builds the same duplicate-key error as the parser: it quotes a short name verbatim and points at the closing
  /// quote.
  func duplicateKeyError(_ name: Range<Int>) -> JSONParseError {
    // libjansson quotes a token of at most 20 bytes, including its two quotation marks.
    let near = name.count <= 18 ? " near '\"\(String(decoding: bytes[name], as: UTF8.self))\"'" : ""
    return JSONParseError("duplicate object key\(near)", at: name.upperBound, of: bytes)
  }
}
