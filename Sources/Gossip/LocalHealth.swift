/// A member's estimate of its own slowness. A member that misses responses which others receive is probably slow
/// itself, so it lengthens its timeouts (Lifeguard, §III-A, "local health multiplier").
struct LocalHealth: Hashable, Sendable {
  let maximum: Int
  /// From 0, healthy, to `maximum`.
  private(set) var score = 0

  init(maximum: Int) { self.maximum = maximum }

  /// Changes the score: a positive `delta` means less healthy.
  mutating func add(_ delta: Int) { score = min(maximum, max(0, score + delta)) }

  /// Lengthens an interval or timeout according to the score.
  func scaled(_ time: Duration) -> Duration { time * (score + 1) }
}
