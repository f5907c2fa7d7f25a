import Cluster
import EventLoop
import Gossip
import Logging

/// Reports what this node holds, hands it to peers when the node is decommissioned, and accepts what they hand over.
///
/// Decommissioning keeps no progress of its own. Each step looks at what is left, so it can be repeated at any time.
package actor NodeMaintenance: NodeActor {
  package nonisolated let core: NodeCore
  private let hosting: RunnerHosting
  private let spool: ResultSpool
  /// `nil` with a shared store.
  private let jobs: JobHandover?
  private var webhooks: (any WebhookHandover)?
  private var stopNode: (@Sendable () async throws -> Void)?
  private var state = State.resting
  private let stepEnds: Waiters
  /// The handovers from peers that are being stored.
  private var adoptions = 0

  private enum State: Equatable {
    case resting, working, decommissioned
    /// The last step failed, and no caller has been told yet.
    case failed(SupervisorError)
  }

  /// For how long one call keeps the decommissioning going.
  private static var stepTime: Duration { .seconds(1) }

  package init(_ core: NodeCore, _ hosting: RunnerHosting, _ spool: ResultSpool, transfers: GossipOwnership?) {
    self.core = core
    self.spool = spool
    self.hosting = hosting
    stepEnds = Waiters(on: core.loop)
    if let transfers, case .embedded(let store) = core.store.kind {
      jobs = JobHandover(core, transfers, store)
    } else {
      jobs = nil
    }
  }

  func use(_ webhooks: (any WebhookHandover)?, stopNode: @escaping @Sendable () async throws -> Void) {
    // With a shared store, peers deliver from the database.
    self.webhooks = jobs == nil ? nil : webhooks
    self.stopNode = stopNode
  }

  func holdings() async throws(SupervisorError) -> NodeHoldings {
    var holdings = NodeHoldings()
    holdings.runners = await Set(local.runners.keys).union(local.acquiring).count
    // Before the queued jobs, among which an attempt may end.
    holdings.running = await local.held.count + local.execution.peerJobs.load(ordering: .relaxed)
    // A drained node's services stop after its jobs, and it is not idle before.
    if holdings.running == 0, view.ownership.isDrained { holdings.running = await core.serviceKeeper.copyCount() }
    // After the copies, which may leave results when they stop.
    holdings.running += await spool.resultCount
    guard case .embedded(let store) = core.store.kind else { return holdings }
    do throws(JobStoreError) {
      let (transfers, members) = (try await store.transfers(), view.ownership.members)
      let partners = transfers.incoming.map(\.giver) + transfers.moved.map(\.receiver)
      holdings.inDoubt = partners.count { members[$0.member] != nil }
      holdings.queued = try await store.countWaiting().values.reduce(0, +)
      holdings.finished = try await store.countFinished()
    } catch {
      throw .store(error)
    }
    holdings.webhooks = await webhooks?.pendingCount ?? 0
    return holdings
  }

  /// See `JobHandover.changing`.
  func changingFinishedJob(_ body: @Sendable () async throws -> Void) async throws {
    if let jobs { try await jobs.changing(body) } else { try await body() }
  }

  // MARK: Giving

  /// Continues the decommissioning for a moment. When nothing is left, the node begins to shut down.
  /// - Returns: what the node still holds; `nil` once it is decommissioned.
  func decommission() async throws(SupervisorError) -> NodeHoldings? {
    if state == .resting {
      try core.lifecycle.requireOpen()
      state = .working
      // In a task of its own, so that a caller who hangs up does not interrupt a page.
      core.tasks.start { await self.step() }
    }
    await stepEnds.waitUnlessCancelled(while: { state == .working }, atMost: Self.stepTime * 2)
    if case .failed(let error) = state {
      state = .resting
      throw error
    }
    return state == .decommissioned ? nil : try await holdings()
  }

  private func step() async {
    defer { stepEnds.resumeAll() }
    let deadline = ContinuousClock.now + Self.stepTime
    do throws(SupervisorError) {
      let heirs = try heirs()
      try await hosting.drain(undo: false)
      while try await !handOverSome(to: heirs) {
        guard ContinuousClock.now < deadline, !Task.isCancelled else {
          state = .resting
          return
        }
      }
      try await publishDeparture(isDecommissioned: true)
      state = .decommissioned
      do { try await stopNode?() } catch { throw .store(.unavailable("cannot write to disk: \(error)")) }
      core.logger.notice("node decommissioned")
    } catch {
      state = .failed(error)
    }
  }

  /// The peers that can take this node's data. Their order is stable, so that a repeated page goes to the same one.
  private func heirs() throws(SupervisorError) -> [NodeName] {
    let ownership = view.ownership
    let willing = ownership.peers.filter { ownership.takesRunners($0.member) }
    if willing.isEmpty { throw .nodeUnavailable(nil, "there is no other node that could take over from \(node)") }
    return willing.sorted { Rendezvous.weight(node.rawValue, $0.member) > Rendezvous.weight(node.rawValue, $1.member) }
  }

  /// Hands over one batch, or waits briefly for running jobs and transfers.
  /// - Returns: whether nothing is left.
  private func handOverSome(to heirs: [NodeName]) async throws(SupervisorError) -> Bool {
    let held = try await holdings()
    if held.isIdle, held.inDoubt == 0, adoptions == 0, view.ownership.isDrained {
      guard let jobs else { return true }
      if try await jobs.sendPage(to: heirs[0]) { return false }
      // Webhooks come last, when no job is left that could cause another message.
      if try await mappingStoreErrors(await core.store.query(JobQuery(limit: 1, parts: []))).jobs.isEmpty {
        let areSent = try await webhooks?.handOver { (messages) async throws(SupervisorError) in
          try await self.send(messages, to: heirs)
        }
        if areSent != false, view.ownership.isDrained { return true }
      }
    }
    try? await core.loop.sleep(for: .milliseconds(50))
    return false
  }

  private func send(_ messages: [PendingWebhook], to heirs: [NodeName]) async throws(SupervisorError) {
    for heir in heirs {
      if try await peers.ask(heir, "webhook messages", { try await $0.call(Calls.adoptWebhooks, messages) }) { return }
    }
    throw .nodeUnavailable(
      nil,
      "webhook \"\(messages[0].webhook)\" has undelivered messages; configure it on a peer, or remove it from \(node)")
  }

  // MARK: Taking

  func adopt(_ page: [WholeJob], ages: [Int]) async throws(SupervisorError) -> [JobID] {
    guard let jobs else { throw .nodeUnavailable(nil, "node \(node) uses a shared store") }
    try beginAdoption()
    defer { adoptions -= 1 }
    return try await jobs.receive(page, ages: ages)
  }

  /// - Returns: `false` if the messages' webhook is not configured on this node.
  func adopt(_ messages: [PendingWebhook]) async throws(SupervisorError) -> Bool {
    guard let webhooks else { return false }
    try beginAdoption()
    defer { adoptions -= 1 }
    return try await mappingStoreErrors(await webhooks.adopt(messages))
  }

  private func beginAdoption() throws(SupervisorError) {
    try core.lifecycle.requireOpen()
    // This node may be about to be decommissioned itself.
    if view.ownership.isDrained { throw .store(.unavailable("node \(node) is drained", retryAfterMilliseconds: 1000)) }
    adoptions += 1
  }

  // MARK: Leaving

  /// Leaves the cluster at shutdown, and tells the peers what stays behind.
  package func leave() async {
    guard let cluster = view.cluster, await !cluster.isClosed else { return }
    if state == .decommissioned { return await cluster.leaveForGood() }
    // Without the record, peers only lack the counts.
    if jobs != nil, !view.ownership.peers.isEmpty { try? await publishDeparture(isDecommissioned: false) }
    await cluster.leave()
  }

  private func publishDeparture(isDecommissioned: Bool) async throws(SupervisorError) {
    guard let cluster = view.cluster, let me = await cluster.member(node.member) else { return }
    let departure = Departure(
      run: me.profile.startedAt, holdings: try await holdings(),
      logEnd: try await mappingStoreErrors(await core.store.log(of: node, from: .end, limit: 1)).last,
      isDecommissioned: isDecommissioned)
    do { try await cluster.publish(Departure.subject(of: node), body: departure.wireBytes) } catch {
      throw .store(.unavailable(error.reason))
    }
  }
}
