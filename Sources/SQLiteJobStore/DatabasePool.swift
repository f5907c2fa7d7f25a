import Synchronization

/// The connections to one file in WAL mode: one writer, and readers that are opened when needed. All calls block, so
/// make them off the loop.
final class DatabasePool: Sendable {
  /// How long the writer waits for the write lock, which others can hold although this is the node's only writer.
  ///
  /// A reader takes the lock briefly to reread the WAL index header if it catches the writer updating that header. An
  /// operator may also have the file open.
  private static let writerBusyTimeout = Duration.seconds(1)
  /// A reader waits only while another connection recovers or removes the WAL.
  private static let readerBusyTimeout = Duration.seconds(10)

  private let path: String
  private let writer: Mutex<Database>
  private let idleReaders = Mutex<[Database]>([])
  /// Whether all reads share the transaction that `pinSnapshot` began.
  private let isPinned = Atomic(false)
  /// The statement that must run before the next write, if any.
  private let preamble = Mutex<String?>(nil)

  /// - Parameter isReadOnly: whether every write fails.
  init(path: String, isReadOnly: Bool = false) throws {
    self.path = path
    writer = Mutex(try Database(path: path, isReadOnly: isReadOnly, busyTimeout: Self.writerBusyTimeout))
  }

  /// Runs `body` with exclusive use of the writer, outside a transaction.
  func write<Value: Sendable>(_ body: (Database) throws -> Value) rethrows -> Value {
    try writer.withLock { database in
      preamble.withLock { if let sql = $0, (try? database.run(sql)) != nil { $0 = nil } }
      return try body(database)
    }
  }

  /// Runs a statement at the beginning of the next `write`, and of each later one until it has succeeded.
  func precedeNextWrite(with sql: String) { preamble.withLock { $0 = sql } }

  /// Begins a read transaction that lasts until `close`. Only for a read-only pool, whose writer is otherwise unused.
  func pinSnapshot() throws {
    // The first read of a transaction fixes its snapshot.
    try write { try $0.execute("BEGIN; SELECT 1 FROM meta LIMIT 1") }
    isPinned.store(true, ordering: .releasing)
  }

  /// Runs `body` on a reader, which sees one snapshot of the committed state throughout.
  func read<Value: Sendable>(_ body: (Database) throws -> Value) throws -> Value {
    if isPinned.load(ordering: .acquiring) { return try write(body) }
    let reader =
      try idleReaders.withLock { $0.popLast() }
      ?? Database(path: path, isReadOnly: true, busyTimeout: Self.readerBusyTimeout)
    defer { idleReaders.withLock { $0.append(reader) } }
    return try reader.transaction(isWriting: false) { try body(reader) }
  }

  /// Closes all connections. No read may be in progress or follow.
  func close() {
    // The last connection to close removes the WAL, but only if it can write.
    idleReaders.withLock { $0 = [] }
    writer.withLock { $0.close() }
  }
}
