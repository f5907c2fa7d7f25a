/// The time since an origin that no operator and no time server moves (`CLOCK_MONOTONIC`).
enum MonotonicClock {
  private static let origin = SuspendingClock().now
  static var now: Duration { origin.duration(to: SuspendingClock().now) }
}
