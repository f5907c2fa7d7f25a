import EventLoop
import JobModel
import JobStoreSupport

/// Counts the finished jobs of runners.
///
/// A count that stops at `EndedCounts.minimumCached` is quick, and exact for most runners. The others are counted in
/// full. Both continue when their callers stop waiting, and later callers get the result.
final class EndedJobCounter {
  private let context: StoreContext
  private let pool: ConnectionPool
  private var counts = EndedCounts()
  private var capped: Gatherer<Never, [RunnerName], Void>!
  private var exact: Gatherer<Never, [RunnerName], Void>!

  init(_ context: StoreContext, pool: ConnectionPool) {
    self.context = context
    self.pool = pool
    capped = Gatherer(context) { [unowned self] (lists) async throws(BatchFailure) in
      try await count(Set(lists.joined()), isExact: false)
      return lists.map { _ in () }
    }
    exact = Gatherer(context) { [unowned self] (lists) async throws(BatchFailure) in
      try await count(Set(lists.joined()), isExact: true)
      return lists.map { _ in () }
    }
  }

  /// How long a caller waits for new counts before it gets the previous ones.
  private static var patience: Duration { .seconds(1) }

  /// - Throws: `unavailable` if there is no new count in time, and the previous ones are missing or were cheap to make.
  ///   A runner's status then shows the counts that its owner keeps in memory.
  func endedJobs(of runners: [RunnerName]) async throws(JobStoreError) -> [RunnerName: EndedJobs] {
    let now = ContinuousClock.now
    let due = runners.filter { counts.isDue($0, at: now) }
    if !due.isEmpty {
      let refreshed = Promise<Bool>(on: context.loop)
      context.spawn { refreshed.resolve(await self.refresh(due)) }
      let isFresh = await refreshed.valueUnlessCancelled(atMost: Self.patience) == true
      guard isFresh || runners.contains(where: counts.isCostly) && runners.allSatisfy({ counts[$0] != nil }) else {
        throw .unavailable("the finished jobs are not counted yet")
      }
    }
    return Dictionary(runners.map { ($0, counts[$0] ?? EndedJobs()) }, uniquingKeysWith: { $1 })
  }

  /// Returns `false` after a failure, which the pool has logged if it is an outage.
  private func refresh(_ runners: [RunnerName]) async -> Bool {
    let small = runners.filter { !counts.isLarge($0) }
    do throws(JobStoreError) {
      if !small.isEmpty { try await capped.submit(small) }
      let large = runners.filter(counts.isLarge)
      if !large.isEmpty { try await exact.submit(large) }
      return true
    } catch {
      return false
    }
  }

  private func count(_ runners: Set<RunnerName>, isExact: Bool) async throws(BatchFailure) {
    let start = ContinuousClock.now
    // The previous batch may have counted some.
    let due = runners.filter { counts.isDue($0, at: start) }
    if due.isEmpty { return }
    // The statuses are a parameter rather than literals, so the planner cannot choose the partial index of finished
    // jobs and uses `hero_jobs_by_runner` (`Schema`).
    let count = SQL.withoutUnused { used in
      """
      SELECT count(*) FROM (
        SELECT 1 FROM hero_jobs j WHERE j.runner = x.runner AND j.status = s.status \(used)
        \(isExact ? "" : "LIMIT \(EndedCounts.minimumCached)")) AS j
      """
    }
    let query = Statement(
      sql: """
        SELECT x.runner, s.status, \(count)
        FROM unnest($1::text[]) AS x(runner) CROSS JOIN unnest($2::bigint[]) AS s(status)
        """,
      parameters: [.names(due), .ints(JobStatus.allCases.filter(\.isFinal).map(\.number))])
    var found: [RunnerName: EndedJobs] = [:]
    for row in try await pool.request([query], within: isExact ? .seconds(120) : ConnectionPool.timeout)[0].rows {
      found[row.name(0), default: EndedJobs()].add(JobStatus(number: row.int(1)!), Int(row.int(2)!))
    }
    let now = ContinuousClock.now
    if isExact {
      counts.noteExact(found, took: now - start, at: now)
    } else {
      counts.noteCapped(found, took: now - start, at: now)
    }
  }
}
