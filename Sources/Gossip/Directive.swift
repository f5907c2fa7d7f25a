extension SWIM {
  /// An action or event that the state machine passes to `GossipNode`, which does its I/O.
  public enum Directive: Hashable, Sendable {
    case send(Packet, to: MemberAddress)
    /// A member is new, or its state or profile changed.
    case changed(Member)
    /// Probe the member over its peer link, and call `SWIM.acknowledged` if it answers: UDP may be blocked where
    /// TCP is not.
    case probeByPeerLink(ProbeNumber, MemberName)
    /// Run a push-pull with this address and pass the response to `merge`.
    case pushPull(with: MemberAddress)
    /// Another live process has this member's name. The two nodes decide which of them must stop.
    case nameConflict(Member)
    /// The member shares no protocol version with this one and does not count as present.
    case incompatible(Member)
    /// A claim was added or overridden, including by a removal.
    case claimed(RunnerClaim)
    /// A record was added or overridden, including by a removal.
    case recorded(Record)
    /// A member that is gone was forgotten, because an operator asked for it.
    case forgotten(MemberName)
    /// An update, claim or record was rejected because a counter was implausibly high.
    case counterRejected(RejectedCounter)
  }
}
