import JobModel

/// The times by which leased jobs must be gone. The guard process has the earliest. If that one passes, it kills all
/// jobs, not just one: this process has then stalled, and renews none of its leases.
struct LeaseDeadlines {
  typealias Instant = ContinuousClock.Instant

  private var ends: [WorkLease: Instant] = [:]
  /// The deadline that the guard has, until it is found to have passed.
  private var armed: Instant?
  /// After a missed deadline, the time until which the guard may still be killing jobs.
  private var sweepEnd: Instant?
  /// How long the guard's sweep may take on an overloaded machine.
  private static let longestSweep = Duration.seconds(5)

  subscript(lease: WorkLease) -> Instant? { ends[lease] }

  /// Sets or clears a job's deadline.
  /// - Parameter arm: sends the earliest deadline to the guard, and returns the time after that.
  mutating func set(_ end: Instant?, of lease: WorkLease, arm: (Instant?) -> Instant) {
    ends[lease] = end
    let earliest = ends.values.min()
    elapse(at: arm(earliest))
    armed = earliest
  }

  /// Whether the guard may have been killing jobs at some time since `start`.
  mutating func mayHaveKilledJobs(since start: Instant, at now: Instant) -> Bool {
    elapse(at: now)
    return sweepEnd.map { $0 > start } ?? false
  }

  private mutating func elapse(at now: Instant) {
    guard let end = armed, end <= now else { return }
    (armed, sweepEnd) = (nil, now + Self.longestSweep)
  }
}
