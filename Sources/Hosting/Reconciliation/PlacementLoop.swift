import Cluster
import EventLoop
import Gossip
import Logging

/// The one loop that reconciles what this node hosts with what it should own: it applies cluster events to the view,
/// computes `PlacementAction`s from it, and carries them out.
package actor PlacementLoop: NodeActor {
  package nonisolated let core: NodeCore
  private let ownership: any RunnerOwnership
  private let hosting: RunnerHosting
  nonisolated let storeCheck: StoreCheck
  private var task: Task<Void, Never>?
  private let startedAt = ContinuousClock.now
  /// The members that this node knew right after joining.
  private var membersAtJoin: Set<MemberName> = []
  /// Set once the wait for configured runners to be placed has timed out.
  private var hasWaitedForConfigured = false
  /// Runners for which calls await a new owner, each with the node last expected to adopt it.
  private(set) var prioritized: [RunnerName: NodeName] = [:]

  package init(_ core: NodeCore, _ ownership: any RunnerOwnership, _ hosting: RunnerHosting) {
    self.core = core
    self.ownership = ownership
    self.hosting = hosting
    storeCheck = StoreCheck(core)
  }

  /// How long unplaced configured runners may delay the node's readiness.
  private static let placementTimeout = Duration.seconds(30)
  /// For how long after its start a node moves configured queues to members that join, so that each gets its share.
  private static let rebalanceWindow = Duration.seconds(30)
  /// The batch size for hosting many runners.
  private static let batchSize = 256

  // MARK: Lifecycle

  /// Learns the labels of nodes and the settings of runners, now and whenever they change.
  package func observeSettings() {
    local.labels.observe { [view, reconciliation, loop = core.loop] (node, labels) in
      view.learn(labels, of: node)
      loop.execute { reconciliation.request() }
    }
    for name in Set(local.configured.keys).union(local.catalog.names) { refreshConstraints(of: name) }
    local.catalog.observeHold { [weak local, view, loop = core.loop] in
      // Wakes the scheduler.
      loop.execute { view.changed() }
      guard let local else { return }
      Task(executorPreference: loop) { for name in await local.runners.keys { await local.adjust(name) } }
    }
    local.catalog.observe { [weak self, local, core] name in
      Task(executorPreference: core.loop) {
        await local.adjust(name)
        await self?.refreshConstraints(of: name)
      }
    }
  }

  /// Refreshes a runner's placement constraints and schedules a reconciliation, as it may have to move.
  private func refreshConstraints(of name: RunnerName) {
    let settings = local.configured[name]
    let demand = local.catalog[name].demandOnOwner(configured: settings)
    view.learn(demand, of: name, queue: settings?.queue)
    view.changed()
    reconciliation.request(isUrgent: false)
  }

  /// Joins a cluster. Returns once this node knows what it owns and its runners accept jobs.
  package func join(_ cluster: ClusterNode) async {
    view.attach(cluster)
    let keeper = await ownership.membershipKeeper(of: cluster)
    view.setExpected(await keeper?.load() ?? [])
    await cluster.join()
    // Starting alone beside live members of another version would make two clusters.
    while await cluster.versionConflict != nil, await !cluster.isClosed {
      guard (try? await core.loop.sleep(for: .milliseconds(100))) != nil else { return }
    }
    // A signal closes the cluster to interrupt the join. The node then knows no peer's claims, and must start no job.
    guard await !cluster.hasToStop, await !cluster.isClosed else { return }
    let members = await cluster.members
    for member in members { view.learn(member) }
    // After a restart of all nodes, the suspects are those that have yet to start.
    membersAtJoin = Set(members.filter { $0.state != .suspect }.map(\.name))
    await keeper?.restore { [configured = local.configured, overrides = local.catalog] claim in
      // The configuration decides which of its runners exist, and in which queue.
      guard let settings = claim.runnerName.flatMap({ configured[$0] }) else {
        return claim.runnerName.map(overrides.missedRemoval) != true
      }
      return claim.state != .removed && claim.queueName == settings.queue
    }
    view.setExpected([])
    guard await storeCheck.admit(to: cluster), await !cluster.isClosed else { return }
    while (try? await ownership.learnRunners()) == nil {
      guard (try? await core.loop.sleep(for: .milliseconds(100))) != nil, await !cluster.isClosed else { return }
    }
    await hosting.health.check()
    await ownership.join(cluster)
    await hosting.reclaim()
    guard core.lifecycle.phase == .joining else { return }
    await open(at: await cluster.member(node.member)?.profile.address.rawValue ?? "")
  }

  /// Lets the node take calls, and starts the reconciliation task.
  /// - Parameter address: where peers reach the node; `nil` without a cluster.
  package func open(at address: String?) async {
    // Queued jobs start before `ServiceKeeper`, which then corrects this.
    let slots = local.execution.slots
    slots.promise(local.catalog.services.footprint(within: slots.allocator.capacity.amounts))
    core.lifecycle.enter(.open)
    await carryOut(await ownership.open(at: address))
    await local.open()
    // A standalone node has all configured runners before it serves its first call.
    if address == nil { await carryOut(await placements()) }
    reconciliation.request()
    task = Task(executorPreference: core.loop) { await self.run() }
  }

  package func stop() async {
    task?.cancel()
    await task?.value
  }

  /// Applies a cluster event to the view, and schedules what follows from it.
  package func handle(_ event: ClusterNode.Event) {
    switch event {
    case .claim(let claim): learn(claim)
    case .member(let member):
      view.learn(member)
      reconciliation.request()
    case .faults, .mustStop: break
    }
    ownership.handle(event)
    view.changed()
  }

  private func learn(_ claim: RunnerClaim) {
    let before = claim.runnerName.flatMap(view.claim)
    view.learn(claim)
    guard core.lifecycle.phase != .joining else { return }
    let isMine = claim.owner == node.member && claim.state != .removed
    if !isMine { Task(executorPreference: core.loop) { await self.hosting.yield(claim) } }
    if before?.owner != claim.owner || isMine && before?.epoch != claim.epoch {
      reconciliation.request(isUrgent: false)
    }
  }

  // MARK: Reconciliation

  private func run() async {
    var earliest = ContinuousClock.now
    while await reconciliation.next(notBefore: earliest), core.lifecycle.phase == .open {
      let start = ContinuousClock.now
      if let cluster = view.cluster {
        view.keep(await cluster.members)
        view.setIsolated(await cluster.isolatedMembers)
        await hosting.health.read()
      }
      if core.lifecycle.lacksLease { continue }
      await carryOut(await ownership.failovers())
      let pinned = await hosting.pinned
      let placements = await placements()
      for action in placements {
        // An operator's move since then overrules this one. The next round decides again.
        if case .move(let queue, _) = action, !pinned.contains(queue), await hosting.pinned.contains(queue) { continue }
        await carryOut([action])
      }
      checkPlacementTimeout()
      // A reconciliation scans all runners, so one per registration would be quadratic. Unless the next one is urgent,
      // it waits nine times as long as this one took, but at most 500 ms.
      earliest = .now + min(start.duration(to: .now) * 9, .milliseconds(500))
      // Try again soon even if no event arrives: a member that is still joining may be able to take a queue by then.
      if ownership.hasPendingFailovers || !unplaced.isEmpty || placements.contains(where: \.isMove) {
        try? await core.loop.sleep(for: .milliseconds(500))
        reconciliation.request()
      }
    }
  }

  /// Computes the actions that bring the runners to the nodes that should own them.
  private func placements() async -> [PlacementAction] {
    var state = PlacementState(configured: local.configured.mapValues(\.queue))
    // The node that starts first would otherwise keep all configured runners, so for a while it gives a share to
    // members that join after it. Later, runners stay with their owner. Newcomers are recognized by not having been
    // members at the join, because start times from different clocks cannot be compared.
    if startedAt.duration(to: .now) < Self.rebalanceWindow {
      state.newcomers = Set(view.ownership.members.filter { $0.value.state == .alive }.keys).subtracting(membersAtJoin)
      state.pinned = await hosting.pinned
    }
    if !unplaced.isEmpty { state.candidates = await ownership.candidates() }
    return view.ownership.placements(state)
  }

  func carryOut(_ actions: [PlacementAction]) async {
    for action in actions {
      switch action {
      case .release(let name, let owner, let epoch): await hosting.release(name, to: owner, epoch: epoch)
      case .end(let name): await hosting.end(name)
      case .move(let queue, let target):
        do { try await hosting.move(queue, to: target) } catch {
          core.logger.debug("cannot move a queue, trying again", metadata: ["reason": "\(error)"])
        }
      case .host(let entries, let cause):
        do { try await host(entries, cause) } catch {
          let (level, what): (Logger.Level, String) =
            switch cause {
            case .missing: (.error, "host its own runners again")
            case .adopted: (.error, "adopt runners")
            case .configured: (.error, "start configured runners")
            // Only `debug`: the usual cause is an outage of the shared store, which the store logs itself.
            case .vacant: (.debug, "take over runners")
            }
          core.logger.log(level: level, "cannot \(what), trying again", metadata: ["reason": "\(error)"])
        }
      }
    }
  }

  private func host(_ entries: [RegisteredRunner], _ cause: PlacementAction.Cause) async throws(SupervisorError) {
    switch cause {
    case .missing, .configured: try await hosting.host(entries)
    case .adopted:
      // An owner may have returned since the runners were chosen.
      try await hostInBatches(entries) { view.ownership.isOrphan($0.name) }
      let adopted = entries.filter { view.claim(of: $0.name)?.owner == node.member }
      if !adopted.isEmpty { reportAdoption("runners adopted", adopted, count: adopted.count) }
    case .vacant(adopted: let count):
      try await hostInBatches(entries) { _ in true }
      reportAdoption("runners taken over", entries, count: count)
    }
  }

  private func reportAdoption(_ message: Logger.Message, _ entries: [RegisteredRunner], count: Int) {
    local.measurements.adopted(count)
    if count > 0 { local.lastAdoption.withLock { $0 = .now } }
    core.logger.notice(
      message, metadata: ["runners": "\(entries.map(\.name.rawValue).sorted().joined(separator: ", "))"])
  }

  /// Hosts runners in batches, starting with those that calls are waiting for.
  private func hostInBatches(
    _ entries: [RegisteredRunner], where isStillDue: (RegisteredRunner) -> Bool
  ) async throws(SupervisorError) {
    var rest = Dictionary(entries.map { ($0.name, $0) }, uniquingKeysWith: { $1 })
    while !rest.isEmpty {
      let awaited = prioritized.keys.compactMap { rest[$0] }
      let batch = awaited.isEmpty ? Array(rest.values.prefix(Self.batchSize)) : awaited
      for entry in batch { rest[entry.name] = nil }
      try await hosting.host(batch.filter(isStillDue))
      for entry in batch { prioritized[entry.name] = nil }
    }
    prioritized = [:]
  }

  /// Prioritizes the adoption of a runner that a call is waiting for. If the next owner is a peer, notifies it.
  package func prioritizeAdoption(of name: RunnerName) {
    // The name may come from a peer, so it may be unknown here.
    guard let queue = view.claim(of: name).map(\.queueName),
      let successor = view.ownership.owner(of: queue) ?? view.ownership.place(queue),
      // Notify each successor only once. The successor can change: until the owner's death is known, it is that owner.
      prioritized.updateValue(successor, forKey: name) != successor, successor != node
    else { return }
    core.tasks.start {
      try? await self.peers.ask(successor, within: .seconds(1), "adoption") { try await $0.call(Calls.want, name) }
    }
  }

  /// Undoes `prioritizeAdoption`. Call it on the event loop.
  package nonisolated func stopPrioritizingAdoption(of name: RunnerName) {
    assumeIsolated { $0.prioritized[name] = nil }
  }

  // MARK: Configured runners

  /// The configured runners that have no owner yet.
  private var unplaced: [RunnerName] { view.ownership.unplaced(local.configured.mapValues(\.queue)).keys.sorted() }

  /// The reason for not being ready while configured runners are unplaced, as calls would get `runnerNotFound`.
  package var unreadiness: String? {
    let missing = hasWaitedForConfigured ? [] : unplaced
    if missing.isEmpty { return nil }
    return "configured runners have no owner yet: \(missing.map(\.rawValue).joined(separator: ", "))"
  }

  /// Lets the node become ready after `placementTimeout` even if configured runners have no owner. The node that should
  /// host them may have a configuration without them, and would then never do so.
  private func checkPlacementTimeout() {
    guard !hasWaitedForConfigured, let opened = core.lifecycle.opened,
      opened.duration(to: .now) > Self.placementTimeout
    else { return }
    hasWaitedForConfigured = true
    let names = unplaced.map(\.rawValue).joined(separator: ", ")
    guard !names.isEmpty else { return }
    core.logger.warning(
      "no node hosts these configured runners; do all nodes have the same configuration?",
      metadata: ["runners": "\(names)"])
  }
}
