import JobModel
import JobStoreSupport

/// Reads pages of one runner's backlog (docs/internals/decisions/0022). A page or a count passes over the delayed and
/// the blocked jobs in its range, in an index; otherwise its cost does not grow with the backlog.
struct BacklogPages {
  /// Returns the clauses that select a runner's queued jobs, written so that only the indexes for paging can serve
  /// them, and no other query uses those (see `Schema.isWaiting`).
  private static func waiting(for runner: String = "$1") -> String {
    "FROM hero_jobs AS j WHERE ('' || runner) = \(runner) AND (status - 0) = 1"
  }

  private let runner: Parameter
  private let pool: ConnectionPool

  init(_ runner: RunnerName, pool: ConnectionPool) {
    self.runner = .text(runner.rawValue)
    self.pool = pool
  }

  /// Returns the page that `query` asks for: up to about `limit` jobs that are due, and up to `limit` delayed ones.
  func page(_ query: BacklogQuery, limit: Int) async throws(JobStoreError) -> BacklogPage {
    var page = BacklogPage()
    switch query {
    case .first(let now):
      let future = now + .milliseconds(1)
      try await addDelayed(from: future, limit: limit, to: &page)
      let found = try await pool.read(
        [priorities, lastBlocked, firstDeadline(after: .min)], within: SessionSettings.readTimeout)
      let positions = Dictionary(uniqueKeysWithValues: found[0].rows.map { (Int($0.int(0)!), Int64.min) })
      try await addJobs(after: positions, delayedBefore: future, limit: limit, to: &page)
      page.lastBlocked = found[1].first?.int(0)
      page.nextDeadline = found[2].first?.int(0).map(Timestamp.init(milliseconds:))
    case .next(let positions, let time):
      try await addJobs(after: positions, delayedBefore: time, limit: limit, to: &page)
    case .delayed(let time): try await addDelayed(from: time, limit: limit, to: &page)
    case .expired(let time):
      let found = try await pool.read([expired(at: time, limit: limit), firstDeadline(after: time.milliseconds)])
      page.jobs = found[0].rows.map { WaitingJob($0) }
      page.nextDeadline =
        page.jobs.count == limit
        ? page.jobs.last?.timing.value?.startBefore : found[1].first?.int(0).map(Timestamp.init(milliseconds:))
    }
    return page
  }

  private func addJobs(
    after positions: [Int: Int64], delayedBefore time: Timestamp?, limit: Int, to page: inout BacklogPage
  ) async throws(JobStoreError) {
    let limit = BacklogPage.share(of: limit, among: positions.count)
    let query = jobs(after: positions, delayedBefore: time, limit: limit)
    let found = try await pool.read([query], within: SessionSettings.readTimeout)[0].rows.map { WaitingJob($0) }
    for (priority, jobs) in Dictionary(grouping: found, by: { $0.timing.value?.priority ?? 0 })
    where jobs.count == limit {
      page.ends[priority] = jobs.map(\.position).max()
    }
    page.jobs += found
  }

  /// Adds up to `limit` delayed jobs. Jobs that are due at the same time are either all added or all left out.
  private func addDelayed(from time: Timestamp, limit: Int, to page: inout BacklogPage) async throws(JobStoreError) {
    let found = try await pool.read([delayed(from: time, limit: limit + 1)])[0].rows.map { WaitingJob($0) }
    let end = found.count > limit ? found[limit].timing.value?.notBefore : nil
    page.delayedFrom = end
    page.jobs += found.filter { $0.timing.value?.notBefore != end && $0.timing.value?.isBlocked != true }
  }

  // MARK: Statements

  /// Selects the priorities of the waiting jobs, with one index lookup for each.
  var priorities: Statement {
    let lowest = "SELECT \(Schema.priority) \(Self.waiting())"
    return Statement(
      name: "priorities",
      sql: """
        WITH RECURSIVE found(priority) AS (
          (\(lowest) ORDER BY 1 LIMIT 1)
          UNION ALL
          SELECT (\(lowest) AND \(Schema.priority) > found.priority ORDER BY 1 LIMIT 1)
          FROM found WHERE priority IS NOT NULL
        ) SELECT priority FROM found WHERE priority IS NOT NULL
        """, parameters: [runner])
  }

  var lastBlocked: Statement {
    Statement(
      sql: "SELECT queue_order \(Self.waiting()) AND \(Schema.isBlocked) ORDER BY 1 DESC LIMIT 1",
      parameters: [runner])
  }

  /// Selects the blocked jobs that `query` asks for (`JobStore.blockedJobs`). No two jobs share a position here.
  func blocked(_ query: BlockedJobQuery, limit: Int) -> Statement {
    switch query {
    case .after(let position):
      Statement(
        sql: """
          SELECT \(BacklogReader.waitingColumns) \(Self.waiting()) AND \(Schema.isBlocked) AND queue_order > $2
          ORDER BY queue_order LIMIT $3
          """, parameters: [runner, .int(position), .int(Int64(limit))])
    case .dependents(let positions):
      // `status / 1` keeps the planner from the other indexes of waiting jobs.
      Statement(
        sql: """
          SELECT j.* FROM unnest($2::text[], $3::bigint[]) AS x(dependency, position) CROSS JOIN LATERAL (
            SELECT \(BacklogReader.waitingColumns) FROM hero_jobs AS j
            WHERE runner = $1 AND (status / 1) = 1 AND \(Schema.isBlocked) AND \(Schema.firstUnmet) = x.dependency
              AND queue_order > x.position
            ORDER BY queue_order LIMIT $4
          ) AS j
          """,
        parameters: [
          runner, .texts(positions.keys.map { [$0].text }), .ints(positions.values.map { $0 }), .int(Int64(limit)),
        ])
    }
  }

  /// Selects up to `limit` further jobs of each priority, except those that are delayed until `time` or later.
  func jobs(after positions: [Int: Int64], delayedBefore time: Timestamp?, limit: Int) -> Statement {
    Statement(
      name: "next jobs",
      sql: """
        SELECT j.* FROM unnest($2::bigint[], $3::bigint[]) AS x(priority, position) CROSS JOIN LATERAL (
          SELECT \(BacklogReader.waitingColumns) \(Self.waiting()) AND \(Schema.priority) = x.priority
            AND queue_order > x.position AND \(Schema.dueAt) < COALESCE($4, 'infinity') AND \(Schema.blockedFlag) = 0
          ORDER BY queue_order LIMIT $5
        ) AS j
        """,
      parameters: [
        runner, .ints(positions.keys.map { Int64($0) }), .ints(positions.values.map { $0 }), .time(time?.milliseconds),
        .int(Int64(limit)),
      ])
  }

  func delayed(from time: Timestamp, limit: Int) -> Statement {
    Statement(
      sql: "SELECT \(BacklogReader.waitingColumns) \(Self.waiting()) AND not_before >= $2 ORDER BY not_before LIMIT $3",
      parameters: [runner, .time(time.milliseconds), .int(Int64(limit))])
  }

  func expired(at time: Timestamp, limit: Int) -> Statement {
    Statement(
      sql: """
        SELECT \(BacklogReader.waitingColumns) \(Self.waiting()) AND \(Schema.hasDeadline) AND \(Schema.deadline) <= $2
        ORDER BY \(Schema.deadline) LIMIT $3
        """, parameters: [runner, .int(time.milliseconds), .int(Int64(limit))])
  }

  func firstDeadline(after milliseconds: Int64) -> Statement {
    Statement(
      sql: """
        SELECT \(Schema.deadline) \(Self.waiting()) AND \(Schema.hasDeadline) AND \(Schema.deadline) > $2 ORDER BY 1 LIMIT 1
        """, parameters: [runner, .int(milliseconds)])
  }

  /// Counts the jobs of some runners that have a higher priority, or the same one and a lower position.
  static func count(of runners: [RunnerName], before position: Int64, priority: Int, atMost limit: Int) -> Statement {
    let jobs = "SELECT 1 \(waiting(for: "x.name")) AND \(Schema.blockedFlag) = 0 AND \(Schema.priority)"
    // The inner LIMITs make the planner use plain index scans, which can stop early.
    return Statement(
      name: "count ahead",
      sql: """
        SELECT count(*) FROM (
          SELECT 1 FROM unnest($1::text[]) AS x(name) CROSS JOIN LATERAL (
            (\(jobs) > $2 ORDER BY \(Schema.priority) LIMIT $4)
            UNION ALL (\(jobs) = $2 AND queue_order < $3 ORDER BY queue_order LIMIT $4)
          ) AS ahead LIMIT $4
        ) AS counted
        """, parameters: [.names(runners), .int(Int64(priority)), .int(position), .int(Int64(limit))])
  }
}
