/// Encodes gossip values: integers are big-endian; a string is a one-byte length followed by UTF-8.
struct ByteWriter {
  private(set) var bytes: [UInt8] = []

  mutating func add(_ integer: some FixedWidthInteger) {
    withUnsafeBytes(of: integer.bigEndian) { bytes.append(contentsOf: $0) }
  }

  mutating func add(raw: some Sequence<UInt8>) { bytes.append(contentsOf: raw) }

  /// - Precondition: at most 255 bytes.
  mutating func add(_ string: String) {
    precondition(string.utf8.count <= 255, "a text of more than 255 bytes")
    bytes.append(UInt8(string.utf8.count))
    bytes.append(contentsOf: string.utf8)
  }
}

/// Decodes the output of `ByteWriter` from untrusted input.
struct ByteReader {
  private var rest: ArraySlice<UInt8>
  init(_ bytes: [UInt8]) { rest = bytes[...] }

  var isAtEnd: Bool { rest.isEmpty }

  mutating func byte() throws(MalformedPacket) -> UInt8 { try integer() }

  mutating func integer<I: FixedWidthInteger>() throws(MalformedPacket) -> I {
    try take(I.bitWidth / 8).reduce(0) { $0 << 8 | I($1) }
  }

  mutating func string(atMost limit: Int) throws(MalformedPacket) -> String {
    let count = Int(try byte())
    guard count <= limit else { throw MalformedPacket("a text is too long") }
    guard let string = String(validating: try take(count), as: UTF8.self) else {
      throw MalformedPacket("invalid UTF-8")
    }
    return string
  }

  /// Reads a counter, rejecting values that leave no headroom for increments.
  mutating func counter() throws(MalformedPacket) -> UInt64 {
    let value: UInt64 = try integer()
    guard value <= MemberUpdate.maximumCounter else { throw MalformedPacket("a counter is too large") }
    return value
  }

  /// Reads a flags byte in which only the lowest bit is defined.
  mutating func flag() throws(MalformedPacket) -> Bool {
    let flags = try byte()
    guard flags <= 1 else { throw MalformedPacket("unknown flags") }
    return flags == 1
  }

  mutating func nonEmptyString(atMost limit: Int) throws(MalformedPacket) -> String {
    let string = try string(atMost: limit)
    guard !string.isEmpty else { throw MalformedPacket("an empty name or address") }
    return string
  }

  mutating func name() throws(MalformedPacket) -> MemberName {
    MemberName(try nonEmptyString(atMost: MemberName.maximumBytes))
  }

  mutating func address() throws(MalformedPacket) -> MemberAddress {
    MemberAddress(try nonEmptyString(atMost: MemberAddress.maximumBytes))
  }

  mutating func raw(_ count: Int) throws(MalformedPacket) -> [UInt8] { Array(try take(count)) }

  private mutating func take(_ count: Int) throws(MalformedPacket) -> ArraySlice<UInt8> {
    guard rest.count >= count else { throw MalformedPacket("cut short") }
    defer { rest = rest.dropFirst(count) }
    return rest.prefix(count)
  }
}
