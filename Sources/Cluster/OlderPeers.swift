import Gossip

/// Decides on peers that have a certificate, but are too old to send a `KeyProof`.
struct OlderPeers: Sendable {
  let gossip: GossipNode
  weak var snapshots: SnapshotWriter?

  /// A stranger must answer a ping, which takes the cluster key. Members and the peers of the previous run need not,
  /// so that a rolling upgrade does not depend on UDP.
  func admits(_ peer: Hello) async -> Bool {
    if let member = await gossip.member(peer.name) {
      if !member.supports(.keyedLinks) { return true }
    } else if await snapshots?.snapshot.peers.contains(peer.profile.address) == true {
      return true
    }
    return await gossip.answersPing(peer.name, at: peer.profile.address)
  }
}
