/// A type that can be an argument or result of a `Call`.
///
/// Numbers are big-endian; a string or array is a four-byte count followed by its contents; an optional is one byte
/// followed by the value, if any.
///
/// Encodings are handwritten because Codable's containers cost more than the rest of a forwarded call. They are
/// inlinable so that conforming types in other modules avoid unspecialised generic code.
public protocol WireValue: Sendable {
  /// Appends the value's encoding to `writer`.
  func encode(into writer: inout WireWriter)
  /// Decodes one value and advances `reader` past it.
  /// - Throws: `MalformedWire` for any invalid input; it must never trap.
  init(from reader: inout WireReader) throws(MalformedWire)
}

/// An error that keeps its type on its way through a peer link.
public protocol WireError: Error, WireValue {}

/// An error in decoding a `WireValue`.
public struct MalformedWire: Error, Hashable, Sendable {
  /// What is wrong with the input, for diagnostics.
  public let reason: String
  /// Creates an error from a short description of the defect.
  public init(_ reason: String) { self.reason = reason }
}

/// A growing buffer into which `WireValue`s encode themselves.
public struct WireWriter: Sendable {
  @usableFromInline var written: [UInt8] = []
  /// Everything written so far.
  @inlinable
  public var bytes: [UInt8] { written }

  /// Creates an empty writer.
  @inlinable
  public init() {}
  /// - Parameter capacity: the capacity to reserve, in bytes, to avoid reallocation.
  package init(capacity: Int) { written.reserveCapacity(capacity) }

  /// Appends an integer at its full width, big-endian.
  @inlinable
  public mutating func addInteger(_ integer: some FixedWidthInteger) {
    withUnsafeBytes(of: integer.bigEndian) { written.append(contentsOf: $0) }
  }
  /// Appends a value's encoding, without a type tag.
  @inlinable
  public mutating func add(_ value: some WireValue) { value.encode(into: &self) }
  /// Appends bytes without a length prefix.
  @inlinable
  public mutating func addRaw(_ raw: some Collection<UInt8>) { written.append(contentsOf: raw) }
}

/// A cursor that decodes `WireValue`s. Reading past the end throws `MalformedWire`.
public struct WireReader: Sendable {
  @usableFromInline let bytes: [UInt8]
  @usableFromInline var position: Int

  /// Creates a reader that starts at the byte offset `position`.
  @inlinable
  public init(_ bytes: [UInt8], from position: Int = 0) {
    self.bytes = bytes
    self.position = position
  }

  /// The number of unread bytes.
  @inlinable
  public var remaining: Int { bytes.count - position }

  /// Reads a big-endian integer of the type's full width.
  @inlinable
  public mutating func integer<I: FixedWidthInteger>(_ type: I.Type = I.self) throws(MalformedWire) -> I {
    let size = MemoryLayout<I>.size
    guard remaining >= size else { throw MalformedWire("cut short") }
    defer { position += size }
    return bytes.withUnsafeBytes { I(bigEndian: $0.loadUnaligned(fromByteOffset: position, as: I.self)) }
  }

  /// Decodes the next value as the given type.
  @inlinable
  public mutating func value<Value: WireValue>(_ type: Value.Type = Value.self) throws(MalformedWire) -> Value {
    try Value(from: &self)
  }

  /// Reads the next `count` bytes without copying them.
  @inlinable
  public mutating func raw(_ count: Int) throws(MalformedWire) -> ArraySlice<UInt8> {
    guard count >= 0, remaining >= count else { throw MalformedWire("cut short") }
    defer { position += count }
    return bytes[position..<(position + count)]
  }

  /// Reads a count of elements of at least `size` bytes each. Rejects a count that exceeds the remaining input before
  /// any memory is allocated for it.
  @inlinable
  package mutating func count(ofAtLeast size: Int) throws(MalformedWire) -> Int {
    let count = Int(try integer(UInt32.self))
    guard count * size <= remaining else { throw MalformedWire("a count beyond the end") }
    return count
  }

  /// Throws `MalformedWire` if any bytes are unread.
  @inlinable
  public func finish() throws(MalformedWire) {
    guard remaining == 0 else { throw MalformedWire("bytes after the end") }
  }
}

extension WireValue {
  /// The value encoded as a complete message.
  @inlinable
  public var wireBytes: [UInt8] {
    var writer = WireWriter()
    encode(into: &writer)
    return writer.bytes
  }

  /// Decodes a message that holds exactly one value.
  /// - Throws: `MalformedWire` for invalid input or trailing bytes.
  @inlinable
  public init(wireBytes: [UInt8]) throws(MalformedWire) {
    var reader = WireReader(wireBytes)
    try self.init(from: &reader)
    try reader.finish()
  }
}

// MARK: Values of the standard library

extension Bool: WireValue {
  @inlinable
  public func encode(into writer: inout WireWriter) { writer.addInteger(self ? 1 : 0 as UInt8) }
  @inlinable
  public init(from reader: inout WireReader) throws(MalformedWire) {
    let byte: UInt8 = try reader.integer()
    guard byte <= 1 else { throw MalformedWire("not a Boolean") }
    self = byte == 1
  }
}

extension Int: WireValue {
  @inlinable
  public func encode(into writer: inout WireWriter) { writer.addInteger(Int64(self)) }
  @inlinable
  public init(from reader: inout WireReader) throws(MalformedWire) { self = Int(try reader.integer(Int64.self)) }
}

extension UInt64: WireValue {
  @inlinable
  public func encode(into writer: inout WireWriter) { writer.addInteger(self) }
  @inlinable
  public init(from reader: inout WireReader) throws(MalformedWire) { self = try reader.integer() }
}

extension Double: WireValue {
  @inlinable
  public func encode(into writer: inout WireWriter) { writer.addInteger(bitPattern) }
  @inlinable
  public init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(bitPattern: try reader.integer())
  }
}

extension String: WireValue {
  @inlinable
  public func encode(into writer: inout WireWriter) {
    writer.addInteger(UInt32(utf8.count))
    writer.addRaw(utf8)
  }
  @inlinable
  public init(from reader: inout WireReader) throws(MalformedWire) {
    let count = try reader.count(ofAtLeast: 1)
    let bytes = try reader.raw(count)
    // Unlike `String(validating:as:)`, this needs no generic metadata at run time.
    do { self.init(copying: try UTF8Span(validating: bytes.span)) } catch { throw MalformedWire("invalid UTF-8") }
  }
}

extension Optional: WireValue where Wrapped: WireValue {
  @inlinable
  public func encode(into writer: inout WireWriter) {
    writer.add(self != nil)
    if let self { writer.add(self) }
  }
  @inlinable
  public init(from reader: inout WireReader) throws(MalformedWire) {
    self = try reader.value(Bool.self) ? try reader.value(Wrapped.self) : nil
  }
}

extension Array: WireValue where Element: WireValue {
  @inlinable
  public func encode(into writer: inout WireWriter) {
    writer.addInteger(UInt32(count))
    for element in self { writer.add(element) }
  }
  @inlinable
  public init(from reader: inout WireReader) throws(MalformedWire) {
    let count = try reader.count(ofAtLeast: 1)
    self = []
    reserveCapacity(Swift.min(count, 4096))
    for _ in 0..<count { append(try reader.value()) }
  }
}

/// Opaque bytes, encoded with a four-byte length prefix.
public struct WireBytes: WireValue, Hashable {
  /// The contents, without the length prefix.
  public var bytes: [UInt8]
  /// Wraps bytes for use in a `Call`.
  public init(_ bytes: [UInt8]) { self.bytes = bytes }

  public func encode(into writer: inout WireWriter) {
    writer.addInteger(UInt32(bytes.count))
    writer.addRaw(bytes)
  }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    bytes = Array(try reader.raw(Int(try reader.integer(UInt32.self))))
  }
}

extension WireWriter {
  package mutating func add<each Value: WireValue>(each values: repeat each Value) {
    for value in repeat each values { add(value) }
  }
}

extension WireReader {
  package mutating func values<each Value: WireValue>() throws(MalformedWire) -> (repeat each Value) {
    (repeat try (each Value)(from: &self))
  }
}
