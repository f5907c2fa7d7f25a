/// Identifies the server behind a connection, so that reads and writes go to the same one.
///
/// After a failover the old primary may still serve stale reads, such as "no such job" for a job that the new primary
/// acknowledged. Addresses are unreliable (one server has several, a proxy has one for many), and a standby shares its
/// primary's system identifier. So the server's start time, in microseconds, serves as its identity.
struct DatabaseServer: Sendable {
  /// Host and port that libpq chose from the connection string, for logs.
  let name: String
  /// The start time in microseconds since 2000; `nil` if the database does not report it. CockroachDB does not, and
  /// needs no such identity, because all its nodes serve the same data.
  let started: Int64?
  /// The process ID of the connection's backend; `nil` if the database does not report it.
  let session: Int64?
  /// Whether it took no writes when the connection was made: a standby, or a primary that was set to refuse them.
  let isReadOnly: Bool

  /// Whether the two are certainly not the same server.
  func differs(from other: DatabaseServer?) -> Bool {
    guard let started, let other = other?.started else { return false }
    return started != other
  }

  /// Queries the server's identity on a new connection.
  static func ask(_ connection: PostgresConnection) async throws(PostgresError) -> DatabaseServer {
    let name = connection.hostAndPort
    let query = Statement(
      sql: """
        SELECT pg_postmaster_start_time(), current_setting('transaction_read_only') = 'on', pg_backend_pid()::bigint
        """)
    switch await connection.run([query], within: .seconds(5)) {
    case .success(let results):
      let row = results[0].first
      return DatabaseServer(
        name: name, started: row?.int(0), session: row?.int(2), isReadOnly: row?.bool(1) ?? false)
    // A function is missing, unsupported or not permitted.
    case .failure(.refused(let state, _))
    where state.hasPrefix(SQLState.syntaxOrAccessErrorClass) || state == SQLState.featureNotSupported:
      return DatabaseServer(name: name, started: nil, session: nil, isReadOnly: false)
    case .failure(let error): throw error
    }
  }
}
