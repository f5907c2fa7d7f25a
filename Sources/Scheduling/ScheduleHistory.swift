import Cluster
import EventLoop
import ExactText
import Gossip

/// Copies the outcomes of a schedule's jobs into a record, so that they outlive the jobs. The runner's owner does it.
struct ScheduleHistory: Sendable {
  let registry: RunnerRegistry
  let records: RecordKeeper

  private static var interval: Duration { .seconds(5) }
  /// How often settled schedules are read, which finds retried jobs and those of nodes that have returned.
  private static var roundsPerRefresh: Int { 120 }
  private static var refreshedAtOnce: Int { 500 }

  /// Runs until it is cancelled.
  func run() async {
    // The times of a schedule's latest jobs: in the previous round, or else when all had ended and were recorded.
    var (previous, settled): ([ScheduleName: [Int64]], [ScheduleName: [Int64]]) = ([:], [:])
    var (changes, round) = (ScheduleChanges(), 0)
    await registry.loop.repeating(every: Self.interval) {
      round += 1
      while registry.schedules.definitions.isEmpty {
        guard await registry.view.change(within: .seconds(3600)) else { return }
      }
      var names = changes.take(from: registry) ?? Set(registry.schedules.definitions.keys).union(settled.keys)
      if round.isMultiple(of: Self.roundsPerRefresh) {
        for name in changes.nextInTurn(Self.refreshedAtOnce, from: registry) {
          previous[name] = settled.removeValue(forKey: name) ?? previous[name]
          names.insert(name)
        }
      }
      var (times, due): ([ScheduleName: [Int64]], [Schedule]) = ([:], [])
      for name in names.union(previous.keys) {
        guard let entry = registry.schedules[name], registry.isOwner(of: entry.schedule.job.runner) else {
          settled[name] = nil
          continue
        }
        let latest = latestTimes(of: entry)
        if settled[name] == latest { continue }
        times[name] = latest
        due.append(entry.schedule)
      }
      for (name, runs) in await registry.runs(of: due, limit: ScheduleRun.maximumKept).runs where !Task.isCancelled {
        let isRecorded = await record(runs.filter { $0.hasJob && $0.isFinal }, of: name)
        // A trigger is noted before its job exists, so new times are read in two rounds.
        guard isRecorded, runs.allSatisfy(\.isFinal), previous[name] == times[name] else { continue }
        settled[name] = times.removeValue(forKey: name)
      }
      previous = times
    }
  }

  private func latestTimes(of entry: ScheduleDirectory.Entry) -> [Int64] {
    [entry.last?.jobTime ?? Firing.noJob] + registry.schedules.notes(of: entry.schedule.name).triggers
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
    guard !wanted.isEmpty else { return ([:], []) }
    let runners = Dictionary(wanted.map { ($0.name, $0.job.runner) }, uniquingKeysWith: { $1 })
    // Batches keep each message and each read small.
    let size = 4000 / limit
    let batches = stride(from: 0, to: wanted.count, by: size).map { wanted[$0...].prefix(size).map(\.name) }
    let answers = await batches.concurrentMap { names in
      (try? await self.lists.askStores { try await $0.call(Calls.scheduledJobs, (of: names, limit: limit)) })
        ?? Router.Answers<[JobSummary]>(unreachable: [self.node])
    }
    var runs = Dictionary(uniqueKeysWithValues: runners.keys.map { ($0, schedules.notes(of: $0).runs) })
    for note in schedules.runNotes.all where note.state == .lost || note.state == .stopped {
      if let (name, time) = Schedule.firing(of: note.run) { runs[name]?.insert(.lost(at: time), at: 0) }
    }
    for job in answers.flatMap(\.values).joined() {
      // A job of another runner may be hidden from the keys that can read the schedule.
      guard let (name, time) = Schedule.firing(of: job.id), runners[name] == job.runner else { continue }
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
    return (runs.mapValues { ScheduleRun.latest($0, limit: limit, at: now) }, answers.flatMap(\.unreachable))
  }
}
