/// The id of a request: a string, a number or null.
///
/// A response must echo it unchanged. `JSON` cannot preserve every number (beyond 64 bits, with a fraction or an
/// exponent), so such ids are copied from the request text.
public enum RequestID: Hashable, Sendable {
  case value(JSON)
  /// A number, as it was written.
  case number([UInt8])

  /// The id of a response to a request whose own id could not be read.
  public static let null = RequestID.value(.null)

  /// Appends it as JSON.
  public func write(into bytes: inout [UInt8]) {
    switch self {
    case .value(let value): value.write(into: &bytes)
    case .number(let text): bytes.append(contentsOf: text)
    }
  }
}

/// The numeric ids of a request or batch, exactly as written.
struct WrittenIDs {
  /// The byte range of each numeric id, by the call's index in the batch; a single call has index 0.
  private var ranges: [Int: Range<Int>] = [:]
  private let text: [UInt8]

  /// - Parameter text: the request body, which need not be valid JSON.
  init(_ text: [UInt8]) {
    self.text = text
    text.withUnsafeBytes { bytes in
      var cursor = JSONCursor(bytes)
      switch cursor.next {
      case UInt8(ascii: "{"): recordID(&cursor, 0, bytes)
      case UInt8(ascii: "["):
        cursor.enter()
        var call = 0
        while cursor.advanceToElement() {
          if cursor.next == UInt8(ascii: "{") { recordID(&cursor, call, bytes) } else { cursor.skipValue() }
          call += 1
        }
      default: break
      }
    }
  }

  var isEmpty: Bool { ranges.isEmpty }

  subscript(call: Int) -> RequestID? { ranges[call].map { .number(Array(text[$0])) } }

  /// The text with each numeric id replaced by 0, padded with spaces to preserve all offsets.
  var textWithZeroIDs: [UInt8] {
    var text = self.text
    for range in ranges.values {
      text[range.lowerBound] = UInt8(ascii: "0")
      for blank in range.dropFirst() { text[blank] = UInt8(ascii: " ") }
    }
    return text
  }

  private mutating func recordID(_ cursor: inout JSONCursor, _ call: Int, _ bytes: UnsafeRawBufferPointer) {
    cursor.enter()
    while let name = cursor.nextName() {
      let start = cursor.offset
      cursor.skipValue()
      guard cursor.isName(name, "id") else { continue }
      let range = start..<cursor.offset
      if Self.isNumber(bytes[range]) { ranges[call] = range }
    }
  }

  /// Returns whether the text is a JSON number (RFC 8259, section 6).
  static func isNumber(_ text: Slice<UnsafeRawBufferPointer>) -> Bool {
    var rest = text
    func digits() -> Bool {
      let count = rest.prefix { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }.count
      rest = rest.dropFirst(count)
      return count > 0
    }
    func skip(_ bytes: UInt8...) -> Bool {
      guard let next = rest.first, bytes.contains(next) else { return false }
      rest = rest.dropFirst()
      return true
    }
    _ = skip(UInt8(ascii: "-"))
    if !skip(UInt8(ascii: "0")), !digits() { return false }
    if skip(UInt8(ascii: ".")), !digits() { return false }
    if skip(UInt8(ascii: "e"), UInt8(ascii: "E")) {
      _ = skip(UInt8(ascii: "+"), UInt8(ascii: "-"))
      guard digits() else { return false }
    }
    return rest.isEmpty
  }
}
