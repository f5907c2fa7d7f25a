import EventLoop
import JobModel
import JobStoreSupport
import Synchronization

/// A row count that is queried once and then updated with each commit.
protocol RowCount: Sendable {
  /// Creates a count of zero.
  init()
  init(in database: Database) throws
  /// Adds a count that began at zero and has been updated since, so that its numbers may be negative.
  mutating func add(_ changes: Self)
}

/// Keeps a `RowCount` up to date from the time it is first needed. Make all calls on the loop.
final class RowCounter<Rows: RowCount>: Sendable {
  private struct State {
    /// The count; while `isCounting`, only the changes since the snapshot that is being counted.
    var rows: Rows?
    var isCounting = false
    /// Grows with each `invalidate`, which also voids a count in progress.
    var generation = 0
  }

  private let connections: Connections
  private let state = Mutex(State())
  private let countEnded: Waiters

  init(_ connections: Connections) {
    self.connections = connections
    countEnded = Waiters(on: connections.loop)
  }

  /// Accounts for a committed change.
  func update(_ change: (inout Rows) -> Void) { state.withLock { if $0.rows != nil { change(&$0.rows!) } } }

  /// Discards the count after writes that bypassed `update`.
  func invalidate() {
    state.withLock {
      $0.rows = nil
      $0.generation += 1
    }
  }

  /// Returns the count, querying it first if necessary. Commits go on meanwhile.
  func value() async throws(JobStoreError) -> Rows {
    while !connections.isClosed {
      await countEnded.wait(while: { state.withLock { $0.isCounting } })
      if let rows = state.withLock({ $0.rows }) { return rows }
      try await count()
    }
    throw .closed
  }

  private func count() async throws(JobStoreError) {
    let generation = state.withLock {
      $0.isCounting = true
      return $0.generation
    }
    var counted: Rows?
    defer {
      state.withLock {
        if let changes = $0.rows, $0.generation == generation { counted?.add(changes) } else { counted = nil }
        ($0.rows, $0.isCounting) = (counted, false)
      }
      countEnded.resumeAll()
    }
    counted = try await connections.reading { [self] reader in
      // The first read of a transaction fixes its snapshot. With the writer locked, that falls between two commits, and
      // the loop learns of it between their results. So each change is either in the snapshot or passed to `update`
      // afterwards, never both.
      try connections.pool.write { _ in
        try reader.run("SELECT 1 FROM meta LIMIT 1")
        connections.loop.execute { self.state.withLock { $0.rows = Rows() } }
      }
      return try Rows(in: reader)
    }
  }
}
