import DequeModule

/// Tracks which queues are on hold because the machine or the store cannot start jobs, and when each retries. It is a
/// pure state machine: events go in, directives come out.
///
/// Queues with the same cause share a wait list. When conditions may have changed, the first queue tries one job. On
/// success it resumes, and twice as many queues try at a time. On failure the list's backoff doubles, up to a limit. So
/// a shortage costs one failed start per pause however many queues and jobs wait, and all resume soon after it ends.
struct StartHolds: Sendable {
  /// Why a queue is on hold. Queues with the same cause share their trials.
  enum Cause: Hashable, Sendable {
    /// The store takes no writes at present.
    case store
    /// A system call failed with this error number. `user` is set if the job runs as a user other than the node's.
    case machine(code: Int32, user: UInt32?)
  }

  enum Directive: Hashable, Sendable {
    /// Let the queue try one job, and report the outcome through `failed`, `started` or `idle`.
    case tryOne(QueueName)
    /// Lift the queue's hold.
    case open(QueueName)
  }

  /// One queue on hold.
  struct Hold: Hashable, Sendable {
    let cause: Cause
    /// A description of the latest failure.
    var reason: String
  }

  private struct Lane {
    /// The queues that await a trial, next one first.
    var waiting: Deque<QueueName> = []
    /// The queues with a trial in progress.
    var trying: Set<QueueName> = []
    /// How many may try at a time.
    var width = 1
    let firstPause: Duration
    let longestPause: Duration
    var pause: Duration
    var due: ContinuousClock.Instant
    var lastFailure: ContinuousClock.Instant

    var isEmpty: Bool { waiting.isEmpty && trying.isEmpty }
  }

  /// The initial backoff, which doubles with each failure up to `longestPause`: short enough to notice recovery
  /// quickly, long enough that failed starts add no real load.
  static let firstPause: Duration = .milliseconds(250)
  static let longestPause: Duration = .seconds(5)
  /// The minimum delay after a failure before freed resources trigger a trial, as other queues' jobs may end
  /// constantly.
  static let shortestPause: Duration = .milliseconds(100)

  private(set) var holds: [QueueName: Hold] = [:]
  private var lanes: [Cause: Lane] = [:]

  var isEmpty: Bool { holds.isEmpty }

  /// When `elapsed` is to be called; `nil` for never.
  var due: ContinuousClock.Instant? {
    lanes.values.filter { $0.trying.isEmpty }.map(\.due).min()
  }

  /// A queue could not start a job.
  /// - Parameters:
  ///   - reason: a description of the failure.
  ///   - pause: a fixed retry interval; `nil` for exponential backoff.
  mutating func failed(
    _ queue: QueueName, _ cause: Cause, reason: String, pause: Duration? = nil, at now: ContinuousClock.Instant
  ) -> [Directive] {
    let hold = holds[queue]
    // A job that was started concurrently has already put this queue on hold.
    if hold != nil && !isTrying(queue) { return [] }
    holds[queue] = Hold(cause: cause, reason: reason)
    guard let hold, hold.cause == cause else {
      let first = pause ?? Self.firstPause
      lanes[
        cause,
        default: Lane(
          firstPause: first, longestPause: pause ?? Self.longestPause, pause: first, due: now + first, lastFailure: now)
      ].waiting.append(queue)
      return hold.map { leave(queue, $0.cause) } ?? []
    }
    var lane = lanes[cause]!
    lane.trying.remove(queue)
    lane.waiting.append(queue)
    lane.width = 1
    lane.lastFailure = now
    if lane.trying.isEmpty {
      lane.pause = min(lane.pause * 2, lane.longestPause)
      lane.due = now + lane.pause
    }
    lanes[cause] = lane
    return []
  }

  /// Handles a successful trial: resumes the queue and lets more queues try.
  mutating func started(_ queue: QueueName) -> [Directive] {
    guard isTrying(queue), let hold = holds.removeValue(forKey: queue) else { return [] }
    // This limit is enough to clear the longest wait list in a few rounds.
    lanes[hold.cause]!.width = min(lanes[hold.cause]!.width * 2, 1024)
    lanes[hold.cause]!.pause = lanes[hold.cause]!.firstPause
    return [.open(queue)] + leave(queue, hold.cause)
  }

  /// Handles an inconclusive trial: the queue had nothing to start.
  mutating func idle(_ queue: QueueName) -> [Directive] {
    guard isTrying(queue), let hold = holds.removeValue(forKey: queue) else { return [] }
    return [.open(queue)] + leave(queue, hold.cause)
  }

  /// Brings retries forward because a job's process has exited and freed resources.
  mutating func capacityFreed(at now: ContinuousClock.Instant) -> [Directive] {
    for (cause, lane) in lanes where cause != .store {
      lanes[cause]!.due = min(lane.due, lane.lastFailure + Self.shortestPause)
    }
    return elapsed(at: now)
  }

  /// Starts the trials that are due.
  mutating func elapsed(at now: ContinuousClock.Instant) -> [Directive] {
    var directives: [Directive] = []
    for (cause, lane) in lanes where lane.trying.isEmpty && lane.due <= now { directives += next(cause) }
    return directives
  }

  /// Stops tracking a queue that will start no more jobs.
  mutating func forget(_ queue: QueueName) -> [Directive] {
    let wasTrying = isTrying(queue)
    guard let hold = holds.removeValue(forKey: queue) else { return [] }
    if wasTrying { return leave(queue, hold.cause) }
    lanes[hold.cause]!.waiting.removeAll { $0 == queue }
    if lanes[hold.cause]!.isEmpty { lanes[hold.cause] = nil }
    return []
  }

  private func isTrying(_ queue: QueueName) -> Bool {
    holds[queue].map { lanes[$0.cause]!.trying.contains(queue) } ?? false
  }

  /// Ends a queue's trial and lets the next queues take its place.
  private mutating func leave(_ queue: QueueName, _ cause: Cause) -> [Directive] {
    lanes[cause]!.trying.remove(queue)
    guard lanes[cause]!.isEmpty else { return next(cause) }
    lanes[cause] = nil
    return []
  }

  private mutating func next(_ cause: Cause) -> [Directive] {
    var directives: [Directive] = []
    while lanes[cause]!.trying.count < lanes[cause]!.width, let queue = lanes[cause]!.waiting.popFirst() {
      lanes[cause]!.trying.insert(queue)
      directives.append(.tryOne(queue))
    }
    return directives
  }
}
