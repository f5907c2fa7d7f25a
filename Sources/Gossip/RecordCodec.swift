import ExactText

// A record as bytes, in packets, in push-pulls and on disk:
//
//   kind (1)  flags (1: removed)  version (8)  name  author  length of the body (2)  body

extension Record: GossipItem {
  /// The encoded size with one-byte names and an empty body.
  static let smallestSize = 16

  // `smallestSize` already includes one byte of each of the two names.
  var encodedSize: Int { Self.smallestSize - 2 + name.rawValue.utf8.count + author.rawValue.utf8.count + body.count }

  func encode(into writer: inout ByteWriter) {
    writer.add(kind.rawValue)
    writer.add(isRemoved ? 1 : 0 as UInt8)
    writer.add(version)
    writer.add(name.rawValue)
    writer.add(author.rawValue)
    writer.add(UInt16(body.count))
    writer.add(raw: body)
  }

  init(from reader: inout ByteReader) throws(MalformedPacket) {
    let kind = RecordKind(rawValue: try reader.byte())
    let isRemoved = try reader.flag()
    let version = try reader.counter()
    let name = try reader.nonEmptyString(atMost: Self.maximumNameBytes)
    let author = try reader.name()
    let count = Int(try reader.integer() as UInt16)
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
