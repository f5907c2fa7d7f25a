import Gossip

/// Why a member was not forgotten.
public enum ForgetRefusal: Error, Hashable, Sendable {
  /// This node knows no member of this name.
  case unknown
  /// The member is alive or only suspected.
  case present
  /// The replicated record that tells all members to forget it could not be written to disk, for the given reason.
  case unwritable(String)
}

/// Why a peer link could not be established.
public enum LinkRefusal: Error, Hashable, Sendable, CustomStringConvertible {
  /// connect(2) failed, or the connection broke.
  case connection(String)
  /// The host refused the connection: nothing listens on that port.
  case notListening
  /// The other end does not have this cluster's name and one of its keys, or is something else altogether.
  case notOfThisCluster
  /// One end rejected the other's certificate, for the given reason.
  case untrusted(String)
  /// The peer shares no protocol version with this node.
  case protocolVersions(theirs: ClosedRange<UInt8>, ours: ClosedRange<UInt8>)
  /// The connection leads back to this node.
  case isSelf
  /// The peer is another node with this node's name.
  case sameName(Hello)
  /// The peer uses the name of a member that still responds at the given address.
  case nameTaken(by: MemberAddress)
  /// The connection attempt or the handshake timed out.
  case timedOut
  /// This node is stopping.
  case closed

  public var description: String {
    switch self {
    case .connection(let reason): reason
    case .notListening: "connection refused"
    case .untrusted(let reason): reason
    case .notOfThisCluster: "it has another cluster name or key, runs an incompatible version, or is not a node"
    case .protocolVersions(let theirs, let ours):
      "it speaks versions \(theirs.lowerBound) to \(theirs.upperBound) of the protocol, this node \(ours.lowerBound) to \(ours.upperBound)"
        + (OutdatedPeers.isOutdated(theirs) ? "; \(OutdatedPeers.advice)" : "")
    case .isSelf: "it is this node itself"
    case .sameName(let other): "it has the same name as this node, at \(other.profile.address)"
    case .nameTaken(let member): "it has the name of a member, at \(member), that is alive"
    case .timedOut: "connection timed out"
    case .closed: "this node is stopping"
    }
  }
}
