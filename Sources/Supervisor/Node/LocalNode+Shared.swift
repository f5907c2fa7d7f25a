import Cluster
import EventLoop
import Logging

// Behavior with a shared store: the store decides ownership, jobs need no transfer between nodes, and a node may run
// jobs only while it holds a lease.

extension LocalNode {
  /// The number of waiting jobs per store read.
  private static var page: Int { 2000 }

  /// Reports the state of this node's lease to a peer that wants to take over its runners.
  func leaseState(_ session: Int64) async -> LeaseState {
    guard let shared = context.shared, session == shared.session else { return .unknown }
    // Order matters: a renewal sent after this first check carries a different heartbeat than the peer has read.
    guard await shared.sayLeaseOver() else { return .inForce }
    for runner in await context.held.runners where await !runner.isStillNow { return .inForce }
    return .over
  }

  /// Kills the previous run's processes before ending that run's lease. Ownership is determined later.
  func recover(_ shared: any SharedJobStore) async throws(SupervisorError) {
    await clearRemains([])
    try await storing(await shared.begin())
  }

  /// Takes over runners with their jobs. Requeues or fails jobs that ran on lost nodes, and loads the backlog before
  /// any job starts.
  func host(
    _ entries: [RegisteredRunner], consented: Bool, in shared: any SharedJobStore
  ) async throws(SupervisorError) -> [RegisteredRunner] {
    let owned = try await storing(await shared.claim(entries, consented: consented))
    var fresh: [RegisteredRunner] = []
    for entry in owned where leaseLoss == nil && runners[entry.name]?.epoch != entry.epoch {
      // Another node owned the runner in the meantime without this node noticing.
      if runners[entry.name] != nil { await giveUp(entry.name, to: context.node, epoch: entry.epoch) }
      fresh.append(entry)
      await endDeparture(entry.name)
      let settings = settings(for: entry.name, queue: entry.queue)
      await add(settings, isStopped: entry.isStopped, epoch: entry.epoch, isRead: false)
    }
    await takeJobsAgain(of: fresh.map(\.name))
    return owned
  }

  /// Reads the unfinished jobs of runners: recovers what ran on nodes that are gone, inserts what waits, and takes
  /// account of what runs elsewhere.
  private func takeJobs(of runners: [Runner], in shared: any SharedJobStore) async throws(SupervisorError) {
    let names = runners.map(\.name)
    var readings: [(queue: JobQueue, runners: [RunnerName], number: Int)] = []
    for (queue, group) in Dictionary(grouping: runners, by: { ObjectIdentifier($0.queue) }).values.map({
      ($0[0].queue, $0.map(\.name))
    }) {
      readings.append((queue, group, await queue.beginReading()))
    }
    let found: SharedBacklog
    var waiting: [WaitingJob]
    do throws(SupervisorError) {
      found = try await recovered(runners.map(\.settings), in: shared)
      waiting = found.waiting
      // A runner whose backlog is loaded needs only the requeued jobs, which are at the front.
      let areNew = await areUnread(readings.map(\.queue))
      var page = found.waiting.count
      while page == Self.page, let last = waiting.last {
        if !areNew, await !isAnyUnknown(waiting.suffix(page)) { break }
        let next = try await storing(await shared.waiting(names, after: last.position, limit: Self.page))
        page = next.count
        waiting += next
      }
    } catch {
      for reading in readings { await reading.queue.cancelReading(reading.number) }
      throw error
    }
    let waitingOf = Dictionary(grouping: waiting, by: \.runner)
    let runningOf = Dictionary(grouping: found.running, by: \.runner)
    for reading in readings {
      let snapshot = Backlog.Snapshot(
        waiting: reading.runners.flatMap { waitingOf[$0] ?? [] }.map { Backlog.Ticket($0) },
        running: reading.runners.flatMap { runningOf[$0] ?? [] }.map { ($0.id, $0.runner) })
      let elsewhere = await reading.queue.apply(snapshot, of: reading.runners, since: reading.number)
      awaitEnds(of: elsewhere, in: shared)
    }
  }

  private func areUnread(_ queues: [JobQueue]) async -> Bool {
    for queue in queues where await !queue.unread.isEmpty { return true }
    return false
  }

  private func isAnyUnknown(_ jobs: some Sequence<WaitingJob>) async -> Bool {
    for job in jobs where await runners[job.runner]?.queue.knows(job.id) == false { return true }
    return false
  }

  /// Reads the runners' unfinished jobs, after recovering those abandoned by dead processes or by this one.
  private func recovered(
    _ settings: [RunnerSettings], in shared: any SharedJobStore
  ) async throws(SupervisorError) -> SharedBacklog {
    let names = settings.map(\.name)
    var attempts = 0
    while true {
      let found = try await storing(await shared.backlog(of: names, limit: Self.page))
      let held = context.held
      let unheld = found.running.filter { job in job.isMine && !held.assumeIsolated { $0.contains(job.id) } }
      let lost = found.running.filter(\.isLost)
      await takeLeased((unheld + lost).filter(\.isLeased), in: shared)
      let abandoned = unheld.filter { !$0.isLeased }
      attempts += 1
      guard !abandoned.isEmpty || lost.contains(where: { !$0.isLeased }), attempts < 5 else { return found }
      try await storing(await shared.recoverRunning(settings, abandoned: abandoned))
    }
  }

  /// Adopts jobs leased to remote workers, whichever node granted the lease.
  private func takeLeased(_ jobs: [RunningJob], in shared: any SharedJobStore) async {
    guard !jobs.isEmpty else { return }
    do throws(JobStoreError) {
      for record in try await shared.adoptLeased(jobs) {
        await runners[record.job.runner]?.resume(Backlog.Ticket(started: record), record)
      }
    } catch {
      // `takeMissedJobs` finds them again.
      context.logger.warning("cannot go on with leased jobs yet", metadata: ["reason": "\(error)"])
    }
  }

  /// Frees the slot of each job that runs elsewhere when it ends. The store reports requeued jobs separately.
  private func awaitEnds(of jobs: [RunnerName: Set<JobID>], in shared: any SharedJobStore) {
    for (runner, ids) in jobs {
      for id in ids where elsewhere[id] == nil { awaitEnd(of: id, runner, in: shared) }
    }
  }

  private func awaitEnd(of id: JobID, _ runner: RunnerName, in shared: any SharedJobStore) {
    context.logger.info(
      "a job runs elsewhere, and takes a slot of its runner here", metadata: ["job": "\(id)", "runner": "\(runner)"])
    elsewhere[id] = Task(executorPreference: context.loop) {
      let isOver: Bool
      do throws(JobStoreError) {
        _ = try await shared.finished(id)
        isOver = true
      } catch {
        // `takeMissedJobs` catches any end that a store failure hides.
        isOver = error == .notFound(id)
      }
      await self.endedElsewhere(id, of: runner, isOver: isOver)
    }
  }

  private func endedElsewhere(_ id: JobID, of runner: RunnerName, isOver: Bool) async {
    elsewhere[id] = nil
    if isOver { await runners[runner]?.queue.vacate(id, of: runner) }
  }

  /// Reloads the jobs of those named runners that this node hosts; of all hosted runners if `names` is `nil`.
  func takeJobsAgain(of names: [RunnerName]?) async {
    guard let shared = context.shared, leaseLoss == nil else { return }
    let found = names.map { $0.compactMap { runners[$0] } } ?? Array(runners.values)
    guard !found.isEmpty else { return }
    do throws(SupervisorError) { try await takeJobs(of: found, in: shared) } catch {
      // The store has become unavailable. Newly hosted runners take no jobs until their backlog is loaded.
      context.logger.warning("cannot read the jobs of runners yet", metadata: ["reason": "\(error)"])
    }
  }

  /// Reconciles with the store to catch missed notifications: unknown waiting jobs, jobs of lost nodes, runners whose
  /// jobs could not be read, and jobs that no longer run elsewhere.
  func takeMissedJobs() async {
    guard let shared = context.shared, leaseLoss == nil, !runners.isEmpty else { return }
    guard let check = try? await shared.check() else { return }
    var names = Set(check.lost)
    var elsewhere: [RunnerName: Set<JobID>] = [:]
    for queue in queues.values {
      names.formUnion(await queue.unread)
      elsewhere.merge(await queue.elsewhere) { $1 }
    }
    let held = context.held
    if !elsewhere.isEmpty, let now = try? await shared.backlog(of: Array(elsewhere.keys), limit: 1) {
      let running = Set(now.running.map(\.id))
      for (runner, jobs) in elsewhere where !jobs.isSubset(of: running) { names.insert(runner) }
      for job in now.running where job.isLost || job.isMine && !held.assumeIsolated({ $0.contains(job.id) }) {
        names.insert(job.runner)
      }
    }
    for job in check.first {
      guard let runner = runners[job.runner] else { continue }
      if await !runner.queue.knows(job.id) { names.insert(job.runner) }
    }
    if !names.isEmpty { await takeJobsAgain(of: Array(names)) }
  }

  /// Tracks a released runner until its running jobs finish here; the new owner already has the waiting ones.
  func depart(_ entry: RegisteredRunner, _ runner: Runner) {
    departed[entry.name] = Departure(entry: entry, runner: runner, isRecorded: true, isIdle: true)
    departed[entry.name]!.task = Task(executorPreference: context.loop) { await self.leave(entry.name, runner) }
  }

  private func leave(_ name: RunnerName, _ runner: Runner) async {
    await runner.idle()
    if departed[name]?.runner === runner { departed[name] = nil }
    departures.resumeAll()
  }

  /// The node has a lease again.
  func leaseRegained() { leaseLoss = nil }

  /// Releases all runners and kills their jobs immediately, because this node has lost its lease.
  func stopAtOnce(_ reason: String) async {
    leaseLoss = reason
    let stopped = Array(runners.values)
    runners = [:]
    queues = [:]
    for task in elsewhere.values { task.cancel() }
    elsewhere = [:]
    for runner in stopped {
      await runner.queue.drain()
      let entry = RegisteredRunner(
        name: runner.name, queue: runner.settings.queue, epoch: runner.epoch, newOwner: context.node)
      depart(entry, runner)
      await runner.killAll(reason)
    }
    for runner in await context.held.runners { await runner.killAll(reason) }
  }
}
