import EventLoop
import ExactText
import Logging

/// Starts the runs of this node's runners whose closing job is still `created`: those of a schedule when it is their turn,
/// and those that a crash has left partial. One node decides for each schedule, so a trigger cannot race with a firing.
actor PendingRuns {
  private nonisolated let registry: RunnerRegistry
  nonisolated var unownedExecutor: UnownedSerialExecutor { registry.unownedExecutor }
  private let logger: Logger
  /// The templates that are polled, and until when.
  private var polled: [TemplateName: ContinuousClock.Instant] = [:]
  /// The latest firing and triggers of each schedule, as of the previous round.
  private var firings: [ScheduleName: [Int64]] = [:]
  private var firstSeen: [JobID: ContinuousClock.Instant] = [:]

  /// How often all templates are searched.
  private static var searchInterval: Duration { .seconds(30) }
  /// How long a template is polled after a sign of a run. A trigger is noted before its jobs exist.
  private static var pollingTime: Duration { .seconds(5) }
  /// How long an unscheduled run is left to the call that creates it.
  private static var callTime: Duration { .seconds(5) }
  /// How long a run may lack steps before it fails.
  private static var patience: Duration { .seconds(120) }

  init(_ registry: RunnerRegistry, logger: Logger) { (self.registry, self.logger) = (registry, logger) }

  /// Runs until it is cancelled.
  func run() async {
    var (nextSearch, pause) = (ContinuousClock.now, Duration.zero)
    repeat {
      let (start, seen) = (ContinuousClock.now, registry.view.changeCount)
      noteFirings(at: start)
      var names = Set(polled.keys)
      if start >= nextSearch {
        names.formUnion(registry.overrides.templates.all.map(\.name))
        nextSearch = start + Self.searchInterval
      }
      await advance(pending(of: names))
      polled = polled.filter { $0.value > start }
      pause = min(.milliseconds(100) + (ContinuousClock.now - start) * 10, .seconds(2))
      if polled.isEmpty, registry.view.changeCount == seen {
        guard await registry.view.change(within: max(.zero, nextSearch - .now)) else { return }
      }
    } while (try? await registry.loop.sleep(for: pause)) != nil
  }

  private func noteFirings(at now: ContinuousClock.Instant) {
    let former = firings
    firings = [:]
    for (name, schedule) in registry.schedules.definitions {
      guard let template = schedule.template, template.hasSteps, registry.isOwner(of: schedule.job.runner) else {
        continue
      }
      firings[name] =
        [registry.schedules[name]?.last?.jobTime ?? Firing.noJob] + registry.schedules.notes(of: name).triggers
      if firings[name] != former[name] { polled[template.name] = now + Self.pollingTime }
    }
  }

  private func pending(of templates: Set<TemplateName>) async -> [Job] {
    var jobs: [Job] = []
    for name in templates {
      var query = JobQuery(limit: 1000, parts: [])
      (query.contextID, query.status) = (TemplateRun.context(of: name), .created)
      var (found, isWhole): ([Job], Bool) = ([], false)
      while !isWhole, let page = try? await registry.localJobs.query(query) {
        found += page.jobs.map(\.job).filter { $0.steps != nil && registry.isOwner(of: $0.runner) }
        (query.cursor, isWhole) = (page.positions.last, page.isLast || page.jobs.isEmpty)
      }
      if isWhole { jobs += found }
      if !found.isEmpty || !isWhole { polled[name] = .now + Self.pollingTime }
    }
    return jobs
  }

  private func advance(_ pending: [Job]) async {
    let now = ContinuousClock.now
    firstSeen = Dictionary(pending.map { ($0.id, firstSeen[$0.id] ?? now) }) { $1 }
    if registry.overrides.isHeld { return }
    var (due, served): ([(job: Job, serial: ScheduleName?)], Set<ScheduleName>) = ([], [])
    // The ids of a schedule's runs sort by time.
    for job in pending.sorted(by: { $0.id < $1.id }) {
      if let time = job.options?.runAt, time > registry.store.time.now { continue }
      guard let name = Self.schedule(of: job) else {
        if age(of: job) > Self.callTime { due.append((job, nil)) }
        continue
      }
      if registry.schedules[name]?.schedule.isSerial == false {
        due.append((job, nil))
      } else if served.insert(name).inserted {
        due.append((job, name))
      }
    }
    // After an error, the next round tries again.
    _ = await failures(of: due, atOnce: 16, on: registry.loop) { (run) async throws(SupervisorError) in
      try await self.start(run.job, after: run.serial)
    }
  }

  private func age(of job: Job) -> Duration { .now - (firstSeen[job.id] ?? .now) }

  /// The schedule that has created a job or its run.
  private static func schedule(of job: Job) -> ScheduleName? {
    guard let (name, _) = Schedule.firing(of: job.runMark?.run ?? job.id) else { return nil }
    return job.callerID.isExactly(Schedule.caller(of: name)) ? name : nil
  }

  private func start(_ closing: Job, after schedule: ScheduleName?) async throws(SupervisorError) {
    if let schedule, try await hasOtherRun(schedule, than: closing) { return }
    let run = try await registry.runControl.snapshot(closing.id, of: .all)
    guard registry.isOwner(of: closing.runner),
      let step = try await registry.runControl.settle(run, isOverdue: age(of: closing) > Self.patience)
    else { return }
    logger.error("a run lacks a step and fails", metadata: ["job": "\(closing.id)", "step": "\(step)"])
  }

  /// Whether another run of a schedule has a job that is queued or running. One on a node that is down counts as ended.
  private func hasOtherRun(_ name: ScheduleName, than closing: Job) async throws(SupervisorError) -> Bool {
    var query = JobQuery(limit: 20, parts: [])
    query.callerID = Schedule.caller(of: name)
    // The second search finds a job that was moving during the first.
    for status in [JobStatus.running, .queued, .running, .queued] {
      query.status = status
      repeat {
        let page = try await registry.query(query)
        if page.unreachable.contains(where: { registry.view.isPresent($0.member) }) { return true }
        for job in page.jobs.map(\.job) where Self.schedule(of: job) == name && job.runMark?.run != closing.id {
          if job.runMark != nil || job.runner == closing.runner { return true }
        }
        query.cursor = page.next
      } while query.cursor != nil
    }
    return false
  }
}
