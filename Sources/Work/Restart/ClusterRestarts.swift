import Cluster
import EventLoop
import Gossip

extension Calls {
  static let restart = Call<Void, RestartReport>("node.restart")
  static let lastRestart = Call<Void, RestartReport?>("node.lastRestart")
  /// Tells a peer that a node is about to restart in place (`true`), or is ready again.
  static let noteRestart = Call<(NodeName, Bool), Void>("node.restarting")
}

/// Asks nodes to restart in place, and keeps their peers from taking them for dead meanwhile.
package actor ClusterRestarts: NodeActor {
  /// A node that is not ready this long after its exec is killed by its guard.
  package static let limit = Duration.seconds(30)

  package nonisolated let core: NodeCore
  private weak var restarter: (any NodeRestarter)?

  package init(_ core: NodeCore) { self.core = core }

  package func use(_ restarter: any NodeRestarter) { self.restarter = restarter }

  package nonisolated func serve(in calls: inout CallTable) {
    calls.serve(Calls.restart) { try await self.restart(self.node) }
    calls.serve(Calls.lastRestart) { await self.restarter?.lastRestart }
    calls.serve(Calls.noteRestart) { peer, begins in await self.noteRestart(of: peer.member, begins: begins) }
  }

  package func restart(_ target: NodeName) async throws(SupervisorError) -> RestartReport {
    try core.lifecycle.requireOpen()
    guard view.ownership.isMember(target) else {
      throw .nodeUnavailable(target, "no member has that name")
    }
    guard target == node else {
      return try await peers.ask(target, within: nil, "restarting node \(target)") { try await $0.call(Calls.restart) }
    }
    guard let restarter else { throw .nodeUnavailable(nil, "this node cannot restart itself") }
    return await restarter.restart()
  }

  package func lastRestart(of target: NodeName) async throws(SupervisorError) -> RestartReport? {
    if target == node { return await restarter?.lastRestart }
    guard view.isPresent(target.member) else { return nil }
    return try await peers.ask(target, "status of node \(target)") { try await $0.call(Calls.lastRestart) }
  }

  /// A peer that misses the start treats the silence like a short partition.
  package func announce(begins: Bool) async {
    let told = view.ownership.peers
    await tell(told, of: node, begins: begins)
    // The peers send no more calls, and the short ones in flight can finish.
    if begins, !told.isEmpty { try? await core.loop.sleep(for: .milliseconds(100)) }
  }

  private func noteRestart(of peer: MemberName, begins: Bool) async {
    guard let cluster = view.cluster else { return }
    guard begins else { return await cluster.endRestart(of: peer) }
    // Each peer that knows of the restart tells a member that joins.
    if let known = await cluster.restarting[peer], known == view.ownership.members[peer]?.profile.startedAt { return }
    guard let member = await cluster.beginRestart(of: peer) else { return }
    core.logger.info("member restarting in place", metadata: ["member": "\(peer)"])
    core.tasks.start { await self.watch(member, in: cluster) }
  }

  /// Ends the wait for a peer that does not report back.
  private func watch(_ peer: Member, in cluster: ClusterNode) async {
    // The peer's limit begins at its exec, which follows the announcement.
    var deadline = ContinuousClock.now + Self.limit + .seconds(15)
    var (nextProbe, known, newcomers) = (ContinuousClock.now + .seconds(1), starts, Set<NodeName>())
    while (try? await core.loop.sleep(for: .milliseconds(50))) != nil, deadline > .now,
      await cluster.restarting[peer.name] == peer.profile.startedAt
    {
      // A member that joins now has missed the announcement, and would declare the peer dead.
      let joined = starts.filter { $0.key != peer.nodeName && known[$0.key] != $0.value }
      known.merge(joined) { $1 }
      newcomers.formUnion(joined.keys)
      await tell(Array(joined.keys), of: peer.nodeName, begins: true)
      guard nextProbe <= .now else { continue }
      nextProbe = .now + .seconds(1)
      if await PortProbe.isRefused(at: peer.profile.address.rawValue, on: core.loop) { break }
      if await deniesRestart(peer, in: cluster) {
        core.logger.info("the announced restart is over", metadata: ["member": "\(peer.name)"])
        break
      }
      // The next process is there, even if it cannot be asked.
      if await cluster.member(peer.name)?.profile.startedAt != peer.profile.startedAt {
        deadline = min(deadline, .now + .seconds(5))
      }
    }
    if await cluster.restarting[peer.name] == peer.profile.startedAt { await cluster.endRestart(of: peer.name) }
    await tell(Array(newcomers), of: peer.nodeName, begins: false)
  }

  /// An announcement does not say which process it is about, and a node that was frozen reads it after the restart.
  private func deniesRestart(_ peer: Member, in cluster: ClusterNode) async -> Bool {
    await cluster.reachRestarting(peer.name) { [peers] in
      let report = try await peers.ask(peer.nodeName, within: .seconds(1), "restart") {
        try await $0.call(Calls.lastRestart)
      }
      return report?.state != .pending
    } ?? false
  }

  /// When each live peer has started.
  private var starts: [NodeName: UInt64] {
    let live = view.ownership.members.values.lazy.filter { [node] in $0.isPresent && $0.name != node.member }
    return Dictionary(uniqueKeysWithValues: live.map { ($0.nodeName, $0.profile.startedAt) })
  }

  private func tell(_ nodes: [NodeName], of restarting: NodeName, begins: Bool) async {
    await peers.notify(nodes) { try await $0.call(Calls.noteRestart, (restarting, begins)) }
  }
}
