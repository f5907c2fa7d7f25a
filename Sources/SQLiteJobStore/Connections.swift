import EventLoop
import JobModel
import Synchronization

/// Runs work on the database's connections off the loop, and counts the uses that must end before the file is closed.
/// Make all calls on the loop.
final class Connections: Sendable {
  let loop: EventLoop
  let pool: DatabasePool
  /// Resumed when a commit, a retention pass or the last other use of the file ends.
  let progress: Waiters
  private let readers = Mutex(Readers())
  private let useCount = Atomic(0)
  private let closed = Atomic(false)

  init(_ pool: DatabasePool, on loop: EventLoop) {
    self.loop = loop
    self.pool = pool
    progress = Waiters(on: loop)
  }

  /// Whether the store is closing or closed, so that no new work may start.
  var isClosed: Bool { closed.load(ordering: .relaxed) }
  /// The number of operations in progress, such as reads, that `SQLiteJobStore.close` must wait for. Each is bracketed
  /// by `beginUse` and `endUse`. Commits and retention passes are tracked separately.
  var uses: Int { useCount.load(ordering: .relaxed) }

  func markClosed() { closed.store(true, ordering: .relaxed) }
  func beginUse() { useCount.add(1, ordering: .relaxed) }
  func endUse() { if useCount.subtract(1, ordering: .relaxed).newValue == 0 { progress.resumeAll() } }

  /// Reads on a reader connection, and answers on the loop.
  func read<Value: Sendable>(
    _ body: @escaping @Sendable (Database) throws -> Value,
    _ answer: @escaping @Sendable (Result<Value, JobStoreError>) -> Void
  ) {
    beginUse()
    let read: @Sendable () -> Void = { [self] in
      let result = Result { try pool.read(body) }.mapError { JobStoreError.unavailable($0.storeReason) }
      loop.execute { [self] in
        readers.withLock { $0.end() }
        startReads()
        answer(result)
        endUse()
      }
    }
    readers.withLock { $0.add(read) }
    startReads()
  }

  /// Like `read`, but waits for the result.
  func reading<Value: Sendable>(
    _ body: @escaping @Sendable (Database) throws -> Value
  ) async throws(JobStoreError) -> Value {
    guard !isClosed else { throw .closed }
    return try await withCheckedContinuation { continuation in read(body) { continuation.resume(returning: $0) } }.get()
  }

  private func startReads() {
    while let read = readers.withLock({ $0.begin() }) { onThreadPool(read) }
  }

  /// Runs work on libuv's thread pool. Its threads exist from startup, so the store keeps working even when the process
  /// limit is reached and no new thread can be created.
  private func onThreadPool(_ work: @escaping @Sendable () -> Void) {
    loop.submit {
      work()
      return {}
    }
  }

  /// Runs work with exclusive use of the writer connection. The order of concurrent calls is unspecified.
  func write(_ work: @escaping @Sendable (Database) -> Void) {
    onThreadPool { [pool] in pool.write(work) }
  }

  /// Like `write`, but waits for the result.
  func writing<Value: Sendable>(_ work: @escaping @Sendable (Database) throws -> Value) async throws -> Value {
    try await loop.blocking { [pool] in try pool.write(work) }
  }

  /// Takes a dummy job through its life and undoes that, then writes a page that has to reach the disk.
  private static let testWrite = """
    SAVEPOINT trial;
    INSERT INTO jobs (id, runner, executor, caller_id, context_id, payload, timeout, status, attempt, created_at,
      updated_at) VALUES ('', '', '', '', '', x'', 0, 1, 0, 0, 0);
    UPDATE jobs SET status = 2 WHERE id = '';
    DELETE FROM jobs WHERE id = '';
    INSERT INTO log (at, job, runner, caller_id, events) VALUES (0, '', '', '', '');
    ROLLBACK TO trial;
    INSERT OR REPLACE INTO meta VALUES ('probe', lower(hex(randomblob(2048))));
    """

  /// Tries a test write, and returns why it failed, or `nil` if it succeeded.
  func probe() async -> String? {
    do {
      try await writing { database in try database.transaction { try database.execute(Self.testWrite) } }
      return nil
    } catch {
      return error.storeReason
    }
  }
}
