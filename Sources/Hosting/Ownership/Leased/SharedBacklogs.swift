import EventLoop
import Logging

/// Keeps the queues of this node's runners in step with a shared store, which other nodes write to as well.
actor SharedBacklogs: NodeActor {
  nonisolated let core: NodeCore
  private let shared: any ClusterStore
  /// One task for each job that runs on another node and occupies a slot here; it waits for the job to end.
  private var elsewhere: [JobID: Task<Void, Never>] = [:]
  /// The runners that `reloadPaced` has yet to reload; `nil` while no call of it is at work.
  private var requested: Set<RunnerName>?

  init(_ core: NodeCore, _ shared: any ClusterStore) {
    self.core = core
    self.shared = shared
  }

  /// The number of waiting jobs per store read.
  private static var pageSize: Int { 2000 }

  /// Reloads the jobs of those named runners that this node hosts.
  /// - Parameter names: `nil` for all hosted runners, after an outage of the store.
  func reload(_ names: [RunnerName]?) async {
    guard !core.lifecycle.isSuspended else { return }
    let found = await local.runners(named: names)
    guard !found.isEmpty else { return }
    do throws(SupervisorError) { try await loadJobs(of: found, afterOutage: names == nil) } catch {
      // The store has become unavailable. Newly hosted runners take no jobs until their backlog is loaded.
      core.loop.taskFailures.noteRetry(to: "read the jobs of runners", "\(error)")
      core.logger.warning("cannot read the jobs of runners yet", metadata: ["reason": "\(error)"])
    }
  }

  /// Reloads runners whose jobs were requeued, or leaves that to a call that is already at work.
  ///
  /// Every retry asks for a reload, which reads up to thousands of rows. So requests are merged, and reloads are spaced
  /// to take about a tenth of the time.
  func reloadPaced(_ names: [RunnerName]) async {
    guard requested == nil else { return requested!.formUnion(names) }
    requested = Set(names)
    defer { requested = nil }
    while let due = requested, !due.isEmpty, !Task.isCancelled {
      requested = []
      let start = ContinuousClock.now
      await reload(Array(due))
      try? await core.loop.sleep(for: min(start.duration(to: .now) * 9, .seconds(1)))
    }
  }

  /// Reconciles with the store to catch missed notifications: unknown waiting jobs, jobs of lost nodes, runners whose
  /// jobs could not be read, and jobs that no longer run elsewhere.
  func catchUp() async {
    guard !core.lifecycle.isSuspended, await !local.runners.isEmpty else { return }
    guard let check = try? await shared.check() else { return }
    var names = Set(check.lost)
    var elsewhere: [RunnerName: Set<JobID>] = [:]
    for queue in await local.queues.values {
      names.formUnion(await queue.unloadedRunners)
      elsewhere.merge(await queue.elsewhere) { $1 }
    }
    if !elsewhere.isEmpty, let stored = try? await shared.backlog(of: Array(elsewhere.keys), limit: 1) {
      let running = Set(stored.running.map(\.id))
      for (runner, jobs) in elsewhere where !jobs.isSubset(of: running) { names.insert(runner) }
      for job in stored.running where job.isLost || isAbandoned(job) { names.insert(job.runner) }
    }
    for job in check.first where await local.runners[job.runner]?.queue.lacks(job) == true { names.insert(job.runner) }
    if !names.isEmpty { await reload(Array(names)) }
  }

  /// Keeps jobs behind `position` from starting until `insert` has added the jobs that other nodes have enqueued for
  /// this runner, so that those are not overtaken.
  nonisolated func expectJobs(of name: RunnerName, after position: Int64) {
    queue(of: name)?.assumeIsolated { $0.expectJobs(after: position, of: transferFromStore(of: name)) }
  }

  /// Enqueues a batch of the jobs that `expectJobs` waits for. After the last batch, the jobs behind them may start.
  nonisolated func insert(_ jobs: [WaitingJob], of name: RunnerName, isLast: Bool) {
    queue(of: name)?.assumeIsolated { queue in
      for job in jobs { queue.enqueue(Backlog.Ticket(job)) }
      if isLast { queue.end(transferFromStore(of: name)) }
    }
  }

  private nonisolated func queue(of name: RunnerName) -> JobQueue? { local.assumeIsolated { $0.runners[name]?.queue } }

  /// Returns the transfer under which the backlog waits for jobs that other nodes have enqueued in the store. No node
  /// transfers jobs to itself, so this node's name as the giver stands for the store.
  private nonisolated func transferFromStore(of name: RunnerName) -> Backlog.Transfer {
    Backlog.Transfer(runner: name, giver: node)
  }

  /// Stops waiting for jobs that run elsewhere.
  func cancelWaits() {
    for task in elsewhere.values { task.cancel() }
    elsewhere = [:]
  }

  /// Reads the unfinished jobs of runners: recovers those of dead nodes, enqueues the waiting ones, and reserves slots
  /// for those that run elsewhere.
  private func loadJobs(of runners: [Runner], afterOutage: Bool) async throws(SupervisorError) {
    var readings: [(queue: JobQueue, runners: [RunnerName], number: Int)] = []
    for group in Dictionary(grouping: runners, by: { ObjectIdentifier($0.queue) }).values {
      let number = await group[0].queue.beginReading()
      readings.append((group[0].queue, group.map(\.name), number))
    }
    let (found, hasRecovered): (SharedBacklog, Bool)
    let (waiting, truncated): ([RunnerName: [WaitingJob]], Set<RunnerName>)
    let running: [RunnerName: [RunningJob]]
    var startedByQueue: [[Backlog.Ticket]] = []
    do throws(SupervisorError) {
      var unloaded: [JobQueue] = []
      for reading in readings where await !reading.queue.unloadedRunners.isEmpty { unloaded.append(reading.queue) }
      try await loadRates(of: unloaded)
      (found, hasRecovered) = try await readAfterRecovery(runners.map(\.settings))
      (waiting, truncated) = try await readWaiting(of: runners.map(\.name), firstPage: found.waiting)
      running = Dictionary(grouping: found.running, by: \.runner)
      let busy = readings.map { (queue: $0.queue, jobs: $0.runners.flatMap { running[$0] ?? [] }) }
      startedByQueue = try await busy.concurrentMapUntilFailure(atOnce: 64, on: core.loop) {
        (entry) async throws(SupervisorError) in try await self.tickets(of: entry.jobs, newTo: entry.queue)
      }
    } catch {
      for reading in readings { await reading.queue.cancelReading(reading.number) }
      throw error
    }
    let now = shared.time.now
    for (reading, started) in zip(readings, startedByQueue) {
      var snapshot = Backlog.Snapshot(
        waiting: reading.runners.flatMap { waiting[$0] ?? [] }.map { Backlog.Ticket($0, at: now) },
        running: reading.runners.flatMap { running[$0] ?? [] }.map { ($0.id, $0.runner) },
        truncated: truncated, followsRecovery: afterOutage || hasRecovered)
      let byStart = Dictionary(grouping: reading.runners.flatMap { running[$0] ?? [] }, by: \.start)
      for job in byStart.values.filter({ $0.count > 1 }).joined() {
        snapshot.windows[job.id] = LeaseWindow(containing: UInt64(bitPattern: job.start))
      }
      for (runner, ids) in await reading.queue.apply(
        snapshot, of: reading.runners, since: reading.number, started: started)
      {
        for id in ids where elsewhere[id] == nil { awaitEnd(of: id, runner) }
      }
    }
  }

  /// Reads the limits of the running jobs that a queue neither holds nor counts yet.
  private func tickets(of running: [RunningJob], newTo queue: JobQueue) async throws(SupervisorError) -> [Backlog
    .Ticket]
  {
    let counted = await queue.elsewhere
    var ids: [JobID] = []
    for job in running where counted[job.runner]?.contains(job.id) != true {
      if await !queue.holds(job.id) { ids.append(job.id) }
    }
    return try await Backlog.Ticket.started(ids, in: shared)
  }

  /// Reads the waiting jobs of many runners together, so that a failover of thousands of short backlogs needs few
  /// queries. Stops after about `JobQueue.page` jobs per runner; its queue pages in the rest.
  private func readWaiting(
    of runners: [RunnerName], firstPage: [WaitingJob]
  ) async throws(SupervisorError) -> (jobs: [RunnerName: [WaitingJob]], truncated: Set<RunnerName>) {
    var (jobs, truncated, page) = ([RunnerName: [WaitingJob]](), Set<RunnerName>(), firstPage)
    while true {
      for job in page { jobs[job.runner, default: []].append(job) }
      guard page.count == Self.pageSize, let position = page.last?.position else { return (jobs, truncated) }
      truncated.formUnion(page.lazy.map(\.runner).filter { jobs[$0]!.count >= JobQueue.page })
      let rest = runners.filter { !truncated.contains($0) }
      if rest.isEmpty { return (jobs, truncated) }
      page = try await mappingStoreErrors(await shared.waiting(rest, after: position, limit: Self.pageSize))
    }
  }

  /// Whether this process started a job that none of its runners holds any more.
  private nonisolated func isAbandoned(_ job: RunningJob) -> Bool {
    job.isMine && !local.held.assumeIsolated { $0.contains(job.id) }
  }

  /// Reads the runners' unfinished jobs, after recovering those abandoned by dead processes or by this one.
  private func readAfterRecovery(
    _ settings: [RunnerSettings]
  ) async throws(SupervisorError) -> (SharedBacklog, hasRecovered: Bool) {
    let names = settings.map(\.name)
    var attempts = 0
    while true {
      let found = try await mappingStoreErrors(await shared.backlog(of: names, limit: Self.pageSize))
      let unheld = found.running.filter(isAbandoned)
      let lost = found.running.filter(\.isLost)
      await adoptLeased((unheld + lost).filter(\.isLeased))
      let abandoned = unheld.filter { !$0.isLeased }
      attempts += 1
      guard !abandoned.isEmpty || lost.contains(where: { !$0.isLeased }), attempts < 5 else {
        return (found, attempts > 1)
      }
      try await mappingStoreErrors(await shared.recoverRunning(settings, abandoned: abandoned))
    }
  }

  /// Adopts jobs leased to remote workers, whichever node granted the lease.
  private func adoptLeased(_ jobs: [RunningJob]) async {
    guard !jobs.isEmpty else { return }
    do throws(JobStoreError) {
      for record in try await shared.adoptLeased(jobs) {
        await local.runners[record.job.runner]?.resume(Backlog.Ticket(started: record), record)
      }
    } catch {
      // `catchUp` finds them again.
      core.loop.taskFailures.noteRetry(to: "resume leased jobs", "\(error)")
      core.logger.warning("cannot resume leased jobs yet", metadata: ["reason": "\(error)"])
    }
  }

  /// Frees the slot of a job that runs elsewhere when it ends. If the job is requeued instead, this wait goes on; the
  /// next `reload` of its runner then frees the slot.
  private func awaitEnd(of id: JobID, _ runner: RunnerName) {
    core.logger.info(
      "a job runs elsewhere, and takes a slot of its runner here", metadata: ["job": "\(id)", "runner": "\(runner)"])
    elsewhere[id] = Task(executorPreference: core.loop) {
      let isOver: Bool
      do throws(JobStoreError) {
        _ = try await self.shared.finished(id)
        isOver = true
      } catch {
        // A deleted job is over too. After any other error the slot stays occupied until `catchUp` finds that the job
        // no longer runs.
        isOver = error == .notFound(id)
      }
      await self.endedElsewhere(id, of: runner, isOver: isOver)
    }
  }

  private func endedElsewhere(_ id: JobID, of runner: RunnerName, isOver: Bool) async {
    elsewhere[id] = nil
    if isOver { await local.runners[runner]?.queue.vacate(id, of: runner) }
  }
}
