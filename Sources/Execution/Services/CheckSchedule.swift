/// Decides when one process is checked, and when it has failed too often.
struct CheckSchedule {
  static let failureLimit = 3

  private let check: CopyProgram.Check
  private var hasPassed = false
  /// The failures in a row that count.
  private(set) var failures = 0

  init(_ check: CopyProgram.Check) { self.check = check }

  /// The time after which `check` would have restarted a program that never responds.
  static func timeToStart(under check: CopyProgram.Check) -> Duration {
    check.startPeriod + (check.interval + check.timeout) * failureLimit
  }

  var needsRestart: Bool { failures >= Self.failureLimit }

  /// Returns the delay before the next check, which is short while a rolling change may wait for it.
  mutating func note(passed: Bool, uptime: Duration) -> Duration {
    hasPassed = hasPassed || passed
    guard hasPassed || uptime >= check.startPeriod else { return min(check.interval, .seconds(1)) }
    failures = passed ? 0 : failures + 1
    return check.interval
  }
}
