import EventLoop
import JobModel
import Logging

/// Puts a node's queues on hold while the machine or the store cannot start jobs. It adds the timer, logging and
/// counters to `StartHolds`.
///
/// A job that could not be started keeps its position, and its attempt is not counted. Runners report the outcome of
/// starts (`failed`, `started`, `idle`) and process exits (`capacityFreed`); the gate tells queues to retry or resume.
public actor StartGate {
  package nonisolated let loop: EventLoop
  public nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let logger: Logger

  private var holds = StartHolds()
  private var queues: [QueueName: JobQueue] = [:]
  /// The trial job with which each queue on hold tests whether the shortage is over. Reports about the queue's other
  /// jobs are ignored, because those left the backlog before the trial began.
  private var trials: [QueueName: JobID] = [:]
  private let alarm: Alarm<ContinuousClock.Instant>
  private var failedStartsByCause: [String: Int] = [:]
  private var logThrottles: [StartHolds.Cause: LogThrottle] = [:]
  /// The causes whose recovery has not been logged yet.
  private var awaitingRecovery: Set<StartHolds.Cause> = []

  /// The minimum interval between log messages about a recurring shortage.
  private static var logInterval: Duration { .seconds(60) }

  package init(loop: EventLoop, logger: Logger) {
    self.loop = loop
    self.logger = logger
    alarm = Alarm(on: loop)
  }

  // MARK: Events

  /// Puts a queue on hold after one of its jobs failed to start and returned to the backlog.
  /// - Parameters:
  ///   - reason: a description of the failure.
  ///   - pause: a fixed retry interval; `nil` for exponential backoff.
  package func failed(
    _ queue: JobQueue, _ job: JobID, _ cause: StartHolds.Cause, _ reason: String, pause: Duration? = nil
  ) {
    failedStartsByCause[cause.name, default: 0] += 1
    if let trial = trials[queue.name], trial != job { return }
    trials[queue.name] = nil
    let onClose = handler { $0.forget(queue) }
    guard queue.assumeIsolated({ $0.hold(onClose: onClose) }) else { return }
    queues[queue.name] = queue
    carryOut(holds.failed(queue.name, cause, reason: reason, pause: pause, at: .now))
    log(cause, reason, queue.name, job)
  }

  /// Whether this job is the trial of a queue on hold.
  package func isTrial(_ job: JobID, of queue: JobQueue) -> Bool {
    queues[queue.name] === queue && trials[queue.name] == job
  }

  /// A job of this queue has started.
  package func started(_ queue: JobQueue, _ job: JobID) {
    if endTrial(job, of: queue) { carryOut(holds.started(queue.name)) }
  }

  /// Reports that a dequeued job was not started after all.
  package func idle(_ queue: JobQueue, _ job: JobID) {
    if endTrial(job, of: queue) { carryOut(holds.idle(queue.name)) }
  }

  private func endTrial(_ job: JobID, of queue: JobQueue) -> Bool {
    guard isTrial(job, of: queue) else { return false }
    trials[queue.name] = nil
    return true
  }

  /// Reports that a job has released its resources, which may end a shortage.
  package func capacityFreed() {
    if !holds.isEmpty { carryOut(holds.capacityFreed(at: .now)) }
  }

  /// Stops tracking a queue that will start no more jobs.
  private func forget(_ queue: JobQueue) {
    guard queues[queue.name] === queue else { return }
    let directives = holds.forget(queue.name)
    queues[queue.name] = nil
    trials[queue.name] = nil
    carryOut(directives)
  }

  // MARK: Status

  /// Returns why a queue is on hold, or `nil` if it may start jobs.
  package func reason(of queue: QueueName) -> String? { holds.holds[queue]?.reason }

  /// Counts by cause: the queues now on hold, and the failed starts since the node started.
  public var statistics: (held: [String: Int], refusals: [String: Int]) {
    let held = Dictionary(grouping: holds.holds.values, by: \.cause.name).mapValues(\.count)
    return (held, failedStartsByCause)
  }

  /// The number of queues on hold and the causes; `nil` if there are none. It appears in the unauthenticated `/ready`
  /// response, so it leaves out the error texts, which may contain file paths.
  public var summary: String? {
    guard !holds.isEmpty else { return nil }
    let names = Set(holds.holds.values.map(\.cause.name)).sorted().joined(separator: ", ")
    return "queues on hold: \(holds.holds.count) (\(names))"
  }

  // MARK: Directives

  private func carryOut(_ directives: [StartHolds.Directive]) {
    var rest = directives[...]
    while let directive = rest.popFirst() {
      switch directive {
      case .open(let name):
        queues.removeValue(forKey: name)?.assumeIsolated { $0.endHold() }
      case .tryOne(let name):
        trials[name] = queues[name].flatMap { queue in queue.assumeIsolated { $0.tryOne() } }
        // The queue may have no job to start by now, which ends its trial at once.
        if trials[name] == nil { rest += holds.idle(name) }
      }
    }
    guard !directives.isEmpty else { return setAlarm() }
    let causes = Set(holds.holds.values.map(\.cause))
    for cause in awaitingRecovery.subtracting(causes) {
      awaitingRecovery.remove(cause)
      logger.info("queues resumed", metadata: ["reason": "\(cause.name)"])
    }
    setAlarm()
  }

  private func setAlarm() {
    alarm.set(to: holds.due, delay: { $0 - .now }, handler { $0.carryOut($0.holds.elapsed(at: .now)) })
  }

  private func log(_ cause: StartHolds.Cause, _ reason: String, _ queue: QueueName, _ job: JobID) {
    guard logThrottles[cause, default: LogThrottle(interval: Self.logInterval)].admit() != nil else { return }
    awaitingRecovery.insert(cause)
    logger.error(
      "cannot start a job: its queue is on hold, the job waits and no attempt is counted",
      metadata: [
        "queue": "\(queue)", "job": "\(job)", "reason": "\(reason)",
        "queues_on_hold": .stringConvertible(holds.holds.count),
      ])
  }
}

extension StartHolds.Cause {
  /// For metrics: `store`, or the name of the error number.
  package var name: String {
    switch self {
    case .store: "store"
    // Only the code's name is read, so no operation is needed.
    case .machine(let code, _): UVError(code: code, operation: "").name
    }
  }
}
