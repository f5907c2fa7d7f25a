import JobModel
import JobStoreSupport

extension PostgresJobStore: JobSurveyStore {
  package func count(_ query: JobQuery, statuses: [JobStatus], limit: Int) async throws(JobStoreError)
    -> [JobStatus: Int]
  {
    guard !statuses.isEmpty else { return [:] }
    var conditions: [String] = []
    var parameters: [Parameter] = []
    func add(_ condition: (String) -> String, _ value: Parameter?) {
      guard let value else { return }
      parameters.append(value)
      conditions.append(condition("$\(parameters.count)"))
    }
    for case (let column, let label?) in [("caller_id", query.callerID), ("context_id", query.contextID)] {
      add({ Schema.hasLabel(column, label, boundTo: $0) }, .data(Array(label.utf8)))
    }
    // A label's index is preferred to the runner's. Without a label, each runner is counted on its own.
    let runners = query.selectedRunners.map { Parameter.names($0) }
    let isByRunner = runners != nil && conditions.isEmpty
    add({ isByRunner ? "runner = r.name" : "(runner || '') = ANY(\($0)::text[])" }, runners)
    let status = conditions.isEmpty ? "(status + 0)" : "status"
    add({ "attempt >= \($0)" }, query.minimumAttempts.map { .int(Int64($0)) })
    add({ "created_at >= \($0)" }, query.createdFrom.map { .time($0.milliseconds) })
    add({ "created_at < \($0)" }, query.createdBefore.map { .time($0.milliseconds) })
    // The order keeps the planner from scanning the table in the hope of early matches.
    let counts = statuses.map { one in
      let filter = (conditions + ["\(status) = \(one.number)"]).joined(separator: " AND ")
      func count(_ used: String) -> String {
        let jobs = "SELECT 1 FROM hero_jobs WHERE \(filter) \(used) ORDER BY created_at DESC, seq DESC LIMIT \(limit)"
        return "SELECT count(*) FROM (\(jobs)) AS x"
      }
      return one == .completed ? SQL.withoutUnused(count) : "(\(count("")))"
    }
    let sql = "SELECT \(counts.joined(separator: ", "))\(isByRunner ? " FROM unnest($1::text[]) AS r(name)" : "")"
    let results = try await pool.read(
      [Statement(sql: sql, parameters: parameters)], within: SessionSettings.readTimeout)
    var found: [JobStatus: Int] = [:]
    for row in results[0].rows {
      for (column, status) in statuses.enumerated() { found[status, default: 0] += Int(row.int(column)!) }
    }
    return found
  }

  package func runnersWithJobs() async throws(JobStoreError) -> [RunnerName] {
    let sql = """
      WITH RECURSIVE names (name) AS (
        SELECT min(runner) FROM hero_jobs
        UNION ALL SELECT (SELECT min(runner) FROM hero_jobs WHERE runner > name) FROM names WHERE name IS NOT NULL)
      SELECT name FROM names WHERE name IS NOT NULL
      """
    return try await pool.read([Statement(sql: sql)])[0].rows.map { $0.name(0) }
  }

  package func datedJobs(prefixes: [String], times: (first: String, last: String), limit: Int)
    async throws(JobStoreError) -> [JobSummary]
  {
    // A linguistic collation sorts ids that differ in case or punctuation into the range, so the prefix is compared too.
    // NULLIF hides that comparison from the planner, which would expect few matches and sort the whole range.
    let query = Statement(
      sql: """
        SELECT x.* FROM unnest($1::text[]) AS p(prefix) CROSS JOIN LATERAL (
          SELECT \(JobColumns.list([])) FROM hero_jobs AS j
          WHERE j.id BETWEEN p.prefix || $2 AND p.prefix || $3 AND NULLIF(left(j.id, -length($2)) = p.prefix, false)
          ORDER BY j.id DESC LIMIT \(limit)
        ) AS x
        """, parameters: [.texts(prefixes), .text(times.first), .text(times.last)])
    let results = prefixes.count == 1 ? try await pool.read([query]) : try await pool.read([query], within: .seconds(2))
    return results[0].rows.map { JobSummary(JobColumns.record($0)) }
  }
}
