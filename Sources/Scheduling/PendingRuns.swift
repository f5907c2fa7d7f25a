import EventLoop
import ExactText
import Logging

/// Starts the runs of this node's runners that wait: those of a schedule when it is their turn, and those that a crash
/// has left partial. One node decides for each schedule, so no two ways of starting a run can race.
///
/// A run waits either because its closing job is still `created`, or because a `RunNote` withholds its queued steps.
actor PendingRuns {
  private nonisolated let registry: RunnerRegistry
  nonisolated var unownedExecutor: UnownedSerialExecutor { registry.unownedExecutor }
  private let logger: Logger
  /// The contexts of the templates that are polled, and until when.
  private var polled: [ExactText: ContinuousClock.Instant] = [:]
  /// The latest firing and triggers of each schedule, as of the previous round.
  private var firings: [ScheduleName: [Int64]] = [:]
  private var changes = ScheduleChanges()
  private var firstSeen: [JobID: ContinuousClock.Instant] = [:]
  /// Since when the run of each waiting note has been under way, or has not.
  private var noted: [RunNote: (isUnderWay: Bool, since: ContinuousClock.Instant)] = [:]

  private enum Pending: Sendable {
    case created(closing: Job)
    case withheld(RunNote)

    var id: JobID {
      switch self {
      case .created(let closing): closing.id
      case .withheld(let note): note.run
      }
    }

    var runner: RunnerName {
      switch self {
      case .created(let closing): closing.runner
      case .withheld(let note): note.runner
      }
    }
  }

  /// How long a template is polled after a sign of a run. A trigger is noted before its jobs exist.
  private static var pollingTime: Duration { .seconds(5) }
  /// How long an unscheduled run is left to the call that creates it.
  private static var callTime: Duration { .seconds(5) }
  /// How long a run may lack steps before it fails, and a note may lack queued jobs before it is dropped.
  static let patience = Duration.seconds(120)
  /// How long a call has to queue the other jobs of a run. Its first step might otherwise end before that.
  private static var queueingTime: Duration { .milliseconds(200) }

  private var atOnce: Int { registry.concurrentLookups }

  init(_ registry: RunnerRegistry, logger: Logger) { (self.registry, self.logger) = (registry, logger) }

  /// Runs until it is cancelled.
  func run() async {
    var pause = Duration.zero
    await registry.loop.repeating("start a pending run", every: pause, first: .zero, logger: logger) {
      let (start, seen) = (ContinuousClock.now, registry.view.changeCount)
      pause = .seconds(1)
      noteFirings(at: start)
      let closing = try await createdClosingJobs()
      let failure = await advance(closing.map { Pending.created(closing: $0) } + (try await withheldRuns()))
      polled = polled.filter { $0.value > start }
      pause = min(.milliseconds(100) + (ContinuousClock.now - start) * 10, .seconds(2))
      if let failure { throw failure }
      if polled.isEmpty, noted.isEmpty, registry.view.changeCount == seen {
        _ = await registry.view.change(within: .seconds(30))
      }
    }
  }

  /// Looks after the runs in these contexts until none waits.
  func poll(_ contexts: Set<ExactText>) {
    let isNew = !contexts.isSubset(of: polled.keys)
    for context in contexts { polled[context] = .now + Self.pollingTime }
    if isNew { registry.view.changed() }
  }

  private func noteFirings(at now: ContinuousClock.Instant) {
    for name in changes.take(from: registry) ?? Set(registry.schedules.definitions.keys).union(firings.keys) {
      let former = firings.removeValue(forKey: name)
      guard let entry = registry.schedules[name], let template = entry.schedule.template, template.hasSteps,
        registry.isOwner(of: entry.schedule.job.runner)
      else { continue }
      firings[name] = registry.runTimes(of: entry)
      if firings[name] != former {
        polled[ExactText(TemplateRun.context(of: template.name))] = now + Self.pollingTime
      }
    }
  }

  private func createdClosingJobs() async throws(SupervisorError) -> [Job] {
    let found = try await Array(polled.keys).concurrentMapUntilFailure(atOnce: atOnce, on: registry.loop) {
      (context) async throws(SupervisorError) in try await self.createdClosingJobs(in: context)
    }
    return Array(found.joined())
  }

  private func createdClosingJobs(in context: ExactText) async throws(SupervisorError) -> [Job] {
    var (query, jobs) = (JobQuery(limit: 1000, parts: []), [Job]())
    (query.contextID, query.status) = (context.rawValue, .created)
    repeat {
      let page = try await registry.localJobs.query(query)
      jobs += page.jobs.map(\.job).filter { $0.steps != nil && registry.isOwner(of: $0.runner) }
      query.cursor = page.isLast ? nil : page.positions.last
    } while query.cursor != nil
    if !jobs.isEmpty { polled[context] = .now + Self.pollingTime }
    return jobs
  }

  /// Returns the first run of each schedule whose jobs are queued and withheld.
  private func withheldRuns() async throws(SupervisorError) -> [Pending] {
    let notes = registry.schedules.runNotes
    noted = noted.filter { notes[$0.key.run] == $0.key && registry.view.keepsRunNotes(of: $0.key.runner) }
    var waiting: [ScheduleName: [RunNote]] = [:]
    for note in notes.all where note.state == .waiting && registry.view.keepsRunNotes(of: note.runner) {
      if let (name, _) = Schedule.firing(of: note.run) { waiting[name, default: []].append(note) }
    }
    let found = try await Array(waiting.values).concurrentMapUntilFailure(atOnce: atOnce, on: registry.loop) {
      (notes) async throws(SupervisorError) in try await self.firstWithheldRun(among: notes)
    }
    return found.compactMap(\.self)
  }

  /// - Parameter notes: those of one schedule, oldest first.
  private func firstWithheldRun(among notes: [RunNote]) async throws(SupervisorError) -> Pending? {
    for note in notes {
      let isUnderWay = try await registry.runControl.isUnderWay(note.run)
      if noted[note]?.isUnderWay != isUnderWay { noted[note] = (isUnderWay, .now) }
      let age = ContinuousClock.now - (noted[note]?.since ?? .now)
      if isUnderWay { return age > Self.queueingTime ? .withheld(note) : nil }
      if age > Self.patience, firstSeen[note.run] == nil, registry.view.ownership.missing.isEmpty {
        // The call has failed, or the run was stopped or deleted.
        try await registry.schedules.runNotes.replace(note, with: nil)
      }
    }
    return nil
  }

  /// - Returns: the first error. The next round tries that run again.
  private func advance(_ pending: [Pending]) async -> SupervisorError? {
    let now = ContinuousClock.now
    firstSeen = Dictionary(pending.map { ($0.id, firstSeen[$0.id] ?? now) }) { $1 }
    if registry.catalog.isHeld { return nil }
    var (due, served): ([(run: Pending, serial: ScheduleName?)], Set<ScheduleName>) = ([], [])
    // The ids of a schedule's runs sort by time.
    for run in Dictionary(pending.map { ($0.id, $0) }, uniquingKeysWith: { $1 }).values.sorted(by: { $0.id < $1.id }) {
      let name: ScheduleName?
      var isSerial = true
      switch run {
      case .created(let closing):
        if let time = closing.options?.runAt, time > registry.store.time.now { continue }
        name = RunControl.schedule(of: closing)
        if name == nil, age(of: run.id) <= Self.callTime { continue }
        isSerial = name.flatMap { registry.schedules[$0] }?.schedule.takesTurns != false
      case .withheld: name = Schedule.firing(of: run.id)?.0
      }
      if let name, isSerial {
        if served.insert(name).inserted { due.append((run, name)) }
      } else {
        due.append((run, nil))
      }
    }
    let errors = await failures(of: due, atOnce: atOnce, on: registry.loop) { (next) async throws(SupervisorError) in
      try await self.start(next.run, after: next.serial)
    }
    return errors.lazy.compactMap(\.self).first
  }

  private func age(of run: JobID) -> Duration { .now - (firstSeen[run] ?? .now) }

  private func start(_ pending: Pending, after schedule: ScheduleName?) async throws(SupervisorError) {
    if let schedule, try await hasOtherRun(schedule, than: pending) { return }
    switch pending {
    case .withheld(let note):
      let next = note.isOvertaken ? note.entering(.outOfOrder, at: registry.scheduleTime) : nil
      try await registry.schedules.runNotes.replace(note, with: next)
    case .created(let closing):
      let run = try await registry.runControl.snapshot(closing.id, of: .all)
      guard registry.isOwner(of: closing.runner),
        let step = try await registry.runControl.settle(run, isOverdue: age(of: closing.id) > Self.patience)
      else { return }
      logger.error("a run lacks a step and fails", metadata: ["job": "\(closing.id)", "step": "\(step)"])
    }
  }

  /// Whether another run of a schedule has a job that is running or may start. One on a node that is down counts as
  /// ended.
  private func hasOtherRun(_ name: ScheduleName, than pending: Pending) async throws(SupervisorError) -> Bool {
    var query = JobQuery(limit: 100, parts: [])
    query.callerID = Schedule.caller(of: name)
    // The second search finds a job that was moving during the first.
    for status in [JobStatus.running, .queued, .running, .queued] {
      query.status = status
      repeat {
        let page = try await registry.lists.query(query)
        if page.unreachable.contains(where: { registry.view.isPresent($0.member) }) { return true }
        for record in page.jobs where RunControl.schedule(of: record.job) == name {
          let job = record.job
          guard job.runMark?.run ?? job.id != pending.id, job.runMark != nil || job.runner == pending.runner else {
            continue
          }
          if status == .running || mayStart(record) { return true }
        }
        query.cursor = page.next
      } while query.cursor != nil
    }
    return false
  }

  private func mayStart(_ queued: JobRecord) -> Bool {
    guard let note = registry.schedules.runNotes[queued.job.runMark?.run ?? queued.job.id] else { return true }
    let isBlocked = !(queued.unmetDependencies ?? queued.job.options?.after ?? []).isEmpty
    return !note.withholdsJobs && !(note.state == .lost && isBlocked)
  }
}
