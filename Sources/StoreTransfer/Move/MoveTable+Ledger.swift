import Cluster
import EventLoop
import PostgresJobStore
import Supervisor

extension MoveTable {
  /// Runs `body` with a connection of its own.
  package static func using<Value>(
    _ url: String, as node: NodeName, on loop: EventLoop, _ body: (MoveTable) async throws(JobStoreError) -> Value
  ) async throws(JobStoreError) -> Value {
    let table = MoveTable(url: url, node: node, on: loop)
    let result = await Result.of { () async throws(JobStoreError) in try await body(table) }
    await table.close()
    return try result.get()
  }

  /// Reads the ledger of an attempt or, for `nil`, the committed one, and applies a change to it atomically.
  /// - Returns: the ledger afterwards; `nil` if the database has none.
  package nonisolated func ledger(
    of attempt: Int?, changing change: (inout MoveLedger) -> Void = { _ in }
  ) async throws(JobStoreError) -> MoveLedger? {
    while let row = try await row(attempt.map { Int64($0) }) {
      let stored: MoveLedger
      do throws(MalformedWire) { stored = try MoveLedger(wireBytes: row.state) } catch {
        throw .unavailable("cannot read the table hero_moves: \(error.reason)")
      }
      var ledger = stored
      change(&ledger)
      if ledger == stored { return ledger }
      if try await replace(row, state: ledger.wireBytes, isCommitted: ledger.decision == .committed) { return ledger }
    }
    return nil
  }
}
