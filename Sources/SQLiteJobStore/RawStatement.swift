import GRDB
import GRDBSQLite
import JobStoreSupport

// Hot-path statements call SQLite directly. GRDB boxes each value and copies each row, which takes longer than SQLite's
// own work.

/// A value to bind to a statement parameter.
enum BoundValue {
  /// Text without NUL, such as a name or a string that this program generated.
  case text(String?)
  /// Client text, bound as a blob because it may contain NUL.
  case bytes(String?)
  case blob([UInt8]?)
  case integer(Int64?)
  case real(Double)
}

extension Database {
  /// Runs `sql` as a cached statement; see `Statement.run`.
  func run(_ sql: String, _ values: [BoundValue] = [], _ body: (RawRow) throws -> Void = { _ in }) throws {
    try cachedStatement(sql: sql).run(values, body)
  }

  /// Runs `sql` as a cached statement, and decodes each result row.
  func fetch<Value>(_ sql: String, _ values: [BoundValue], _ decode: (RawRow) -> Value) throws -> [Value] {
    var rows: [Value] = []
    try run(sql, values) { rows.append(decode($0)) }
    return rows
  }
}

extension Statement {
  /// Runs the statement with one value per parameter.
  /// - Parameter body: called for each result row, which is valid only during the call.
  /// - Throws: `DatabaseError`, or the error that `body` throws.
  func run(_ values: [BoundValue] = [], _ body: (RawRow) throws -> Void = { _ in }) throws {
    defer {
      sqlite3_reset(sqliteStatement)
      // Free the bound values, since payloads and outputs may be large.
      sqlite3_clear_bindings(sqliteStatement)
    }
    for (index, value) in values.enumerated() { try check(bind(value, at: Int32(index + 1)), expected: SQLITE_OK) }
    var code = sqlite3_step(sqliteStatement)
    while code == SQLITE_ROW {
      try body(RawRow(statement: sqliteStatement))
      code = sqlite3_step(sqliteStatement)
    }
    try check(code, expected: SQLITE_DONE)
  }

  private func check(_ code: Int32, expected: Int32) throws {
    guard code != expected else { return }
    throw DatabaseError(
      resultCode: ResultCode(rawValue: code),
      message: String(cString: sqlite3_errmsg(sqlite3_db_handle(sqliteStatement))))
  }

  private func bind(_ value: BoundValue, at index: Int32) -> Int32 {
    switch value {
    case .text(var text?):
      text.withUTF8 { utf8 in
        utf8.withMemoryRebound(to: CChar.self) {
          sqlite3_bind_text(sqliteStatement, index, $0.baseAddress, Int32($0.count), Self.sqliteTransient)
        }
      }
    case .bytes(var text?): text.withUTF8 { bind(UnsafeRawBufferPointer($0), at: index) }
    case .blob(let bytes?): bytes.withUnsafeBytes { bind($0, at: index) }
    case .integer(let number?): sqlite3_bind_int64(sqliteStatement, index, number)
    case .real(let number): sqlite3_bind_double(sqliteStatement, index, number)
    case .text(nil), .bytes(nil), .blob(nil), .integer(nil): sqlite3_bind_null(sqliteStatement, index)
    }
  }

  private func bind(_ bytes: UnsafeRawBufferPointer, at index: Int32) -> Int32 {
    // An empty buffer may have no address, which would be NULL.
    if bytes.isEmpty { return sqlite3_bind_zeroblob(sqliteStatement, index, 0) }
    return sqlite3_bind_blob64(sqliteStatement, index, bytes.baseAddress, UInt64(bytes.count), Self.sqliteTransient)
  }

  /// `SQLITE_TRANSIENT`, a macro that Swift does not import, makes SQLite copy the value. The cast is safe because
  /// SQLite never calls this sentinel.
  private static let sqliteTransient = unsafeBitCast(
    OpaquePointer(bitPattern: -1), to: sqlite3_destructor_type.self)
}

/// The current result row, valid until the statement steps or resets.
struct RawRow: StoredRow {
  fileprivate let statement: SQLiteStatement

  func text(_ column: Int) -> String? { bytes(column) { String(decoding: $0, as: UTF8.self) } }
  func encodedText(_ column: Int) -> String? { text(column) }
  func data(_ column: Int) -> [UInt8]? { bytes(column) { [UInt8]($0) } }
  func int(_ column: Int) -> Int64? { isNull(column) ? nil : sqlite3_column_int64(statement, Int32(column)) }
  func bool(_ column: Int) -> Bool? { int(column).map { $0 != 0 } }
  func double(_ column: Int) -> Double? { isNull(column) ? nil : sqlite3_column_double(statement, Int32(column)) }
  func time(_ column: Int) -> Int64? { int(column) }

  private func isNull(_ column: Int) -> Bool { sqlite3_column_type(statement, Int32(column)) == SQLITE_NULL }

  /// Calls `body` with the bytes of a text or blob column; returns `nil` for NULL.
  private func bytes<Value>(_ column: Int, _ body: (UnsafeRawBufferPointer) -> Value) -> Value? {
    if isNull(column) { return nil }
    // Get the pointer before the length, because this call may convert the value. An empty value has no address.
    let start = sqlite3_column_blob(statement, Int32(column))
    return body(UnsafeRawBufferPointer(start: start, count: Int(sqlite3_column_bytes(statement, Int32(column)))))
  }
}
