import DequeModule
import JobModel

/// The recent start times that are needed to enforce a `StartRate`.
struct RecentStarts: Sendable {
  private var starts = Deque<ContinuousClock.Instant>()
  /// When all recorded starts will have left the window.
  private(set) var end: ContinuousClock.Instant?

  /// Returns when the next start is allowed, or `nil` if it is allowed now.
  func opening(by rate: StartRate, at now: ContinuousClock.Instant) -> ContinuousClock.Instant? {
    guard starts.count >= rate.starts else { return nil }
    let opening = starts[starts.count - rate.starts] + rate.span
    return opening > now ? opening : nil
  }

  /// Whether at most one more start is allowed now.
  func hasOneLeft(by rate: StartRate, at now: ContinuousClock.Instant) -> Bool {
    rate.starts == 1 || opening(by: StartRate(starts: rate.starts - 1, seconds: rate.seconds), at: now) != nil
  }

  /// Merges another list of starts, which may contain these: the nth latest start becomes the later of the two lists'.
  mutating func merge(_ others: [ContinuousClock.Instant], until expiry: ContinuousClock.Instant) {
    for (rank, start) in others.sorted(by: >).enumerated() {
      let index = starts.count - 1 - rank
      if index < 0 { starts.prepend(start) } else { starts[index] = max(starts[index], start) }
    }
    end = max(end ?? expiry, expiry)
  }

  /// Removes the last recorded start, which did not take place.
  mutating func refundStart() { _ = starts.popLast() }

  mutating func add(_ start: ContinuousClock.Instant, by rate: StartRate) {
    starts.append(start)
    if starts.count > rate.starts { starts.removeFirst(starts.count - rate.starts) }
    end = max(end ?? start, start + rate.span)
  }
}
