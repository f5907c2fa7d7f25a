import JobModel

/// The latest numbers of finished jobs per runner. Counting takes linear time, so costly counts are reused for a while.
struct EndedCounts {
  private struct Count {
    let jobs: EndedJobs
    let expiry: ContinuousClock.Instant
    let isCostly: Bool
  }

  /// Smaller counts take a millisecond or two and are not cached.
  static let minimumCached = 10_000
  /// The sum at which even small counts are cached.
  private static let costlySum = 100_000
  /// How long an expired count is kept for callers that cannot wait for a new one.
  private static let staleLimit = Duration.seconds(600)

  private var known: [RunnerName: Count] = [:]
  /// Until when counting must pause, so that it takes a tenth of one connection's time.
  private var pauseEnd: ContinuousClock.Instant?

  subscript(runner: RunnerName) -> EndedJobs? { known[runner]?.jobs }

  func isDue(_ runner: RunnerName, at now: ContinuousClock.Instant) -> Bool { known[runner]?.expiry ?? now <= now }
  func isLarge(_ runner: RunnerName) -> Bool { known[runner]?.jobs.total ?? 0 >= Self.minimumCached }
  func isCostly(_ runner: RunnerName) -> Bool { known[runner]?.isCostly == true }

  /// Takes the result of a count that stopped at `minimumCached`. A large runner then has a lower bound, and stays due.
  mutating func noteCapped(_ counts: [RunnerName: EndedJobs], took time: Duration, at now: ContinuousClock.Instant) {
    let isCostly = counts.values.reduce(0) { $0 + $1.total } >= Self.costlySum
    let expiry = isCostly ? pause(after: time, at: now) : now
    known = known.filter { now - $0.value.expiry < Self.staleLimit }
    for (runner, var jobs) in counts where !isLarge(runner) {
      let isLarge = jobs.total >= Self.minimumCached
      jobs.isLowerBound = isLarge
      known[runner] = Count(jobs: jobs, expiry: isLarge ? now : expiry, isCostly: isCostly || isLarge)
    }
  }

  mutating func noteExact(_ counts: [RunnerName: EndedJobs], took time: Duration, at now: ContinuousClock.Instant) {
    let expiry = pause(after: time, at: now)
    for (runner, jobs) in counts { known[runner] = Count(jobs: jobs, expiry: expiry, isCostly: true) }
  }

  private mutating func pause(after time: Duration, at now: ContinuousClock.Instant) -> ContinuousClock.Instant {
    let end = max(now, pauseEnd ?? now) + time * 9
    pauseEnd = end
    return end
  }
}
