import CSQLite
import JobStoreSupport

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

/// A prepared statement. Only the thread that has its `Database` may use it.
final class Statement {
  private let handle: OpaquePointer?

  /// Texts and blobs are bound from this much space on the stack while it lasts. SQLite allocates a copy of any other.
  private static let scratchBytes = 1024

  init(_ sql: String, on connection: OpaquePointer) throws(DatabaseError) {
    var handle: OpaquePointer?
    let code = sqlite3_prepare_v2(connection, sql, -1, &handle, nil)
    guard code == SQLITE_OK else { throw DatabaseError(code, on: connection) }
    self.handle = handle
  }

  deinit { sqlite3_finalize(handle) }

  /// Runs the statement with one value per parameter.
  /// - Parameter body: called for each result row.
  /// - Throws: `DatabaseError`, or the error that `body` throws.
  func run(_ values: [BoundValue] = [], _ body: (Row) throws -> Void = { _ in }) throws {
    try scan(values) { row in
      try body(row)
      return true
    }
  }

  /// Like `run`, but stops as soon as `body` returns `false`.
  /// - Returns: whether `body` has accepted every row.
  @discardableResult
  func scan(_ values: [BoundValue], while body: (Row) throws -> Bool) throws -> Bool {
    // unsafe: SQLite keeps pointers into `scratch` until the bindings are cleared, which is before it goes away.
    try withUnsafeTemporaryAllocation(byteCount: Self.scratchBytes, alignment: 1) { scratch in
      defer {
        sqlite3_reset(handle)
        sqlite3_clear_bindings(handle)
      }
      var free = scratch[...]
      for (index, value) in values.enumerated() {
        try check(bind(value, at: Int32(index + 1), &free), expected: SQLITE_OK)
      }
      return try step(while: body)
    }
  }

  private func step(while body: (Row) throws -> Bool) throws -> Bool {
    var code = sqlite3_step(handle)
    while code == SQLITE_ROW {
      guard try body(Row(statement: handle)) else { return false }
      code = sqlite3_step(handle)
    }
    try check(code, expected: SQLITE_DONE)
    return true
  }

  private func check(_ code: Int32, expected: Int32) throws(DatabaseError) {
    if code != expected { throw DatabaseError(code, on: sqlite3_db_handle(handle)) }
  }

  private typealias Scratch = Slice<UnsafeMutableRawBufferPointer>

  private func bind(_ value: BoundValue, at index: Int32, _ free: inout Scratch) -> Int32 {
    switch value {
    case .text(var text?): text.withUTF8 { bind(UnsafeRawBufferPointer($0), asText: true, at: index, &free) }
    case .bytes(var text?): text.withUTF8 { bind(UnsafeRawBufferPointer($0), asText: false, at: index, &free) }
    case .blob(let bytes?): bytes.withUnsafeBytes { bind($0, asText: false, at: index, &free) }
    case .integer(let number?): sqlite3_bind_int64(handle, index, number)
    case .real(let number): sqlite3_bind_double(handle, index, number)
    // A parameter is NULL until it is bound.
    case .text(nil), .bytes(nil), .blob(nil), .integer(nil): SQLITE_OK
    }
  }

  private func bind(_ bytes: UnsafeRawBufferPointer, asText: Bool, at index: Int32, _ free: inout Scratch) -> Int32 {
    var start = bytes.baseAddress
    var destructor: sqlite3_destructor_type? = hero_sqlite_transient()
    // Includes an empty buffer, whose own address may be null, which would bind NULL.
    if bytes.count <= free.count {
      let copy = UnsafeMutableRawBufferPointer(rebasing: free)
      copy.copyMemory(from: bytes)
      free = free.dropFirst(bytes.count)
      // No destructor is SQLITE_STATIC.
      (start, destructor) = (UnsafeRawPointer(copy.baseAddress), nil)
    }
    guard asText else { return sqlite3_bind_blob64(handle, index, start, UInt64(bytes.count), destructor) }
    return sqlite3_bind_text(handle, index, start?.assumingMemoryBound(to: CChar.self), Int32(bytes.count), destructor)
  }
}

/// A statement's current result row, valid only in the closure that receives it.
struct Row: StoredRow {
  fileprivate let statement: OpaquePointer?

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
