import Cluster
import EventLoop
import Gossip
import Logging
import Synchronization

/// Ownership with a shared store. Gossip reports who looks dead; the store decides who owns. A node runs jobs only
/// while it holds a lease, and loses its runners when that lease ends or has gone unrenewed for a while.
package actor LeasedOwnership: NodeActor, RunnerOwnership {
  package nonisolated let core: NodeCore
  let shared: any ClusterStore
  let backlogs: SharedBacklogs
  package nonisolated let leases: PeerLeases
  /// Released runners, until their running jobs have finished here.
  private var released: [RunnerName: (runner: Runner, owner: NodeName, epoch: UInt64)] = [:]
  /// The runners that this node has released and not taken back, also those that are idle by now.
  private var formerlyHosted: Set<RunnerName> = []
  /// The result of the previous poll.
  private var polledOwners: [OwnedRunner] = []
  private var repairs = OwnerRepairs()
  /// Until then, the store lists jobs for this process that it has yet to take over from the previous one.
  private(set) var isRecovered = false
  private var lastRenewal = ContinuousClock.now
  private let tasks: BackgroundTasks

  package init(_ core: NodeCore, _ shared: any ClusterStore) {
    self.core = core
    self.shared = shared
    backlogs = SharedBacklogs(core, shared)
    leases = PeerLeases(core, shared)
    tasks = BackgroundTasks(on: core.loop)
  }

  /// How often to poll the store for runners without a live owner, in addition to event-driven checks.
  private static var pollInterval: Duration { .seconds(3) }

  // MARK: Lifecycle

  package func recover(isStandalone: Bool, adopting adopted: AdoptedAttempts?, results: any UnrecordedResults)
    async throws(SupervisorError)
  {
    await shared.observe(eventHandler { $0.storeChanged($1) })
    // Kill the previous run's processes first: `begin` ends that run's lease, after which its jobs may be run again.
    if adopted == nil { await local.killOrphans([]) }
    try await mappingStoreErrors(await shared.begin(keeping: results.jobs))
    await results.replay()
    if let adopted { try await resume(adopted) }
    isRecovered = true
    core.tasks.start { await self.checkHoldersPeriodically() }
    core.tasks.start { [self] in await core.loop.repeating(every: Self.pollInterval) { await poll() } }
  }

  private func poll() {
    let isOverdue = lastRenewal.duration(to: .now) > PeerLease.silenceLimit - Self.pollInterval
    if core.lifecycle.set(.overdueLease, isOverdue) { view.changed() }
    reconciliation.request()
  }

  /// Hosts the runners that this node still owns after a restart in place. They hold their running jobs before they
  /// read their backlogs, which would find those jobs abandoned.
  private func resume(_ adopted: AdoptedAttempts) async throws(SupervisorError) {
    let all = try await mappingStoreErrors(await shared.ownedRunners())
    let records = await Array(adopted.unclaimed.keys).concurrentMap(on: core.loop) { [shared] id in
      await Result.of { () async throws(JobStoreError) in try await shared.record(id) }
    }
    for entry in try await mappingStoreErrors(await shared.claim(all.filter(\.isMine).map(\.runner), consented: false))
    {
      let settings = local.settings(for: entry.name, queue: entry.queue)
      await local.add(settings, isStopped: entry.isStopped, epoch: entry.epoch, isOpen: false, isLoaded: false)
    }
    let hosted = await local.runners
    for result in records {
      if case .failure(.notFound) = result { continue }
      let record = try result.mapError { SupervisorError.store($0) }.get()
      let name = record.job.runner
      guard adopted.contains(record), let owned = all.first(where: { $0.runner.name == name }) else { continue }
      await hold(for: owned) { await adopted.resume(record, among: hosted, or: $0) }
    }
  }

  /// Lets `resume` give a running job to its runner, or to an unhosted instance if another node owns that.
  func hold(for owned: OwnedRunner, _ resume: (Runner) async -> Void) async {
    let known = await local.runners[owned.runner.name] ?? released[owned.runner.name]?.runner
    let runner = known ?? local.unhostedRunner(owned.runner)
    await resume(runner)
    if known == nil { track(runner, owner: owned.owner, epoch: owned.runner.epoch) }
  }

  package func learnRunners() async throws(SupervisorError) {
    // A node without a lease refuses calls with its own reason.
    if !core.lifecycle.isSuspended { try await learnOwners() }
  }

  package func join(_ cluster: ClusterNode) {}

  package func open(at address: String?) async -> [PlacementAction] {
    // A failure is only logged: the store keeps the address in memory, and writes it if it inserts the lease again.
    do { if let address { try await shared.noteJoined(at: address) } } catch {
      core.logger.warning("cannot record in the store that this node has joined", metadata: ["reason": "\(error)"])
    }
    return await failovers()
  }

  package nonisolated func handle(_ event: ClusterNode.Event) {
    guard case .member(let member) = event else { return }
    if member.state == .failed { core.tasks.start { await self.leases.endLease(of: member) } }
    guard member.state == .left else { return }
    // It releases its lease shortly after leaving. Its jobs on peers and workers cannot renew theirs until adopted.
    core.tasks.start { [core, reconciliation] in
      for _ in 0..<6 where (try? await core.loop.sleep(for: .milliseconds(250))) != nil { reconciliation.request() }
    }
  }

  package func handOver() {}

  package func abandonWrites() async { await shared.abandonWrites() }

  package func close() async {
    await backlogs.cancelWaits()
    await tasks.cancelAndWait()
  }

  private func storeChanged(_ event: SharedStoreEvent) {
    switch event {
    case .leaseHeld(let end):
      lastRenewal = .now
      local.leaseLosses.withLock { $0.noteRenewal(at: .now, until: end) }
      core.tasks.start { await self.local.execution.processes.setKillDeadline(to: end) }
    case .leaseLost(let reason):
      if local.execution.processes.assumeIsolated({ $0.guardsFencedWork }) {
        local.leaseLosses.withLock { $0.noteKilledWork() }
      }
      core.lifecycle.suspend(reason)
      local.execution.work.assumeIsolated { [node] in $0.fence("its node \(node) lost its lease on the database") }
      view.changed()
      core.tasks.start { await self.stopAtOnce(reason) }
    case .leaseRegained:
      local.execution.work.assumeIsolated { $0.endFence() }
      core.lifecycle.resume()
      core.lifecycle.noteReconnection()
      reconciliation.request()
    case .queued(let names): core.tasks.start { await self.backlogs.reloadPaced(names) }
    case .recovered:
      core.lifecycle.noteReconnection()
      core.tasks.start { await self.backlogs.reload(nil) }
      // A failover may have lost attempts, and a slow check before it may have put off the next by a minute.
      core.tasks.start { await self.checkHolders() }
    // Handle these two without a task: the store's next response may enqueue a job of this node behind the announced
    // jobs, and the queue must know by then that it has to wait for them.
    case .arriving(let name, let position): backlogs.expectJobs(of: name, after: position)
    case .arrived(let jobs, let name, let isLast): backlogs.insert(jobs, of: name, isLast: isLast)
    }
  }

  /// Releases all runners and kills their jobs immediately, because this node has lost its lease.
  func stopAtOnce(_ reason: String) async {
    await core.serviceKeeper.fence()
    await backlogs.cancelWaits()
    let detached = await local.detachAll()
    for runner in detached {
      track(runner, owner: node, epoch: runner.epoch)
      await runner.killAll(reason)
    }
    for runner in await local.held.runners { await runner.killAll(reason) }
    // A queue and its runners refer to each other. This comes after the kills, which must not wait for it.
    for runner in detached { await runner.queue.remove(runner.name) }
    await leases.announceLoss()
  }

  // MARK: Placement

  package func failovers() async -> [PlacementAction] {
    await releaseIfIsolated()
    do throws(SupervisorError) {
      if !core.lifecycle.isSuspended { await leases.tryToEndLeases() }
      let all = try await learnOwners()
      let repaired = try await repairOwners(all)
      var state = await local.placementState
      if all.contains(where: { !$0.isAlive && !$0.isMine }) {
        state.candidates = try await mappingStoreErrors(await renewingNodes())
      }
      let due = view.ownership.due(all, state)
      guard !core.lifecycle.isSuspended else { return [] }
      await backlogs.catchUp()
      // Reclaiming this process's own runners after a lost lease does not count as adoption.
      let own = Set(all.filter(\.isMine).map(\.runner.name))
      // Repeat the cleanups that failed while the database was unavailable.
      let cleanups = formerlyHosted.filter(view.isRemoved).map(PlacementAction.end)
      return repaired + cleanups
        + (due.isEmpty ? [] : [.host(due, .vacant(adopted: due.count { !own.contains($0.name) }))])
    } catch {
      core.logger.debug("cannot look for runners to take over, trying again", metadata: ["reason": "\(error)"])
      return []
    }
  }

  /// Always `false`, because `recover` starts a task that requests a reconciliation every `pollInterval`.
  package nonisolated var hasPendingFailovers: Bool { false }

  package func candidates() async -> Set<NodeName>? { try? await renewingNodes() }

  private func renewingNodes() async throws(JobStoreError) -> Set<NodeName> {
    try await shared.leaseholders().subtracting(view.silentLeases.nodes)
  }

  /// Saves the registrations that the store has lost, and returns the action that hosts and announces them.
  private func repairOwners(_ rows: [OwnedRunner]) async throws(SupervisorError) -> [PlacementAction] {
    let (changing, holders) = (await local.removing.union(local.acquiring), await leases.holders)
    let entries = repairs.due(rows, view.ownership, changing: changing, leaseholders: holders, at: .now)
    guard !entries.isEmpty, !core.lifecycle.isSuspended else { return [] }
    try await withEach(entries) { [shared] (entry) async throws(SupervisorError) in
      try await mappingStoreErrors(await shared.save(entry))
    }
    core.logger.warning(
      "the database had lost changes of runners; saved them again",
      metadata: ["runners": "\(entries.map(\.name.rawValue).sorted().joined(separator: ", "))"])
    return [.host(entries, .missing)]
  }

  package func acquire(
    _ entries: [RegisteredRunner], from former: NodeName?
  ) async throws(SupervisorError) -> [RegisteredRunner] {
    let owned = try await mappingStoreErrors(await shared.claim(entries, consented: former != nil))
    var newlyHosted: [RunnerName] = []
    for entry in owned where await local.runners[entry.name]?.epoch != entry.epoch && !core.lifecycle.isSuspended {
      // Drop a `Runner` actor that is still hosted under an older epoch: another node may have owned the runner since,
      // without this node noticing.
      _ = await local.detach(entry.name, for: node, epoch: entry.epoch)
      released[entry.name] = nil
      formerlyHosted.remove(entry.name)
      newlyHosted.append(entry.name)
      let settings = local.settings(for: entry.name, queue: entry.queue)
      await local.add(settings, isStopped: entry.isStopped, epoch: entry.epoch, isLoaded: false)
    }
    await backlogs.reload(newlyHosted)
    if owned.count < entries.count { try await learnOwners() }
    return owned
  }

  package func release(_ name: RunnerName, to owner: NodeName, epoch: UInt64) async {
    if let runner = await local.detach(name, for: owner, epoch: epoch) {
      track(runner, owner: owner, epoch: epoch)
    } else if let former = released[name], former.epoch <= epoch {
      released[name] = (former.runner, owner, epoch)
    }
  }

  /// Does nothing, because the node that removes a runner ends its waiting jobs in the store that all nodes share.
  package func withdrawJobs(of name: RunnerName) {}

  /// Fails the jobs that this node queued again, as for a retry, after the runner's last owner had ended its jobs.
  package func abandon(_ name: RunnerName) async throws(SupervisorError) {
    released[name] = nil
    guard view.isRemoved(name), formerlyHosted.contains(name) else { return }
    let queued = try await mappingStoreErrors(await shared.all(.queued, of: name, \.job.id))
    // The name may have been registered again. The store fences these writes only if that was at another node.
    guard view.isRemoved(name), await !local.acquiring.contains(name) else { return }
    // `failovers` repeats the cleanup after an error.
    if let error = await local.ends.fail(queued, "its runner \(name) was removed", .runnerRemoved) {
      throw .store(error)
    }
    formerlyHosted.remove(name)
  }

  package func waitForTransfers(of names: [RunnerName]) {}

  /// Remembers a released runner until its running jobs have finished.
  private func track(_ runner: Runner, owner: NodeName, epoch: UInt64) {
    released[runner.name] = (runner, owner, epoch)
    formerlyHosted.insert(runner.name)
    tasks.start { await self.forgetWhenIdle(runner) }
  }

  private func forgetWhenIdle(_ runner: Runner) async {
    await runner.idle()
    if released[runner.name]?.runner === runner { released[runner.name] = nil }
  }

  /// Updates the view with owners that the store knows and gossip has not delivered yet.
  /// - Returns: all runners, as the store has them.
  @discardableResult
  private func learnOwners() async throws(SupervisorError) -> [OwnedRunner] {
    let all = try await mappingStoreErrors(await shared.ownedRunners())
    await local.setHeldByPredecessor(all.filter { $0.owner == node && !$0.isMine }.map(\.runner.name))
    for owned in all {
      let (name, epoch) = (owned.runner.name, owned.runner.epoch)
      if view.ownership.nextEpoch(name) <= epoch {
        view.learn(RunnerClaim(owned.runner, owner: owned.owner, revision: 0))
      }
      // A peer may have taken the runner without this node noticing.
      if !owned.isMine, await local.runners[name] != nil { await release(name, to: owned.owner, epoch: epoch) }
    }
    // After `changed()`, all schedules are checked again.
    if all == polledOwners { view.changed(schedule: nil) } else { view.changed() }
    polledOwners = all
    return all
  }

  /// Releases this node's runners when no peer has been able to call it for long, as behind a firewall that drops TCP
  /// but passes UDP. Running jobs finish here.
  private func releaseIfIsolated() async {
    guard let time = await view.lastingIsolation else { return }
    let hosted = await Array(local.runners.values)
    guard !hosted.isEmpty else { return }
    let names = hosted.map(\.name).sorted()
    // Stop starting jobs here before another node can start them.
    await local.setOpen(names, false)
    await local.rates.flush()
    do throws(JobStoreError) { try await shared.release(names) } catch {
      await local.setOpen(names, true)
      return core.logger.warning(
        "no member can call this node, and its runners cannot be released yet", metadata: ["reason": "\(error)"])
    }
    for runner in hosted {
      // `successor` is only the node that placement is expected to choose. The actual owner is known once a node claims
      // the runner.
      let successor = view.ownership.place(runner.settings.queue, besides: node) ?? node
      await release(runner.name, to: successor, epoch: runner.epoch)
    }
    core.logger.warning(
      "no member can call this node: others take its runners, and running jobs finish here",
      metadata: [
        "seconds": "\(time.components.seconds)", "runners": "\(names.map(\.rawValue).joined(separator: ", "))",
      ])
  }

  // MARK: Jobs

  package func newOwner(of name: RunnerName) -> NodeName? { released[name]?.owner }
  package func holdRunningJobs(of name: RunnerName) async {
    await checkHolders()
    await backlogs.reload([name])
  }

  package func adopt(ended lease: WorkLease) async throws(SupervisorError) {
    let silent = view.silentLeases.sessions
    guard !silent.isEmpty, mayHoldJobs,
      let record = try await mappingStoreErrors(await shared.adopt(ended: lease, from: silent))
    else { return }
    // If the runner has just left, `checkHolders` finds the job.
    await local.runners[record.job.runner]?.resume(Backlog.Ticket(started: record), record)
  }

  package func endLease(ofDead name: NodeName) async throws(SupervisorError) -> Bool {
    try await leases.endLease(ofDead: name)
  }

  package nonisolated func membershipKeeper(of cluster: ClusterNode) -> MembershipKeeper? { nil }
  package nonisolated func refuseIfMoving(_ id: JobID) {}
  package nonisolated func isStranded(_ job: Job) -> Bool { false }

  package nonisolated func waitForArrivals(of runner: RunnerName?) -> Bool { true }
  package nonisolated func retryForOwner(_ job: Job, timeout: Double?) throws(SupervisorError) {
    throw .runnerNotFound(job.runner)
  }
  package nonisolated func prepareWait(for id: JobID) {}

  // MARK: Status

  package func dataUsers(among members: [Member]) async throws(SupervisorError) -> [Member] {
    let leaseholders = try await mappingStoreErrors(await shared.leaseholders())
    return members.filter { $0.isPresent || leaseholders.contains($0.nodeName) }
  }

  package func status() async -> OwnershipStatus { OwnershipStatus(sharedStore: await shared.sharedStatus()) }
  package func problems() -> [Problem] { [] }

  package nonisolated var isolationOutcome: String? { "its runners have moved to other nodes" }
}
