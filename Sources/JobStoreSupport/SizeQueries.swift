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
  /// A condition for the finished jobs, the column of their end that its index has, and what orders equal ends.
  let finished: String
  let end: String
  let tieBreak: String
  /// The status in the form that an index serves, together with `created_at`.
  let status: String
  let time: Time
  /// Returns an expression for the value of one of a job's variables, which is NULL if the job lacks it.
  let variable: @Sendable (_ name: String) -> String
  /// Returns a condition that a job has a variable. It costs much less than the value.
  let hasVariable: @Sendable (_ name: String) -> String

  /// Expressions that convert between a column of times and whole numbers, without loss.
  package struct Time: Sendable {
    let unitsPerMillisecond: Int
    let toNumber: @Sendable (String) -> String
    let fromNumber: @Sendable (String) -> String

    package init(
      unitsPerMillisecond: Int, toNumber: @escaping @Sendable (String) -> String,
      fromNumber: @escaping @Sendable (String) -> String
    ) {
      (self.unitsPerMillisecond, self.toNumber, self.fromNumber) = (unitsPerMillisecond, toNumber, fromNumber)
    }
  }

  package init(
    length: String, output: String, finished: String, end: String, tieBreak: String, status: String, time: Time,
    variable: @escaping @Sendable (String) -> String, hasVariable: @escaping @Sendable (String) -> String
  ) {
    (self.length, self.output, self.finished, self.end, self.tieBreak) = (length, output, finished, end, tieBreak)
    (self.status, self.time, self.variable, self.hasVariable) = (status, time, variable, hasVariable)
  }

  var unfinished: String { "\(status) IN (0, 1, 2)" }

  /// Returns the condition and the column of the index for a `JobRange`.
  fileprivate func index(for state: JobStatus?) -> (condition: String, column: String) {
    state.map { ("\(status) = \($0.number)", "created_at") } ?? (finished, end)
  }
}

extension SizeQueries {
  /// About what a job's small columns, history and index entries take.
  private static var bytesPerJob: Int { 512 }
  /// Later than any job, in either store's unit.
  private static var endOfTime: Int { 1 << 58 }

  package func range(of count: Int, in status: JobStatus?, before later: JobRange?) async throws(JobStoreError)
    -> JobRange?
  {
    let (time, (condition, column)) = (Self.sizeDialect.time, Self.sizeDialect.index(for: status))
    let query = """
      SELECT \(time.toNumber("min(t)")), \(time.toNumber("max(t)")), count(*) FROM (
        SELECT \(column) AS t FROM @jobs WHERE \(condition) AND \(column) < \(time.fromNumber("$1"))
        ORDER BY \(column) DESC LIMIT \(count)) AS newest
      """
    let statement = FileStatement(query, .number(later?.times.lowerBound ?? Self.endOfTime)).asSearch
    return try await select(statement) { row in
      row.int(0).map { JobRange(status: status, times: Int($0)...Int(row.int(1)!), isOldest: row.int(2)! < count) }
    }[0]
  }

  package func creationTime(skipping count: Int, in statuses: [JobStatus], before end: Timestamp?)
    async throws(JobStoreError) -> Timestamp?
  {
    let (sql, time) = (Self.sizeDialect, Self.sizeDialect.time)
    let times = statuses.map {
      time.toNumber(
        """
        (SELECT created_at FROM @jobs WHERE \(sql.index(for: $0).condition) AND created_at < \(time.fromNumber("$1"))
        ORDER BY created_at DESC LIMIT 1 OFFSET \(count))
        """)
    }
    let bound = end.map { Int($0.milliseconds) * time.unitsPerMillisecond } ?? Self.endOfTime
    let query = FileStatement("SELECT \(times.joined(separator: ", "))", .number(bound)).asSearch
    let latest = try await select(query) { row in statuses.indices.compactMap { row.int($0) }.max() }[0]
    return latest.map { Timestamp(milliseconds: $0 / Int64(time.unitsPerMillisecond)) }
  }

  package func liveData(in range: JobRange, listing count: Int) async throws(JobStoreError) -> LiveData {
    let (sql, key) = (Self.sizeDialect, Self.fileDialect.jobKey)
    let (condition, column) = sql.index(for: range.status)
    let columns = ["payload", "environment", "result", "args"].map { "coalesce(\(sql.length)(j.\($0)), 0)" }
    let row = "\(Self.bytesPerJob) + \(columns.joined(separator: " + ")) + coalesce(\(sql.output), 0)"
    let pieces = "SELECT coalesce(sum(\(sql.length)(stdout) + \(sql.length)(stderr)), 0) FROM @pieces"
    let uses = ["stdin", "inputs", "results"].map { "SELECT job, \($0) FROM page WHERE \($0) IS NOT NULL" }
    let users = ["artifacts WHERE file_set", "jobs WHERE stdin", "jobs WHERE inputs"].map {
      "(SELECT count(*) FROM @\($0) = uses.file_set)"
    }
    // A chunk is divided among its sets, and a set among its jobs, so that the sizes of all ranges add up.
    let query = """
      WITH page AS MATERIALIZED (
          SELECT id, \(key) AS job, \(column) AS t, \(sql.tieBreak), stdin, inputs,
            (SELECT file_set FROM @artifacts WHERE job = j.\(key)) AS results,
            \(row) + (\(pieces) WHERE job = j.\(key)) AS bytes
          FROM @jobs AS j
          WHERE \(condition) AND \(column) BETWEEN \(sql.time.fromNumber("$1")) AND \(sql.time.fromNumber("$2"))),
        uses (job, file_set) AS MATERIALIZED (\(uses.joined(separator: " UNION ALL "))),
        sets (file_set, users) AS MATERIALIZED (
          SELECT file_set, \(users.joined(separator: " + ")) FROM uses GROUP BY file_set),
        parts AS MATERIALIZED (SELECT file_set, users, hash FROM sets JOIN @file_uses USING (file_set)),
        chunks (hash, bytes) AS MATERIALIZED (
          SELECT hash, (SELECT CAST(\(sql.length)(data) AS DOUBLE PRECISION) FROM @file_chunks WHERE hash = parts.hash)
            / (SELECT count(*) FROM @file_uses WHERE hash = parts.hash) FROM parts GROUP BY hash),
        shares (file_set, bytes) AS MATERIALIZED (
          SELECT file_set, sum(bytes / users) FROM parts JOIN chunks USING (hash) GROUP BY file_set),
        files (job, bytes) AS MATERIALIZED (SELECT job, sum(bytes) FROM uses JOIN shares USING (file_set) GROUP BY job)
      SELECT id, CAST(oldest.bytes + coalesce(files.bytes, 0) AS BIGINT),
        CAST((SELECT sum(bytes) FROM page) + (SELECT coalesce(sum(bytes), 0) FROM files) AS BIGINT)
      FROM (SELECT * FROM page ORDER BY t, \(sql.tieBreak) LIMIT $3) AS oldest LEFT JOIN files USING (job)
      ORDER BY t, \(sql.tieBreak)
      """
    let statement = FileStatement(
      query, .number(range.times.lowerBound), .number(range.times.upperBound), .number(max(count, 1)))
    let rows = try await select(statement.asSearch) {
      (id: JobID(trusted: $0.text(0)!), bytes: Int($0.int(1)!), total: Int($0.int(2)!))
    }
    return LiveData(bytes: rows.first?.total ?? 0, oldest: rows.prefix(count).map { (id: $0.id, bytes: $0.bytes) })
  }
}
