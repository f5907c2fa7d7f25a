import EventLoop
import JobStoreSupport
import Supervisor
import Synchronization

/// A row count that is queried once and then updated with each commit.
protocol RowCount: Sendable {
  init(in database: Database) throws
  /// Accounts for an inserted, updated or deleted row.
  mutating func replace(_ before: JobRecord?, by after: JobRecord?)
}

/// Keeps a `RowCount` up to date from the time it is first needed. Make all calls on the loop.
final class RowCounter<Rows: RowCount>: Sendable {
  private let connections: Connections
  private let rows = Mutex<Rows?>(nil)

  init(_ connections: Connections) { self.connections = connections }

  /// The count, or `nil` if the rows have not been counted.
  var current: Rows? { rows.withLock { $0 } }

  /// Accounts for a committed change.
  func update(_ change: (inout Rows) -> Void) { rows.withLock { if $0 != nil { change(&$0!) } } }

  /// Discards the count after writes that bypassed `update`.
  func invalidate() { rows.withLock { $0 = nil } }

  /// Returns the count, querying it first if necessary.
  func value() async throws(JobStoreError) -> Rows {
    guard !connections.isClosed else { throw .closed }
    if let current { return current }
    connections.beginUse()
    defer { connections.endUse() }
    guard let counted = await count() else { throw .unavailable("jobs cannot be counted") }
    return counted
  }

  /// Counts the rows and stores the count.
  ///
  /// The query runs on the writer connection, so it falls between two commits, and its result reaches the loop between
  /// theirs. The count thus includes all earlier commits and `update` adds the later ones: no row is counted twice.
  /// - Returns: the count, or `nil` if counting failed.
  @discardableResult
  func count() async -> Rows? {
    await withCheckedContinuation { continuation in
      connections.write { database in
        let counted = try? Rows(in: database)
        self.connections.loop.execute {
          self.rows.withLock { $0 = counted }
          continuation.resume(returning: counted)
        }
      }
    }
  }
}
