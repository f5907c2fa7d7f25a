import EventLoop
import Logging

// Recovery after a restart: kills the processes of the previous run, then restores every acknowledged job to a legal
// state before the node accepts new ones.

extension LocalNode {
  /// Kills the orphans of this data directory, restores its runners and recovers its unfinished jobs. Call it once,
  /// before the API listens. No job starts before `open`.
  /// - Parameter hostsConfigured: the configuration's runners live here; in a cluster, that is decided later.
  func recover(hostsConfigured: Bool) async throws(SupervisorError) {
    if let shared = context.shared { return try await recover(shared) }
    guard let store = context.embedded else { return }
    let running = try await runningJobs()
    await clearRemains(running.compactMap(\.process))
    let transfers = try await storing(await store.transfers())
    let waiting = try await storing(await store.countWaiting())
    outgoing = OutgoingTransfers(moved: transfers.moved)
    incoming = IncomingTransfers(transfers.incoming)
    let leaving = try await restoreRunners(hostsConfigured: hostsConfigured)
    var orphans: [JobID] = []
    for name in Set(running.map(\.job.runner)).union(waiting.keys) where runners[name] == nil && leaving[name] == nil {
      if let settings = configured[name] {
        // The runner lived here before the node joined a cluster. If another node owns it, its jobs move there later.
        await add(settings, isStopped: false, epoch: 1, isOpen: false)
      } else {
        orphans += running.filter { $0.job.runner == name }.map(\.job.id)
        orphans += try await storing(await store.waiting(of: name, limit: .max))
      }
    }
    var formers: [RunnerName: Runner] = [:]
    for job in running {
      let name = job.job.runner
      guard let settings = runners[name]?.settings ?? leaving[name].map({ settings(for: name, queue: $0.queue) }) else {
        continue
      }
      let started = try await record(job.job.id)
      if started.lease != nil {
        // Its worker may go on, whoever owns the runner now.
        var runner = runners[name] ?? formers[name]
        if runner == nil, let entry = leaving[name] { runner = await former(entry) }
        if runners[name] == nil { formers[name] = runner }
        await runner?.resume(Backlog.Ticket(started: started), started)
      } else {
        try await queueAgain(started, by: settings)
      }
    }
    try await fail(orphans, "its runner is no longer registered")
    // The backlogs include the jobs that were just requeued.
    try await takeBacklogs(of: Set(running.map(\.job.runner)).union(waiting.keys), from: store)
    for entry in leaving.values { depart(entry, runner: formers[entry.name], isRecorded: true) }
    planResolving()
    let count = waiting.values.reduce(running.count, +)
    if count > 0 {
      context.logger.info(
        "unfinished jobs recovered",
        metadata: ["jobs": "\(count)", "failed": "\(orphans.count)", "runners": "\(runners.count)"])
    }
  }

  /// What this node ran when it stopped, without payloads.
  private func runningJobs() async throws(SupervisorError) -> [JobRecord] {
    var query = JobQuery(limit: 1000, parts: [])
    query.status = .running
    var jobs: [JobRecord] = []
    while true {
      let page = try await storing(await context.store.query(query))
      jobs += page.jobs
      guard let next = page.next else { return jobs }
      query.cursor = next
    }
  }

  /// Loads the first backlog page of each of these runners in one store read.
  private func takeBacklogs(
    of names: Set<RunnerName>, from store: any EmbeddedJobStore
  ) async throws(SupervisorError) {
    let positions = Dictionary(uniqueKeysWithValues: names.filter { runners[$0] != nil }.map { ($0, Int64.min) })
    let pages = try await storing(await store.backlog(behind: positions, limit: JobQueue.page))
    for (name, page) in pages { await runners[name]?.queue.take(page, of: name) }
  }

  /// Recreates a runner that has another owner, to serve the leases that this node granted to remote workers.
  private func former(_ entry: RegisteredRunner) async -> Runner {
    let settings = context.overrides[entry.name].applied(
      to: settings(for: entry.name, queue: entry.queue), withheld: context.executors.withheld)
    let queue = JobQueue(name: entry.queue, context: context)
    let runner = Runner(settings, queue: queue, context: context, isStopped: entry.isStopped, epoch: entry.epoch)
    await runner.observe { [weak self] in self?.assumeIsolated { $0.transferChanged() } }
    return runner
  }

  /// Kills what a former process of this node left, and begins to remove the workspaces of its jobs.
  func clearRemains(_ recorded: [ProcessIdentity]) async {
    let instance = context.settings.instance
    let killed = (try? await context.loop.blocking { Leftovers.kill(instance: instance, recorded: recorded) }) ?? 0
    if killed > 0 {
      context.logger.warning("killed what the node had left behind", metadata: ["processes": "\(killed)"])
    }
    await context.workspaces.removeRemains()
  }

  /// Restores the configured runners, then the registered ones; none takes jobs yet.
  /// - Returns: the runners that this node lost before the restart, whose jobs may still be here.
  private func restoreRunners(hostsConfigured: Bool) async throws(SupervisorError) -> [RunnerName: RegisteredRunner] {
    let registered = try await storing(await context.store.registeredRunners())
    var leaving: [RunnerName: RegisteredRunner] = [:]
    var entries: [RunnerName: RegisteredRunner] = [:]
    for entry in registered { entries[entry.name] = entry }
    for settings in configured.values.sorted(by: { $0.name < $1.name }) {
      let entry = entries[settings.name]
      guard hostsConfigured || (entry != nil && entry?.newOwner == nil) else { continue }
      await add(settings, isStopped: entry?.isStopped ?? false, epoch: entry?.epoch ?? 1, isOpen: false)
    }
    for entry in registered {
      if let present = configured[entry.name], present.queue != entry.queue {
        context.logger.warning(
          "the configuration gives a runner another queue than its registration; the configuration holds",
          metadata: ["runner": "\(entry.name)", "queue": "\(present.queue)", "registered": "\(entry.queue)"])
      }
      if runners[entry.name] != nil { continue }
      if entry.newOwner == nil {
        await add(
          settings(for: entry.name, queue: entry.queue), isStopped: entry.isStopped, epoch: entry.epoch, isOpen: false)
      } else {
        leaving[entry.name] = entry
      }
    }
    return leaving
  }

  /// Requeues or fails an interrupted job, according to its runner's `onNodeLoss` and the attempt limit.
  private func queueAgain(_ started: JobRecord, by settings: RunnerSettings) async throws(SupervisorError) {
    let id = started.job.id
    let maximum = started.job.options?.retry.maxAttempts ?? settings.maxAttempts
    if settings.onNodeLoss == .requeue && started.attempt < maximum {
      _ = try await storing(await context.store.transition(id, .requeue(at: .now)))
      return
    }
    let reason = "its node stopped while it ran (attempt \(started.attempt) of \(maximum))"
    let record = try await storing(await context.store.transition(id, .finish(.failed, .error(reason), nil, at: .now)))
    context.logEnd(of: record, reason: reason)
  }
}
