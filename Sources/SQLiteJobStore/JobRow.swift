import JobModel
import JobStoreSupport

/// Converts between job records and SQLite columns.
///
/// SQLite's text functions end at the first NUL, so client text is bound and read as bytes. Payload, environment and
/// result are blobs; `caller_id` and `context_id`, which queries compare, are cast to text inside SQLite. Names (`Name`)
/// and the kernel's boot ID cannot contain control characters.
enum JobRow {
  /// A parameter that is bound as `bytes` and becomes text, whatever it contains.
  static let text = "CAST(? AS TEXT)"

  /// Inserts a job, unless its ID already exists.
  static let insert =
    insert(into: "jobs", extraColumns: ", history, ended", extraValues: ", ?, ?") + " ON CONFLICT (id) DO NOTHING"
  /// Inserts an incoming transfer. Transfer IDs are never reused, so a duplicate is ignored.
  static let insertIncoming =
    insert(into: "incoming", extraColumns: ", history, transfer, giver, lease", extraValues: ", ?, ?, ?, ?")
    + " ON CONFLICT DO NOTHING"

  private static func insert(into table: String, extraColumns columns: String, extraValues values: String) -> String {
    """
    INSERT INTO \(table) (id, runner, executor, caller_id, context_id, payload, timeout, environment, status, attempt,
      created_at, updated_at, started_at, completed_at, queue_order, result, pid, start_ticks, boot_id, not_before,
      options, unmet, interruptions\(columns), \(JobColumns.attachments))
    VALUES (?, ?, ?, \(text), \(text), ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?\(values),
      ?, ?, ?, ?, ?, ?, ?)
    """
  }

  static let update = """
    UPDATE jobs SET status = ?, attempt = ?, updated_at = ?, started_at = ?, completed_at = ?,
      queue_order = ?, not_before = ?, result = ?, pid = ?, start_ticks = ?, boot_id = ?, lease = ?, ended = ?,
      unmet = ?, interruptions = ?, history = \(history) || ?
      WHERE id = ?
    """

  /// SQL for a job's existing history, which if too long loses its oldest times of output, or else its oldest lines.
  private static let history = """
    CASE WHEN length(history) > \(JobColumns.maximumHistory) AND \(beforeTimes) > 0
    THEN substr(history, 1, \(beforeTimes))
      || substr(history, \(beforeTimes) + 1 + instr(substr(history, \(beforeTimes) + 1), char(10)))
    WHEN length(history) > \(JobColumns.maximumHistory)
    THEN substr(history, \(JobColumns.historyTrim) + instr(substr(history, \(JobColumns.historyTrim)), char(10)))
    ELSE coalesce(history, '') END
    """
  private static let beforeTimes = "instr(history, char(10) || 'times' || char(9))"

  static let insertOutput = """
    INSERT OR REPLACE INTO outputs (seq, stdout, stderr, stdout_dropped, stderr_dropped)
    SELECT seq, ?, ?, ?, ? FROM jobs WHERE id = ?
    """

  static let insertPiece = """
    INSERT OR REPLACE INTO pieces (job, attempt, number, stdout, stderr, stdout_dropped, stderr_dropped)
    SELECT seq, ?, ?, ?, ?, ?, ? FROM jobs WHERE id = ?
    """

  static let insertIncomingPiece = """
    INSERT INTO incoming_pieces (attempt, number, stdout, stderr, stdout_dropped, stderr_dropped, transfer)
    VALUES (?, ?, ?, ?, ?, ?, ?) ON CONFLICT DO NOTHING
    """

  /// - Parameter owner: the ID of the job or transfer to which the piece belongs.
  static func pieceValues(_ piece: OutputPiece, of owner: String, attempt: Int) -> [BoundValue] {
    let (output, gaps) = (piece.output, piece.output.storedGaps)
    return [
      .integer(Int64(attempt)), .integer(Int64(piece.number)), .blob(output.stdout), .blob(output.stderr),
      .integer(gaps.stdout), .integer(gaps.stderr), .text(owner),
    ]
  }

  /// Copies a transfer's output pieces to the job that this node has admitted.
  static let copyIncomingPieces = """
    INSERT OR REPLACE INTO pieces (job, attempt, number, stdout, stderr, stdout_dropped, stderr_dropped)
    SELECT seq, p.attempt, number, stdout, stderr, stdout_dropped, stderr_dropped
    FROM jobs CROSS JOIN incoming_pieces AS p WHERE id = ? AND transfer = ?
    """

  /// Deletes the current attempt's pieces once its complete output is in `outputs` or in the result.
  static let deletePieces = """
    DELETE FROM pieces WHERE job = (SELECT seq FROM jobs WHERE id = ?1)
    AND attempt = (SELECT attempt FROM jobs WHERE id = ?1)
    """

  /// The statements that move the last attempt's output to the table `pieces` before a finished job is retried.
  ///
  /// The first deletes the attempt's pieces if its complete output exists elsewhere: in `outputs`, or as the result of
  /// a job that completed (status 3) without a remote worker (`lease`). The second stores the output as piece 0, unless
  /// pieces remain, such as those that a remote worker sent. The third deletes the job's row in `outputs`.
  static let moveOutput = [
    """
    DELETE FROM pieces WHERE (job, attempt) = (
      SELECT seq, attempt FROM jobs LEFT JOIN outputs USING (seq)
      WHERE id = ? AND (outputs.stderr IS NOT NULL OR status = 3 AND lease IS NULL AND NOT EXISTS (
        SELECT 1 FROM pieces AS p WHERE (p.job, p.attempt, p.number) = (seq, jobs.attempt, \(OutputPiece.seal.number)))))
    """,
    """
    INSERT INTO pieces (job, attempt, number, stdout, stderr, stdout_dropped, stderr_dropped)
    SELECT seq, attempt, 0, coalesce(stdout, CASE WHEN status = 3 THEN result END, x''), coalesce(stderr, x''),
      coalesce(stdout_dropped, 0), coalesce(stderr_dropped, 0)
    FROM jobs LEFT JOIN outputs USING (seq) WHERE id = ? AND (status = 3 OR outputs.stderr IS NOT NULL)
      AND NOT EXISTS (SELECT 1 FROM pieces AS p WHERE p.job = jobs.seq AND p.attempt = jobs.attempt)
    """,
    "DELETE FROM outputs WHERE seq = (SELECT seq FROM jobs WHERE id = ?)",
  ]
  static let insertEvents =
    "INSERT INTO log (at, job, runner, caller_id, events, trace) VALUES (?, ?, ?, \(text), ?, ?)"

  /// - Parameter lines: the events in their stored text form.
  static func eventValues(_ lines: String, at time: Timestamp, of job: Job) -> [BoundValue] {
    [
      .integer(time.milliseconds), .text(job.id.rawValue), .text(job.runner.rawValue), .bytes(job.callerID),
      .text(lines), .text(job.options?.trace?.text),
    ]
  }

  /// - Parameter time: the `StoreClock` time, in milliseconds.
  static func insertValues(_ record: JobRecord, history: String, at time: Int64) -> [BoundValue] {
    values(record, and: [.text(history), .integer(endTime(record, at: time))])
  }

  private static func endTime(_ record: JobRecord, at time: Int64) -> Int64 { record.status.isFinal ? time : 0 }

  private static func values(_ record: JobRecord, and others: [BoundValue]) -> [BoundValue] {
    let job = record.job
    // The attachments come last, where most jobs leave them unbound.
    var others = others
    if let columns = job.attachmentColumns { others += columns.map(BoundValue.text) }
    return [
      .text(job.id.rawValue), .text(job.runner.rawValue), .text(job.executor.rawValue), .bytes(job.callerID),
      .bytes(job.contextID), .bytes(job.payload), .real(job.timeoutSeconds),
      .blob(JobColumns.encode(job.environment)), .integer(record.status.number), .integer(Int64(record.attempt)),
      .integer(record.createdAt.milliseconds), .integer(record.updatedAt.milliseconds),
      .integer(record.startedAt?.milliseconds), .integer(record.completedAt?.milliseconds), .integer(record.position),
      .bytes(record.result?.text), .integer(record.process.map { Int64($0.pid) }),
      .integer(record.process.map { Int64(bitPattern: $0.startTicks) }), .text(record.process?.bootID),
      .integer(record.notBefore?.milliseconds), .text(job.options?.text), .text(record.unmetDependencies?.text),
      .integer(Int64(record.interruptions)),
    ] + others
  }

  static func incomingValues(_ job: IncomingJob) -> [BoundValue] {
    values(
      job.record,
      and: [.text(job.history), .text(job.transfer.rawValue), .text(job.giver.rawValue), .text(job.record.lease?.text)])
  }

  /// - Parameters:
  ///   - history: the lines to append to the job's history.
  ///   - time: the `StoreClock` time, in milliseconds.
  static func updateValues(_ record: JobRecord, history: String, at time: Int64) -> [BoundValue] {
    [
      .integer(record.status.number), .integer(Int64(record.attempt)), .integer(record.updatedAt.milliseconds),
      .integer(record.startedAt?.milliseconds), .integer(record.completedAt?.milliseconds), .integer(record.position),
      .integer(record.notBefore?.milliseconds), .bytes(record.result?.text),
      .integer(record.process.map { Int64($0.pid) }),
      .integer(record.process.map { Int64(bitPattern: $0.startTicks) }), .text(record.process?.bootID),
      .text(record.lease?.text), .integer(endTime(record, at: time)), .text(record.unmetDependencies?.text),
      .integer(Int64(record.interruptions)),
      .text(history), .text(record.job.id.rawValue),
    ]
  }

  /// Returns the values for `insertOutput`, or `nil` if the output can be reconstructed from the result.
  static func outputValues(_ record: JobRecord, _ output: JobOutput) -> [BoundValue]? {
    let stdout = output.storedStdout(result: record.result)
    if stdout == nil && output.stderr.isEmpty && output.stdoutDropped + output.stderrDropped == 0 { return nil }
    let gaps = output.storedGaps
    return [
      .blob(stdout), .blob(output.stderr), .integer(gaps.stdout), .integer(gaps.stderr), .text(record.job.id.rawValue),
    ]
  }

  /// Reads a finished job's row in `outputs`; `nil` if it has none.
  private static func storedOutput(of record: JobRecord, in database: Database) throws -> JobOutput? {
    let sql = """
      SELECT stdout, stderr, stdout_dropped, stderr_dropped FROM outputs WHERE seq = (SELECT seq FROM jobs WHERE id = ?)
      """
    return try database.fetch(sql, [.text(record.job.id.rawValue)]) { JobOutput($0, at: 0, result: record.result) }
      .first
  }

  /// Reads the output of a finished job's last attempt from `outputs` or its result; `nil` if it is in `pieces`.
  static func wholeOutput(of record: JobRecord, attempt: Int, in database: Database) throws -> JobOutput? {
    guard record.status.isFinal, attempt == record.attempt else { return nil }
    if let output = try storedOutput(of: record, in: database) { return output }
    // A remote worker may have reported only a result.
    let last = try PieceRows(of: record.job.id).lastNumber(attempt: attempt, in: database)
    let isImplied = last == nil || record.status == .completed && record.lease == nil && last != OutputPiece.seal.number
    return isImplied ? JobOutput(impliedBy: record.result) : nil
  }

  /// Reads the output of one attempt of a job: from `outputs`, from `pieces`, or as implied by the result.
  static func output(of record: JobRecord, attempt: Int, in database: Database) throws -> JobOutput {
    if let output = try wholeOutput(of: record, attempt: attempt, in: database) { return output }
    let sql = """
      SELECT stdout, stderr, stdout_dropped, stderr_dropped FROM pieces
      WHERE job = (SELECT seq FROM jobs WHERE id = ?) AND attempt = ? ORDER BY number
      """
    let pieces = try database.fetch(sql, [.text(record.job.id.rawValue), .integer(Int64(attempt))]) {
      JobOutput($0, at: 0, result: nil)
    }
    return JobOutput(pieces: pieces)
  }

  static let columns = list(.all)
  static let select = "SELECT \(columns) FROM jobs WHERE id = ?"
  /// Returns the column list of a SELECT that reads these parts of a job.
  static func list(_ parts: JobParts) -> String { JobColumns.list(parts, bytes: "BLOB") }
  static func record(_ row: Row) throws -> JobRecord {
    try JobRecord(row, environment: JobColumns.environment(row))
  }
}
