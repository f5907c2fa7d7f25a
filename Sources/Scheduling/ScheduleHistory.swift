import Cluster
import EventLoop
import ExactText
import Gossip

/// Copies the outcomes of a schedule's jobs into a record, so that they outlive the jobs. The runner's owner does it,
/// and passes the same jobs to each schedule's `RunWatch`.
struct ScheduleHistory: Sendable {
  let registry: RunnerRegistry
  let records: RecordKeeper

  private static let interval = Duration.seconds(TestDelays.capped(5))
  /// How often settled schedules are read, which finds retried jobs.
  private static var roundsPerRefresh: Int { 120 }
  /// The same for those that keep failing, which a retry can end.
  private static var roundsPerFailingRefresh: Int { 6 }
  private static var refreshedAtOnce: Int { 500 }

  /// Runs until it is cancelled.
  func run() async {
    // The times of a schedule's latest jobs: in the previous round, or else when all had ended and were recorded.
    var (previous, settled): ([ScheduleName: [Int64]], [ScheduleName: [Int64]]) = ([:], [:])
    var (changes, round) = (ScheduleChanges(), 0)
    var watches: [ScheduleName: RunWatch] = [:]
    var absent: [NodeName] = []
    await registry.loop.repeating(every: Self.interval) {
      round += 1
      while watches.isEmpty, registry.schedules.definitions.isEmpty {
        guard await registry.view.change(within: .seconds(3600)) else { return }
      }
      var names = changes.take(from: registry) ?? Set(registry.schedules.definitions.keys).union(settled.keys)
      // A node may return with unfinished runs.
      if !absent.allSatisfy(registry.view.ownership.absent.contains) {
        names.formUnion(settled.keys)
        settled = [:]
      }
      absent = registry.view.ownership.absent
      var refreshed: [ScheduleName] = []
      if round.isMultiple(of: Self.roundsPerRefresh) {
        refreshed = changes.nextInTurn(Self.refreshedAtOnce, from: registry)
      } else if round.isMultiple(of: Self.roundsPerFailingRefresh) {
        refreshed = registry.schedules.streaks.all.filter(\.value.isProblem).map { .init(trusted: $0.key.rawValue) }
      }
      for name in refreshed {
        previous[name] = settled.removeValue(forKey: name) ?? previous[name]
        names.insert(name)
      }
      var (times, due): ([ScheduleName: [Int64]], [Schedule]) = ([:], [])
      for name in names.union(previous.keys) {
        guard let entry = registry.schedules[name], registry.isOwner(of: entry.schedule.job.runner) else {
          (settled[name], watches[name]) = (nil, nil)
          registry.schedules.setOverdue(.init(), of: name)
          continue
        }
        let latest = registry.runTimes(of: entry)
        if settled[name] == latest { continue }
        times[name] = latest
        due.append(entry.schedule)
      }
      let jobs = await registry.latestJobs(of: due, limit: ScheduleRun.maximumKept).jobs
      // Before the outcomes, since a later success ends the note.
      await recordLeftovers()
      let found = registry.runs(of: due, with: jobs, limit: ScheduleRun.maximumKept)
      let checks = await due.concurrentMap(atOnce: 64, on: registry.loop) { [watches] schedule -> (RunWatch, Bool) in
        let (name, runs) = (schedule.name, found[schedule.name] ?? [])
        var watch = watches[name] ?? RunWatch(registry, records)
        if Task.isCancelled { return (watch, false) }
        let isRecorded = await record(runs.filter { $0.hasJob && $0.isFinal }, of: name)
        let isQuiet = await watch.check(schedule, latest: (jobs[name] ?? []).sorted { $0.id > $1.id })
        return (watch, isRecorded && isQuiet && runs.allSatisfy(\.isFinal))
      }
      for (name, (watch, isOver)) in zip(due.map(\.name), checks) {
        watches[name] = watch
        // A trigger is noted before its job exists, so new times are read in two rounds.
        guard isOver, previous[name] == times[name] else { continue }
        settled[name] = times.removeValue(forKey: name)
      }
      previous = times
    }
  }

  private func recordLeftovers() async {
    let (now, directory) = (registry.scheduleTime, registry.schedules)
    let runs = Array(registry.local.execution.leftoverRuns.take())
    _ = await runs.concurrentMap(atOnce: 64, on: registry.loop) { name, run in
      // A time from a wrong clock would outlast every later run.
      let latest = ScheduleRun.latestTime(at: now)
      guard directory[name]?.schedule.runners.contains(run.runner) == true, run.time <= latest else { return }
      if let known = directory.notes(of: name).leftoverRun?.time, known > run.time, known <= latest { return }
      // The keeper logs a failed write.
      let subject = Record.Subject(kind: .scheduleLeftovers, name: ExactText(name.rawValue))
      _ = try? await records.change(subject) { (_, _) throws(Never) in
        directory[name] == nil ? nil : .set(body: run.wireBytes)
      }
    }
  }

  /// Records the firings after `former`, up to `last`, as missed.
  func recordGap(of schedule: Schedule, after former: Firing?, through last: Int64) async {
    let (name, directory) = (schedule.name, registry.schedules)
    let gap = FiringGap(of: schedule, after: former, through: last, extending: directory.notes(of: name).gap)
    // The count goes first, because the outcomes raise the alert. The keeper logs a failed write.
    let subject = Record.Subject(kind: .firingGap, name: ExactText(name.rawValue))
    _ = try? await records.change(subject) { (_, _) throws(Never) in
      directory[name] == nil ? nil : .set(body: gap.wireBytes)
    }
    let runs = gap.latestTimes(of: schedule).map { ScheduleRun(time: $0, outcome: FiringOutcome.missed.rawValue) }
    await record(runs, of: name)
  }

  /// Adds runs to a schedule's record. Returns `false` if that fails, which the keeper logs.
  @discardableResult
  func record(_ runs: [ScheduleRun], of name: ScheduleName) async -> Bool {
    let (now, directory) = (registry.scheduleTime, registry.schedules)
    let known = directory.notes(of: name).runs
    if runs.isEmpty || ScheduleRun.latest(known + runs, at: now).wireBytes == known.wireBytes { return true }
    let subject = Record.Subject(kind: .scheduleRuns, name: ExactText(name.rawValue))
    let written = try? await records.change(subject) { (record, _) throws(Never) in
      guard directory[name] != nil else { return nil }
      return .set(body: ScheduleRun.latest((record.map(ScheduleNotes.runs(in:)) ?? []) + runs, at: now).wireBytes)
    }
    return written != nil
  }
}

extension RunnerRegistry {
  /// Returns the latest runs of each schedule, newest first: the recorded ones, overlaid with its stored jobs.
  package func runs(of wanted: [Schedule], limit: Int) async -> (
    runs: [ScheduleName: [ScheduleRun]], unreachable: [NodeName]
  ) {
    let (jobs, unreachable) = await latestJobs(of: wanted, limit: limit)
    return (runs(of: wanted, with: jobs, limit: limit), unreachable)
  }

  /// Returns up to `limit` jobs of each schedule from each store.
  fileprivate func latestJobs(of wanted: [Schedule], limit: Int) async -> (
    jobs: [ScheduleName: [JobSummary]], unreachable: [NodeName]
  ) {
    guard !wanted.isEmpty else { return ([:], []) }
    let runners = Dictionary(wanted.map { ($0.name, $0.job.runner) }, uniquingKeysWith: { $1 })
    // Batches keep each message and each read small.
    let size = 4000 / limit
    let batches = stride(from: 0, to: wanted.count, by: size).map { wanted[$0...].prefix(size).map(\.name) }
    let answers = await batches.concurrentMap { names in
      (try? await self.lists.askStores { try await $0.call(Calls.scheduledJobs, (of: names, limit: limit)) })
        ?? Router.Answers<[JobSummary]>(unreachable: [self.node])
    }
    var jobs: [ScheduleName: [JobSummary]] = [:]
    for job in answers.flatMap(\.values).joined() {
      // A job of another runner may be hidden from the keys that can read the schedule.
      guard let (name, _) = Schedule.firing(of: job.id), runners[name] == job.runner else { continue }
      jobs[name, default: []].append(job)
    }
    return (jobs, answers.flatMap(\.unreachable))
  }

  fileprivate nonisolated func runs(of wanted: [Schedule], with jobs: [ScheduleName: [JobSummary]], limit: Int)
    -> [ScheduleName: [ScheduleRun]]
  {
    var runs = Dictionary(wanted.map { ($0.name, schedules.notes(of: $0.name).runs) }, uniquingKeysWith: { $1 })
    for note in schedules.runNotes.all where note.state == .lost || note.state == .stopped {
      if let (name, time) = Schedule.firing(of: note.run) { runs[name]?.insert(.lost(at: time), at: 0) }
    }
    for job in jobs.values.joined() {
      guard let (name, time) = Schedule.firing(of: job.id) else { continue }
      let isClosing = job.startedAt == nil && schedules[name]?.schedule.template?.hasSteps == true
      let isWithheld = schedules.runNotes[job.id]?.withholdsJobs == true && job.status == .queued
      let status = isClosing && !isWithheld ? job.status.ofRun : job.status
      var run = ScheduleRun(time: time, outcome: status.rawValue, hasJob: true)
      if let start = isClosing ? job.createdAt : job.startedAt, let end = job.completedAt {
        run.milliseconds = Int(max(0, end.milliseconds - start.milliseconds))
      }
      runs[name]?.append(run)
    }
    let now = scheduleTime
    return runs.mapValues { ScheduleRun.latest($0, limit: limit, at: now) }
  }
}
