import DequeModule

/// Limits concurrent reads to the number of reader connections. More would only block threads of the pool.
struct Readers {
  /// The number of reader connections.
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
