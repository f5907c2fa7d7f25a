import Cluster
import EventLoop
import Gossip
import Logging

/// Decides who owns a runner when each node has its own store. Of the gossiped claims, the one with the highest epoch
/// wins, and waiting jobs follow their runner by the two-phase protocol of `JobTransfer.swift`.
package final class GossipOwnership: NodeComponent, RunnerOwnership {
  package let core: NodeCore
  private let store: any FullEmbeddedStore
  private let staged: StagedJobs
  package let names: NameReservations
  package let duplicates: DuplicateJobs
  package let giver: JobGiver
  let receiver: JobReceiver
  private let lease: VoterLease
  let publisher: NamePublisher
  var formerOwners: FormerOwners { FormerOwners(core: core, giver: giver) }

  package init(_ core: NodeCore, _ store: any FullEmbeddedStore) {
    self.core = core
    self.store = store
    staged = StagedJobs(store, on: core.loop)
    names = NameReservations(core, store, staged)
    duplicates = DuplicateJobs(core, store, names)
    giver = JobGiver(core, store, staged, names)
    receiver = JobReceiver(core, store, staged, giver, duplicates, names)
    lease = VoterLease(core, store)
    publisher = NamePublisher(core, store, names)
  }

  // MARK: Lifecycle

  package func recover(isStandalone: Bool, adopting adopted: AdoptedAttempts?, results: any UnrecordedResults)
    async throws(SupervisorError)
  {
    await results.replay()
    // Read the transfers before `CrashRecovery` runs. The queues that it restores set timers, which would stay open if
    // this read failed afterwards.
    let transfers = try await mappingStoreErrors(await store.transfers())
    let released = try await CrashRecovery(store: store, local: local, logger: core.logger, adopted: adopted).run(
      hostsConfigured: isStandalone)
    try await loadRates(of: Array(await local.queues.values))
    await receiver.restore(transfers.incoming)
    await giver.restore(transfers.moved)
    for runner in released { await giver.begin(runner) }
  }

  package func membershipKeeper(of cluster: ClusterNode) async -> MembershipKeeper? { await cluster.membershipKeeper }

  /// Does nothing, because `recover` has hosted the runners of this node's store.
  package func learnRunners() {}

  package func join(_ cluster: ClusterNode) async {
    guard let keeper = await cluster.majorityKeeper else { return }
    await lease.start(keeper)
    await publisher.start()
  }

  package func open(at address: String?) async -> [PlacementAction] {
    if address != nil { await resumePulls() }
    return []
  }

  /// Makes the queues of the previous run wait for the jobs that their former owners still have.
  private func resumePulls() async {
    let runners = await local.runners.values.filter { $0.epoch > 1 }
    let givers = try? await formerOwners.survey(Array(Set(runners.map(\.queue.name))))
    do { try await loadRates(of: Array(await local.queues.values)) } catch {
      core.logger.warning("cannot read the windows of rate limits", metadata: ["reason": "\(error)"])
    }
    for runner in runners {
      for giver in givers?[runner.name] ?? [] { await receiver.beginPull(runner, from: giver) }
    }
  }

  package func handle(_ event: ClusterNode.Event) {
    if case .member(let member) = event, member.state == .alive, member.nodeName != node, !member.profile.isDraining {
      core.tasks.start { await self.formerOwners.catchUp(with: member.nodeName) }
    }
    switch event {
    case .member(let member):
      duplicates.assumeIsolated { $0.memberChanged(member) }
      publisher.assumeIsolated { $0.memberChanged(member) }
    case .faults: core.tasks.start { await self.warnOfIsolation() }
    case .claim, .mustStop: break
    }
  }

  package func handOver() async {
    await giver.handOver()
    await publisher.publishBeforeLeaving()
  }

  package func abandonWrites() async { await store.abandonWrites() }

  package func close() async {
    await receiver.close()
    await giver.close()
    await names.ofPeers.flush()
  }

  // MARK: Placement

  package func failovers() async -> [PlacementAction] {
    var state = await local.placementState
    state.released = await giver.entries
    return view.ownership.failovers(state, at: .now)
  }

  /// Whether any runner is still without a live owner. That calls for another check even without an event: the node
  /// that should adopt it may die first, and an owner that is not a known member counts as gone only after a timeout.
  /// So does a removed runner whose cleanup has failed.
  package var hasPendingFailovers: Bool { view.ownership.hasOrphans || giver.assumeIsolated { $0.hasRemovedRunners } }

  package func candidates() -> Set<NodeName>? { nil }

  package func acquire(
    _ entries: [RegisteredRunner], from former: NodeName?
  ) async throws(SupervisorError) -> [RegisteredRunner] {
    // A runner in its first epoch has had no other owner.
    let queues = Array(Set(entries.filter { $0.epoch > 1 }.map(\.queue)))
    let givers = try await formerOwners.survey(queues, releasedBy: former)
    let starts = try await mappingStoreErrors(await local.rates.starts(of: queues))
    // Skip runners that another node claimed first.
    let entries = entries.filter { $0.epoch >= view.ownership.nextEpoch($0.name) }
    // A runner may still be hosted here under an older epoch: it went to another node and is coming back before this
    // node has applied that node's claim. Release the old `Runner` actor first.
    for entry in entries where await local.runners[entry.name]?.epoch ?? .max < entry.epoch {
      guard let owner = former ?? view.claim(of: entry.name)?.ownerName, owner != node else { continue }
      await release(entry.name, to: owner, epoch: entry.epoch - 1)
    }
    // Cancel the outgoing transfers before saving ownership. A transfer also writes the runner's registration, and a
    // late write would mark the runner as released again.
    // `returned` has the runners that come back while this node is still transferring their jobs away.
    var returned: [RunnerName: ReleasedRunner] = [:]
    for entry in entries { returned[entry.name] = await giver.cancel(entry.name) }
    do throws(SupervisorError) {
      try await withEach(entries) { [store] (entry) async throws(SupervisorError) in
        try await mappingStoreErrors(await store.save(entry))
      }
    } catch {
      for runner in returned.values { await giver.begin(runner) }
      throw error
    }
    // No queue starts a job before it knows of all its runners, their former owners and its earlier starts.
    var added: [Runner] = []
    for entry in entries where await local.runners[entry.name] == nil {
      let settings = local.settings(for: entry.name, queue: entry.queue)
      added.append(await local.add(settings, isStopped: entry.isStopped, epoch: entry.epoch, isLoaded: false))
    }
    for (queue, starts) in starts { await local.queues[queue]?.countEarlier(starts) }
    for runner in added {
      for giver in givers[runner.name, default: []].union(former.map { [$0] } ?? []) {
        await receiver.beginPull(runner, from: giver, hasRates: true)
      }
      if let earlier = returned[runner.name] {
        await receiver.reloadReturned(runner, from: earlier.runner)
      } else {
        await runner.queue.markLoaded(runner.name)
      }
    }
    return entries
  }

  package func release(_ name: RunnerName, to owner: NodeName, epoch: UInt64) async {
    guard let runner = await local.detach(name, for: owner, epoch: epoch) else {
      return await giver.redirect(name, to: owner, epoch: epoch)
    }
    var entry = await runner.registration
    (entry.epoch, entry.newOwner) = (epoch, owner)
    await giver.begin(ReleasedRunner(entry: entry, runner: runner, isRecorded: false))
  }

  package func withdrawJobs(of name: RunnerName) async { await giver.withdrawJobs(of: name) }

  package func abandon(_ name: RunnerName) async throws(SupervisorError) {
    guard let former = await giver.cancel(name) else { return }
    do throws(JobStoreError) {
      let created = try await store.all(.created, of: name, \.job.id)
      let queued = try await store.waiting(of: name, limit: .max)
      if let error = await local.ends.fail(created + queued, "its runner \(name) was removed", .runnerRemoved) {
        throw error
      }
      try await store.forgetReleased(name)
    } catch {
      // Keep the runner as released, so that `failovers` repeats the cleanup.
      await giver.resume(former)
      reconciliation.request()
      throw .store(error)
    }
  }

  package func waitForTransfers(of names: [RunnerName]) async { await giver.waitForBacklogs(of: names) }

  // MARK: Jobs

  package func newOwner(of name: RunnerName) async -> NodeName? { await giver.newOwner(of: name) }

  package func adopt(ended lease: WorkLease) {}
  package func endLease(ofDead name: NodeName) -> Bool { false }

  /// Does nothing, because `recover` has dealt with every running job of this node's store.
  package func holdRunningJobs(of name: RunnerName) {}

  package func refuseIfMoving(_ id: JobID) throws(SupervisorError) {
    if staged.assumeIsolated({ $0.contains(id) }) { throw .moving(id, to: node) }
    if let receiver = giver.assumeIsolated({ $0.receiver(of: id) }) { throw .moving(id, to: receiver) }
  }

  package func isStranded(_ job: Job) async -> Bool { await giver.stranded.ids(of: job.runner).contains(job.id) }

  package func waitForArrivals(of runner: RunnerName?) async -> Bool {
    await staged.waitForDecisions(of: runner, atMost: .seconds(1)) { [view] in view.isPresent($0.member) }
  }

  package func retryForOwner(_ job: Job, timeout: Double?) async throws(SupervisorError) {
    try await giver.retry(job, timeout: timeout)
  }

  package func prepareWait(for id: JobID) async { await duplicates.checkIfUnstarted(id) }

  // MARK: Status

  package func status() async -> OwnershipStatus {
    let names = await Array(giver.entries.keys)
    let waiting = names.isEmpty ? 0 : (try? await store.countWaiting(of: names)) ?? 0
    return OwnershipStatus(jobsToTransfer: waiting, jobsInDoubt: await staged.incoming.count)
  }

  package func problems() async -> [Problem] {
    await giver.stranded.problems(on: node) + receiver.problems + lease.problems
  }

  package func dataUsers(among members: [Member]) -> [Member] { members }

  package var isolationOutcome: String? {
    keepsRunnersInIsolation ? "its runners stay, since their jobs are in its own store" : nil
  }

  /// Only the first of two voters is a majority by itself. Beside the previous release, there are no voters.
  private var keepsRunnersInIsolation: Bool {
    view.ownership.hasRunners && core.lifecycle.missingVoters == nil && view.ownership.leaseholders.count < 3
  }

  /// Logs that an isolated node keeps its runners: jobs in an embedded store cannot move without a peer link.
  private func warnOfIsolation() async {
    guard let time = await view.lastingIsolation, keepsRunnersInIsolation else { return }
    core.logger.warning(
      "no member can call this node, and its runners stay here, since their jobs are in its own store",
      metadata: ["seconds": "\(time.components.seconds)"])
  }
}
