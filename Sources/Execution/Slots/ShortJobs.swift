import JobModel

/// Guesses which of a node's jobs will end soon: the young ones of a runner that has just finished a short job there.
struct ShortJobs: Sendable {
  private static let longestRun = Duration.seconds(60)

  private var lastEnds: [RunnerName: ContinuousClock.Instant] = [:]
  private var sweepThreshold = 1024

  mutating func noteEnd(of runner: RunnerName, started: ContinuousClock.Instant, at now: ContinuousClock.Instant) {
    lastEnds[runner] = now - started < Self.longestRun ? now : nil
    guard lastEnds.count > sweepThreshold else { return }
    lastEnds = lastEnds.filter { now - $0.value < Self.longestRun }
    sweepThreshold = max(sweepThreshold, 2 * lastEnds.count)
  }

  func expectsEnd(of runner: RunnerName, started: ContinuousClock.Instant, at now: ContinuousClock.Instant) -> Bool {
    lastEnds[runner].map { now - min($0, started) < Self.longestRun } ?? false
  }
}
