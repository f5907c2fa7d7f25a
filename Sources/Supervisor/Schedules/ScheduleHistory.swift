import Cluster
import Distributed
import EventLoop
import ExactText
import Gossip

/// Copies the outcomes of a schedule's jobs into a record, so that they outlive the jobs. The runner's owner does it.
struct ScheduleHistory: Sendable {
  let registry: RunnerRegistry
  let records: RecordKeeper

  private static var interval: Duration { .seconds(5) }
  /// How often all schedules are read, which finds retried jobs and those of nodes that have returned.
  private static var roundsPerRefresh: Int { 120 }

  /// Runs until it is cancelled.
  func run() async {
    // The times of each schedule's latest jobs: in the previous round, and when all had ended and were recorded.
    var (previous, settled): ([ScheduleName: [Int64]], [ScheduleName: [Int64]]) = ([:], [:])
    for round in 1... {
      while registry.schedules.definitions.isEmpty {
        guard await registry.view.change(within: .seconds(3600)) else { return }
      }
      guard (try? await registry.loop.sleep(for: Self.interval)) != nil else { return }
      if round.isMultiple(of: Self.roundsPerRefresh) { settled = [:] }
      let owned = registry.schedules.all.filter { registry.isOwner(of: $0.schedule.job.runner) }
      let times = Dictionary(uniqueKeysWithValues: owned.map { ($0.schedule.name, latestTimes(of: $0)) })
      let due = owned.map(\.schedule).filter { settled[$0.name] != times[$0.name] }
      for (name, runs) in await registry.runs(of: due, limit: ScheduleRun.maximumKept).runs where !Task.isCancelled {
        let isRecorded = await record(runs.filter { $0.hasJob && $0.isFinal }, of: name)
        // A trigger is noted before its job exists, so new times are read in two rounds.
        if isRecorded, runs.allSatisfy(\.isFinal), previous[name] == times[name] { settled[name] = times[name] }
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
      (try? await self.askStores { try await $0.scheduledJobs(of: names, limit: limit) })
        ?? Router.Answers<[JobSummary]>(unreachable: [self.node])
    }
    var runs = Dictionary(uniqueKeysWithValues: runners.keys.map { ($0, schedules.notes(of: $0).runs) })
    for job in answers.flatMap(\.values).joined() {
      // A job of another runner may be hidden from the keys that can read the schedule.
      guard let (name, time) = Schedule.firing(of: job.id), runners[name] == job.runner else { continue }
      let isClosing = job.startedAt == nil && schedules[name]?.schedule.template?.hasSteps == true
      var run = ScheduleRun(time: time, outcome: (isClosing ? job.status.ofRun : job.status).rawValue, hasJob: true)
      if let start = isClosing ? job.createdAt : job.startedAt, let end = job.completedAt {
        run.milliseconds = Int(max(0, end.milliseconds - start.milliseconds))
      }
      runs[name]?.append(run)
    }
    let now = scheduleTime
    return (runs.mapValues { ScheduleRun.latest($0, limit: limit, at: now) }, answers.flatMap(\.unreachable))
  }
}

extension Schedule {
  /// The part of a firing's job id after the `@`.
  static func idSuffix(at time: Int64) -> String {
    String(id(of: ScheduleName(trusted: ""), at: time).rawValue.dropFirst())
  }

  /// The inverse of `id(of:at:)`.
  package static func firing(of job: JobID) -> (ScheduleName, Int64)? {
    let bytes = job.rawValue.utf8
    guard let at = bytes.lastIndex(of: UInt8(ascii: "@")),
      let instant = Timestamp(rfc3339: String(decoding: bytes[at...].dropFirst(), as: UTF8.self))
    else { return nil }
    let (name, time) = (
      ScheduleName(trusted: String(decoding: bytes[..<at], as: UTF8.self)), instant.milliseconds / 1000
    )
    return dates.contains(time) && id(of: name, at: time) == job ? (name, time) : nil
  }
}
