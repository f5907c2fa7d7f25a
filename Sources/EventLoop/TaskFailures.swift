import Synchronization

/// The background tasks of a loop that are failing. They have no caller to tell, so a node reports those that last.
package final class TaskFailures: Sendable {
  package struct Failure: Sendable {
    /// Completes "cannot …", and identifies the task.
    package let purpose: String
    package let reason: String
    package let isRetention: Bool
    fileprivate let since: ContinuousClock.Instant
    /// When it counts as over unless it recurs; `nil` if its task reports the recovery.
    fileprivate let end: ContinuousClock.Instant?

    fileprivate func isCurrent(at now: ContinuousClock.Instant) -> Bool { end.map { now < $0 } ?? true }
  }

  /// A failed task tries again within this time, however rarely it runs otherwise.
  package static let longestRetryDelay = Duration.seconds(TestDelays.capped(30))
  private static let patience = longestRetryDelay * 10

  private let failures = Mutex<[String: Failure]>([:])

  package init() {}

  /// Notes a failure that lasts until `noteSuccess`.
  package func noteFailure(
    to purpose: String, _ reason: String, isRetention: Bool = false, at now: ContinuousClock.Instant = .now
  ) {
    note(purpose, reason, isRetention: isRetention, at: now, until: nil)
  }

  /// Notes a failure of a task that keeps trying. It ends by itself once it stops recurring.
  package func noteRetry(to purpose: String, _ reason: String, at now: ContinuousClock.Instant = .now) {
    note(purpose, reason, isRetention: false, at: now, until: now + Self.longestRetryDelay * 2)
  }

  package func noteSuccess(to purpose: String) { failures.withLock { $0[purpose] = nil } }

  /// Forgets the failures that are not lasting yet, because an outage that is reported by itself explains them.
  package func excuseRecent(at now: ContinuousClock.Instant = .now) {
    failures.withLock { $0 = $0.filter { now - $0.value.since >= Self.patience } }
  }

  /// Returns the failures that began at least five minutes ago, sorted by purpose.
  package func lasting(at now: ContinuousClock.Instant = .now) -> [Failure] {
    failures.withLock { $0.values.filter { $0.isCurrent(at: now) && now - $0.since >= Self.patience } }
      .sorted { $0.purpose < $1.purpose }
  }

  private func note(
    _ purpose: String, _ reason: String, isRetention: Bool, at now: ContinuousClock.Instant,
    until end: ContinuousClock.Instant?
  ) {
    failures.withLock { failures in
      let since = failures[purpose].flatMap { $0.isCurrent(at: now) ? $0.since : nil } ?? now
      failures[purpose] = Failure(purpose: purpose, reason: reason, isRetention: isRetention, since: since, end: end)
    }
  }
}
