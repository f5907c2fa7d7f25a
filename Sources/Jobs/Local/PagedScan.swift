/// Answers a query with `minimumAttempts`, which no index serves, by statements that each read a bounded number of jobs.
/// One statement for all of them would occupy a connection, and hold up other calls.
struct PagedScan {
  let store: any FullJobStore
  var jobsPerStatement = 10_000

  /// Returns the same page as `JobStore.query`.
  func page(_ query: JobQuery) async throws(JobStoreError) -> JobPage {
    var (jobs, positions, isLast) = ([JobRecord](), [String](), true)
    try await forEachPeriod(of: query, query.status.map { [$0] } ?? JobStatus.allCases) {
      (period) async throws(JobStoreError) in
      var part = period
      part.limit -= jobs.count
      part.maximumBytes -= jobs.reduce(0) { $0 + $1.approximateBytes }
      guard jobs.isEmpty || part.limit > 0 && part.maximumBytes > 0 else {
        // The page is full, but it is the last one unless another job matches.
        (part.limit, part.maximumBytes, part.parts) = (1, 1, [])
        isLast = try await store.query(part).jobs.isEmpty
        return isLast
      }
      let page = try await store.query(part)
      jobs += page.jobs
      positions += page.positions
      isLast = page.isLast
      return isLast
    }
    return JobPage(jobs: jobs, positions: positions, isLast: isLast)
  }

  /// Like `JobSurveyStore.count`, but a count may exceed `limit`.
  func count(_ query: JobQuery, statuses: [JobStatus], limit: Int) async throws(JobStoreError) -> [JobStatus: Int] {
    var (counts, open) = ([JobStatus: Int](), statuses)
    try await forEachPeriod(of: query, statuses) { (period) async throws(JobStoreError) in
      counts.merge(try await store.count(period, statuses: open, limit: limit), uniquingKeysWith: +)
      open.removeAll { counts[$0, default: 0] >= limit }
      return !open.isEmpty
    }
    return counts
  }

  /// Divides a query by the jobs' creation, newest first, until `body` returns `false`.
  private func forEachPeriod(
    of query: JobQuery, _ statuses: [JobStatus], _ body: (JobQuery) async throws(JobStoreError) -> Bool
  ) async throws(JobStoreError) {
    var (rest, end) = (query, query.createdBefore)
    if let cursor = query.cursor {
      let next = Timestamp(milliseconds: try JobCursor(cursor).createdAt.milliseconds + 1)
      end = min(end ?? next, next)
    }
    let isLong = try await readsManyJobs(query, statuses)
    while isLong, let start = try await store.creationTime(skipping: jobsPerStatement, in: statuses, before: end),
      query.createdFrom.map({ $0 < start }) ?? true
    {
      if Task.isCancelled { throw .cancelled }
      var period = rest
      period.createdFrom = start
      guard try await body(period) else { return }
      (rest.createdBefore, rest.cursor, end) = (start, nil, start)
    }
    _ = try await body(rest)
  }

  private func readsManyJobs(_ query: JobQuery, _ statuses: [JobStatus]) async throws(JobStoreError) -> Bool {
    var indexed = query
    guard indexed.minimumAttempts.take() != nil else { return false }
    return try await store.count(indexed, statuses: statuses, limit: jobsPerStatement).values.contains {
      $0 >= jobsPerStatement
    }
  }
}
