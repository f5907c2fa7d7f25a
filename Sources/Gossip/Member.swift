import ExactText

// The types that describe cluster members and updates about them.

/// A member's name: 1 to 128 bytes of UTF-8, validated when it is decoded or configured.
public struct MemberName: ComparedExactly, Sendable, CustomStringConvertible {
  /// The maximum length of a name in UTF-8.
  public static let maximumBytes = 128
  public let rawValue: String
  /// Wraps a name without validating it.
  public init(_ rawValue: String) { self.rawValue = rawValue }
  public var description: String { rawValue }
}

/// Where a member receives packets: an IP address and a port, as `SocketAddress` writes them. At most 64 bytes.
public struct MemberAddress: ComparedExactly, Sendable, CustomStringConvertible {
  /// The maximum length of an address in UTF-8.
  public static let maximumBytes = 64
  public let rawValue: String
  /// Wraps an address without validating it.
  public init(_ rawValue: String) { self.rawValue = rawValue }
  public var description: String { rawValue }
}

/// A member's own counter: only the member itself raises it, to refute a suspicion (SWIM, §4.2).
public struct Incarnation: Hashable, Comparable, Sendable {
  public var rawValue: UInt64
  /// Wraps a counter value without checking its range.
  public init(_ rawValue: UInt64) { self.rawValue = rawValue }
  public static func < (a: Incarnation, b: Incarnation) -> Bool { a.rawValue < b.rawValue }
  /// Returns the next incarnation. It stops growing at `MemberUpdate.maximumCounter`, the largest that peers decode.
  func next() -> Incarnation { Incarnation(min(rawValue + 1, MemberUpdate.maximumCounter)) }
}

/// A member's liveness. Within one incarnation, a later case overrides an earlier one.
public enum MemberState: UInt8, Hashable, Sendable, CaseIterable {
  case alive, suspect, failed, left
}

/// The metadata that a member advertises about itself.
public struct MemberProfile: Hashable, Sendable {
  /// The maximum length of `api` in UTF-8.
  public static let maximumAPIBytes = 255
  /// The maximum length of `zone` and `version`, chosen so that the largest update and the largest claim fit into one
  /// packet together.
  public static let maximumTextBytes = 64

  /// Where the member accepts gossip (UDP) and peer links (TCP).
  public var address: MemberAddress
  /// Where its API listens. At most 255 bytes.
  public var api: String
  /// The member's configured zone, or empty. At most 64 bytes.
  public var zone: String
  /// The program's version. At most 64 bytes.
  public var version: String
  /// Whether the member has stopped accepting runners.
  public var isDraining: Bool
  /// The lowest and the highest version of the protocol that it speaks.
  public var protocols: ClosedRange<UInt8>
  /// The process's start time by its own clock, in milliseconds since 1970. Used only to tell restarts apart.
  public var startedAt: UInt64

  /// Creates a profile. The caller must keep the strings within their length limits.
  public init(
    address: MemberAddress, api: String = "", zone: String = "", version: String = "", isDraining: Bool = false,
    protocols: ClosedRange<UInt8> = SWIM.supportedProtocols, startedAt: UInt64 = 0
  ) {
    self.address = address
    self.api = api
    self.zone = zone
    self.version = version
    self.isDraining = isDraining
    self.protocols = protocols
    self.startedAt = startedAt
  }

  public static func == (a: MemberProfile, b: MemberProfile) -> Bool {
    a.address == b.address && a.startedAt == b.startedAt && a.isDraining == b.isDraining && a.protocols == b.protocols
      && a.api.isExactly(b.api) && a.zone.isExactly(b.zone) && a.version.isExactly(b.version)
  }

  public func hash(into hasher: inout Hasher) {
    hasher.combine(address)
    hasher.combine(startedAt)
  }

  func add(to hash: inout StableHash) {
    for text in [address.rawValue, api, zone, version] {
      hash.add(text.utf8)
      // 0xFF never occurs in UTF-8, so it separates the strings.
      hash.add([0xFF])
    }
    hash.add([isDraining ? 1 : 0, protocols.lowerBound, protocols.upperBound])
    withUnsafeBytes(of: startedAt.bigEndian) { hash.add($0) }
  }

  /// Whether all strings are within their length limits.
  var isValid: Bool {
    (1...MemberAddress.maximumBytes).contains(address.rawValue.utf8.count) && api.utf8.count <= Self.maximumAPIBytes
      && zone.utf8.count <= Self.maximumTextBytes && version.utf8.count <= Self.maximumTextBytes
  }
}

/// One member as another sees it.
public struct Member: Hashable, Sendable {
  /// The name that identifies the member within the cluster.
  public let name: MemberName
  /// The metadata that the member advertised in this incarnation.
  public internal(set) var profile: MemberProfile
  /// The highest incarnation seen for the member.
  public internal(set) var incarnation: Incarnation
  /// The member's liveness in the local view.
  public internal(set) var state: MemberState
  /// When it entered this state, on the monotonic clock of `SWIM`.
  public internal(set) var since: Duration

  /// Whether the member is alive or only suspected.
  public var isPresent: Bool { state == .alive || state == .suspect }
}

/// A gossiped report of a member's state.
public struct MemberUpdate: Hashable, Sendable {
  /// The member that the update is about.
  public var name: MemberName
  /// The state that `source` reports.
  public var state: MemberState
  /// The incarnation to which the state applies.
  public var incarnation: Incarnation
  /// The member's metadata in that incarnation.
  public var profile: MemberProfile
  /// The reporting member. Each source counts once towards confirming a suspicion.
  public var source: MemberName
  /// Seconds since the member failed or left, so that receivers reap it on time however late they learn of it.
  var age: UInt32 = 0

  var isGone: Bool { state == .failed || state == .left }

  /// Creates an update in which `source` reports the state of the member `name`.
  public init(
    name: MemberName, state: MemberState, incarnation: Incarnation, profile: MemberProfile, source: MemberName
  ) {
    self.name = name
    self.state = state
    self.incarnation = incarnation
    self.profile = profile
    self.source = source
  }

  /// Returns a table entry for the member that this update describes, in the state `alive`.
  func aliveMember(since time: Duration) -> Member {
    Member(name: name, profile: profile, incarnation: incarnation, state: .alive, since: time)
  }

  /// Whether this update supersedes the known state (SWIM, §4.2). `alive` needs a higher incarnation; within one
  /// incarnation the state can only get worse.
  func overrides(_ member: Member) -> Bool {
    (incarnation, state.rawValue) > (member.incarnation, member.state.rawValue)
  }
}
