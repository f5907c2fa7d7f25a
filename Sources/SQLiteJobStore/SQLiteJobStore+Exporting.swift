import EventLoop
import Glibc
import JobStoreSupport
import Logging
import Supervisor

// An export reads each page in its own transaction, because one long read would block checkpoints and let the WAL grow.
// It can run in a separate process, which neither takes the lock file nor writes.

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

  public func export(
    from position: ExportPosition, limit: Int, maximumBytes: Int
  ) async throws(JobStoreError) -> ExportPage {
    let part = position.part
    let sortColumns = try position.columns()
    let (sql, arguments) = try Self.statement(position, limit: limit)
    return try await connections.reading { database in
      var jobs: [ExportedJob] = []
      var last = position.place
      var bytes = 0
      let isLast = try database.statement(sql).scan(arguments) { row in
        if jobs.count == limit || bytes > maximumBytes { return false }
        let record = try JobRow.record(row)
        let output = try record.status.isFinal ? JobRow.output(of: record, attempt: record.attempt, in: database) : nil
        last = sortColumns.indices.map { row.int(JobColumns.count + $0)! }
        jobs.append(ExportedJob(record: record, output: output))
        bytes += record.approximateBytes + (output.map { $0.stdout.count + $0.stderr.count } ?? 0)
        return true
      }
      return ExportPage(jobs, of: part, isLastOfPart: isLast, lastPlace: last)
    }
  }

  /// Returns the SQL and arguments that read the jobs after a position, and one more to detect a further page.
  static func statement(_ position: ExportPosition, limit: Int) throws(JobStoreError) -> (sql: String, [BoundValue]) {
    let order = try position.columns().joined(separator: ", ")
    // `jobs_by_status` has the order of creation only within one status, so finished jobs are merged from three lists.
    // Status numbers: 0 created, 1 queued, 2 running, 3 completed, 4 failed, 5 timeout.
    let filters =
      switch position.part {
      case .created: ["status = 0"]
      case .queuedOrRunning: ["status IN (1, 2)"]
      case .ended: ["status = 3", "status = 4", "status = 5"]
      }
    let after = position.place.isEmpty ? "" : " AND (\(order)) > (?1, ?2)"
    let lists = filters.map { "SELECT \(JobRow.columns), \(order) FROM jobs WHERE \($0)\(after)" }
    let sql = "\(lists.joined(separator: " UNION ALL ")) ORDER BY \(order) LIMIT \(limit + 1)"
    return (sql, position.place.map(BoundValue.integer))
  }
}
