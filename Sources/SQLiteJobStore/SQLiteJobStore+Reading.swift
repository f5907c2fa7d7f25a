import JobModel
import JobStoreSupport

// Queries of committed state. They run on a reader connection, off the loop.

extension SQLiteJobStore {
  public func output(_ id: JobID, attempt: Int?) async throws(JobStoreError) -> JobOutput {
    let record = try await record(id)
    return try await connections.reading { try JobRow.output(of: record, attempt: attempt ?? record.attempt, in: $0) }
  }

  public func holder(
    of key: UniqueKey, runner: RunnerName, besides id: JobID
  ) async throws(JobStoreError) -> JobID? {
    let (claim, now) = (KeyClaim(job: id, runner: runner, key: key), time.now)
    return try await connections.reading { try Self.holder(of: claim, at: now, in: $0) }
  }

  public func load(of callerID: String, atMost most: Int) async throws(JobStoreError) -> CallerLoad {
    try await connections.reading { database in
      // SQLite gets a blob's length without reading its content. Statuses 0 and 1 are created and queued.
      // `JobRow.text` is a `?` placeholder that casts the bound bytes to text.
      let sizes =
        "SELECT length(payload) AS size FROM jobs WHERE caller_id = \(JobRow.text) AND status IN (0, 1) LIMIT ?"
      let sql = "SELECT count(*), coalesce(sum(size), 0) FROM (\(sizes))"
      return try database.fetch(sql, [.bytes(callerID), .integer(Int64(most))]) {
        CallerLoad(jobs: Int($0.int(0)!), bytes: Int($0.int(1)!))
      }[0]
    }
  }

  public func registeredRunners() async throws(JobStoreError) -> [RegisteredRunner] {
    try await connections.reading { database in
      try database.fetch("SELECT name, queue, is_stopped, epoch, new_owner FROM runners ORDER BY seq") { row in
        var runner = RegisteredRunner(row)
        runner.newOwner = row.text(4).map { NodeName(trusted: $0) }
        return runner
      }
    }
  }

  public func query(_ query: JobQuery) async throws(JobStoreError) -> JobPage {
    let usual = try Self.statement(query)
    return try await connections.reading { database in
      let sparse = try Self.sparseStatuses(of: query, in: database)
      let (sql, arguments) = sparse.isEmpty ? usual : try Self.statement(query, byRunner: sparse)
      var jobs: [JobRecord] = []
      var positions: [String] = []
      var bytes = 0
      let isLast = try database.statement(sql).scan(arguments) { row in
        if jobs.count == query.limit || (bytes > query.maximumBytes && !jobs.isEmpty) { return false }
        let record = try JobRow.record(row)
        jobs.append(record)
        positions.append(JobColumns.cursor(row))
        bytes += record.approximateBytes
        return true
      }
      return JobPage(jobs: jobs, positions: positions, isLast: isLast)
    }
  }

  /// For a filter by runner and by caller or context, returns the statuses in which the runner has few jobs.
  ///
  /// No index covers both, and the planner always takes the label's, where it may pass another runner's whole backlog.
  static func sparseStatuses(of query: JobQuery, in database: Database) throws -> [JobStatus] {
    guard let runner = query.runner, query.callerID != nil || query.contextID != nil else { return [] }
    let sql = "SELECT 1 FROM jobs INDEXED BY jobs_by_runner WHERE runner = ? AND status = ? LIMIT 1 OFFSET 500"
    return try (query.status.map { [$0] } ?? JobStatus.allCases).filter {
      try database.int(sql, [.text(runner.rawValue), .integer($0.number)]) == nil
    }
  }

  /// Returns the SQL and arguments that list the matching jobs, newest first. It selects one row beyond the limit, to
  /// detect a further page.
  /// - Parameter byRunner: the statuses to read from the runner's index.
  static func statement(_ query: JobQuery, byRunner: [JobStatus] = []) throws(JobStoreError) -> (
    sql: String, [BoundValue]
  ) {
    var conditions: [String] = []
    var arguments: [BoundValue] = []
    func add(_ condition: String, _ value: BoundValue?) {
      guard let value else { return }
      conditions.append(condition)
      arguments.append(value)
    }
    let runners = query.fewRunners
    // For an API key limited to some runners, `+` disables the caller and context indexes, which would scan other
    // runners' jobs.
    let indexSuppressor = query.runners == nil ? "" : "+"
    add("\(indexSuppressor)caller_id = \(JobRow.text)", query.callerID.map(BoundValue.bytes))
    add("\(indexSuppressor)context_id = \(JobRow.text)", query.contextID.map(BoundValue.bytes))
    // Each status gets a subquery.
    let statuses = query.status.map { [$0] } ?? JobStatus.allCases
    if query.needsOnlyDependents { conditions.append(Schema.hasDependencies) }
    add("attempt >= ?", query.minimumAttempts.map { .integer(Int64($0)) })
    add("created_at >= ?", query.createdFrom.map { .integer($0.milliseconds) })
    add("created_at < ?", query.createdBefore.map { .integer($0.milliseconds) })
    if let cursor = try query.cursor.map({ (text) throws(JobStoreError) in try JobCursor(text) }) {
      conditions.append("(created_at, seq) < (?, ?)")
      arguments += [.integer(cursor.createdAt.milliseconds), .integer(cursor.seq)]
    }
    if runners == nil, let many = query.runners {
      return (
        queryOfManyRunners(many.count, statuses, conditions, query),
        many.sorted().map { .text($0.rawValue) } + arguments
      )
    }
    // Each subquery reads an index in sort order, and SQLite merges them as it goes.
    let columns = JobRow.list(query.parts)
    var parts: [String] = []
    var values: [BoundValue] = []
    for runner in runners.map({ $0.map(Optional.some) }) ?? [nil] {
      for status in statuses {
        let own = (runner == nil ? [] : ["runner = ?"]) + ["status = \(status.number)"]
        let table = byRunner.contains(status) ? "jobs INDEXED BY jobs_by_runner" : "jobs"
        parts.append("SELECT \(columns) FROM \(table) WHERE \((conditions + own).joined(separator: " AND "))")
        values += arguments
        if let runner { values.append(.text(runner.rawValue)) }
      }
    }
    let sql = parts.joined(separator: " UNION ALL ") + " ORDER BY created_at DESC, seq DESC LIMIT \(query.limit + 1)"
    return (sql, values)
  }

  /// Builds the query for more runners than `JobQuery.fewRunners` allows, too many for one subquery each.
  ///
  /// It takes the newest jobs of each runner and status from the index, then the newest of those. With a plain `runner
  /// IN (…)`, the planner would scan all other runners' jobs.
  private static func queryOfManyRunners(
    _ count: Int, _ statuses: [JobStatus], _ conditions: [String], _ query: JobQuery
  ) -> String {
    let newest = "ORDER BY created_at DESC, seq DESC"
    let limit = "LIMIT \(query.limit + 1)"
    let own = (["runner = r.column1", "status = s.column1"] + conditions).joined(separator: " AND ")
    return """
      SELECT \(JobRow.list(query.parts)) FROM jobs WHERE seq IN (
        SELECT j.seq FROM (VALUES \(Array(repeating: "(?)", count: count).joined(separator: ", "))) AS r
        CROSS JOIN (VALUES \(statuses.map { "(\($0.number))" }.joined(separator: ", "))) AS s
        CROSS JOIN jobs AS j ON j.seq IN (SELECT seq FROM jobs WHERE \(own) \(newest) \(limit))
        ORDER BY j.created_at DESC, j.seq DESC \(limit)
      ) \(newest)
      """
  }
}
