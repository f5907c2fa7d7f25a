import Cluster
import ExactText
import Gossip
import JSONRPC

/// The runs and the record of one backfill, as the cluster has them.
struct BackfillRuns: BackfillStores {
  let registry: RunnerRegistry
  let records: RecordKeeper
  let schedule: Schedule
  let backfill: Backfill

  private func id(at time: Int64) -> JobID { Schedule.id(of: schedule.name, at: time) }

  func firing(after time: Int64) -> Int64? { schedule.timingText == backfill.timing ? schedule.next(after: time) : nil }

  func status(at time: Int64) async throws(SupervisorError) -> JobStatus? {
    try await registry.status(ofRunAt: time, of: schedule.name)
  }

  func hadCompleted(at time: Int64) -> Bool { registry.recordedStatus(at: time, of: schedule.name) == .completed }

  func hasRegularRun(besides active: [Int64]) async throws(SupervisorError) -> Bool {
    guard schedule.overlap != .allow else { return false }
    let last = registry.schedules[schedule.name]?.last?.jobTime
    return try await !registry.unfinishedRuns(of: schedule, including: last).allSatisfy(active.contains)
  }

  func clear(at time: Int64, status: JobStatus?, known: BackfillProgress) async throws(SupervisorError) {
    var ids = status == nil ? [] : [id(at: time)]
    if status == nil, schedule.template?.hasSteps == true {
      // The steps on another node may outlast their run, and would pass for the new ones.
      var query = JobQuery(limit: 1, parts: [])
      query.contextID = id(at: time).rawValue
      if try await !registry.lists.query(query).jobs.isEmpty {
        ids = try await registry.runControl.steps(of: id(at: time), in: JobStatus.allCases).map(\.job.id)
      }
    }
    for id in ids {
      // Whoever may start a backfill need not have access to other runners' jobs.
      let job = try await registry.jobs.details(id).record.job
      guard RunControl.schedule(of: job) == schedule.name || schedule.runners.contains(job.runner) else {
        throw .store(.conflict(id))
      }
      guard isCurrent(known), registry.isOwner(of: schedule.job.runner) else {
        throw .store(.unavailable("the backfill has moved on"))
      }
      try await registry.jobs.delete(id)
    }
  }

  func create(at time: Int64) async throws(SupervisorError) {
    if let reason = schedule.refusalOfBackfill { throw .nodeUnavailable(nil, "its schedule \(reason)") }
    var plain = schedule
    plain.jitterSeconds = 0
    if backfill.terms.parallel > 1 { plain.overlap = .allow }
    let run: TemplateRun
    do { run = try await plain.run(at: time, of: registry.catalog.templates) } catch {
      let reason = CatalogWriters.reason(for: error)
      throw error.code == ErrorCode.unavailable ? .store(.unavailable(reason)) : .nodeUnavailable(nil, reason)
    }
    do throws(SupervisorError) { try await submit(run, of: plain) } catch .store(.conflict(run.root.id)) {
      // It exists, or a part of it does, with an earlier definition.
      try await registry.runControl.discardPartialRun(otherThan: run)
      if try await status(at: time) == nil { try await submit(run, of: plain) }
    }
    registry.view.changed(schedule: schedule.name)
  }

  private func submit(_ run: TemplateRun, of plain: Schedule) async throws(SupervisorError) {
    try await registry.runControl.submit(run: run, starts: plain.startsImmediately, takesTurn: plain.takesTurns)
  }

  func save(_ progress: BackfillProgress, over known: BackfillProgress) async throws(SupervisorError) -> Bool {
    let subject = Record.Subject(kind: .backfillProgress, name: ExactText(schedule.name.rawValue))
    do throws(RecordsUnwritable) {
      let written = try await records.change(subject) { (record, _) throws(Never) in
        let stored = record.flatMap { $0.isRemoved ? nil : try? BackfillProgress(wireBytes: $0.body) }
        let isWanted = registry.schedules.notes(of: schedule.name).backfill?.backfill == backfill
        return isWanted && BackfillStatus(backfill, stored).progress == known ? .set(body: progress.wireBytes) : nil
      }
      return written.get() != nil
    } catch {
      throw .store(.unavailable(error.reason))
    }
  }

  private func isCurrent(_ known: BackfillProgress) -> Bool {
    registry.schedules.notes(of: schedule.name).backfill == BackfillStatus(backfill, known)
  }
}

extension RunnerRegistry {
  /// Returns `nil` if no node has the run. Unlike `RunControl.record`, it throws if one that is down may have it.
  nonisolated func status(ofRunAt time: Int64, of name: ScheduleName) async throws(SupervisorError) -> JobStatus? {
    do { return try await jobs.summary(Schedule.id(of: name, at: time)).status } catch {
      guard case .store(.notFound) = error else { throw error }
      return nil
    }
  }

  /// Returns the outcome of a run from the schedule's history.
  nonisolated func recordedStatus(at time: Int64, of name: ScheduleName) -> JobStatus? {
    schedules.notes(of: name).runs.first { $0.time == time }.flatMap { JobStatus(exactly: $0.outcome) }
  }

  /// What a backfill would do with a firing. The raw values appear in the API.
  package enum BackfillAction: String, Sendable {
    case run, keep, wait, replace
    /// It runs, but may have completed before its records were deleted.
    case unknown
  }

  package nonisolated func plan(backfilling times: [Int64], of entry: ScheduleDirectory.Entry, reruns: Bool)
    async throws(SupervisorError) -> [BackfillAction]
  {
    let name = entry.schedule.name
    let statuses = try await times.concurrentMapUntilFailure(atOnce: concurrentLookups, on: loop) {
      (time) async throws(SupervisorError) in try await self.status(ofRunAt: time, of: name)
    }
    let notes = schedules.notes(of: name)
    return zip(times, statuses).map { time, status in
      if let status { return !status.isFinal ? .wait : status == .completed && !reruns ? .keep : .replace }
      if reruns { return .run }
      if recordedStatus(at: time, of: name) == .completed { return .keep }
      let hasFired = time > entry.schedule.createdAt && time <= entry.last?.time ?? .min
      return hasFired && !notes.runs.contains { $0.time == time } ? .unknown : .run
    }
  }
}
