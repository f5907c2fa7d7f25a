import JobModel

/// The queries of a `SizedStore`, in SQL that both databases accept.
package protocol SizeQueries: FileTables, SizedStore {
  static var sizeDialect: SizeDialect { get }
}

/// The SQL for sizes that differs between the databases.
package struct SizeDialect: Sendable {
  /// A function that returns the stored size of a value without reading it.
  let length: String
  /// The size of the final output of the job `j`.
  let output: String
  /// A condition and an order that list the finished jobs, oldest first.
  let finished: String
  let order: String
  /// A condition for the unfinished jobs that an index serves.
  let unfinished: String
  /// Returns an expression for the value of one of a job's variables, which is NULL if the job lacks it.
  let variable: @Sendable (_ name: String) -> String

  package init(
    length: String, output: String, finished: String, order: String, unfinished: String,
    variable: @escaping @Sendable (String) -> String
  ) {
    (self.length, self.output, self.finished, self.order) = (length, output, finished, order)
    (self.unfinished, self.variable) = (unfinished, variable)
  }
}

extension SizeQueries {
  /// About what a job's small columns, history and index entries take.
  private static var bytesPerJob: Int { 512 }

  package func liveData(listing count: Int) async throws(JobStoreError) -> LiveData {
    let (sql, key) = (Self.sizeDialect, Self.fileDialect.jobKey)
    let columns = ["payload", "environment", "result", "args"].map { "coalesce(\(sql.length)(j.\($0)), 0)" }
    let row = "\(Self.bytesPerJob) + \(columns.joined(separator: " + ")) + coalesce(\(sql.output), 0)"
    let pieces = "SELECT coalesce(sum(\(sql.length)(stdout) + \(sql.length)(stderr)), 0) FROM @pieces"
    // One statement, so that nodes which share a store and sweep at the same time choose the same jobs.
    let query = """
      WITH users (job, file_set) AS (
          SELECT job, file_set FROM @artifacts
          UNION ALL SELECT \(key), stdin FROM @jobs WHERE stdin IS NOT NULL
          UNION ALL SELECT \(key), inputs FROM @jobs WHERE inputs IS NOT NULL),
        shares (file_set, bytes) AS (
          SELECT file_set, (SELECT sum(\(sql.length)(data)) FROM @file_uses AS u JOIN @file_chunks USING (hash)
            WHERE u.file_set = users.file_set) / count(*) FROM users GROUP BY file_set),
        files (job, bytes) AS (SELECT job, sum(bytes) FROM users JOIN shares USING (file_set) GROUP BY job),
        oldest AS (
          SELECT id, \(key) AS job, \(sql.order), \(row) + (\(pieces) WHERE job = j.\(key)) AS bytes
          FROM @jobs AS j WHERE \(sql.finished) ORDER BY \(sql.order) LIMIT $1)
      SELECT id, CAST(oldest.bytes + coalesce(files.bytes, 0) AS BIGINT), CAST(
        (SELECT sum(\(row)) FROM @jobs AS j) + (\(pieces))
        + (SELECT coalesce(sum(\(sql.length)(data)), 0) FROM @file_chunks
          WHERE hash IN (SELECT hash FROM @file_uses WHERE file_set IN (SELECT file_set FROM users))) AS BIGINT)
      FROM oldest LEFT JOIN files USING (job) ORDER BY \(sql.order)
      """
    let rows = try await select(FileStatement(query, .number(count))) {
      (id: JobID(trusted: $0.text(0)!), bytes: Int($0.int(1)!), total: Int($0.int(2)!))
    }
    return LiveData(bytes: rows.first?.total ?? 0, oldest: rows.map { (id: $0.id, bytes: $0.bytes) })
  }
}
