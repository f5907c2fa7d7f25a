import Gossip

extension Ownership {
  /// Whether a node is this one or a known member, which may be down.
  package func isMember(_ node: NodeName) -> Bool { node.member == me || members[node.member] != nil }

  package func supports(_ feature: ClusterFeature, _ node: NodeName) -> Bool {
    node.member == me || members[node.member]?.supports(feature) == true
  }

  /// The members that went silent. Unlike those that left, they may still run their copies.
  package var failedMembers: [NodeName] { absent.filter { members[$0.member]?.state != .left } }
}
