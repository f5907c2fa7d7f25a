import EventLoop
import Foundation
import GRDB
import Glibc
import Logging
import Supervisor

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
}

extension SQLiteJobStore {
  /// SQLite's busy timeout. A reader, even one of this node, briefly takes the write lock to reread the WAL index
  /// header if it catches a writer updating it. An operator may also have the file open.
  private static let busyTimeoutSeconds = 1.0
  /// The largest file that gets a `PRAGMA quick_check` after a crash. The check reads the whole file.
  private static let maximumCheckedBytes = 64 << 20

  /// Opens or creates the file, locks it against other nodes, migrates it and starts retention.
  /// - Throws: `SQLiteJobStoreError`.
  public static func open(
    path: String, loop: EventLoop, options: Options = Options(), logger: Logger
  ) async throws -> SQLiteJobStore {
    let opened = try await loop.blocking { try open(path) }
    let store = SQLiteJobStore(opened, loop: loop, options: options, logger: logger)
    await store.start()
    return store
  }

  /// Returns the highest position counter among queued (1) and running (2) jobs, or 0 if there are none.
  ///
  /// A loose index scan: it reads only the last queued job of each runner and generation, not the whole backlog.
  private nonisolated static func lastOrder(_ database: Database) throws -> Int64 {
    let mask = QueuePosition.orderMask
    let waiting = "FROM jobs INDEXED BY jobs_waiting WHERE status = 1"
    let sql = """
      WITH RECURSIVE
        queues (name) AS (
          SELECT min(runner) \(waiting)
          UNION ALL SELECT (SELECT min(runner) \(waiting) AND runner > name) FROM queues WHERE name NOT NULL),
        tails (name, place) AS (
          SELECT name, (SELECT max(queue_order) \(waiting) AND runner = name) FROM queues
          UNION ALL SELECT name, (SELECT max(queue_order) \(waiting) AND runner = name AND queue_order < (place & ~\(mask)))
          FROM tails WHERE place NOT NULL)
      SELECT max(place & \(mask)) FROM (SELECT place FROM tails UNION ALL SELECT queue_order FROM jobs WHERE status = 2)
      """
    return try Int64.fetchOne(database, sql: sql) ?? 0
  }

  private nonisolated static func open(_ path: String) throws -> OpenedDatabase {
    let lock: FileLock
    do throws(FileLock.Failure) { lock = try FileLock(path: "\(path).lock") } catch {
      switch error {
      case .inUse(let holder): throw SQLiteJobStoreError.inUse(by: holder)
      case .cannotOpen(let reason): throw SQLiteJobStoreError.cannotOpen(reason)
      }
    }
    do {
      makePrivate(path)
      var configuration = GRDB.Configuration()
      configuration.maximumReaderCount = Readers.count
      configuration.busyMode = .timeout(busyTimeoutSeconds)
      configuration.prepareDatabase { database in
        // 512 KiB of page cache per connection is enough, because `RecordCache` holds the hot records.
        try database.execute(sql: "PRAGMA cache_size = -512; PRAGMA temp_store = MEMORY")
      }
      let pool = try DatabasePool(path: path, configuration: configuration)
      return try pool.writeWithoutTransaction { database in
        try database.execute(sql: "PRAGMA synchronous = FULL")
        try Schema.migrate(database)
        try checkIntegrity(database)
        try database.execute(sql: "INSERT OR REPLACE INTO meta VALUES ('is_open', '1')")
        let instance = try String.fetchOne(database, sql: "SELECT value FROM meta WHERE key = 'instance'")
        let clock = try String.fetchOne(database, sql: "SELECT value FROM meta WHERE key = 'clock'")
        let lastEnd = try Int64.fetchOne(database, sql: "SELECT max(ended) FROM jobs WHERE status >= 3")
        return OpenedDatabase(
          pool: pool, lock: lock, instance: instance ?? "", nextOrder: try lastOrder(database) + 1,
          clock: StoreClock(clock, atLeast: lastEnd ?? 0), bootID: ProcessTable.bootID())
      }
    } catch {
      lock.release()
      throw openingError(error)
    }
  }

  /// Maps an SQLite error to `SQLiteJobStoreError`; other errors pass through.
  nonisolated static func openingError(_ error: any Error) -> any Error {
    guard let failure = error as? DatabaseError else { return error }
    return switch failure.resultCode {
    case .SQLITE_NOTADB: SQLiteJobStoreError.foreignFile
    case .SQLITE_CORRUPT: SQLiteJobStoreError.corrupt(failure.message ?? "SQLite cannot read it")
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
    guard try String.fetchOne(database, sql: "SELECT value FROM meta WHERE key = 'is_open'") != nil else { return }
    let pages = try Int.fetchOne(database, sql: "PRAGMA page_count") ?? 0
    let size = try Int.fetchOne(database, sql: "PRAGMA page_size") ?? 0
    guard pages * size <= maximumCheckedBytes else { return }
    let finding = try String.fetchOne(database, sql: "PRAGMA quick_check(1)")
    if let finding, finding != "ok" { throw SQLiteJobStoreError.corrupt(finding) }
  }
}
