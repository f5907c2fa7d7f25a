import EventLoop
import Gossip
import Logging

/// Redials alive or suspected peers that have no link, and tracks the connectivity faults that remain.
actor LinkMonitor {
  nonisolated var unownedExecutor: UnownedSerialExecutor { node.loop.asUnownedSerialExecutor() }
  private let node: ClusterContext
  /// The peers that have a running dial loop.
  private var connecting: Set<MemberName> = []
  private(set) var faults = PathFaults()
  /// The last dial error of each peer.
  private(set) var dialFailures: [MemberName: String] = [:]

  init(_ node: ClusterContext) { self.node = node }

  /// Dials a peer until it has a link or is gone. The node with the smaller name dials first; the other dials only if
  /// there is still no link after a delay.
  func connect(_ peer: MemberName, after pause: Duration = .zero) {
    guard !node.isClosed, connecting.insert(peer).inserted else { return }
    node.tasks.start(on: self) {
      await $0.keepConnecting(peer, after: max(pause, .milliseconds($0.node.name < peer ? 0 : 500)))
    }
  }

  private func keepConnecting(_ peer: MemberName, after first: Duration) async {
    if first > .zero { try? await node.loop.sleep(for: first) }
    var pause = RetryDelay(from: max(first * 2, .milliseconds(100)), upTo: .seconds(5))
    while !node.isClosed, let member = await node.gossip.member(peer), member.isPresent,
      await node.links.link(to: peer) == nil
    {
      let address = member.profile.address
      if case .failure(let refusal) = await node.links.dial(address) { dialFailed(peer, "\(address): \(refusal)") }
      try? await node.loop.sleep(for: pause.next())
    }
    // Nothing suspends between the check that found a link and this removal. If that link is lost later, `connect`
    // therefore does not find the peer in `connecting`, and starts a new dial loop.
    connecting.remove(peer)
  }

  func dialFailed(_ peer: MemberName, _ reason: String) { dialFailures[peer] = reason }

  /// Updates and logs the connectivity faults.
  /// - Returns: the current faults if they are due to be published as `ClusterNode.Event.faults`; otherwise `nil`.
  func check() async -> [PathFault]? {
    let linked = Set(await node.links.usable.map(\.name))
    var views: [PathFaults.View] = []
    for member in await node.peers() {
      views.append(
        PathFaults.View(
          peer: member.name, hasLink: linked.contains(member.name), failure: dialFailures[member.name] ?? "",
          packets: await node.gossip.packetLoss(with: member.name)))
    }
    // Drop the dial errors of peers that now have a link or are gone.
    let unlinked = Set(views.filter { !$0.hasLink }.map(\.peer))
    dialFailures = dialFailures.filter { unlinked.contains($0.key) }
    let report = faults.update(views, at: MonotonicClock.now)
    if !report.toLog.isEmpty {
      node.logger.warning(
        "traffic between live members is being lost; is a firewall between them?",
        metadata: ["faults": "\(report.toLog.map(\.description).joined(separator: "; "))"])
    }
    if !report.ended.isEmpty {
      node.logger.notice(
        "connectivity faults ended",
        metadata: ["faults": "\(report.ended.map(\.description).joined(separator: "; "))"])
    }
    return report.isDue ? faults.current : nil
  }
}
