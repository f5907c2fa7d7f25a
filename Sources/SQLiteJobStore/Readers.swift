import DequeModule

/// Queues reads so that at most `count` run at a time. Each running read occupies a connection and a thread of libuv's
/// thread pool, which commits need too.
struct Readers {
  /// The maximum number of concurrent reads, and so of reader connections, which `DatabasePool` opens on demand.
  static let count = 2
  private var waiting: Deque<@Sendable () -> Void> = []
  private var runningReads = 0

  mutating func add(_ read: @escaping @Sendable () -> Void) { waiting.append(read) }

  /// Returns the next read to run, or `nil` if none waits or all connections are busy.
  mutating func begin() -> (@Sendable () -> Void)? {
    guard runningReads < Self.count, let read = waiting.popFirst() else { return nil }
    runningReads += 1
    return read
  }

  mutating func end() { runningReads -= 1 }
}
