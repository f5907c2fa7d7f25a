import Cluster
import EventLoop
import Gossip
import Synchronization

/// This node's only copy of cluster membership and runner ownership. Placement updates it; routing and
/// job transfers read it.
package final class ClusterView: Sendable {
  private struct State: Sendable {
    var ownership: Ownership
    var changeCount: UInt64 = 0
    /// The schedules that the latest changes were about, back to the last change of anything else.
    var changedSchedules: [ScheduleName?] = []
    /// The peers as `peerChange` knows them.
    var peers: [NodeName] = []
    var cluster: ClusterNode?
    var hasEnded = false
    var silentLeases = SilentLeases()
  }

  // Several actors access the state synchronously, hence the lock. They share one loop, so it is never contended.
  private let state: Mutex<State>
  /// Calls that wait for changes of owners and members.
  private let changes: Waiters
  /// Calls that wait for the set of peers to change. There may be one for each subscriber, so other changes do not wake them.
  private let peerChanges: Waiters

  package init(_ ownership: Ownership, on loop: EventLoop) {
    state = Mutex(State(ownership: ownership))
    changes = Waiters(on: loop)
    peerChanges = Waiters(on: loop)
  }

  /// The whole value, for decisions that look at many parts of it.
  package var ownership: Ownership { state.withLock { $0.ownership } }

  package func claim(of name: RunnerName) -> RunnerClaim? { state.withLock { $0.ownership.claims[name] } }
  package func isRemoved(_ name: RunnerName) -> Bool { state.withLock { $0.ownership.isRemoved(name) } }
  package func isPresent(_ node: MemberName) -> Bool { state.withLock { $0.ownership.isPresent(node) } }

  /// The names of all runners, in order.
  package var names: [RunnerName] { state.withLock { $0.ownership.names } }

  package func learn(_ claim: RunnerClaim) { state.withLock { $0.ownership.learn(claim, at: .now) } }
  package func learn(_ member: Member) { state.withLock { $0.ownership.learn(member) } }
  package func learn(_ labels: NodeLabels, of node: MemberName) {
    state.withLock { $0.ownership.learn(labels, of: node) }
  }
  package func learn(_ demand: NodeDemand, of name: RunnerName, queue: QueueName?) {
    state.withLock { $0.ownership.learn(demand, of: name, queue: queue) }
  }
  /// Sets the members that report that no peer can call them.
  package func setIsolated(_ members: Set<MemberName>) { state.withLock { $0.ownership.isolated = members } }
  /// - Returns: whether that is a change.
  package func setVerdicts(_ status: MajorityStatus) -> Bool {
    state.withLock {
      let isNew = ($0.ownership.leaseholders, $0.ownership.silent) != (status.leaseholders, status.silent)
      if isNew { ($0.ownership.leaseholders, $0.ownership.silent) = (status.leaseholders, status.silent) }
      return isNew
    }
  }

  package func setImpaired(_ members: [MemberName: NodeHealth]) { state.withLock { $0.ownership.impaired = members } }
  package func setReplaced(_ members: Set<MemberName>) { state.withLock { $0.ownership.replaced = members } }
  /// Sets the peers of the previous run, which count as absent while the node joins.
  package func setExpected(_ members: [MemberName]) { state.withLock { $0.ownership.expected = members } }

  package var silentLeases: SilentLeases {
    get { state.withLock { $0.silentLeases } }
    set { state.withLock { $0.silentLeases = newValue } }
  }

  /// Forgets all members except these, which the cluster still knows.
  package func keep(_ members: [Member]) { state.withLock { $0.ownership.keep(members) } }

  /// The membership layer, once the node has begun to join; always `nil` for a standalone node.
  package var cluster: ClusterNode? { state.withLock { $0.cluster } }
  package func attach(_ cluster: ClusterNode) { state.withLock { $0.cluster = cluster } }

  /// How long this node has had no link to any peer. It is `nil` until that time reaches `isolationLimit`, and while no
  /// peers could take over this node's runners.
  package var lastingIsolation: Duration? {
    get async {
      guard let cluster, let time = await cluster.isolation, time >= cluster.configuration.isolationLimit,
        ownership.hasCallableSuccessors
      else { return nil }
      return time
    }
  }

  /// Throws unless a node is a live member.
  package func requirePresent(_ node: NodeName) throws(SupervisorError) {
    guard isPresent(node.member) else { throw .nodeUnavailable(node, "it is not a live member of the cluster") }
  }

  // MARK: Waiting

  /// Waits for the next change. Give a timeout if the awaited change may already have happened. Call on the loop.
  /// - Returns: whether to check again; `false` once the task is cancelled or the node shuts down.
  package func change(within time: Duration?) async -> Bool {
    let count = changeCount
    await changes.waitUnlessCancelled(
      while: { state.withLock { $0.changeCount == count && !$0.hasEnded } }, atMost: time)
    return state.withLock { !$0.hasEnded } && !Task.isCancelled
  }

  /// Waits until the peers differ from these, the node shuts down or the task is cancelled. Call on the loop.
  package func peerChange(from peers: [NodeName]) async {
    notePeers()
    await peerChanges.waitUnlessCancelled(while: { state.withLock { $0.peers == peers && !$0.hasEnded } })
  }

  /// How often `changed` has been called.
  package var changeCount: UInt64 { state.withLock { $0.changeCount } }

  /// Wakes the waiters after a change of owners or members. Call on the loop.
  package func changed() {
    state.withLock {
      $0.changeCount += 1
      $0.changedSchedules = []
    }
    changes.resumeAll()
    if !peerChanges.isEmpty { notePeers() }
  }

  /// Wakes the waiters after a change that concerns only one schedule, or with `nil` none. Call on the loop.
  package func changed(schedule name: ScheduleName?) {
    state.withLock {
      if $0.changedSchedules.count == Self.rememberedChanges { $0.changedSchedules = [] }
      $0.changeCount += 1
      $0.changedSchedules.append(name)
    }
    changes.resumeAll()
  }

  private static let rememberedChanges = 4096

  /// The schedules that have changed since `changeCount` had this value; `nil` if anything else may have changed too.
  package func schedules(changedSince count: UInt64) -> Set<ScheduleName>? {
    state.withLock { state in
      let missed = Int(state.changeCount - count)
      return missed <= state.changedSchedules.count ? Set(state.changedSchedules.suffix(missed).compactMap { $0 }) : nil
    }
  }

  private func notePeers() {
    let peers = ownership.peers
    let haveChanged = state.withLock { exchange(&$0.peers, with: peers) != peers }
    if haveChanged { peerChanges.resumeAll() }
  }

  /// Ends all current and future waits at shutdown. Call on the loop.
  package func end() {
    state.withLock { $0.hasEnded = true }
    peerChanges.resumeAll()
    changed()
  }
}
