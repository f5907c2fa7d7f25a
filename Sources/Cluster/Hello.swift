import Gossip

/// The hello with which a node identifies itself on a new peer link.
public struct Hello: Hashable, Sendable, WireValue {
  /// The sender's member name.
  public var name: MemberName
  /// The sender's metadata. The hello does not transmit `isDraining`.
  public var profile: MemberProfile
  /// A random ID per process, which distinguishes a restarted node from its previous run.
  public var instance: UInt64
  /// How far the sender has got in joining, which decides name conflicts.
  public var standing: Standing
  /// Whether the dialler wants a lifeline instead of a link. Such a hello does not transmit its standing.
  var isLifeline = false

  /// A node's progress in joining. Of two nodes with the same name, the one with the higher value stops.
  public enum Standing: UInt8, Sendable, Comparable {
    /// The node has joined other members.
    case member
    /// The node found no peers and runs standalone.
    case alone
    /// The node is still discovering peers and runs no jobs yet.
    case joining

    public static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
  }

  /// Creates a hello, by default that of a node that has already joined.
  public init(name: MemberName, profile: MemberProfile, instance: UInt64, standing: Standing = .member) {
    self.name = name
    self.profile = profile
    self.instance = instance
    self.standing = standing
  }

  /// Whether this node must stop in a name conflict with `other`. The more established node stays; on a tie, the one
  /// with the greater address stops. Clocks play no part.
  func yields(to other: Hello) -> Bool {
    standing == other.standing ? other.profile.address < profile.address : standing > other.standing
  }

  /// Returns the refusal of a peer that shares no protocol version with this node.
  func versionRefusal(of peer: Hello) -> LinkRefusal? {
    let (theirs, ours) = (peer.profile.protocols, profile.protocols)
    return theirs.overlaps(ours) ? nil : .protocolVersions(theirs: theirs, ours: ours)
  }

  /// On the wire, the standing occupies the top two bits of `profile.startedAt`; 3 marks a lifeline.
  private static let standingShift: UInt64 = 62
  private static let timeMask: UInt64 = 1 << standingShift - 1

  public func encode(into writer: inout WireWriter) {
    writer.addInteger(profile.protocols.lowerBound)
    writer.addInteger(profile.protocols.upperBound)
    writer.addInteger(instance)
    writer.addInteger(
      profile.startedAt & Self.timeMask | UInt64(isLifeline ? 3 : standing.rawValue) << Self.standingShift)
    for text in [name.rawValue, profile.address.rawValue, profile.api, profile.zone, profile.version] {
      writer.add(text)
    }
  }

  public init(from reader: inout WireReader) throws(MalformedWire) {
    let low: UInt8 = try reader.integer()
    let high: UInt8 = try reader.integer()
    guard low <= high else { throw MalformedWire("an empty range of versions") }
    instance = try reader.integer()
    let started: UInt64 = try reader.integer()
    let stated = Standing(rawValue: UInt8(started >> Self.standingShift))
    (standing, isLifeline) = (stated ?? .member, stated == nil)
    let name: String = try reader.value()
    let address: String = try reader.value()
    guard (1...128).contains(name.utf8.count), (1...64).contains(address.utf8.count) else {
      throw MalformedWire("invalid name or address")
    }
    self.name = MemberName(name)
    profile = MemberProfile(
      address: MemberAddress(address), api: try reader.value(), zone: try reader.value(), version: try reader.value(),
      protocols: low...high, startedAt: started & Self.timeMask)
  }
}

extension Hello {
  /// The size of the largest accepted hello, in bytes.
  static let maximumBytes = 2048

  /// The wire encoding with a two-byte length prefix.
  var framed: [UInt8] {
    let bytes = wireBytes
    return [UInt8(bytes.count >> 8), UInt8(bytes.count & 0xFF)] + bytes
  }

  /// Removes a hello from the start of the buffer and decodes it.
  /// - Returns: `nil` while it is not complete.
  static func take(from buffer: inout [UInt8]) throws(MalformedWire) -> Hello? {
    guard buffer.count >= 2 else { return nil }
    let count = Int(buffer[0]) << 8 | Int(buffer[1])
    guard count <= maximumBytes else { throw MalformedWire("a hello of \(count) bytes") }
    guard buffer.count >= 2 + count else { return nil }
    let hello = try Hello(wireBytes: Array(buffer[2..<(2 + count)]))
    buffer.removeFirst(2 + count)
    return hello
  }
}
