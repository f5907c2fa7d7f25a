import Cluster
import EventLoop
import Gossip

/// Queries the other nodes about their copies of a service.
package struct ServicePeers: Sendable {
  enum Vacancy: Equatable {
    case vacant
    case occupied(NodeName)
    /// The text names what did not respond.
    case unknown(String)
    /// A node to which the service was pinned does not respond.
    case unconfirmed(NodeName)
  }

  package let view: ClusterView
  package let peers: Peers
  package let shared: (any SharedJobStore)?
  let turns = VacancyTurns()

  package init(view: ClusterView, peers: Peers, shared: (any SharedJobStore)?) {
    (self.view, self.peers, self.shared) = (view, peers, shared)
  }

  var live: [NodeName] { view.ownership.peers }

  /// Whether every node that runs an unpinned `one` service has a lease. That is not so beside the previous release.
  var hasLeases: Bool { shared != nil || !view.ownership.leaseholders.isEmpty }

  func copies(of name: ServiceName) async -> (copies: [CopyReport], isComplete: Bool) {
    let answers = await live.concurrentMap { [peers] peer -> [CopyReport]? in
      try? await peers.ask(peer, within: .seconds(2), "service \(name)") {
        try await $0.call(Calls.serviceDetails, (of: [name], measuresMemory: false)).copies
      }
    }
    return (answers.flatMap { $0 ?? [] }, answers.allSatisfy { $0 != nil })
  }

  /// Finds out whether another node runs a service or is about to.
  ///
  /// It queries every process that may have a lease, whatever gossip says, since only those can have a copy.
  /// A pinned copy needs none, so the nodes of earlier pins must respond unless they have been forgotten.
  func vacancy(of service: Service, site: ServiceSite) async -> Vacancy {
    let (name, ownership) = (service.name, view.ownership)
    if service.pin.isHeld(by: ownership.me.nodeName, site) { return .vacant }
    for former in service.pin.unconfirmedNodes(site) where former.member != ownership.me && ownership.isMember(former) {
      let hasLeft = try? await peers.ask(former, within: .seconds(1), "service \(name)") {
        try await $0.call(Calls.hasLeftService, (name, service.pin.id))
      }
      if hasLeft != true { return hasLeft == nil ? .unconfirmed(former) : .occupied(former) }
    }
    var others = Set(live + ownership.leaseholders.map(\.nodeName)).subtracting([ownership.me.nodeName]).sorted()
    if let shared {
      guard let leases = try? await shared.peerLeases() else { return .unknown("the database") }
      others = leases.map(\.node)
      // A call reaches only the newest process of a name.
      guard Set(others + [view.ownership.me.nodeName]).count > others.count else {
        return .unknown("an earlier process of a node")
      }
    }
    let answers = await others.concurrentMap { peer -> Bool? in
      if let answer = await isOccupied(peer, by: name) { return answer }
      if let answer = await askThirdNode(about: peer, name) { return answer }
      return shared == nil && view.ownership.isStopped(peer.member) ? false : nil
    }
    if let index = answers.firstIndex(where: { $0 == true }) { return .occupied(others[index]) }
    if let index = answers.firstIndex(where: { $0 == nil }) { return .unknown("node \(others[index])") }
    if await shared?.leaseLoss() != nil { return .unknown("the database") }
    // A voter may have returned during the calls.
    let unasked = view.ownership.leaseholders.subtracting(others.map(\.member) + [ownership.me])
    if let node = unasked.first { return .unknown("node \(node)") }
    return .vacant
  }

  func isOccupied(_ peer: NodeName, by name: ServiceName) async -> Bool? {
    try? await peers.ask(peer, within: .seconds(1), "service \(name)") {
      try await $0.call(Calls.occupiesService, name)
    }
  }

  /// Otherwise no `one` service could start at either end of a broken link.
  private func askThirdNode(about peer: NodeName, _ name: ServiceName) async -> Bool? {
    guard view.isPresent(peer.member), let linked = await view.cluster?.linked,
      let third = linked.filter({ $0 != peer.member }).randomElement()
    else { return nil }
    return try? await peers.ask(third.nodeName, within: .seconds(2), "service \(name)") {
      try await $0.call(Calls.relayOccupancy, (peer, name))
    }
  }
}
