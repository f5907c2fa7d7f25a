/// Limits a log message to one line per interval, so that unauthenticated peers or retries cannot flood the log.
package struct LogThrottle: Sendable {
  private let interval: Duration
  private var nextLogAt: ContinuousClock.Instant?
  private var omitted = 0

  package init(interval: Duration = .seconds(1)) { self.interval = interval }

  /// - Returns: `nil` to suppress the message; otherwise the number suppressed since the last logged one.
  package mutating func admit(at now: ContinuousClock.Instant = .now) -> Int? {
    if let nextLogAt, now < nextLogAt {
      omitted += 1
      return nil
    }
    defer { omitted = 0 }
    nextLogAt = now + interval
    return omitted
  }
}
