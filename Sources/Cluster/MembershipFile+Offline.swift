import Gossip

extension ClusterNode.Configuration {
  /// The peers that the node last knew, for tools that run beside it: their names or, if the tool lacks the cluster's
  /// name, their addresses. Blocking.
  package var rememberedPeers: [String] {
    let file = MembershipFile(path: "\(snapshotPath).state", cluster: cluster)
    let names = (try? file.read())?.state.updates.map(\.name.rawValue)
    return (names ?? PeerSnapshot(reading: snapshotPath).peers.map { "\($0)" }).sorted()
  }
}
