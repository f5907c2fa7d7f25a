import Cluster
import EventLoop
import Logging

/// Carries out the backfills of the schedules whose runner this node owns, each in a task of its own.
actor Backfills {
  private nonisolated let registry: RunnerRegistry
  nonisolated var unownedExecutor: UnownedSerialExecutor { registry.unownedExecutor }
  private let records: RecordKeeper
  private let logger: Logger
  private var drivers: [ScheduleName: (task: Task<Void, Never>, wake: ChangeSignal, backfill: Backfill)] = [:]

  /// How often a backfill that waits tries again, and how often its failed runs are checked for a successful retry.
  private static let pause = Duration.seconds(1)
  private static let failureInterval = Duration.seconds(TestDelays.capped(10))

  init(_ registry: RunnerRegistry, _ records: RecordKeeper, logger: Logger) {
    (self.registry, self.records, self.logger) = (registry, records, logger)
  }

  /// Runs until it is cancelled.
  func run() async {
    var changes = ScheduleChanges()
    repeat {
      for name in changes.take(from: registry) ?? Set(registry.schedules.definitions.keys) {
        guard let backfill = ownBackfill(of: name)?.status.backfill else { continue }
        if let driver = drivers[name] {
          if driver.backfill != backfill { driver.wake.signal() }
          drivers[name]?.backfill = backfill
          continue
        }
        let wake = ChangeSignal(on: registry.loop)
        drivers[name] = (Task(executorPreference: registry.loop) { await self.drive(name, wake) }, wake, backfill)
      }
    } while await registry.view.change(within: nil)
    let tasks = drivers.values.map(\.task)
    for task in tasks { task.cancel() }
    for task in tasks { await task.value }
  }

  /// Returns a backfill that is this node's to continue, or to watch for retries.
  private func ownBackfill(of name: ScheduleName) -> (schedule: Schedule, status: BackfillStatus)? {
    guard let status = registry.schedules.notes(of: name).backfill, !status.isOver || status.state == .failed,
      let schedule = registry.schedules[name]?.schedule, registry.isOwner(of: schedule.job.runner)
    else { return nil }
    return (schedule, status)
  }

  private func drive(_ name: ScheduleName, _ wake: ChangeSignal) async {
    var (created, waits): (Set<Int64>, [Int64: Task<Void, Never>]) = ([], [:])
    var id: UInt64?
    while !Task.isCancelled, let (schedule, status) = ownBackfill(of: name) {
      if exchange(&id, with: status.backfill.id) != id { created = [] }
      let (seen, runs) = (
        wake.count, BackfillRuns(registry: registry, records: records, schedule: schedule, backfill: status.backfill)
      )
      var round = BackfillRound(status, runs)
      do throws(SupervisorError) {
        if !registry.catalog.isHeld, registry.context.lifecycle.missingVoters == nil {
          if status.isOver {
            try await correctFailures(of: status, runs)
          } else {
            try await round.run(created: &created)
          }
        }
      } catch {
        registry.loop.taskFailures.noteRetry(to: "continue a backfill", "\(error)")
      }
      let progress = registry.schedules.notes(of: name).backfill?.progress ?? status.progress
      logEnd(of: BackfillStatus(status.backfill, progress), after: status, of: name)
      for time in waits.keys where !progress.active.contains(time) { waits.removeValue(forKey: time)?.cancel() }
      for time in progress.active where waits[time] == nil && progress.obstacle == nil {
        waits[time] = Task(executorPreference: registry.loop) { [registry] in
          _ = try? await registry.jobs.result(Schedule.id(of: name, at: time))
          if !Task.isCancelled { wake.signal() }
        }
      }
      // It has only passed over completed runs.
      if progress.kept > status.progress.kept, progress.obstacle == nil { continue }
      await wake.wait(after: seen, atMost: status.isOver ? Self.failureInterval : Self.pause)
    }
    for wait in waits.values { wait.cancel() }
    drivers[name] = nil
  }

  private func correctFailures(of status: BackfillStatus, _ runs: BackfillRuns) async throws(SupervisorError) {
    var progress = status.progress
    for time in progress.failures where (try? await runs.status(at: time)) == .completed { progress.correct(time) }
    if progress != status.progress { _ = try await runs.save(progress, over: status.progress) }
  }

  private func logEnd(of status: BackfillStatus, after former: BackfillStatus, of name: ScheduleName) {
    guard status.isOver, !former.isOver else { return }
    logger.info("backfill ended", metadata: ["schedule": "\(name)", "outcome": "\(status.state.rawValue)"])
  }
}
