import CSQLite

/// One SQLite connection with a cache of its prepared statements. Only one thread may use it at a time.
final class Database: @unchecked Sendable {
  // @unchecked: a connection may pass between threads (https://sqlite.org/threadsafe.html), and `DatabasePool` lends it
  // to one at a time.

  /// Bounds the cache, since the filters of a query produce many different statements.
  private static let maximumCachedStatements = 64
  private static let configureLibrary: Void = hero_sqlite_disable_memory_statistics()

  /// `nil` after `close`.
  private var handle: OpaquePointer?
  private var statements: [String: Statement] = [:]
  /// Set on the writer of a node's store.
  var reserve: DiskReserve?

  /// Opens a file. A connection that may write also creates it.
  /// - Parameter busyTimeout: how long a statement waits for a lock that another connection holds.
  init(path: String, isReadOnly: Bool = false, busyTimeout: Duration = .zero) throws {
    Self.configureLibrary
    let access = isReadOnly ? SQLITE_OPEN_READONLY : SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE
    let code = sqlite3_open_v2(path, &handle, access | SQLITE_OPEN_NOMUTEX, nil)
    guard code == SQLITE_OK else { throw DatabaseError(code, on: handle) }
    sqlite3_busy_timeout(handle, Int32(busyTimeout / .milliseconds(1)))
    // 512 KiB of page cache per connection is enough, because `RecordCache` holds the hot records.
    try execute("PRAGMA foreign_keys = ON; PRAGMA cache_size = -512; PRAGMA temp_store = MEMORY")
  }

  deinit { close() }

  /// Closes the connection; later calls fail.
  func close() {
    statements = [:]
    sqlite3_close_v2(handle.take())
  }

  /// The number of rows that the last INSERT, UPDATE or DELETE changed.
  var changedRows: Int { Int(sqlite3_changes(handle)) }

  /// Runs statements that have no parameters, without caching them.
  func execute(_ script: String) throws(DatabaseError) {
    let code = sqlite3_exec(try openHandle(), script, nil, nil, nil)
    guard code == SQLITE_OK else { throw DatabaseError(code, on: handle) }
  }

  /// Returns a prepared statement, from the cache if possible.
  func statement(_ sql: String) throws(DatabaseError) -> Statement {
    if let cached = statements[sql] { return cached }
    if statements.count == Self.maximumCachedStatements { statements = [:] }
    let statement = try Statement(sql, on: try openHandle())
    statements[sql] = statement
    return statement
  }

  /// Runs one statement; see `Statement.run`.
  func run(_ sql: String, _ values: [BoundValue] = [], _ body: (Row) throws -> Void = { _ in }) throws {
    try statement(sql).run(values, body)
  }

  /// Runs a query, and decodes each result row.
  func fetch<Value>(_ sql: String, _ values: [BoundValue] = [], _ decode: (Row) throws -> Value) throws -> [Value] {
    var rows: [Value] = []
    try run(sql, values) { rows.append(try decode($0)) }
    return rows
  }

  /// Returns the first column of a query's first row; `nil` if it is NULL or there is no row.
  func int(_ sql: String, _ values: [BoundValue] = []) throws -> Int64? {
    try fetch(sql, values) { $0.int(0) }.first ?? nil
  }

  /// Like `int`, for text.
  func text(_ sql: String, _ values: [BoundValue] = []) throws -> String? {
    try fetch(sql, values) { $0.text(0) }.first ?? nil
  }

  /// Runs `body` in a transaction, and rolls it back if `body` or the commit fails. On a full disk, `body` may run twice.
  /// - Parameter isWriting: whether to take the write lock at the beginning.
  func transaction<Value>(isWriting: Bool = true, for purpose: DiskReserve.Purpose = .jobs, _ body: () throws -> Value)
    throws -> Value
  {
    guard isWriting, let reserve else { return try attempt(isWriting: isWriting, body) }
    return try reserve.run(purpose, in: self) { try attempt(isWriting: true, body) }
  }

  private func attempt<Value>(isWriting: Bool, _ body: () throws -> Value) throws -> Value {
    try run(isWriting ? "BEGIN IMMEDIATE" : "BEGIN")
    do {
      let value = try body()
      try run("COMMIT")
      return value
    } catch {
      // SQLite rolls back by itself after some errors. Report the original error either way.
      if sqlite3_get_autocommit(handle) == 0 { try? run("ROLLBACK") }
      throw error
    }
  }

  private func openHandle() throws(DatabaseError) -> OpaquePointer {
    guard let handle else { throw DatabaseError(code: SQLITE_MISUSE, message: "the database is closed") }
    return handle
  }
}

/// An error that SQLite reported.
struct DatabaseError: Error {
  /// The primary result code (https://sqlite.org/rescode.html).
  let code: Int32
  let message: String

  var isDamage: Bool { code == SQLITE_CORRUPT || code == SQLITE_NOTADB }
}

extension DatabaseError {
  /// Takes the message from the connection on which a call has just failed.
  init(_ code: Int32, on connection: OpaquePointer?) {
    self.init(code: code, message: String(cString: sqlite3_errmsg(connection)))
  }
}
