import EventLoop
import Glibc
import JobModel
import JobStoreSupport
import Logging

// An export can run in a separate process, which neither takes the lock file nor writes.

extension SQLiteJobStore {
  /// Opens a file read-only, even while a node is using it. Every write fails.
  /// - Throws: `SQLiteJobStoreError`.
  public static func openReadOnly(path: String, loop: EventLoop, logger: Logger) async throws -> SQLiteJobStore {
    let opened = try await loop.blocking { try openReadOnly(path) }
    let store = SQLiteJobStore(opened, loop: loop, options: Options(), logger: logger)
    await store.start()
    return store
  }

  private nonisolated static func openReadOnly(_ path: String) throws -> OpenedDatabase {
    guard access(path, R_OK) == 0 else { throw SQLiteJobStoreError.cannotOpen(String(cString: strerror(errno))) }
    do {
      let pool = try DatabasePool(path: path, isReadOnly: true)
      let instance = try pool.read { database in
        try Schema.check(database)
        return try database.text("SELECT value FROM meta WHERE key = 'instance'")
      }
      // The position counter, clock and boot ID are placeholders: only writes need them.
      return OpenedDatabase(
        pool: pool, lock: nil, instance: instance ?? "", nextOrder: 1, clock: StoreClock(at: 0), bootID: "")
    } catch {
      throw openingError(error)
    }
  }

  package func wholeJobs(
    from position: ExportPosition, limit: Int, maximumBytes: Int
  ) async throws(JobStoreError) -> WholeJobPage {
    let (sql, arguments) = try Self.places(after: position, limit: limit + 1)
    return try await connections.reading { database in
      // Select the places first, so that SQLite never sorts payloads.
      let places = try database.fetch(sql, arguments) { (key: $0.int(0)!, seq: $0.int(1)!) }
      let select = try database.statement(
        """
        SELECT \(JobRow.columns), history,
          EXISTS (SELECT 1 FROM pieces WHERE job = ?1) OR EXISTS (SELECT 1 FROM outputs WHERE seq = ?1)
        FROM jobs WHERE seq = ?1
        """)
      var jobs: [WholeJob] = []
      var last = position.place
      var bytes = 0
      for place in places.prefix(limit) where bytes <= maximumBytes {
        try select.run([.integer(place.seq)]) { row in
          let record = try JobRow.record(row)
          let history = row.text(JobColumns.count) ?? ""
          if row.int(JobColumns.count + 1) == 0 {
            let output = record.status.isFinal ? JobOutput(impliedBy: record.result) : nil
            jobs.append(WholeJob(record: record, output: output, history: history))
          } else if record.attempt > 0, try PieceRows(of: record.job.id).needPages(in: database) {
            let output = try JobRow.wholeOutput(of: record, attempt: record.attempt, in: database)
            jobs.append(WholeJob(paging: record, output: output, history: history))
            bytes += OutputPiece.inlineBytes
          } else {
            let output =
              try record.status.isFinal ? JobRow.output(of: record, attempt: record.attempt, in: database) : nil
            let pieces = try Self.pieces(
              in: "pieces WHERE job = ? AND attempt IS NOT ?",
              [.integer(place.seq), .integer(output == nil ? nil : Int64(record.attempt))], database)
            jobs.append(WholeJob(record: record, output: output, history: history, pieces: pieces))
          }
          bytes += jobs.last!.approximateBytes
        }
        last = [place.key, place.seq]
      }
      return WholeJobPage(jobs, of: position.part, isLastOfPart: jobs.count == places.count, lastPlace: last)
    }
  }

  /// - Parameter source: a table of pieces, and a condition with `values` as its parameters.
  static func pieces(in source: String, _ values: [BoundValue], _ database: Database) throws -> [AttemptPiece] {
    let sql = "SELECT stdout, stderr, stdout_dropped, stderr_dropped, attempt, number FROM \(source) ORDER BY 5, 6"
    return try database.fetch(sql, values) { AttemptPiece($0) }
  }

  /// Returns the SQL and arguments that select the places of the next jobs of a part, in order.
  static func places(after position: ExportPosition, limit: Int) throws(JobStoreError) -> (sql: String, [BoundValue]) {
    let columns = try position.columns().joined(separator: ", ")
    let after = position.place.isEmpty ? "" : "AND (\(columns)) > (?1, ?2)"
    func list(_ status: JobStatus) -> String { "SELECT \(columns) FROM jobs WHERE status = \(status.number) \(after)" }
    // The indexes have the order of creation within one status, and that of the queues within one runner.
    let lists =
      switch position.part {
      case .created, .ended: position.part.statuses.map(list).joined(separator: " UNION ALL ")
      case .queuedOrRunning:
        """
        WITH RECURSIVE \(backlogs)
        SELECT \(columns) FROM backlogs CROSS JOIN jobs ON seq IN (
          SELECT seq \(waiting) AND runner = name \(after) ORDER BY \(columns) LIMIT \(limit))
        UNION ALL \(list(.running))
        """
      }
    return ("\(lists) ORDER BY 1, 2 LIMIT \(limit)", position.place.map(BoundValue.integer))
  }
}
