import JobModel
import JobStoreSupport

/// Caches the number of finished jobs per runner. Counting scans an index in linear time, so larger counts stay cached
/// longer.
struct EndedCounts {
  private var known: [RunnerName: (jobs: EndedJobs, at: ContinuousClock.Instant)] = [:]
  /// Smaller counts take a millisecond or two and are not cached.
  static let minimumCached = 10_000

  /// How long a count stays cached: 100 times the cost of counting, at about 20 million rows per second.
  private static func lifetime(of jobs: EndedJobs) -> Duration { .microseconds(5 * jobs.total) }

  /// Evicts expired counts and returns the remaining ones for these runners.
  mutating func fresh(of runners: [RunnerName], at now: ContinuousClock.Instant) -> [RunnerName: EndedJobs] {
    known = known.filter { now - $0.value.at < Self.lifetime(of: $0.value.jobs) }
    if known.isEmpty { return [:] }
    return Dictionary(runners.compactMap { name in known[name].map { (name, $0.jobs) } }, uniquingKeysWith: { $1 })
  }

  /// Caches the counts that reach `minimumCached`.
  mutating func note(_ counts: [RunnerName: EndedJobs], at now: ContinuousClock.Instant) {
    for (name, jobs) in counts where jobs.total >= Self.minimumCached { known[name] = (jobs, now) }
  }
}

/// Counts the finished jobs of runners in the database, unless `EndedCounts` has them.
final class EndedJobCounter {
  private let pool: ConnectionPool
  private var endedCounts = EndedCounts()

  init(pool: ConnectionPool) { self.pool = pool }

  /// The timeout for counting. If it expires, a runner's status shows the counts that its owner keeps in memory
  /// instead.
  private static var timeout: Duration { .seconds(1) }

  func endedJobs(of runners: [RunnerName]) async throws(JobStoreError) -> [RunnerName: EndedJobs] {
    let fresh = endedCounts.fresh(of: runners, at: .now)
    let uncached = runners.filter { fresh[$0] == nil }
    guard !uncached.isEmpty else { return fresh }
    // The statuses are a parameter rather than literals, so the planner cannot choose the partial index of finished
    // jobs and uses `hero_jobs_by_runner` (`Schema`).
    let query = Statement(
      sql: """
        SELECT x.runner, s.status, (SELECT count(*) FROM hero_jobs j WHERE j.runner = x.runner AND j.status = s.status)
        FROM unnest($1::text[]) AS x(runner) CROSS JOIN unnest($2::bigint[]) AS s(status)
        """,
      parameters: [.names(uncached), .ints(JobStatus.allCases.filter(\.isFinal).map(\.number))])
    var found: [RunnerName: EndedJobs] = [:]
    for row in try await pool.read([query], within: Self.timeout)[0].rows {
      found[row.name(0), default: EndedJobs()].add(JobStatus(number: row.int(1)!), Int(row.int(2)!))
    }
    endedCounts.note(found, at: .now)
    return fresh.merging(found) { $1 }
  }
}
