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
}
