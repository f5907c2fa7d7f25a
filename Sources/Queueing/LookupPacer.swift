import EventLoop
import HeapModule
import JobModel

/// Begins the lookups of `JobDependencies` when they are due: 2,000 a second at most, and none while 500 are
/// unanswered. The limits protect memory: each lookup is a task of some 13 KiB, while a client needs only 10 bytes to
/// name a dependency. Use it on the loop only.
final class LookupPacer {
  private struct Lookup: Comparable {
    let time: ContinuousClock.Instant
    let id: JobID
    static func < (a: Lookup, b: Lookup) -> Bool { a.time < b.time }
  }

  static let lookupsPerRound = 100
  static let roundLength = Duration.milliseconds(50)
  static let maximumUnanswered = 500

  private let timer: Timer
  private let begin: (JobID, ContinuousClock.Instant) -> Void
  private var lookups = Heap<Lookup>()
  /// When the present round ends, and how many lookups it has left.
  private var round = (end: ContinuousClock.now, left: 0)
  private var unanswered = 0

  /// - Parameter begin: starts a due lookup, given the id and time passed to `add`, which may call it synchronously.
  init(on loop: EventLoop, begin: @escaping (JobID, ContinuousClock.Instant) -> Void) {
    timer = Timer(on: loop)
    self.begin = begin
  }

  func add(_ id: JobID, at time: ContinuousClock.Instant) {
    lookups.insert(Lookup(time: time, id: id))
    beginDue()
  }

  /// Counts a lookup as unanswered until `noteAnswered`, whether or not this pacer has begun it.
  func noteBegun() { unanswered += 1 }

  func noteAnswered() {
    unanswered -= 1
    if unanswered == Self.maximumUnanswered - 1 { beginDue() }
  }

  /// Closes the timer, so that pending lookups never begin. Must be called before the loop stops.
  func close() { timer.close() }

  private func beginDue() {
    let now = ContinuousClock.now
    if now >= round.end { round = (now + Self.roundLength, Self.lookupsPerRound) }
    while round.left > 0, unanswered < Self.maximumUnanswered, let next = lookups.min, next.time <= now {
      lookups.removeMin()
      round.left -= 1
      begin(next.id, next.time)
    }
    guard unanswered < Self.maximumUnanswered, let next = lookups.min else { return }
    timer.schedule(after: (round.left > 0 ? next.time : round.end) - now) { self.beginDue() }
  }
}
