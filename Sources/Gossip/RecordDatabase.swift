/// A database that holds the records of all nodes.
package protocol RecordDatabase: Sendable {
  /// Writes records and returns all changes since `position`, in one transaction.
  /// - Parameters:
  ///   - records: at most one per subject. Each is written only if its subject has not changed since `position`.
  ///   - expired: deleted if they are still the stored versions.
  ///   - position: from the previous call; `nil` reads everything and writes nothing.
  func exchange(
    _ records: [Record], deleting expired: [Record], since position: RecordChanges.Position?
  ) async throws -> RecordChanges
}

/// The records that have changed in a `RecordDatabase`.
package struct RecordChanges: Sendable {
  /// How far a node has read the changes.
  package struct Position: Hashable, Sendable {
    /// The identity of the database.
    package let store: String
    /// Changes with each failover, after which revisions may repeat.
    package let server: Int
    package let revision: Int64

    package init(store: String, server: Int, revision: Int64) {
      (self.store, self.server, self.revision) = (store, server, revision)
    }
  }

  package let records: [Record]
  package let position: Position
  /// Whether these are all records: at the first read, and whenever the database may have lost changes.
  package let isComplete: Bool

  package init(records: [Record], position: Position, isComplete: Bool) {
    (self.records, self.position, self.isComplete) = (records, position, isComplete)
  }
}
