import Gossip

extension Ownership {
  /// Whether every known member has a feature. Use it for what is stored, which an absent member reads on its return.
  package func allSupport(_ feature: ClusterFeature) -> Bool { members.values.allSatisfy { $0.supports(feature) } }

  /// This node, and the live peers that have a feature.
  package func present(with feature: ClusterFeature) -> [NodeName] {
    peers.filter { members[$0.member]?.supports(feature) == true } + [me.nodeName]
  }

  /// Whether every live member has a feature. Use it for calls, which no absent member receives.
  package func allPresentSupport(_ feature: ClusterFeature) -> Bool {
    members.values.allSatisfy { !$0.isPresent || $0.supports(feature) }
  }

  /// Whether a node is this one or a known member, which may be down.
  package func isMember(_ node: NodeName) -> Bool { node.member == me || members[node.member] != nil }

  package func supports(_ feature: ClusterFeature, _ node: NodeName) -> Bool {
    node.member == me || members[node.member]?.supports(feature) == true
  }

  /// The missing members that went silent. Unlike those that left, they may still run their copies.
  package var failedMembers: [NodeName] { missing.filter { members[$0.member]?.state != .left } }
}
