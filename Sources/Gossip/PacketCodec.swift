// Packets as bytes. All numbers are big-endian; a string is its length in one byte, then UTF-8.
//
//   version (1)  kind (1)  [number (4)  [target  [address]]]  [digest (8)]
//   count of updates (1)  updates …  count of claims (1)  claims …  count of records (1)  records …
//
// `StateCodec.swift` says how updates and claims are written, `RecordCodec.swift` how records are.

extension Packet {
  /// The first byte; a member that does not know it drops the packet.
  static let version: UInt8 = 2
  /// Version, kind of message, counts of updates, claims and records.
  static let headerBytes = 5
  /// The size of the optional digest.
  static let digestBytes = 8
  /// Added to the kind of message when a digest follows it.
  private static let digestFlag: UInt8 = 0x80

  /// Returns the packet's wire encoding, before encryption.
  /// - Precondition: at most 255 updates, 255 claims and 255 records, and all strings within their length limits.
  public func encoded() -> [UInt8] {
    var writer = ByteWriter()
    writer.add(Self.version)
    writer.add((message?.kind ?? 0) | (digest == nil ? 0 : Self.digestFlag))
    if let message { message.encode(into: &writer) }
    if let digest { writer.add(digest) }
    writer.add(updates, count: UInt8.self)
    writer.add(claims, count: UInt8.self)
    writer.add(records, count: UInt8.self)
    return writer.bytes
  }

  /// Decodes a decrypted packet.
  /// - Throws: `MalformedPacket` for any invalid input.
  public init(decoding bytes: [UInt8]) throws(MalformedPacket) {
    self.init()
    var reader = ByteReader(bytes)
    guard try reader.byte() == Self.version else { throw MalformedPacket("unknown version") }
    let kind = try reader.byte()
    message = try Message(kind: kind & ~Self.digestFlag, from: &reader)
    digest = kind & Self.digestFlag == 0 ? nil : try reader.integer()
    updates = try reader.items(count: UInt8.self)
    claims = try reader.items(count: UInt8.self)
    records = try reader.items(count: UInt8.self)
    guard reader.isAtEnd else { throw MalformedPacket("bytes after the end") }
  }
}

/// An error in decoding gossip data. Malformed packets are counted and dropped.
public struct MalformedPacket: Error, Hashable, Sendable {
  /// What is wrong with the input, for diagnostics.
  public let reason: String
  init(_ reason: String) { self.reason = reason }
}

extension Message {
  /// The tag on the wire. 0 stands for a packet without a message.
  fileprivate var kind: UInt8 {
    switch self {
    case .ping: 1
    case .pingRequest: 2
    case .acknowledge: 3
    case .negative: 4
    case .crashPingRequest: 5
    }
  }

  /// The encoded size in bytes, excluding the kind byte: 4 for the probe number, and each string with its length byte.
  var encodedSize: Int {
    switch self {
    case .ping(_, let target): 5 + target.rawValue.utf8.count
    case .pingRequest(_, let target, let address), .crashPingRequest(_, let target, let address):
      6 + target.rawValue.utf8.count + address.rawValue.utf8.count
    case .acknowledge, .negative: 4
    }
  }

  fileprivate func encode(into writer: inout ByteWriter) {
    switch self {
    case .ping(let number, let target):
      writer.add(number.rawValue)
      writer.add(target.rawValue)
    case .pingRequest(let number, let target, let address), .crashPingRequest(let number, let target, let address):
      writer.add(number.rawValue)
      writer.add(target.rawValue)
      writer.add(address.rawValue)
    case .acknowledge(let number), .negative(let number): writer.add(number.rawValue)
    }
  }

  fileprivate init?(kind: UInt8, from reader: inout ByteReader) throws(MalformedPacket) {
    guard kind > 0 else { return nil }
    guard kind <= 5 else { throw MalformedPacket("unknown message") }
    let number = ProbeNumber(try reader.integer())
    switch kind {
    case 1: self = .ping(number, target: try reader.name())
    case 2: self = .pingRequest(number, target: try reader.name(), address: try reader.address())
    case 3: self = .acknowledge(number)
    case 4: self = .negative(number)
    default: self = .crashPingRequest(number, target: try reader.name(), address: try reader.address())
    }
  }
}
