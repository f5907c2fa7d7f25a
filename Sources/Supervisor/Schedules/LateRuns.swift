import EventLoop
import ExactText

/// Finds the schedules of this node's runners whose jobs are created but do not start.
actor LateRuns {
  private nonisolated let registry: RunnerRegistry
  nonisolated var unownedExecutor: UnownedSerialExecutor { registry.unownedExecutor }
  private var watches: [ScheduleName: Watch] = [:]

  private struct Watch {
    /// The times of the schedule's latest jobs.
    var times: [Int64] = []
    /// For how many checks all of its jobs had ended.
    var idleChecks = 0
    /// When a pause or a running job last explained the wait, in seconds since 1970.
    var excusedAt: Int64 = 0
    /// The first explanation of a long wait. Later ones differ in their counts, and each would be logged.
    var lateness: String?
    var finding: String?
  }

  /// How often the jobs of an idle schedule are read, which finds those that were retried.
  private static var checksPerRefresh: Int { 300 }

  init(_ registry: RunnerRegistry) { self.registry = registry }

  /// Runs until it is cancelled.
  func run() async {
    var pause = Duration.zero
    repeat {
      let owned = registry.schedules.all.filter { registry.isOwner(of: $0.schedule.job.runner) }
      for name in Set(watches.keys).subtracting(owned.map(\.schedule.name)) {
        watches[name] = nil
        report(nil, of: name)
      }
      for entry in owned where entry.last?.isDone != false && !Task.isCancelled { await check(entry) }
      while watches.isEmpty, registry.schedules.definitions.isEmpty {
        guard await registry.view.change(within: .seconds(3600)) else { return }
      }
      let busy: Int = watches.values.count(where: { $0.idleChecks == 0 })
      pause = .milliseconds(1000 + 5 * busy)
    } while (try? await registry.loop.sleep(for: pause)) != nil
  }

  private func check(_ entry: ScheduleDirectory.Entry) async {
    let name = entry.schedule.name
    var watch = watches[name] ?? Watch()
    defer { watches[name] = watch }
    let times = [entry.last?.jobTime ?? Firing.noJob] + registry.schedules.notes(of: name).triggers
    if times != watch.times { (watch.times, watch.idleChecks) = (times, 0) }
    let isDue = watch.idleChecks.isMultiple(of: Self.checksPerRefresh)
    guard isDue, times != [Firing.noJob] || watch.finding != nil else {
      watch.idleChecks += 1
      return
    }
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
    if await isExcused(schedule, runner) {
      watch.excusedAt = now
      return nil
    }
    let runs = try await self.runs(of: schedule, limit: ScheduleRun.maximumKept)
    // A trigger is noted before its job exists, and a job may be stored on a former owner that is down.
    let latest = watch.times.max() ?? Firing.noJob
    let isAccountedFor =
      runs.first?.id == Schedule.id(of: schedule.name, at: latest)
      || registry.schedules.notes(of: schedule.name).runs.contains { $0.time == latest }
    watch.idleChecks = isAccountedFor && runs.allSatisfy({ $0.status.isFinal }) ? watch.idleChecks + 1 : 0
    if schedule.template?.hasSteps == true {
      return watch.idleChecks > 0 ? nil : try await findLateStep(schedule, &watch)
    }
    guard let (record, start) = try await longestWait(among: runs, of: schedule, at: now) else { return nil }
    let since = max(start, watch.excusedAt)
    let isLate = now - since > schedule.lateAfterSeconds
    guard isLate || (schedule.next(after: since) ?? .max) <= now else { return nil }
    let needs = Backlog.Needs(executor: record.job.executor, features: record.job.features)
    if let obstacle = await jobs.obstacle(to: needs, at: runner) { return "a run cannot start: \(obstacle.cause)" }
    guard isLate else { return nil }
    if watch.lateness == nil { watch.lateness = await jobs.reasonForWaiting(record, besides: schedule.limitKey) }
    return watch.lateness.map { "a run has waited for over \(schedule.lateAfterSeconds) s: \($0)" }
  }

  /// Reports runs with steps of which no step has been running for too long.
  private func findLateStep(_ schedule: Schedule, _ watch: inout Watch) async throws -> String? {
    let now = registry.scheduleTime
    var query = JobQuery(limit: 1, parts: [])
    (query.callerID, query.runners, query.status) = (schedule.job.callerID, Set(schedule.runners), .running)
    let isRunning = try await !registry.query(query).jobs.isEmpty
    if isRunning || schedule.runners.contains(where: registry.isSuspended) { watch.excusedAt = now }
    guard now - watch.excusedAt > schedule.lateAfterSeconds else { return nil }
    (query.limit, query.status) = (1000, .queued)
    var queued = try await registry.query(query).jobs.filter { $0.job.runMark != nil }
    if queued.isEmpty {
      // A run cannot begin while one of its steps is on a node that is down.
      (query.status, query.contextID) = (.created, schedule.job.contextID)
      queued = Array(try await registry.query(query).jobs.filter { $0.job.steps != nil }.suffix(1))
    }
    let ready = queued.filter { ($0.unmetDependencies ?? $0.job.options?.after ?? []).isEmpty }
    func due(_ record: JobRecord) -> Int64 {
      max(record.updatedAt, record.notBefore ?? record.updatedAt).milliseconds / 1000
    }
    // If all are blocked, the latest change counts.
    guard let step = ready.min(by: { due($0) < due($1) }) ?? queued.max(by: { due($0) < due($1) }),
      now - due(step) > schedule.lateAfterSeconds
    else { return nil }
    if watch.lateness == nil, let reason = try await registry.details(step.job.id).waiting {
      watch.lateness = "job \(step.job.id): \(reason)"
    }
    return watch.lateness.map { "a run has waited for over \(schedule.lateAfterSeconds) s: \($0)" }
  }

  /// Whether the schedule's jobs wait because of a pause or for one of its runs.
  private func isExcused(_ schedule: Schedule, _ runner: Runner) async -> Bool {
    if schedule.isPaused || registry.overrides.isHeld || registry.overrides[runner.name].isPaused { return true }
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
