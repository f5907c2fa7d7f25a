import CSQLite
import EventLoop
import Glibc
import JobModel
import Logging

// Opening: the lock, the pragmas, the migrations, and an integrity check if the last process did not close the file.

/// An open database and its initial state, passed to the actor's initializer.
struct OpenedDatabase: Sendable {
  let pool: DatabasePool
  /// `nil` when it was opened for reading only.
  let lock: FileLock?
  /// The random identity of the file.
  let instance: String
  /// The counter in the low bits of the next queue position (`QueuePosition`).
  let nextOrder: Int64
  /// The clock restored from the file.
  let clock: StoreClock
  let bootID: String
  var reserve: DiskReserve?
}

extension SQLiteJobStore {
  /// The largest file that gets a `PRAGMA quick_check` after a crash. The check reads the whole file.
  private static let maximumCheckedBytes: Int64 = 64 << 20

  /// The size to which SQLite truncates the WAL when it starts over. The WAL normally stays near 4 MiB, but grows for
  /// as long as a reader blocks checkpoints.
  static let walSizeLimit = 8 << 20

  /// The schema version that this program writes.
  package static var schemaVersion: Int { Schema.migrations.count }

  /// Opens or creates the file, locks it against other nodes, migrates it and starts retention.
  /// - Throws: `SQLiteJobStoreError`.
  public static func open(
    path: String, loop: EventLoop, options: Options = Options(), logger: Logger
  ) async throws -> SQLiteJobStore {
    let opened = try await loop.blocking { try open(path, keepsReserve: options.keepsReserve) }
    let store = SQLiteJobStore(opened, loop: loop, options: options, logger: logger)
    await store.start()
    return store
  }

  /// Returns the highest position counter among queued (1) and running (2) jobs, or 0 if there are none.
  ///
  /// A loose index scan: it reads only the last queued job of each runner and generation, not the whole backlog.
  /// The generation is a position's high bits, the counter its low bits (`QueuePosition`).
  private nonisolated static func lastOrder(_ database: Database) throws -> Int64 {
    let mask = QueuePosition.orderMask
    let sql = """
      WITH RECURSIVE
        \(backlogs),
        tails (name, place) AS (
          SELECT name, (SELECT max(queue_order) \(waiting) AND runner = name) FROM backlogs
          UNION ALL SELECT name, (SELECT max(queue_order) \(waiting) AND runner = name AND queue_order < (place & ~\(mask)))
          FROM tails WHERE place NOT NULL)
      SELECT max(place & \(mask)) FROM (SELECT place FROM tails UNION ALL SELECT queue_order FROM jobs WHERE status = 2)
      """
    return try database.int(sql) ?? 0
  }

  nonisolated static func lockFile(at path: String) throws -> FileLock {
    do throws(FileLock.Failure) { return try FileLock(path: "\(path).lock") } catch {
      switch error {
      case .inUse(let holder): throw SQLiteJobStoreError.inUse(by: holder)
      case .cannotOpen(let reason): throw SQLiteJobStoreError.cannotOpen(reason)
      }
    }
  }

  private nonisolated static func open(_ path: String, keepsReserve: Bool) throws -> OpenedDatabase {
    let lock = try lockFile(at: path)
    do {
      DiskReserve.releaseIfNeeded(at: path)
      makePrivate(path)
      let pool = try DatabasePool(path: path)
      return try pool.write { database in
        guard try database.text("PRAGMA journal_mode = WAL") == "wal" else {
          throw SQLiteJobStoreError.cannotOpen("its file system does not support SQLite's write-ahead log")
        }
        try database.execute("PRAGMA synchronous = FULL; PRAGMA journal_size_limit = \(walSizeLimit)")
        // Debian's default overwrites every freed page through the WAL, so a deletion would need the space that it frees.
        try database.execute("PRAGMA secure_delete = FAST")
        try Schema.migrate(database)
        try checkIntegrity(database)
        // SQLite silently opens a file read-only if it must. Any write then fails, also one that changes nothing.
        try database.execute("DELETE FROM meta WHERE FALSE")
        // Output is staged before its job, which may never have followed.
        try database.execute("DELETE FROM incoming_pieces WHERE transfer NOT IN (SELECT transfer FROM incoming)")
        // Until the first write there is nothing that a crash could damage, so the start need not wait for the mark.
        pool.precedeNextWrite(with: "INSERT OR REPLACE INTO meta VALUES ('is_open', '1')")
        let instance = try database.text("SELECT value FROM meta WHERE key = 'instance'")
        let clock = try database.text("SELECT value FROM meta WHERE key = 'clock'")
        let lastEnd = try database.int("SELECT max(ended) FROM jobs WHERE status >= 3")
        if keepsReserve { database.reserve = try DiskReserve(for: database, at: path) }
        return OpenedDatabase(
          pool: pool, lock: lock, instance: instance ?? "", nextOrder: try lastOrder(database) + 1,
          clock: StoreClock(clock, atLeast: lastEnd ?? 0), bootID: KernelFiles.bootID(), reserve: database.reserve)
      }
    } catch {
      lock.release()
      throw openingError(error)
    }
  }

  /// Maps an SQLite error to `SQLiteJobStoreError`; other errors pass through.
  nonisolated static func openingError(_ error: any Error) -> any Error {
    guard let failure = error as? DatabaseError else { return error }
    return switch failure.code {
    case SQLITE_NOTADB: SQLiteJobStoreError.foreignFile
    case SQLITE_CORRUPT: SQLiteJobStoreError.corrupt(failure.message)
    default: SQLiteJobStoreError.cannotOpen(failure.storeReason)
    }
  }

  /// Gives the file mode 0600 regardless of the umask, to protect payloads and results. SQLite gives its other files
  /// the same mode. If the file cannot be created, SQLite reports that later.
  private nonisolated static func makePrivate(_ path: String) {
    let descriptor = Glibc.open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { return }
    fchmod(descriptor, 0o600)
    Glibc.close(descriptor)
  }

  /// Checks the file's integrity, unless it was closed cleanly or exceeds `maximumCheckedBytes`.
  private nonisolated static func checkIntegrity(_ database: Database) throws {
    guard try database.text("SELECT value FROM meta WHERE key = 'is_open'") != nil else { return }
    let pages = try database.int("PRAGMA page_count") ?? 0
    let size = try database.int("PRAGMA page_size") ?? 0
    guard pages * size <= maximumCheckedBytes else { return }
    let finding = try database.text("PRAGMA quick_check(1)")
    if let finding, finding != "ok" { throw SQLiteJobStoreError.corrupt(finding) }
  }
}
