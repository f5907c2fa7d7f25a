/// The time since a process-wide origin, unaffected by wall-clock adjustments (`CLOCK_MONOTONIC`).
package enum MonotonicClock {
  private static let origin = SuspendingClock().now
  package static var now: Duration { origin.duration(to: SuspendingClock().now) }
}
