/// The contents of one UDP datagram: an optional probe message plus piggybacked gossip.
public struct Packet: Hashable, Sendable {
  /// The probe message; `nil` in a packet that carries only gossip.
  public var message: Message?
  /// Piggybacked member updates; at most 255.
  public var updates: [MemberUpdate]
  /// Piggybacked runner claims; at most 255.
  public var claims: [RunnerClaim]
  /// Piggybacked records; at most 255.
  public var records: [Record]
  /// A hash of the sender's state. Sent with acknowledgements, unless the state changed recently.
  public var digest: UInt64?

  /// Creates a packet. The caller must ensure that it fits into a datagram.
  public init(
    _ message: Message? = nil, updates: [MemberUpdate] = [], claims: [RunnerClaim] = [], records: [Record] = [],
    digest: UInt64? = nil
  ) {
    self.message = message
    self.updates = updates
    self.claims = claims
    self.records = records
    self.digest = digest
  }

  /// Whether the packet reports the named member as suspected, failed or left.
  func accuses(_ name: MemberName) -> Bool { updates.contains { $0.name == name && $0.state != .alive } }
}

/// A request or response of the failure detector.
public enum Message: Hashable, Sendable {
  /// Requests an `acknowledge` from `target`. It names the target because the address may have been reused.
  case ping(ProbeNumber, target: MemberName)
  /// Asks a proxy to ping `target`. The proxy relays `acknowledge`, or sends `negative` after 80 % of `probeTimeout`.
  case pingRequest(ProbeNumber, target: MemberName, address: MemberAddress)
  /// An urgent `pingRequest` after the sender's link to `target` broke. `negative` comes in a fraction of a second.
  case crashPingRequest(ProbeNumber, target: MemberName, address: MemberAddress)
  case acknowledge(ProbeNumber)
  /// The proxy is alive but got no response from the target either (Lifeguard, §III-A).
  case negative(ProbeNumber)
}

/// A sequence number that matches responses to a member's probes.
public struct ProbeNumber: Hashable, Sendable {
  public var rawValue: UInt32
  /// Wraps a sequence number as it appears on the wire.
  public init(_ rawValue: UInt32) { self.rawValue = rawValue }
}
