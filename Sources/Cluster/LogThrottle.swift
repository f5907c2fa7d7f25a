/// Limits a log message to one line per second, so that unauthenticated peers cannot flood the log.
struct LogThrottle: Sendable {
  private var nextLogAt = Duration.zero
  private var omitted = 0

  /// - Returns: `nil` to suppress the message; otherwise the number suppressed since the last logged one.
  mutating func admit(at now: Duration) -> Int? {
    guard now >= nextLogAt else {
      omitted += 1
      return nil
    }
    defer { omitted = 0 }
    nextLogAt = now + .seconds(1)
    return omitted
  }
}
