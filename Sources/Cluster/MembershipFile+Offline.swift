import Gossip

extension ClusterNode.Configuration {
  /// The peers that the node last knew, for tools that run beside it: their names or, if the tool lacks the cluster's
  /// name, their addresses. Blocking.
  package var rememberedPeers: [String] {
    (savedMembers?.map(\.name.rawValue) ?? PeerSnapshot(reading: snapshotPath).peers.map { "\($0)" }).sorted()
  }

  /// The peers as the node last saved them; `nil` if it has saved none that can be read. Blocking.
  package var savedMembers: [MemberUpdate]? {
    (try? MembershipFile(path: "\(snapshotPath).state", cluster: cluster).read())?.state.updates
  }
}
