import EventLoop
import ExactText

/// Finds the schedules of this node's runners whose jobs are created but do not start.
actor LateRuns {
  private nonisolated let registry: RunnerRegistry
  nonisolated var unownedExecutor: UnownedSerialExecutor { registry.unownedExecutor }
  private var watches: [ScheduleName: Watch] = [:]
  /// The schedules that are not idle, and so are checked in every round.
  private var busy: Set<ScheduleName> = []

  private struct Watch {
    /// The times of the schedule's latest jobs.
    var times: [Int64] = []
    /// Whether all of its jobs had ended.
    var isIdle = false
    /// For how many checks in a row the wait has been explained.
    var excusedChecks = 0
    /// When a pause or a running job last explained the wait, in seconds since 1970.
    var excusedAt: Int64 = 0
    /// The first explanation of a long wait. Later ones differ in their counts, and each would be logged.
    var lateness: String?
    var finding: String?
  }

  /// How often the jobs of idle schedules are read, which finds those that were retried.
  private static var roundsPerRefresh: Int { 300 }
  private static var refreshedAtOnce: Int { 300 }
  /// How often the jobs of an excused schedule are read, to find out that it is idle.
  private static var excusedChecksPerRead: Int { 10 }

  init(_ registry: RunnerRegistry) { self.registry = registry }

  /// Runs until it is cancelled.
  func run() async {
    var (pause, changes, round) = (Duration.zero, ScheduleChanges(), 0)
    await registry.loop.repeating(every: pause, first: .zero) {
      round += 1
      var names = changes.take(from: registry) ?? Set(registry.schedules.definitions.keys).union(watches.keys)
      if round.isMultiple(of: Self.roundsPerRefresh) {
        for name in changes.nextInTurn(Self.refreshedAtOnce, from: registry) {
          watches[name]?.isIdle = false
          names.insert(name)
        }
      }
      let atOnce = max(32, registry.concurrentLookups)
      _ = await Array(names.union(busy)).concurrentMap(atOnce: atOnce, on: registry.loop) { await self.review($0) }
      while watches.isEmpty, registry.schedules.definitions.isEmpty {
        guard await registry.view.change(within: .seconds(3600)) else { return }
      }
      pause = .milliseconds(1000 + 5 * busy.count)
    }
  }

  private func review(_ name: ScheduleName) async {
    if Task.isCancelled { return }
    if let entry = registry.schedules[name], registry.isOwner(of: entry.schedule.job.runner) {
      if entry.last?.isDone != false { await check(entry) }
    } else {
      watches[name] = nil
      report(nil, of: name)
    }
    if watches[name]?.isIdle == false { busy.insert(name) } else { busy.remove(name) }
  }

  private func check(_ entry: ScheduleDirectory.Entry) async {
    let name = entry.schedule.name
    var watch = watches[name] ?? Watch()
    defer { watches[name] = watch }
    let times = registry.runTimes(of: entry)
    if times != watch.times { (watch.times, watch.isIdle) = (times, false) }
    if times == [Firing.noJob], watch.finding == nil { watch.isIdle = true }
    if watch.isIdle { return }
    let former = watch.finding
    do { watch.finding = try await find(entry.schedule, &watch) } catch { return }
    if watch.finding == nil { watch.lateness = nil }
    // A worker also seems absent between two of its calls, so one finding is not enough.
    report(former == nil ? nil : watch.finding, of: name)
  }

  private func report(_ reason: String?, of name: ScheduleName) {
    guard registry.schedules.lateness(of: name) != reason else { return }
    registry.schedules.setLateness(reason, of: name)
    registry.view.changed(schedule: name)
  }

  private func find(_ schedule: Schedule, _ watch: inout Watch) async throws -> String? {
    let (jobs, now) = (registry.localJobs, registry.scheduleTime)
    guard let runner = await registry.local.runners[schedule.job.runner] else { return nil }
    let isExcused = await self.isExcused(schedule, runner)
    watch.excusedChecks = isExcused ? watch.excusedChecks + 1 : 0
    if isExcused { watch.excusedAt = now }
    guard watch.excusedChecks.isMultiple(of: Self.excusedChecksPerRead) else { return nil }
    let runs = try await self.runs(of: schedule, limit: ScheduleRun.maximumKept)
    // A trigger is noted before its job exists, and a job may be stored on a former owner that is down.
    let latest = watch.times.max() ?? Firing.noJob
    let isAccountedFor =
      runs.first?.id == Schedule.id(of: schedule.name, at: latest)
      || registry.schedules.notes(of: schedule.name).runs.contains { $0.time == latest }
    watch.isIdle = isAccountedFor && runs.allSatisfy({ $0.status.isFinal })
    if watch.isIdle || isExcused { return nil }
    if schedule.template?.hasSteps == true { return try await findLateStep(schedule, &watch) }
    guard let (record, start) = try await longestWait(among: runs, of: schedule, at: now) else { return nil }
    let since = max(start, watch.excusedAt)
    let isLate = now - since > schedule.lateAfterSeconds
    guard isLate || (schedule.next(after: since) ?? .max) <= now else { return nil }
    let needs = Backlog.Needs(record.job)
    if let obstacle = await jobs.reasons.obstacle(to: needs, at: runner) {
      // A corrected schedule leaves that run as it is, and later ones wait behind it.
      let mustStop = MessageText.isUnplaceable(obstacle.cause) && schedule.overlap != .replace
      return "a run cannot start: \(obstacle.cause)" + (mustStop ? "; end it with `job stop \(record.job.id)`" : "")
    }
    guard isLate else { return nil }
    if watch.lateness == nil {
      watch.lateness = await jobs.reasons.reasonForWaiting(record, besides: schedule.limitKey)
    }
    return watch.lateness.map { "a run has waited for over \(schedule.lateAfterSeconds) s: \($0)" }
  }

  /// Reports runs with steps of which no step has been running for too long.
  private func findLateStep(_ schedule: Schedule, _ watch: inout Watch) async throws -> String? {
    let now = registry.scheduleTime
    let isRunning = try await !jobs(of: schedule, in: .running, limit: 10).isEmpty
    if isRunning || schedule.runners.contains(where: registry.isSuspended) { watch.excusedAt = now }
    guard now - watch.excusedAt > schedule.lateAfterSeconds else { return nil }
    var queued = try await jobs(of: schedule, in: .queued, limit: 1000).filter { $0.job.runMark != nil }
    if queued.isEmpty {
      // A run cannot begin while one of its steps is on a node that is down.
      let created = try await jobs(of: schedule, in: .created, context: schedule.job.contextID, limit: 1000)
      queued = Array(created.filter { $0.job.steps != nil }.suffix(1))
    }
    let ready = queued.filter { ($0.unmetDependencies ?? $0.job.options?.after ?? []).isEmpty }
    func due(_ record: JobRecord) -> Int64 {
      max(record.updatedAt, record.notBefore ?? record.updatedAt).milliseconds / 1000
    }
    // If all are blocked, the latest change counts.
    guard let step = ready.min(by: { due($0) < due($1) }) ?? queued.max(by: { due($0) < due($1) }),
      now - due(step) > schedule.lateAfterSeconds
    else { return nil }
    if watch.lateness == nil, let reason = try await registry.jobs.details(step.job.id).waiting {
      watch.lateness = "job \(step.job.id): \(reason)"
    }
    return watch.lateness.map { "a run has waited for over \(schedule.lateAfterSeconds) s: \($0)" }
  }

  /// Returns the first page of a schedule's jobs that has any on its runners.
  ///
  /// A query that named the runners would scan all their jobs, and could not share a round trip.
  private func jobs(of schedule: Schedule, in status: JobStatus, context: String? = nil, limit: Int) async throws
    -> [JobRecord]
  {
    var query = JobQuery(limit: limit, parts: [])
    (query.callerID, query.contextID, query.status) = (schedule.job.callerID, context, status)
    let runners = Set(schedule.runners)
    repeat {
      let page = try await registry.lists.query(query)
      let found = page.jobs.filter { runners.contains($0.job.runner) }
      if !found.isEmpty { return found }
      query.cursor = page.next
    } while query.cursor != nil
    return []
  }

  /// Whether the schedule's jobs wait because of a pause or for one of its runs, which `OverdueRuns` reports.
  private func isExcused(_ schedule: Schedule, _ runner: Runner) async -> Bool {
    if schedule.isPaused || registry.catalog.isHeld || registry.catalog[runner.name].isPaused { return true }
    guard await runner.state == .running else { return true }
    var running: [JobID] = await Array(runner.queue.elsewhere.values.joined())
    for other in await Array(registry.local.runners.values) where other.queue === runner.queue {
      running += await Array(other.running.keys)
    }
    let prefix = "\(schedule.name)@".utf8
    return running.contains { $0.rawValue.utf8.starts(with: prefix) }
  }

  /// Returns the oldest run that is due, and since when the schedule has been waiting for a start.
  private func longestWait(among runs: [JobSummary], of schedule: Schedule, at now: Int64) async throws
    -> (JobRecord, Int64)?
  {
    // With `replace`, each firing ends the waiting job, and its successor continues the wait.
    func neverStarted(_ run: JobSummary) -> Bool {
      run.startedAt == nil && (run.status == .queued || schedule.overlap == .replace)
    }
    for (index, run) in runs.enumerated().reversed() where run.status == .queued {
      let record = try await registry.localJobs.record(run.id)
      let times: [Timestamp?] = [
        record.notBefore, record.job.options?.runAt, record.attempt > 0 ? record.updatedAt : nil,
      ]
      let due = max(record.createdAt, times.compactMap { $0 }.max() ?? record.createdAt).milliseconds / 1000
      if due > now { continue }
      let jitter = Int64(schedule.jitterSeconds)
      var earlier = Array(runs[(index + 1)...].prefix(while: neverStarted))
      if index + 1 + earlier.count == ScheduleRun.maximumKept {
        let time = max(0, now - schedule.lateAfterSeconds - jitter - 2)
        earlier += try await self.runs(of: schedule, until: time, limit: 1).filter(neverStarted)
      }
      guard record.attempt == 0, let first = earlier.map(\.createdAt).min() else { return (record, due) }
      return (record, min(due, first.milliseconds / 1000 + jitter))
    }
    return nil
  }

  /// Newest first.
  private func runs(of schedule: Schedule, until time: Int64? = nil, limit: Int) async throws -> [JobSummary] {
    let found = try await registry.localJobs.survey.jobs(of: [schedule.name], until: time, limit: limit)
    return found.filter { $0.runner == schedule.job.runner }.sorted { $0.id > $1.id }
  }
}
