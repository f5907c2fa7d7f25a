import ExactText

// A record as bytes, in packets, in push-pulls and on disk:
//
//   kind (1)  flags (1: removed)  version (8)  name  author  length of the body (2)  body
//
// A length of 65,535 or more is written as 65,535, followed by the length in four bytes.

extension Record: GossipItem {
  /// The encoded size with one-byte names and an empty body.
  static let smallestSize = 16
  private static let longLength = Int(UInt16.max)

  // `smallestSize` already includes one byte of each of the two names.
  var encodedSize: Int {
    let names = name.rawValue.utf8.count + author.rawValue.utf8.count
    return Self.smallestSize - 2 + names + (body.count < Self.longLength ? 0 : 4) + body.count
  }

  func encode(into writer: inout ByteWriter) {
    writer.add(kind.rawValue)
    writer.add(isRemoved ? 1 : 0 as UInt8)
    writer.add(version)
    writer.add(name.rawValue)
    writer.add(author.rawValue)
    writer.add(UInt16(clamping: body.count))
    if body.count >= Self.longLength { writer.add(UInt32(body.count)) }
    writer.add(raw: body)
  }

  init(from reader: inout ByteReader) throws(MalformedPacket) {
    let kind = RecordKind(rawValue: try reader.byte())
    let isRemoved = try reader.flag()
    let version = try reader.counter()
    let name = try reader.nonEmptyString(atMost: Self.maximumNameBytes)
    let author = try reader.name()
    var count = Int(try reader.integer() as UInt16)
    if count == Self.longLength {
      count = Int(try reader.integer() as UInt32)
      guard count >= Self.longLength else { throw MalformedPacket("a short body has a long length") }
    }
    guard count <= Self.maximumLargeBodyBytes else { throw MalformedPacket("a body is too long") }
    self.init(
      kind: kind, name: ExactText(name), version: version, author: author, isRemoved: isRemoved,
      body: try reader.raw(count))
  }
}

extension Record {
  /// Encodes a four-byte count followed by the records.
  public static func encoded(_ records: [Record]) -> [UInt8] {
    var writer = ByteWriter()
    writer.add(records, count: UInt32.self)
    return writer.bytes
  }

  /// Decodes the output of `encoded(_:)`.
  /// - Throws: `MalformedPacket` for any invalid input.
  public static func decode(_ bytes: [UInt8]) throws(MalformedPacket) -> [Record] {
    var reader = ByteReader(bytes)
    let records: [Record] = try reader.items(count: UInt32.self)
    guard reader.isAtEnd else { throw MalformedPacket("bytes after the end") }
    return records
  }
}
