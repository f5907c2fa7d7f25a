import Cluster
import EventLoop
import ExactText
import Gossip
import JSONRPC
import Logging

/// Creates the jobs of the schedules whose runner this node owns.
///
/// Before it creates a job, it announces the firing in a record that is persisted and sent to all reachable
/// peers, so a node that takes over the runner does not repeat it. The job's id derives from the firing time, so a
/// shared store never holds it twice. If the node dies between the two steps, later firing records list the job as
/// owed, and the node creates it when it returns (docs/internals/decisions/0019).
public actor Scheduler {
  private nonisolated let registry: RunnerRegistry
  public nonisolated var unownedExecutor: UnownedSerialExecutor { registry.unownedExecutor }
  private let directory: ScheduleDirectory
  private let records: RecordKeeper
  private var history: ScheduleHistory { ScheduleHistory(registry: registry, records: records) }
  private let logger: Logger
  private var tasks: [Task<Void, Never>] = []
  /// The schedules with a firing in progress.
  private var firingTasks: [ScheduleName: Task<Void, Never>] = [:]
  /// The firings whose last try has failed here. Another node may complete them, which ends that error.
  private var failedFirings: [ScheduleName: Int64] = [:]
  /// Caches each schedule's next due time, which is valid while its entry is unchanged. The scheduler wakes on every
  /// change of the cluster view, and most of those do not concern schedules.
  private var nextDue: [ScheduleName: (entry: ScheduleDirectory.Entry, until: Int64)] = [:]
  private var changes = ScheduleChanges()
  /// The seconds in which no unchanged schedule becomes due.
  private var quiet: Range<Int64> = 0..<0

  /// Bounds each sleep, because the wall clock can jump.
  private static var longestSleep: Duration { .seconds(30) }
  /// How often all schedules are looked at, even if none is due.
  private static var longestQuietSeconds: Int64 { 3600 }
  /// A firing recorded more than this many seconds in the future came from a wrong clock.
  private static var toleratedLead: Int64 { 5 }
  /// For how long a firing waits if its parameters do not fit the template.
  private static var mismatchSeconds: Int64 { 5 }

  /// Creates a scheduler that is inactive until `start`.
  public init(_ registry: RunnerRegistry, _ directory: ScheduleDirectory, _ records: RecordKeeper, logger: Logger) {
    self.registry = registry
    self.directory = directory
    self.records = records
    self.logger = logger
  }

  /// Starts firing schedules. Call it once the node knows which runners it owns.
  public func start() {
    let loop = registry.loop
    // `run` sleeps until the cluster view changes, so signalling the view wakes it.
    directory.observe { [view = registry.view] name in loop.execute { view.changed(schedule: name) } }
    let monitor = ScheduleMonitor(registry, records, logger: logger)
    tasks.append(Task(executorPreference: loop) { await self.run() })
    tasks.append(Task(executorPreference: loop) { await monitor.run() })
    tasks.append(Task(executorPreference: loop) { await self.history.run() })
    tasks.append(Task(executorPreference: loop) { await LateRuns(self.registry).run() })
    let pending = PendingRuns(registry, logger: logger)
    tasks.append(Task(executorPreference: loop) { await pending.run() })
    tasks.append(Task(executorPreference: loop) { await ReplacedRuns(registry: self.registry).run() })
    let backfills = Backfills(registry, records, logger: logger)
    tasks.append(Task(executorPreference: loop) { await backfills.run() })
    let stored = StoredRuns(registry: registry, pending: pending, logger: logger)
    tasks.append(Task(executorPreference: loop) { await stored.run() })
    let (search, lost) = (
      LostRunSearch(registry, logger: logger), LostRuns(registry: registry, history: history, logger: logger)
    )
    tasks.append(Task(executorPreference: loop) { await search.run() })
    tasks.append(Task(executorPreference: loop) { await lost.run() })
    let missing = MissingSteps(registry: registry, logger: logger)
    tasks.append(Task(executorPreference: loop) { await missing.run() })
    tasks.append(Task(executorPreference: loop) { await missing.followAbsences() })
  }

  /// Stops scheduling, cancels the firings in progress and waits for them.
  public func stop() async {
    for task in tasks { task.cancel() }
    for task in tasks { await task.value }
    for firingTask in firingTasks.values {
      firingTask.cancel()
      await firingTask.value
    }
  }

  private func run() async {
    var pause = Duration.zero
    repeat { pause = fireDue() } while await registry.view.change(within: pause)
  }

  /// Starts the firings that are due.
  /// - Returns: how long to sleep before the next check.
  private func fireDue() -> Duration {
    if registry.catalog.isHeld || registry.context.lifecycle.missingVoters != nil { return Self.longestSleep }
    forgetCompletedFailures()
    let now = registry.store.time.now
    let second = now.milliseconds / 1000
    let taken = changes.take(from: registry)
    let changed = quiet.contains(second) ? taken : nil
    var next = changed == nil ? second + Self.longestQuietSeconds : quiet.upperBound
    if changed == nil { nextDue = nextDue.filter { directory[$0.key] != nil } }
    let entries = changed?.sorted().compactMap { directory[$0] } ?? directory.all
    for entry in entries where firingTasks[entry.schedule.name] == nil {
      let schedule = entry.schedule
      let known = nextDue.removeValue(forKey: schedule.name)
      let isOwner = registry.isOwner(of: schedule.job.runner)
      // Whether this node may complete a firing that was announced but is not done. The node that announced it may.
      // The runner's owner may too if it can find that node's job, because a second job with the same id is rejected.
      let mayFinish =
        entry.author == registry.node.member
        || isOwner && registry.reachesStore(of: entry.author)
      if let owed = entry.last?.owed.first(where: { $0.node.isExactly(registry.node.rawValue) }) {
        fireOwed(owed, schedule)
      } else if let last = entry.last, !last.isDone, mayFinish {
        fire([last.time], entry, makesJobs: true)
      } else if !isOwner {
        continue
      } else if let last = entry.last, last.time > second + Self.toleratedLead, second >= schedule.createdAt {
        // A wrong clock recorded the last firing in the future. Reset it to now, or nothing would fire until then.
        // If now is before the schedule's creation, it is this clock that is wrong, as after a boot in 1970.
        fire([second], entry, makesJobs: false)
      } else if let known, second < known.until, known.entry == entry {
        nextDue[schedule.name] = known
        next = min(next, known.until)
      } else if let due = schedule.due(after: entry.last, at: second) {
        fire(
          due.firings.isEmpty ? [due.last] : due.firings, entry, makesJobs: !due.firings.isEmpty, dropped: due.dropped)
      } else if !schedule.isPaused, let time = schedule.next(after: max(entry.last?.time ?? 0, schedule.createdAt)) {
        nextDue[schedule.name] = (entry, time)
        next = min(next, time)
      } else if !schedule.isPaused {
        // Its time zone may be installed later.
        nextDue[schedule.name] = (entry, second + 60)
        next = min(next, second + 60)
      }
    }
    quiet = second..<max(second, next)
    return min(.milliseconds(max(next * 1000 - now.milliseconds, 1)), Self.longestSleep)
  }

  private func forgetCompletedFailures() {
    for (name, time) in failedFirings {
      if let entry = directory[name], entry.last.map({ $0.isDone && $0.time >= time }) != true { continue }
      failedFirings[name] = nil
      directory.setFiringError(nil, of: name)
      registry.view.changed(schedule: name)
    }
  }

  /// Starts a task that fires a schedule for each of these times in order, and stops at the first failure.
  /// - Parameter makesJobs: if `false`, only marks the firings as done.
  /// - Parameter dropped: the latest firing that the catch-up policy drops. Those up to it are recorded as missed.
  private func fire(_ firings: [Int64], _ entry: ScheduleDirectory.Entry, makesJobs: Bool, dropped: Int64? = nil) {
    let schedule = entry.schedule
    firingTasks[schedule.name] = Task(executorPreference: registry.loop) {
      var (before, isCatchingUp) = (entry.last, false)
      for time in firings {
        let outcome = await self.fire(
          time, schedule, after: before, makesJob: makesJobs, isCatchingUp: isCatchingUp,
          dropped: time == firings.first ? dropped : nil)
        guard let outcome, let now = self.directory[schedule.name], now.schedule == schedule, now.last?.time == time,
          self.registry.isOwner(of: schedule.job.runner)
        else { break }
        before = now.last
        if outcome == .fired, schedule.catchUp == .all { isCatchingUp = true }
      }
      await self.firingEnded(schedule.name)
    }
  }

  /// Creates the job of a firing that this node announced but did not complete, and that a peer has listed as owed.
  private func fireOwed(_ owed: Firing.Owed, _ schedule: Schedule) {
    firingTasks[schedule.name] = Task(executorPreference: registry.loop) {
      do {
        if try await !self.isSuperseded(schedule) { _ = try await self.submit(at: owed.time, schedule, isRepeat: true) }
        try await self.publish(.settle(time: owed.time), schedule.name)
      } catch SupervisorError.nameHeld(_, let holders) where !holders.isEmpty {
        _ = try? await self.publish(.leave(time: owed.time, to: holders[0].member), schedule.name)
        try? await self.registry.loop.sleep(for: .seconds(1))
      } catch {
        try? await self.registry.loop.sleep(for: .seconds(1))
      }
      await self.firingEnded(schedule.name)
    }
  }

  /// Whether a later run is unfinished, beside which the overlap policy allows no job of an earlier firing.
  private func isSuperseded(_ schedule: Schedule) async throws -> Bool {
    guard schedule.overlap == .skip || schedule.overlap == .replace else { return false }
    return try await !registry.unfinishedRuns(of: schedule, including: directory[schedule.name]?.last?.jobTime).isEmpty
  }

  private func firingEnded(_ name: ScheduleName) {
    firingTasks[name] = nil
    registry.view.changed(schedule: name)
  }

  /// Carries out one firing: announces it, creates its job, and records it as done.
  /// - Parameter isCatchingUp: whether the previous job belongs to the same catch-up, and so is no reason to skip.
  /// - Returns: `nil` if the firing is not done, and has to be retried.
  private func fire(
    _ time: Int64, _ schedule: Schedule, after before: Firing?, makesJob: Bool, isCatchingUp: Bool, dropped: Int64?
  ) async -> FiringOutcome? {
    do {
      let isAnnounced = before?.time == time && before?.isDone == false
      let overlap = schedule.overlap == .skip && isCatchingUp ? .queue : schedule.overlap
      var formerTime = before?.jobTime ?? Firing.noJob
      // The previous firing was announced but never marked as done. The former owner may have created its job anyway;
      // if that job is unfinished, the overlap policy applies to it.
      if let before, !before.isDone, before.time != time, overlap != .allow,
        try await registry.isUnfinished(at: before.time, schedule)
      {
        formerTime = before.time
      }
      if makesJob, !isAnnounced, overlap == .queue {
        guard try await waitForTurn(schedule, after: formerTime) else { return nil }
      }
      // Announce the firing, unless that was done already. A firing without a job needs no announcement, because a
      // crash cannot leave its job missing.
      if !isAnnounced {
        try await records.refreshIfStale()
        guard directory[schedule.name]?.schedule == schedule else { return nil }
        let firing = Firing(time: time, isDone: !makesJob, formerJobTime: formerTime)
        guard try await publish(.begin(firing, after: before), schedule.name) else { return nil }
        // Only now is it certain that no other node has run it.
        if let dropped {
          await history.recordGap(of: schedule, after: before, through: dropped)
          if dropped != time { registry.context.measurements.firings.add(.missed) }
        }
      }
      var outcome = makesJob ? FiringOutcome.skipped : .missed
      if makesJob, try await !skips(overlap, at: time, schedule, after: formerTime) {
        let replaced = overlap == .replace ? formerTime : nil
        do {
          outcome = try await submit(at: time, schedule, isRepeat: isAnnounced, replacing: replaced)
        } catch SupervisorError.nameHeld(_, let holders) where !holders.isEmpty {
          return try await leave(time, of: schedule, to: holders[0], after: formerTime)
        }
      }
      // The error of a refusal outlasts its firing.
      if outcome == .refused { failedFirings[schedule.name] = nil }
      let done = Firing(time: time, isDone: true, formerJobTime: outcome == .fired ? nil : formerTime)
      // Another node may have completed and counted the firing.
      if makesJob, try await !publish(.complete(done), schedule.name) { return outcome }
      await record(outcome, at: time, of: schedule.name)
      if outcome != .refused { directory.setFiringError(nil, of: schedule.name) }
      return outcome
    } catch {
      if Task.isCancelled { return nil }
      let reason = (error as? RecordsUnwritable)?.reason ?? "\(error)"
      logger.warning(
        "cannot create a scheduled job yet", metadata: ["schedule": "\(schedule.name)", "reason": "\(reason)"])
      directory.setFiringError(reason, of: schedule.name)
      failedFirings[schedule.name] = time
      try? await registry.loop.sleep(for: .seconds(1))
      return nil
    }
  }

  /// Lists a firing as owed by an unreachable node that may have created its job, so that later firings continue.
  private func leave(_ time: Int64, of schedule: Schedule, to holder: NodeName, after formerTime: Int64) async throws
    -> FiringOutcome
  {
    try await publish(.leave(time: time, to: holder.member), schedule.name)
    try await publish(.complete(Firing(time: time, isDone: true, formerJobTime: formerTime)), schedule.name)
    logger.warning(
      "a firing waits for a node that may have its job",
      metadata: ["schedule": "\(schedule.name)", "node": "\(holder)"])
    return .skipped
  }

  private func record(_ outcome: FiringOutcome, at time: Int64, of name: ScheduleName) async {
    registry.context.measurements.firings.add(outcome)
    if outcome != .fired { await history.record([ScheduleRun(time: time, outcome: outcome.rawValue)], of: name) }
  }

  /// Waits for the previous runs to end if the queue would not: a job has only one limit, and its own may admit several.
  /// - Returns: `false` if the schedule or its owner has changed meanwhile.
  private func waitForTurn(_ schedule: Schedule, after formerTime: Int64) async throws -> Bool {
    if schedule.template?.hasSteps == true { return true }
    let job = try? await schedule.run(at: formerTime, of: registry.catalog.templates).root
    guard let limit = job?.options?.limit, limit.concurrency > 1 else { return true }
    while try await !registry.unfinishedRuns(of: schedule, including: formerTime).isEmpty {
      try await registry.loop.sleep(for: .milliseconds(500))
      guard directory[schedule.name]?.schedule == schedule, registry.isOwner(of: schedule.job.runner) else {
        return false
      }
    }
    return true
  }

  /// Whether the firing at `time` is skipped because of a triggered run or the firing at `formerTime`.
  private func skips(
    _ overlap: Schedule.Overlap, at time: Int64, _ schedule: Schedule, after formerTime: Int64
  ) async throws -> Bool {
    guard overlap == .skip,
      let run = try await registry.unfinishedRuns(of: schedule, including: formerTime).first(where: { $0 != time })
    else { return false }
    logger.info(
      "a schedule skips a firing because its previous job has not ended",
      metadata: ["schedule": "\(schedule.name)", "job": "\(Schedule.id(of: schedule.name, at: run))"])
    return true
  }

  /// Submits the job of a firing.
  /// - Parameter isRepeat: whether an earlier attempt may have created the job, possibly from another definition.
  /// - Parameter formerTime: if given, that firing and the triggered runs are stopped to make way.
  /// - Throws: a transient error; the firing is then tried again.
  private func submit(at time: Int64, _ schedule: Schedule, isRepeat: Bool, replacing formerTime: Int64? = nil)
    async throws -> FiringOutcome
  {
    let run: TemplateRun
    do { run = try await schedule.run(at: time, of: registry.catalog.templates) } catch {
      // `apply` writes a template shortly before its schedules. `ScheduleMonitor` reports a lasting mismatch.
      let isBeingDeployed = error.code == ErrorCode.unavailable
      guard isBeingDeployed || registry.scheduleTime - time < Self.mismatchSeconds else { return .refused }
      throw SupervisorError.nodeUnavailable(nil, CatalogWriters.reason(for: error))
    }
    do throws(SupervisorError) {
      // The template may have changed since an earlier attempt wrote some of the steps.
      if isRepeat, schedule.template != nil {
        try await registry.runControl.discardPartialRun(otherThan: run)
      }
      if let formerTime { try await registry.replaceRuns(of: schedule, including: formerTime, by: run) }
      try await registry.runControl.submit(run: run, starts: schedule.startsImmediately)
    } catch {
      if error == .store(.conflict(run.root.id)), try await isBackfilled(run) { return .fired }
      return try outcome(after: error, at: time, schedule, isRepeat: isRepeat)
    }
    logger.info("schedule fired", metadata: ["schedule": "\(schedule.name)", "job": "\(run.root.id)"])
    return .fired
  }

  /// Whether the job that has a firing's id is a run of the same schedule.
  private func isBackfilled(_ run: TemplateRun) async throws(SupervisorError) -> Bool {
    guard let stored = try await registry.runControl.record(run.root.id)?.job else { return false }
    return stored.callerID.isExactly(run.root.callerID) && stored.environment[ScheduledTime.variable] != nil
  }

  private func outcome(after error: SupervisorError, at time: Int64, _ schedule: Schedule, isRepeat: Bool) throws
    -> FiringOutcome
  {
    let mayExist = isRepeat || directory.notes(of: schedule.name).triggers.contains(time)
    if error.isTransient { throw error }
    switch error {
    case .store(.conflict(let id)) where mayExist && id == Schedule.id(of: schedule.name, at: time): return .fired
    // The runner is between two owners.
    case .runnerNotFound(let runner) where registry.runners.isKnown(runner): throw error
    case .executorNotAllowed where schedule.template != nil: directory.setFiringError("\(error)", of: schedule.name)
    // A unique key is meant to reject jobs. `ScheduleMonitor` finds the other causes itself, and also sees them end.
    case .duplicate, .runnerNotFound, .executorNotAllowed: directory.setFiringError(nil, of: schedule.name)
    default: directory.setFiringError("\(error)", of: schedule.name)
    }
    logger.error("a schedule's job was refused", metadata: ["schedule": "\(schedule.name)", "reason": "\(error)"])
    return .refused
  }

  /// Changes the record of the last firing. Returns `false` if the step is out of date.
  @discardableResult
  private func publish(_ step: FiringStep, _ name: ScheduleName) async throws -> Bool {
    let (subject, node) = (
      Record.Subject(kind: Schedule.firingKind, name: ExactText(name.rawValue)), registry.node.member
    )
    let written = try await records.change(subject) { (record, _) throws(Never) in
      var known: (firing: Firing, author: MemberName)?
      if let record, !record.isRemoved, let firing = Firing(body: record.body) { known = (firing, record.author) }
      return step.applied(to: known, at: node).map { .set(body: $0.body) }
    }
    return written.get() != nil
  }
}
