import EventLoop
import JobModel
import JobStoreSupport

// Reads return committed state.

extension PostgresJobStore {
  public func record(_ id: JobID) async throws(JobStoreError) -> JobRecord {
    guard let record = try await records.find(id) else { throw .notFound(id) }
    return record
  }

  public func output(_ id: JobID, attempt: Int?) async throws(JobStoreError) -> JobOutput {
    // 0 stands for the latest attempt.
    let wantedAttempt = Parameter.int(Int64(attempt ?? 0))
    let results = try await pool.read([
      Statement(
        name: "output",
        sql: """
          SELECT status, result, stdout, stderr, stdout_dropped, stderr_dropped, $2 IN (0, attempt), lease IS NOT NULL
          FROM hero_jobs WHERE id = $1
          """, parameters: [.text(id.rawValue), wantedAttempt]),
      Statement(
        name: "pieces",
        sql: """
          SELECT p.stdout, p.stderr, p.stdout_dropped, p.stderr_dropped, p.number
          FROM hero_pieces AS p JOIN hero_jobs AS j ON j.id = p.job
          WHERE p.job = $1 AND p.attempt = CASE WHEN $2 = 0 THEN j.attempt ELSE $2 END ORDER BY p.number
          """, parameters: [.text(id.rawValue), wantedAttempt]),
    ])
    guard let row = results[0].first else { throw .notFound(id) }
    let status = JobStatus(number: row.int(0)!)
    // The job's row holds the last attempt's complete output if its `stderr` is not NULL. Otherwise the result of a
    // completed job is its output, unless a remote worker has sent the output in pieces (`hero_pieces`). Column 3 is
    // `stderr`, 6 is whether the latest attempt is wanted, and 7 whether a remote worker leased the job.
    let lastPiece = results[1].rows.map { Int($0.int(4)!) }.max()
    let isWhole = row.data(3) != nil || Self.isImplied(status, isLeased: row.bool(7)!, lastPiece: lastPiece)
    if status.isFinal, row.bool(6)!, isWhole {
      return JobOutput(row, at: 2, result: row.encodedText(1).flatMap { JobResult($0, of: status) })
    }
    return JobOutput(pieces: results[1].rows.map { JobOutput($0, at: 0, result: nil) })
  }

  public func holder(
    of key: UniqueKey, runner: RunnerName, besides id: JobID
  ) async throws(JobStoreError) -> JobID? {
    var parameters: [Parameter] = [.text(key.word), .text(runner.rawValue), .text(id.rawValue)]
    let includesRecentJobs = key.seconds > 0 && key.states.count < JobStatus.allCases.count
    if includesRecentJobs { parameters.append(.time((time.now + .seconds(-key.seconds)).milliseconds)) }
    // `runner || ''` keeps the planner off the index by runner.
    let subqueries = JobStatus.allCases.compactMap { status -> String? in
      let isHolding = key.states.contains(status)
      guard isHolding || includesRecentJobs else { return nil }
      return """
        SELECT id FROM hero_jobs WHERE split_part(options, ' ', 1) = $1 AND options LIKE 'unique=%'
        AND status = \(status.number) AND (runner || '') = $2 AND id <> $3\(isHolding ? "" : " AND created_at > $4")
        """
    }
    guard !subqueries.isEmpty else { return nil }
    let query = Statement(sql: subqueries.joined(separator: " UNION ALL ") + " LIMIT 1", parameters: parameters)
    return try await pool.read([query])[0].first?.text(0).map { JobID(trusted: $0) }
  }

  /// Counts the created (status 0) and queued (status 1) jobs of a caller, and the bytes of their payloads.
  public func load(of callerID: String, atMost most: Int) async throws(JobStoreError) -> CallerLoad {
    let query = Statement(
      sql: """
        SELECT count(*), coalesce(sum(octet_length(payload)), 0)::bigint FROM (
          SELECT payload FROM hero_jobs WHERE \(Schema.hasLabel("caller_id", callerID, boundTo: "$1"))
          AND status IN (0, 1) LIMIT $2
        ) AS x
        """, parameters: [.data(Array(callerID.utf8)), .int(Int64(most))])
    let row = try await pool.read([query])[0].first
    return CallerLoad(jobs: Int(row?.int(0) ?? 0), bytes: Int(row?.int(1) ?? 0))
  }

  public func query(_ query: JobQuery) async throws(JobStoreError) -> JobPage {
    let statements = [try Self.statement(query)]
    let rows =
      Self.isShort(query)
      ? try await pool.read(statements, weight: 1 + Self.rowLimit(query) / 100)[0]
      : try await pool.read(statements, within: SessionSettings.readTimeout)[0]
    let page = Array(rows.rows.prefix(max(0, query.limit)))
    let (jobs, positions) = (page.map(JobColumns.record), page.map { JobColumns.cursor($0) })
    let found = rows.first.map { Int($0.int(JobColumns.count)!) } ?? 0
    return JobPage(jobs: jobs, positions: positions, isLast: jobs.count == found && found < Self.rowLimit(query))
  }

  /// Whether a listing reads one range of an index or a few short ones, skips few rows and loads no large field.
  private static func isShort(_ query: JobQuery) -> Bool {
    guard query.parts.isEmpty, query.minimumAttempts == nil, !query.needsOnlyDependents, query.runners == nil else {
      return false
    }
    switch (query.runner, query.callerID, query.contextID) {
    case (_?, nil, nil), (nil, _?, nil): return query.status != nil
    case (nil, nil, _?): return query.status != nil || query.limit <= 100
    // Jobs seldom stay in this status.
    case (nil, _?, _?): return query.status == .created
    default: return false
    }
  }

  /// The number of rows to fetch. One extra row reveals whether another page follows.
  private static func rowLimit(_ query: JobQuery) -> Int { min(query.limit, 1000) + 1 }

  /// Builds the listing query, unprepared so that the planner sees its values. Each status has a subquery that reads an
  /// index in sort order, and the server merges them. The conditions are written so that the planner cannot choose a
  /// less selective index than the intended one (`Schema`).
  static func statement(_ query: JobQuery) throws(JobStoreError) -> Statement {
    var conditions: [String] = []
    var parameters: [Parameter] = []
    func add(_ condition: (String) -> String, _ value: Parameter?) {
      guard let value else { return }
      parameters.append(value)
      conditions.append(condition("$\(parameters.count)"))
    }
    // One runner condition per subquery; `nil` adds none.
    var runners: [String?] = [nil]
    if let few = query.fewRunners {
      runners = few.indices.map { "j.runner = $\($0 + 1)" }
      parameters = few.map { .text($0.rawValue) }
    } else {
      add({ "j.runner = ANY(\($0)::text[])" }, query.runners.map { .names($0) })
    }
    for case (let column, let label?) in [("j.caller_id", query.callerID), ("j.context_id", query.contextID)] {
      // For an API key limited to some runners, a plain comparison keeps the planner off the caller and context
      // indexes, which would scan other runners' jobs too.
      add(
        { query.runners == nil ? Schema.hasLabel(column, label, boundTo: $0) : "\(column) = \($0)" },
        .data(Array(label.utf8)))
    }
    // `+ 0` opts in to the status index when no more selective one applies.
    let status = conditions.isEmpty && runners == [nil] ? "(j.status + 0)" : "j.status"
    if query.needsOnlyDependents { conditions.append(Schema.hasDependencies) }
    add({ "j.attempt >= \($0)" }, query.minimumAttempts.map { .int(Int64($0)) })
    add({ "j.created_at >= \($0)" }, query.createdFrom.map { .time($0.milliseconds) })
    add({ "j.created_at < \($0)" }, query.createdBefore.map { .time($0.milliseconds) })
    if let cursor = try query.cursor.map({ (text) throws(JobStoreError) in try JobCursor(text) }) {
      parameters += [.time(cursor.createdAt.milliseconds), .int(cursor.seq)]
      conditions.append("(j.created_at, j.seq) < ($\(parameters.count - 1), $\(parameters.count))")
    }
    // Mirrors `JobRecord.approximateBytes`.
    let parts: [(JobParts, String)] = [
      (.payload, "payload"), (.payload, "args"), (.payload, "artifacts"), (.payload, "input_from"),
      (.payload, "secret_env"), (.environment, "environment"), (.result, "result"),
    ]
    let loaded = parts.compactMap { part, column in
      query.parts.contains(part) ? "j.\(column)" : JobColumns.excerpt(of: column, query.parts, table: "j.")
    }
    let size =
      "300 + octet_length(j.caller_id) + octet_length(j.context_id)"
      + loaded.map { " + coalesce(octet_length(\($0)), 0)" }.joined()
    let order = "ORDER BY j.created_at DESC, j.seq DESC"
    let columns = JobColumns.list(query.parts)
    let subqueries = runners.flatMap { runner in
      (query.status.map { [$0] } ?? JobStatus.allCases).map { one in
        let filter = [runner].compactMap(\.self) + conditions + ["\(status) = \(one.number)"]
        return """
          (SELECT \(columns), \(size) AS size
          FROM hero_jobs AS j WHERE \(filter.joined(separator: " AND "))
          \(order) LIMIT \(rowLimit(query)))
          """
      }
    }
    parameters.append(.int(Int64(query.maximumBytes)))
    // Rows beyond the byte limit are not fetched, but `found` still counts them.
    return Statement(
      sql: """
        SELECT \(JobColumns.all), j.found FROM (
          SELECT j.*, count(*) OVER () AS found, sum(j.size) OVER (\(order)) AS total FROM (
            SELECT * FROM (\(subqueries.joined(separator: " UNION ALL "))) AS j \(order) LIMIT \(rowLimit(query))
          ) AS j
        ) AS j WHERE j.total - j.size <= $\(parameters.count) \(order)
        """, parameters: parameters)
  }

  public func finished(_ id: JobID) async throws(JobStoreError) -> JobRecord { try await ends.finished(id) }

  public func endedJobs(of runners: [RunnerName]) async throws(JobStoreError) -> [RunnerName: EndedJobs] {
    try await endedCounter.endedJobs(of: runners)
  }

  // MARK: For the owners of runners

  public func backlog(of runners: [RunnerName], limit: Int) async throws(JobStoreError) -> SharedBacklog {
    try await backlogs.backlog(of: runners, limit: limit)
  }

  public func waiting(
    _ runners: [RunnerName], after position: Int64, limit: Int
  ) async throws(JobStoreError) -> [WaitingJob] {
    try await backlogs.waiting(runners, after: position, limit: limit)
  }

  public func backlog(
    _ queries: [RunnerName: BacklogQuery], limit: Int
  ) async throws(JobStoreError) -> [RunnerName: BacklogPage] {
    let queries = Array(queries)
    let pages = try await queries.concurrentMapUntilFailure(atOnce: 64) { (entry) async throws(JobStoreError) in
      try await self.page(of: entry.key, entry.value, limit: limit)
    }
    return Dictionary(uniqueKeysWithValues: zip(queries.map(\.key), pages))
  }

  private func page(of runner: RunnerName, _ query: BacklogQuery, limit: Int) async throws(JobStoreError) -> BacklogPage
  {
    try await BacklogPages(runner, pool: pool).page(query, limit: limit)
  }

  public func blockedJobs(
    of runner: RunnerName, _ query: BlockedJobQuery, limit: Int
  ) async throws(JobStoreError) -> [WaitingJob] {
    let statement = BacklogPages(runner, pool: pool).blocked(query, limit: limit)
    return try await pool.read([statement])[0].rows.map { WaitingJob($0) }
  }

  public func countWaiting(of runners: [RunnerName]) async throws(JobStoreError) -> Int {
    try await waitingCounter.count(of: runners)
  }

  public func countWaiting(
    of runners: [RunnerName], before position: Int64, priority: Int, atMost limit: Int
  ) async throws(JobStoreError) -> Int {
    let query = BacklogPages.count(of: runners, before: position, priority: priority, atMost: limit)
    return Int(try await pool.read([query])[0].first!.int(0)!)
  }

  public func check() async throws(JobStoreError) -> SharedStoreCheck { try await backlogs.check() }

  public func place(_ id: JobID) async throws(JobStoreError) -> JobPlace {
    let query = Statement(
      name: "place", sql: "SELECT runner, status, node FROM hero_jobs WHERE id = $1", parameters: [.text(id.rawValue)])
    guard let row = try await pool.read([query])[0].first else { throw .notFound(id) }
    return JobPlace(
      runner: row.name(0), status: JobStatus(number: row.int(1)!),
      node: row.text(2).map { NodeName(trusted: $0) })
  }
}
