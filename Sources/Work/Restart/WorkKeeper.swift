import Cluster
import EventLoop
import Gossip

/// Carries this node's jobs and services through a restart in place (docs/internals/restart.md).
package actor WorkKeeper: NodeActor {
  package nonisolated let core: NodeCore
  private let work: ClusterWork
  private let worker: ClusterWorker
  /// The adopted jobs of other owners, until the node has joined.
  private var peerJobs: [KeptPeerJob] = []

  /// How long a restart waits for a moment at which no job is starting or ending.
  private static var patience: Duration { .seconds(30) }

  package init(_ core: NodeCore, _ work: ClusterWork, _ worker: ClusterWorker) {
    (self.core, self.work, self.worker) = (core, work, worker)
  }

  private var engine: WorkExecution { local.execution.work.execution }

  // MARK: Before the exec

  /// Stops starting jobs, waits until all attempts can be kept, and holds them there until `thaw`.
  /// - Returns: the executors that are in use.
  package func freeze() async throws(RestartRefusal) -> Set<ExecutorName> {
    // A migration cannot be kept, and must not be killed.
    while local.execution.migrations.load(ordering: .relaxed) > 0 {
      guard (try? await core.loop.sleep(for: .milliseconds(50))) != nil else { throw RestartRefusal("it is stopping") }
    }
    await setPaused(true)
    let deadline = ContinuousClock.now + Self.patience
    while let obstacle = await obstacle() {
      guard deadline > .now, core.lifecycle.phase == .open,
        (try? await core.loop.sleep(for: .milliseconds(10))) != nil
      else { throw RestartRefusal("\(obstacle); try again later") }
    }
    await local.execution.processes.freeze()
    var executors = await Set(worker.runningExecutors + core.serviceKeeper.executors())
    for runner in await local.held.runners { executors.formUnion(await runner.runningExecutors) }
    return executors
  }

  private func obstacle() async -> String? {
    if let reason = await core.store.unavailability() { return "its store is unavailable: \(reason)" }
    if let reason = core.lifecycle.unreadiness { return reason }
    if local.execution.migrations.load(ordering: .relaxed) > 0 { return "it is running a before_update" }
    if core.lifecycle.isPausedForMove { return "its store is being moved" }
    if let peer = await view.cluster?.restarting.keys.first { return "node \(peer) is restarting" }
    var unsettled = await worker.unsettledWork()
    for runner in await local.held.runners where unsettled == nil {
      unsettled = await runner.unsettledJob().map { "job \($0)" }
    }
    return unsettled.map { "\($0) is still getting its inputs or delivering its result" }
  }

  /// Ends a restart, whether it has finished or was given up.
  package func thaw() async {
    await local.execution.processes.thaw()
    await setPaused(false)
  }

  private func setPaused(_ isPaused: Bool) async {
    guard exchange(&core.lifecycle.isPausedForRestart, with: isPaused) != isPaused else { return }
    await local.reviewPauses()
    await worker.reviewOffers()
    view.changed()
  }

  /// Renews the leases, and writes what is only in memory. There is no way back from here.
  package func flush() async {
    await core.loop.withTimeout(.seconds(2)) { [worker] in await worker.renewLeases() }
    await local.rates.flush()
    await core.serviceKeeper.suspendOutput()
  }

  /// The exec must follow before the loop does anything else.
  package func keep() -> KeptWork {
    let own = local.held.assumeIsolated { $0.runners }.map { $0.assumeIsolated { $0.keep() } }
    let (attempts, peerJobs) = (own.flatMap(\.attempts), worker.assumeIsolated { $0.keep() })
    let replicas = core.serviceKeeper.assumeIsolated { $0.keptReplicas() }
    let guarding = engine.assumeIsolated {
      $0.keepGuard(of: attempts + peerJobs.map(\.attempt), replicas.map(\.copy), until: .now + ClusterRestarts.limit)
    }
    return KeptWork(
      runNumber: work.run.number, isDrained: view.ownership.isDrained, hasPeers: view.ownership.hasPeers,
      guarding: guarding, attempts: attempts, stops: own.flatMap(\.stops), peerJobs: peerJobs, replicas: replicas)
  }

  // MARK: After the exec

  /// Takes over the processes and their resources, and recovers the runners with them.
  package func adopt(_ kept: KeptWork, _ ownership: any RunnerOwnership, isStandalone: Bool, results: OwnResults)
    async throws
  {
    work.runNumber.store(kept.runNumber, ordering: .relaxed)
    try await engine.adopt(kept.guarding)
    let adopted = AdoptedAttempts()
    for slot in kept.allAttempts.compactMap(\.slot) { local.execution.slots.restore(slot) }
    for attempt in kept.attempts { adopted.add(try await engine.adopt(attempt), attempt) }
    for job in kept.peerJobs { _ = try await engine.adopt(job.attempt) }
    peerJobs = kept.peerJobs
    try await core.serviceKeeper.adopt(kept.replicas)
    await local.held.inherit(kept.stops)
    try await ownership.recover(isStandalone: isStandalone, adopting: adopted, results: results)
    for (id, (attempt, _, slot)) in adopted.unclaimed {
      core.logger.warning("killing a job that has ended during the restart", metadata: ["job": "\(id)"])
      core.tasks.start { [engine, local] in
        await engine.discard(attempt)
        if let slot { local.execution.slots.release(slot) }
      }
    }
  }

  package func resumePeerJobs() async {
    for job in exchange(&peerJobs, with: []) {
      guard let slot = job.attempt.slot else { continue }
      await worker.begin([job.leased], in: [slot], from: job.owner, requestedAt: job.renewedAt.instant)
    }
  }
}
