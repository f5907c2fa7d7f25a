import Cluster
import Distributed
import EventLoop
import Gossip

/// Queries the other nodes about their copies of a service.
struct ServicePeers: Sendable {
  enum Vacancy: Equatable {
    case vacant
    case occupied(NodeName)
    /// The text names what did not respond.
    case unknown(String)
  }

  let view: ClusterView
  let peers: Peers
  let shared: (any SharedJobStore)?

  var live: [NodeName] { view.ownership.peers }

  func copies(of name: ServiceName) async -> (copies: [CopyReport], isComplete: Bool) {
    let answers = await live.concurrentMap { [peers] peer -> [CopyReport]? in
      try? await peers.ask(peer, within: .seconds(2), "service \(name)") {
        try await $0.serviceCopies(of: [name], measuresMemory: false)
      }
    }
    return (answers.flatMap { $0 ?? [] }, answers.allSatisfy { $0 != nil })
  }

  /// Finds out whether another node runs a service or is about to.
  ///
  /// With a shared store it queries every process that has a lease, whatever gossip says, since only those can have a copy.
  func vacancy(of name: ServiceName) async -> Vacancy {
    var others = live
    if let shared {
      guard let leases = try? await shared.peerLeases() else { return .unknown("the database") }
      others = leases.map(\.node)
      // A call reaches only the newest process of a name.
      guard Set(others + [view.ownership.me.nodeName]).count > others.count else {
        return .unknown("an earlier process of a node")
      }
    }
    let answers = await others.concurrentMap { [peers] peer -> Bool? in
      try? await peers.ask(peer, within: .seconds(1), "service \(name)") { try await $0.occupiesService(name) }
    }
    if let index = answers.firstIndex(where: { $0 == true }) { return .occupied(others[index]) }
    if let index = answers.firstIndex(where: { $0 == nil }) { return .unknown("node \(others[index])") }
    if await shared?.leaseLoss() != nil { return .unknown("the database") }
    return .vacant
  }
}
