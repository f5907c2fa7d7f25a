import Cluster
import EventLoop
import ExactText
import Logging

/// Finds the schedules that cannot create jobs, without waiting for their next firing, and reports them in the log,
/// to peers, and through `ScheduleDirectory.problems` to metrics and events.
actor ScheduleMonitor {
  private nonisolated let registry: RunnerRegistry
  nonisolated var unownedExecutor: UnownedSerialExecutor { registry.unownedExecutor }
  private let records: RecordKeeper
  private let logger: Logger
  private var isClockSkewed = false

  /// Batches bursts of changes, and lets runners apply new settings before they are checked.
  private static var settlingTime: Duration { .milliseconds(500) }
  /// How many sound schedules are checked every 30 seconds without a sign of a change.
  private static var refreshedAtOnce: Int { 100 }
  /// Smaller differences between the clocks may be the latency of reading the database's.
  private static var toleratedSkewSeconds: Int64 { 5 }

  init(_ registry: RunnerRegistry, _ records: RecordKeeper, logger: Logger) {
    self.registry = registry
    self.records = records
    self.logger = logger
  }

  /// Checks after each change of the cluster, until it is cancelled.
  func run() async {
    var (changes, nextRefresh) = (ScheduleChanges(), ContinuousClock.now)
    await registry.loop.repeating(every: Self.settlingTime, first: .zero) {
      let (seen, schedules) = (registry.view.changeCount, registry.schedules)
      var names = changes.take(from: registry) ?? Set(schedules.definitions.keys).union(schedules.problems.keys)
      if nextRefresh <= .now {
        nextRefresh = .now + .seconds(30)
        names.formUnion(changes.nextInTurn(Self.refreshedAtOnce, from: registry))
        names.formUnion(schedules.problems.keys)
      }
      checkClock()
      await check(names)
      let pause = max(.zero, ContinuousClock.now.duration(to: nextRefresh))
      if registry.view.changeCount == seen { _ = await registry.view.change(within: pause) }
    }
  }

  private func check(_ names: Set<ScheduleName>) async {
    let former = registry.schedules.problems
    var problems = former
    for (index, name) in names.enumerated() {
      await registry.submissions.yieldBetweenBatches(at: index)
      problems[name] = nil
      guard let schedule = registry.schedules[name]?.schedule else { continue }
      // Leaves room in the record for the ellipsis.
      let problem = await registry.problem(of: schedule)?.shortened(toBytes: 1000)
      problems[schedule.name] = problem
      if problem != former[schedule.name], !schedule.isPaused { log(problem, of: schedule) }
      if registry.isOwner(of: schedule.job.runner) {
        await publish(problem, of: schedule.name)
      } else {
        // It would count again when the runner returns, whatever has fired since.
        registry.schedules.setFiringError(nil, of: name)
      }
    }
    guard problems != former else { return }
    registry.schedules.problems = problems
    registry.view.changed()
  }

  private func log(_ problem: String?, of schedule: Schedule) {
    var metadata: Logger.Metadata = ["schedule": "\(schedule.name)"]
    guard let problem else { return logger.info("schedule recovered", metadata: metadata) }
    metadata["reason"] = "\(problem)"
    if case .cron(_, let zone) = schedule.timing { metadata["time_zone"] = "\(zone)" }
    logger.error("a schedule cannot fire", metadata: metadata)
  }

  private func publish(_ problem: String?, of name: ScheduleName) async {
    let known = registry.schedules.notes(of: name).problem
    guard known?.reason != problem || known != nil && known?.author != registry.node.member else { return }
    // The keeper logs a failed write, and the next check repeats it.
    try? await records.setNote(.scheduleProblem, of: name, to: problem)
  }

  private func checkClock() {
    let skew = registry.scheduleTime - Timestamp.now.milliseconds / 1000
    let wasSkewed = isClockSkewed
    isClockSkewed = abs(skew) > Self.toleratedSkewSeconds
    guard isClockSkewed, !wasSkewed else { return }
    logger.warning(
      "clock skew between this node and the database; schedules follow the database's clock",
      metadata: ["database_ahead_seconds": "\(skew)"])
  }
}
