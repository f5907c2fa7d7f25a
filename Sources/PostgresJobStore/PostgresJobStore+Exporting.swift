import JobModel
import JobStoreSupport

// An export reads page by page, without a long transaction, while nodes keep using the store.

extension PostgresJobStore {
  public func export(
    from position: ExportPosition, limit: Int, maximumBytes: Int
  ) async throws(JobStoreError) -> ExportPage {
    let part = position.part
    let sortColumns = try position.columns()
    let order = sortColumns.map { "j.\($0)" }.joined(separator: ", ")
    var parameters: [Parameter] = [.int(Int64(maximumBytes))]
    var filter = "j.status IN (\(part.statuses.map { "\($0.number)" }.joined(separator: ", ")))"
    // Resume after `place`, the sort key of the last exported job.
    if !position.place.isEmpty {
      let first = position.place[0]
      parameters += [part == .queuedOrRunning ? .int(first) : .time(first), .int(position.place[1])]
      filter += " AND (\(order)) > (\(sortColumns.indices.map { "$\($0 + 2)" }.joined(separator: ", ")))"
    }
    // Rows beyond the byte limit are not fetched, but `found` still counts them.
    // A row's size includes 300 bytes as an estimate for its small columns.
    let query = Statement(
      sql: """
        SELECT \(JobColumns.all), j.stdout, j.stderr, j.stdout_dropped, j.stderr_dropped, j.found, j.has_pieces FROM (
          SELECT j.*, count(*) OVER () AS found, sum(j.size) OVER (ORDER BY \(order)) AS total FROM (
            SELECT j.*, 300 + octet_length(j.payload) + coalesce(octet_length(j.result), 0) + coalesce(p.bytes, 0)
              + coalesce(octet_length(j.stdout), 0) + coalesce(octet_length(j.stderr), 0) AS size,
              p.bytes IS NOT NULL AS has_pieces
            FROM (SELECT * FROM hero_jobs AS j WHERE \(filter) ORDER BY \(order) LIMIT \(limit + 1)) AS j
            CROSS JOIN LATERAL (
              SELECT sum(octet_length(stdout) + octet_length(stderr)) AS bytes FROM hero_pieces
              WHERE job = j.id AND attempt = j.attempt
            ) AS p
          ) AS j
        ) AS j WHERE j.total - j.size <= $1 ORDER BY \(order)
        """, parameters: parameters)
    let rows = try await pool.read([query], within: .seconds(300))[0]
    var jobs: [ExportedJob] = []
    var last = position.place
    for row in rows.rows where jobs.count < limit {
      let record = JobColumns.record(row)
      var output = record.status.isFinal ? JobOutput(row, at: JobColumns.count, result: record.result) : nil
      // The output of a remote worker, or of a job whose node was lost, is in `hero_pieces` and not in the row.
      if output != nil, row.bool(JobColumns.count + 5)! {
        do throws(JobStoreError) { output = try await self.output(record.job.id, attempt: record.attempt) } catch {
          guard error == .notFound(record.job.id) else { throw error }
        }
      }
      jobs.append(ExportedJob(record: record, output: output))
      // The sort key: `queue_order` or `created_at`, then `seq` (`JobColumns.list`).
      last = [part == .queuedOrRunning ? row.int(18)! : row.time(10)!, row.int(19)!]
    }
    let found = rows.first.map { Int($0.int(JobColumns.count + 4)!) } ?? 0
    return ExportPage(jobs, of: part, isLastOfPart: jobs.count == found && found <= limit, lastPlace: last)
  }
}
