import JobModel
import JobStoreSupport

extension SQLiteJobStore: JobSurveyStore {
  package func count(_ query: JobQuery, statuses: [JobStatus], limit: Int) async throws(JobStoreError)
    -> [JobStatus: Int]
  {
    let filters: [(String, BoundValue?)] = [
      ("caller_id = \(JobRow.text)", query.callerID.map(BoundValue.bytes)),
      ("context_id = \(JobRow.text)", query.contextID.map(BoundValue.bytes)),
      ("attempt >= ?", query.minimumAttempts.map { .integer(Int64($0)) }),
      ("created_at >= ?", query.createdFrom.map { .integer($0.milliseconds) }),
      ("created_at < ?", query.createdBefore.map { .integer($0.milliseconds) }),
    ]
    var conditions = filters.filter { $0.1 != nil }.map(\.0)
    let runners = query.selectedRunners ?? []
    if !runners.isEmpty { conditions.append("runner IN (\(runners.map { _ in "?" }.joined(separator: ", ")))") }
    let values = filters.compactMap(\.1) + runners.map { BoundValue.text($0.rawValue) }
    let index =
      query.contextID != nil ? "context" : query.callerID != nil ? "caller" : runners.isEmpty ? "status" : "runner"
    return try await connections.reading { [conditions] database in
      let sparse = try Self.sparseStatuses(of: query, in: database)
      let used = try FinishedJobs.mayIncludeUnused(in: database) ? ["NOT \(JobColumns.isUnused)"] : []
      var found: [JobStatus: Int] = [:]
      for status in statuses {
        let filter = (conditions + ["status = \(status.number)"] + (status == .completed ? used : [])).joined(
          separator: " AND ")
        let table = "jobs INDEXED BY jobs_by_\(sparse.contains(status) ? "runner" : index)"
        let sql = "SELECT count(*) FROM (SELECT 1 FROM \(table) WHERE \(filter) LIMIT ?)"
        found[status] = Int(try database.int(sql, values + [.integer(Int64(limit))]) ?? 0)
      }
      return found
    }
  }

  package func runnersWithJobs() async throws(JobStoreError) -> [RunnerName] {
    let first = "SELECT min(runner) FROM jobs INDEXED BY jobs_by_runner"
    let sql = """
      WITH RECURSIVE names (name) AS (
        \(first) UNION ALL SELECT (\(first) WHERE runner > name) FROM names WHERE name NOT NULL)
      SELECT name FROM names WHERE name NOT NULL
      """
    return try await connections.reading { try $0.fetch(sql) { RunnerName(trusted: $0.text(0)!) } }
  }

  package func datedJobs(prefixes: [String], times: (first: String, last: String), limit: Int)
    async throws(JobStoreError) -> [JobSummary]
  {
    let sql = """
      SELECT \(JobRow.list([])) FROM jobs WHERE id BETWEEN ?1 AND ?2 AND length(id) = length(?1)
      ORDER BY id DESC LIMIT ?3
      """
    return try await connections.reading { database in
      try prefixes.flatMap { prefix -> [JobSummary] in
        let values: [BoundValue] = [.text(prefix + times.first), .text(prefix + times.last), .integer(Int64(limit))]
        return try database.fetch(sql, values) { JobSummary(try JobRow.record($0)) }
      }
    }
  }
}
