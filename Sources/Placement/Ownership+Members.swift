import Gossip

extension Ownership {
  /// The live peers, and this node.
  package var present: [NodeName] { peers + [me.nodeName] }

  /// Whether a node is this one or a known member, which may be down.
  package func isMember(_ node: NodeName) -> Bool { node.member == me || members[node.member] != nil }

  /// The missing members that went silent. Unlike those that left, they may still run their copies.
  package var failedMembers: [NodeName] { missing.filter { members[$0.member]?.state != .left } }

  package func supportsAll(_ feature: ClusterFeature) -> Bool { members.values.allSatisfy { $0.supports(feature) } }

  /// Whether a node is this one, or a known member that has a feature.
  package func supports(_ feature: ClusterFeature, _ node: NodeName) -> Bool {
    node.member == me || members[node.member]?.supports(feature) == true
  }
}
