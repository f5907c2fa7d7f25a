import EventLoop
import Logging

/// Recovers a node's own store after a restart: kills the processes of the previous run, then restores every
/// acknowledged job to a legal state. No job starts before `LocalNode.open`.
struct CrashRecovery {
  let store: any FullEmbeddedStore
  let local: LocalNode
  let logger: Logger
  /// Set after a restart in place, when no process is an orphan.
  var adopted: AdoptedAttempts?

  /// - Parameter hostsConfigured: whether to host all configured runners; in a cluster, placement decides later.
  /// - Returns: the runners that went to another owner before the restart, whose jobs may still be here.
  func run(hostsConfigured: Bool) async throws(SupervisorError) -> [ReleasedRunner] {
    let running = try await mappingStoreErrors(await store.all(.running) { $0 })
    async let killing: Void =
      adopted == nil ? local.killOrphans(running.compactMap(\.process), hadJobs: !running.isEmpty) : ()
    let backlogs = try await mappingStoreErrors(await store.runnersWithBacklog())
    var released = try await restoreRunners(hostsConfigured: hostsConfigured).mapValues { ReleasedRunner(entry: $0) }
    await killing
    let names = Set(running.map(\.job.runner)).union(backlogs)
    var jobsWithoutRunner: [JobID] = []
    for name in names where await local.runners[name] == nil && released[name] == nil {
      if let settings = local.configured[name] {
        // The runner has jobs here but no registration, because it ran here before the node joined a cluster. Host it
        // for now; if another node owns it, its jobs move there later.
        await local.add(settings, isStopped: false, epoch: 1, isOpen: false)
      } else {
        jobsWithoutRunner += running.filter { $0.job.runner == name }.map(\.job.id)
        jobsWithoutRunner += try await mappingStoreErrors(await store.waiting(of: name, limit: .max))
      }
    }
    let hosted = await local.runners
    for job in running.map(\.job) {
      let entry = released[job.runner]?.entry
      guard let settings = hosted[job.runner]?.settings ?? entry.map({ local.settings(for: $0.name, queue: $0.queue) })
      else {
        continue
      }
      let started = try await mappingStoreErrors(await store.record(job.id))
      guard started.lease != nil || adopted?.contains(started) == true else {
        try await requeueOrFail(started, by: settings)
        continue
      }
      // The job may still be executing, here or at a worker. Resume it, even if the runner has another owner by now.
      if let entry, released[job.runner]?.runner == nil { released[job.runner]?.runner = releasedInstance(entry) }
      guard let runner = hosted[job.runner] ?? released[job.runner]?.runner else { continue }
      if started.lease == nil {
        await adopted?.resume(started, among: hosted, or: runner)
      } else {
        await runner.resume(Backlog.Ticket(started: started), started)
      }
    }
    await local.ends.fail(jobsWithoutRunner, "its runner is no longer registered", .runnerRemoved)
    // The pages include the jobs that were just requeued.
    try await readFirstPages(of: names.compactMap { hosted[$0] })
    if !names.isEmpty, adopted == nil {
      logger.info(
        "unfinished jobs recovered",
        metadata: [
          "interrupted": "\(running.count)", "backlogs": "\(backlogs.count)", "failed": "\(jobsWithoutRunner.count)",
          "runners": "\(hosted.count)",
        ])
    }
    return Array(released.values)
  }

  /// Gives each queue the first pages of its runners' backlogs. The runners of one queue share the size of a page.
  private func readFirstPages(of runners: [Runner]) async throws(SupervisorError) {
    let queues = Dictionary(grouping: runners, by: \.queue.name).values
    let query = BacklogQuery.first(now: store.time.now)
    // One read for all queues whose runners get pages of the same size.
    for (limit, queues) in Dictionary(grouping: queues, by: { BacklogPage.share(of: JobQueue.page, among: $0.count) }) {
      let queries = Dictionary(uniqueKeysWithValues: queues.joined().map { ($0.name, query) })
      let pages = try await mappingStoreErrors(await store.backlog(queries, limit: limit))
      for runners in queues {
        let own = runners.compactMap { runner in pages[runner.name].map { (runner.name, $0) } }
        await runners[0].queue.take(Dictionary(uniqueKeysWithValues: own))
      }
    }
  }

  /// Recreates a runner that has another owner, to serve the leases that this node granted to remote workers.
  private func releasedInstance(_ entry: RegisteredRunner) -> Runner {
    local.unhostedRunner(entry)
  }

  /// Restores the configured runners, then the registered ones; none takes jobs yet.
  /// - Returns: the runners that went to another owner before the restart, whose jobs may still be here.
  private func restoreRunners(hostsConfigured: Bool) async throws(SupervisorError) -> [RunnerName: RegisteredRunner] {
    let registered = try await mappingStoreErrors(await store.registeredRunners())
    var released: [RunnerName: RegisteredRunner] = [:]
    let entries = Dictionary(registered.map { ($0.name, $0) }, uniquingKeysWith: { $1 })
    for settings in local.configured.values.sorted(by: { $0.name < $1.name }) {
      let entry = entries[settings.name]
      guard hostsConfigured || (entry != nil && entry?.newOwner == nil) else { continue }
      await local.add(settings, isStopped: entry?.isStopped ?? false, epoch: entry?.epoch ?? 1, isOpen: false)
    }
    for entry in registered {
      if let present = local.configured[entry.name], present.queue != entry.queue {
        logger.warning(
          "a runner's configured queue differs from its registered queue; the configuration wins",
          metadata: ["runner": "\(entry.name)", "queue": "\(present.queue)", "registered": "\(entry.queue)"])
      }
      if await local.runners[entry.name] != nil { continue }
      if entry.newOwner == nil {
        await local.add(
          local.settings(for: entry.name, queue: entry.queue), isStopped: entry.isStopped, epoch: entry.epoch,
          isOpen: false)
      } else {
        released[entry.name] = entry
      }
    }
    return released
  }

  /// Requeues or fails an interrupted job, according to its runner's `onNodeLoss` and the attempt limit.
  private func requeueOrFail(_ started: JobRecord, by settings: RunnerSettings) async throws(SupervisorError) {
    guard let verdict = AttemptReport(.expired).verdict(for: started, settings, stop: nil, fraction: 0, at: .now) else {
      return
    }
    let record = try await mappingStoreErrors(
      await local.store.transition(started.job.id, verdict.step, ending: EndDetails(verdict.cause)))
    if case .error(let reason)? = record.result { local.ends.logEnd(of: record, .lost, reason: reason) }
  }
}
