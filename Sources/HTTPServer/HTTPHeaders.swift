/// The header fields of a request, stored as raw bytes and looked up case-insensitively.
///
/// Nothing is decoded until it is asked for. A lookup walks the few lines of a head, which is cheaper than building a
/// dictionary of strings for each request.
///
/// ```swift
/// if request.headers.isMediaType("application/json") { … }
/// let key = request.headers["authorization"]
/// ```
public struct HTTPHeaders: Sendable {
  /// `name: value CRLF` lines, checked by `RequestHead`: every line has a colon and ends with CRLF, none is folded.
  let block: [UInt8]
  private let nameLengths: NameLengths

  init(block: [UInt8], nameLengths: NameLengths) {
    self.block = block
    self.nameLengths = nameLengths
  }

  /// Makes header fields from pairs, for tests and for handlers that call other handlers.
  public init(_ fields: [(name: String, value: String)] = []) {
    block = Array(fields.map { "\($0.name): \($0.value)\r\n" }.joined().utf8)
    var nameLengths = NameLengths()
    for field in fields { nameLengths.insert(field.name.utf8.count) }
    self.nameLengths = nameLengths
  }

  /// The set of name lengths present. Most lookups are for absent fields, and this rules them out without a scan.
  struct NameLengths {
    private var bits: UInt64 = 0

    mutating func insert(_ length: Int) { bits |= Self.bit(length) }
    func contains(_ length: Int) -> Bool { bits & Self.bit(length) != 0 }
    /// Lengths of 63 and above share one bit.
    private static func bit(_ length: Int) -> UInt64 { 1 << UInt64(min(length, 63)) }
  }

  /// The value of the first field with this name, without the blanks around it; invalid UTF-8 is repaired.
  public subscript(_ name: String) -> String? {
    guard nameLengths.contains(name.utf8.count) else { return nil }
    return block.withUnsafeBytes { bytes in
      var found: String?
      Self.walk(bytes) { field, value in
        guard Self.isEqual(bytes, field, name) else { return true }
        found = String(decoding: bytes[value], as: UTF8.self)
        return false
      }
      return found
    }
  }

  /// The values of all fields with this name, in the order they came.
  public func values(_ name: String) -> [String] {
    block.withUnsafeBytes { bytes in
      var found: [String] = []
      Self.walk(bytes) { field, value in
        if Self.isEqual(bytes, field, name) { found.append(String(decoding: bytes[value], as: UTF8.self)) }
        return true
      }
      return found
    }
  }

  /// Whether `Content-Type` names this media type, whatever its parameters (`; charset=utf-8`); allocates nothing.
  /// - Parameter type: in lower case, such as `application/json`.
  public func isMediaType(_ type: StaticString) -> Bool {
    block.withUnsafeBytes { bytes in
      var same = false
      Self.walk(bytes) { field, value in
        guard bytes.matches("content-type", in: field) else { return true }
        let end = bytes.firstOffset(of: UInt8(ascii: ";"), in: value) ?? value.upperBound
        same = bytes.matches(type, in: bytes.trimmed(value.lowerBound..<end))
        return false
      }
      return same
    }
  }

  /// Calls `body` with each field's name and trimmed value until it returns false.
  private static func walk(_ bytes: UnsafeRawBufferPointer, _ body: (Range<Int>, Range<Int>) -> Bool) {
    var start = 0
    while start < bytes.count {
      guard let end = bytes.firstOffset(of: .lineFeed, in: start..<bytes.count),
        let colon = bytes.firstOffset(of: .colon, in: start..<end)
      else { return }
      guard body(start..<colon, bytes.trimmed(colon + 1..<end - 1)) else { return }
      start = end + 1
    }
  }

  private static func isEqual(_ bytes: UnsafeRawBufferPointer, _ range: Range<Int>, _ name: String) -> Bool {
    let name = name.utf8
    guard range.count == name.count else { return false }
    var offset = range.lowerBound
    for byte in name {
      guard bytes[offset].asciiLowercased == byte.asciiLowercased else { return false }
      offset += 1
    }
    return true
  }
}
