import DequeModule
import EventLoop
import JobModel

/// Tracks which queues are on hold because the machine or the store cannot start jobs, and when each retries. It is a
/// pure state machine: events go in, directives come out.
///
/// Queues with the same cause share a wait list. When conditions may have changed, the first queue tries one job. On
/// success it resumes, and twice as many queues try at a time. On failure the list's backoff doubles, up to a limit. So
/// a shortage costs one failed start per pause however many queues and jobs wait, and all resume soon after it ends.
package struct StartHolds: Sendable {
  /// Why a queue is on hold. Queues with the same cause share their trials.
  package enum Cause: Hashable, Sendable {
    /// The store takes no writes at present.
    case store
    /// A system call failed with this error number. `user` is set if the job runs as a user other than the node's,
    /// since a limit on processes or disk space may affect that user alone.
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

  private struct WaitList {
    /// The queues that await a trial, next one first.
    var waiting: Deque<QueueName> = []
    /// The queues with a trial in progress.
    var trying: Set<QueueName> = []
    /// How many may try at a time.
    var maximumTrials = 1
    var pause: RetryDelay
    var due: ContinuousClock.Instant
    var lastFailure: ContinuousClock.Instant

    var isEmpty: Bool { waiting.isEmpty && trying.isEmpty }
  }

  /// The initial backoff, which doubles with each failure up to `longestPause`: short enough to notice recovery
  /// quickly, long enough that failed starts add no real load.
  static let firstPause: Duration = .milliseconds(250)
  static let longestPause: Duration = .seconds(5)
  /// The minimum delay between a failed start and a trial that `capacityFreed` brings forward. Without it, every job
  /// that ends in another queue could cause one more failed start.
  static let shortestPause: Duration = .milliseconds(100)

  private(set) var holds: [QueueName: Hold] = [:]
  private var waitLists: [Cause: WaitList] = [:]

  var isEmpty: Bool { holds.isEmpty }

  /// When `elapsed` is to be called; `nil` for never.
  var due: ContinuousClock.Instant? {
    waitLists.values.filter { $0.trying.isEmpty }.map(\.due).min()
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
      waitLists[
        cause,
        default: WaitList(
          pause: RetryDelay(from: first, upTo: pause ?? Self.longestPause), due: now + first, lastFailure: now)
      ].waiting.append(queue)
      return hold.map { endTrial(queue, $0.cause) } ?? []
    }
    var list = waitLists[cause]!
    list.trying.remove(queue)
    list.waiting.append(queue)
    list.maximumTrials = 1
    list.lastFailure = now
    if list.trying.isEmpty {
      list.pause.next()
      list.due = now + list.pause.current
    }
    waitLists[cause] = list
    return []
  }

  /// Handles a successful trial: resumes the queue and lets more queues try.
  mutating func started(_ queue: QueueName) -> [Directive] {
    guard isTrying(queue), let hold = holds.removeValue(forKey: queue) else { return [] }
    // A cap of 1,024 concurrent trials is enough to clear the longest wait list in a few rounds.
    waitLists[hold.cause]!.maximumTrials = min(waitLists[hold.cause]!.maximumTrials * 2, 1024)
    waitLists[hold.cause]!.pause.reset()
    return [.open(queue)] + endTrial(queue, hold.cause)
  }

  /// Handles an inconclusive trial: the queue had nothing to start.
  mutating func idle(_ queue: QueueName) -> [Directive] {
    guard isTrying(queue), let hold = holds.removeValue(forKey: queue) else { return [] }
    return [.open(queue)] + endTrial(queue, hold.cause)
  }

  /// Brings retries forward because a job's process has exited and freed resources.
  mutating func capacityFreed(at now: ContinuousClock.Instant) -> [Directive] {
    for (cause, list) in waitLists where cause != .store {
      waitLists[cause]!.due = min(list.due, list.lastFailure + Self.shortestPause)
    }
    return elapsed(at: now)
  }

  /// Starts the trials that are due.
  mutating func elapsed(at now: ContinuousClock.Instant) -> [Directive] {
    var directives: [Directive] = []
    for (cause, list) in waitLists where list.trying.isEmpty && list.due <= now { directives += startTrials(cause) }
    return directives
  }

  /// Stops tracking a queue that will start no more jobs.
  mutating func forget(_ queue: QueueName) -> [Directive] {
    let wasTrying = isTrying(queue)
    guard let hold = holds.removeValue(forKey: queue) else { return [] }
    if wasTrying { return endTrial(queue, hold.cause) }
    waitLists[hold.cause]!.waiting.removeAll { $0 == queue }
    if waitLists[hold.cause]!.isEmpty { waitLists[hold.cause] = nil }
    return []
  }

  private func isTrying(_ queue: QueueName) -> Bool {
    holds[queue].map { waitLists[$0.cause]!.trying.contains(queue) } ?? false
  }

  /// Ends a queue's trial and lets the next queues take its place.
  private mutating func endTrial(_ queue: QueueName, _ cause: Cause) -> [Directive] {
    waitLists[cause]!.trying.remove(queue)
    guard waitLists[cause]!.isEmpty else { return startTrials(cause) }
    waitLists[cause] = nil
    return []
  }

  private mutating func startTrials(_ cause: Cause) -> [Directive] {
    var directives: [Directive] = []
    while waitLists[cause]!.trying.count < waitLists[cause]!.maximumTrials,
      let queue = waitLists[cause]!.waiting.popFirst()
    {
      waitLists[cause]!.trying.insert(queue)
      directives.append(.tryOne(queue))
    }
    return directives
  }
}
