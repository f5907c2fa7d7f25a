import EventLoop
import Logging

/// Makes sure that no node is running before a migration that would lock it out.
///
/// A killed node leaves its lease behind, so a lease alone proves nothing. This watches the leases until one is renewed
/// or all have run out.
struct OlderNodes {
  private struct Row {
    let session: Int64
    let name: String
    /// A value that changes with each renewal.
    let mark: String
    /// For how much longer, at most, the node may run jobs without a renewal.
    let remaining: Duration
  }

  /// The longest lease that can be configured.
  private static let longestLease = Duration.seconds(600)

  let connection: PostgresConnection
  let options: PostgresJobStore.Options
  let logger: Logger

  /// Waits until all leases have run out and deletes them, so that their jobs are recovered immediately. Returns early
  /// if another node migrates the schema.
  /// - Parameter version: the database's schema version, at least 1.
  /// - Throws: `notConnected`, naming the nodes that hold a lease, if one is renewed.
  func requireStopped(atVersion version: Int) async throws(PostgresError) {
    var seen: [Int64: (mark: String, end: ContinuousClock.Instant)] = [:]
    while true {
      let asked = ContinuousClock.now
      let rows = try await read(version)
      if rows.isEmpty { return }
      let held = rows.filter { $0.remaining > .zero }
      let names = held.map(\.name).sorted().joined(separator: ", ")
      if held.contains(where: { $0.mark != (seen[$0.session]?.mark ?? $0.mark) }) {
        throw .notConnected(
          "migrating the schema from version \(version) to \(Schema.migrations.count) would lock out older nodes that "
            + "still hold a lease (\(names)); stop them, then try again")
      }
      if seen.isEmpty, !held.isEmpty {
        logger.warning(
          "waiting for the leases of older nodes to expire before migrating", metadata: ["nodes": "\(names)"])
        options.onWait("waits for the leases of older nodes to expire (\(names)), to migrate the database")
      }
      for row in held where seen[row.session] == nil { seen[row.session] = (row.mark, .now + row.remaining) }
      if held.allSatisfy({ seen[$0.session]!.end <= asked }), try await delete(rows, version) { return }
      guard (try? await connection.loop.sleep(for: .milliseconds(100))) != nil else {
        throw .notConnected("the migration was cancelled")
      }
    }
  }

  /// Version 1 stores when a lease expires, and later versions its length.
  private static func columns(_ version: Int) -> (mark: String, seconds: String) {
    version == 1
      ? ("lease_until::text", "extract(epoch FROM lease_until - now())::float8")
      : ("beat::text", "CASE WHEN is_over THEN 0 ELSE length END")
  }

  /// Reads the leases, except that of this node's previous run; none if the version has changed.
  private func read(_ version: Int) async throws(PostgresError) -> [Row] {
    let (mark, seconds) = Self.columns(version)
    let query = Statement(
      sql: """
        SELECT session, name, \(mark), \(seconds) FROM hero_nodes
        WHERE instance <> $1 AND (SELECT version FROM hero_schema WHERE id = 1) = $2
        """, parameters: [.text(options.instance), .int(Int64(version))])
    guard let result = try await run(query) else { return [] }
    return result.rows.map { row in
      let remaining = Duration.seconds(row.double(3)!)
      // An impossible expiry means that the database's clock was set back.
      return Row(
        session: row.int(0)!, name: row.text(1)!, mark: row.text(2)!,
        remaining: remaining > Self.longestLease ? options.lease : remaining)
    }
  }

  /// Deletes the leases that are unchanged, and returns whether all were.
  private func delete(_ rows: [Row], _ version: Int) async throws(PostgresError) -> Bool {
    let statement = Statement(
      sql: """
        DELETE FROM hero_nodes
        WHERE (session, \(Self.columns(version).mark)) IN (SELECT * FROM unnest($1::bigint[], $2::text[]))
        """, parameters: [.ints(rows.map { $0.session }), .texts(rows.map { $0.mark })])
    return try await run(statement)?.affected == rows.count
  }

  /// - Returns: `nil` if another node's migration has dropped a column.
  private func run(_ statement: Statement) async throws(PostgresError) -> QueryResult? {
    switch await connection.run([statement]) {
    case .success(let results): return results[0]
    case .failure(let error) where error.isMissingTableOrColumn: return nil
    case .failure(let error): throw error
    }
  }
}
