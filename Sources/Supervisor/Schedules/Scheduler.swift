import Cluster
import EventLoop
import ExactText
import Gossip
import Logging

/// Makes the jobs of schedules: those whose runner lives at this node.
///
/// A firing is announced before its job is made: a record says so, which is on this node's disk, and known to the peers
/// that can be reached. So a node that takes the runner over does not make it again; and its job's id is made of its
/// time, so that in a shared store there is one in any case. What was announced and not made, since the node died in
/// between, it makes when it is back: the records of later firings say that it owes it (docs/decisions/0019).
public actor Scheduler {
  private nonisolated let registry: RunnerRegistry
  public nonisolated var unownedExecutor: UnownedSerialExecutor { registry.unownedExecutor }
  private let directory: ScheduleDirectory
  private let records: RecordKeeper
  private let logger: Logger
  private var task: Task<Void, Never>?
  /// Firings that are being made.
  private var making: Set<ScheduleName> = []
  private var makers: [ScheduleName: Task<Void, Never>] = [:]
  /// Schedules as they were looked at last, and until when nothing of them is due: whoever wakes this actor has mostly other news.
  private var idle: [ScheduleName: (entry: ScheduleDirectory.Entry, until: Int64)] = [:]

  /// Clocks leap.
  private static var longestSleep: Duration { .seconds(30) }
  /// A firing that is further ahead was made by a clock that was wrong.
  private static var toleratedLead: Int64 { 5 }

  public init(_ registry: RunnerRegistry, _ directory: ScheduleDirectory, _ records: RecordKeeper, logger: Logger) {
    self.registry = registry
    self.directory = directory
    self.records = records
    self.logger = logger
  }

  /// Once the node knows what it owns.
  public func start() {
    let loop = registry.context.loop
    directory.observe { [view = registry.view] in loop.execute { view.changed() } }
    task = Task(executorPreference: loop) { await self.run() }
  }

  /// Makes no more.
  public func stop() async {
    task?.cancel()
    await task?.value
    for maker in makers.values {
      maker.cancel()
      await maker.value
    }
  }

  private func run() async {
    var pause = Duration.zero
    repeat { pause = look() } while await registry.view.change(within: pause)
  }

  /// Begins what is due.
  /// - Returns: how long there is nothing to do.
  private func look() -> Duration {
    let now = registry.context.store.time.now
    let second = now.milliseconds / 1000
    var next = second + Int64(Self.longestSleep / .seconds(1))
    let former = idle
    idle = [:]
    for entry in directory.all where !making.contains(entry.schedule.name) {
      let schedule = entry.schedule
      let isOwner = registry.isOwner(of: schedule.job.runner)
      // In a shared store there is one job of a firing, whoever makes it.
      let mayFinish = entry.author == registry.node.member || isOwner && registry.context.shared != nil
      if let owed = entry.last?.owed.first(where: { $0.node.isExactly(registry.node.rawValue) }) {
        makeOwed(owed, schedule)
      } else if let last = entry.last, !last.isDone, mayFinish {
        make([last.time], schedule, makesJobs: true)
      } else if !isOwner {
        continue
      } else if let last = entry.last, last.time > second + Self.toleratedLead {
        make([second], schedule, makesJobs: false)
      } else if let known = former[schedule.name], second < known.until, known.entry == entry {
        idle[schedule.name] = known
        next = min(next, known.until)
      } else if let due = schedule.due(after: entry.last, at: second) {
        make(due.firings.isEmpty ? [due.last] : due.firings, schedule, makesJobs: !due.firings.isEmpty)
      } else if !schedule.isPaused, let time = schedule.next(after: max(entry.last?.time ?? 0, schedule.createdAt)) {
        idle[schedule.name] = (entry, time)
        next = min(next, time)
      }
    }
    return .milliseconds(max(next * 1000 - now.milliseconds, 1))
  }

  /// - Parameter makesJobs: if not, the firings are over.
  private func make(_ firings: [Int64], _ schedule: Schedule, makesJobs: Bool) {
    making.insert(schedule.name)
    makers[schedule.name] = Task(executorPreference: registry.context.loop) {
      for time in firings {
        guard await self.make(time, schedule, makesJob: makesJobs) else { break }
      }
      await self.made(schedule.name)
    }
  }

  /// Makes the job of a firing that this node announced before it was lost.
  private func makeOwed(_ owed: Firing.Owed, _ schedule: Schedule) {
    making.insert(schedule.name)
    makers[schedule.name] = Task(executorPreference: registry.context.loop) {
      do {
        _ = try await self.makeJob(at: owed.time, schedule, after: nil)
        try await self.change(schedule.name) { (known, _) in
          var firing = known
          firing?.owed.removeAll { $0 == owed }
          return firing
        }
      } catch {
        try? await self.registry.context.loop.sleep(for: .seconds(1))
      }
      await self.made(schedule.name)
    }
  }

  private func made(_ name: ScheduleName) {
    making.remove(name)
    makers[name] = nil
    registry.view.changed()
  }

  /// - Returns: whether it is over; if not, it is tried again.
  private func make(_ time: Int64, _ schedule: Schedule, makesJob: Bool) async -> Bool {
    do {
      let before = directory[schedule.name]?.last
      // Without a job there is nothing that this node could owe.
      if makesJob, before?.time != time || before?.isDone == true {
        try await note(Firing(time: time, isDone: false, formerJobTime: before?.jobTime), schedule.name)
      }
      let outcome = makesJob ? try await makeJob(at: time, schedule, after: before?.jobTime) : .missed
      let done = Firing(time: time, isDone: true, formerJobTime: outcome == .fired ? nil : before?.jobTime)
      try await note(done, schedule.name)
      registry.measurements.firings.add(outcome)
      return true
    } catch {
      logger.warning(
        "cannot make the job of a schedule yet", metadata: ["schedule": "\(schedule.name)", "reason": "\(error)"])
      try? await registry.context.loop.sleep(for: .seconds(1))
      return false
    }
  }

  /// - Parameter formerTime: the time of the schedule's latest job, to which the overlap policy applies.
  /// - Throws: an error that may pass; the firing is then tried again.
  private func makeJob(at time: Int64, _ schedule: Schedule, after formerTime: Int64?) async throws -> FiringOutcome {
    if let formerTime, formerTime != time, schedule.overlap != .queue {
      let former = Schedule.id(of: schedule.name, at: formerTime)
      if try await isUnfinished(former) {
        guard schedule.overlap == .replace else {
          logger.info(
            "a schedule skips a firing, since the job before has not ended",
            metadata: ["schedule": "\(schedule.name)", "job": "\(former)"])
          return .skipped
        }
        try? await registry.stop(former)
      }
    }
    let job = schedule.job(at: time)
    if let error = await registry.submit([job], starts: true)[0] {
      if error.isPassing { throw error }
      logger.error("a schedule's job was refused", metadata: ["schedule": "\(schedule.name)", "reason": "\(error)"])
      return .refused
    }
    logger.info("schedule fired", metadata: ["schedule": "\(schedule.name)", "job": "\(job.id)"])
    return .fired
  }

  /// A job on the disk of a dead node counts as finished: the schedule must not stop until that node returns.
  private func isUnfinished(_ id: JobID) async throws(SupervisorError) -> Bool {
    do { return try await !registry.summary(id).status.isFinal } catch {
      switch error {
      case .store(.unavailable), .moving: throw error
      default: return false
      }
    }
  }

  private func note(_ firing: Firing, _ name: ScheduleName) async throws {
    let node = registry.node.member
    try await change(name) { (known, author) in firing.following(known.map { ($0, author ?? node) }, at: node) }
  }

  /// Changes the record of the last firing.
  private func change(
    _ name: ScheduleName, _ decide: @escaping @Sendable (Firing?, MemberName?) -> Firing?
  ) async throws {
    let subject = Record.Subject(kind: Schedule.firingKind, name: ExactText(name.rawValue))
    _ = try await records.change(subject) { (known, _) throws(Never) in
      let present = known?.isRemoved == false ? known.flatMap { Firing(body: $0.body) } : nil
      return decide(present, known?.author).map { .state(body: $0.body) }
    }
  }
}

/// What became of one time of a schedule.
public enum FiringOutcome: String, CaseIterable, Sendable {
  /// Its job was queued.
  case fired
  /// The job before had not ended (`Schedule.Overlap.skip`).
  case skipped
  /// No owner was there in time, and it is not caught up. Several in a row count as one.
  case missed
  /// The runner does not accept its job.
  case refused
}

extension RunnerRegistry {
  /// Whether this node owns a runner, as far as it knows.
  nonisolated func isOwner(of name: RunnerName) -> Bool { view.claim(of: name)?.owner == node.member }
}
