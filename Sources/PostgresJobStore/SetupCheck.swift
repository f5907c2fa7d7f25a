import EventLoop

/// Finds out why a node could not use a database, without changing it.
package enum SetupCheck {
  private static let timeout = Duration.seconds(10)

  /// Tries the connection, the login and the role's privileges once.
  /// - Parameter isNewCluster: whether other nodes in the database would be a mistake.
  /// - Returns: `nil` if nothing is wrong.
  package static func run(_ options: PostgresJobStore.Options, isNewCluster: Bool, on loop: EventLoop) async
    -> PostgresJobStoreError?
  {
    let outcome = await loop.withTimeout(timeout) { () -> PostgresJobStoreError? in
      do throws(PostgresError) {
        let connection = try await options.connect(on: loop)
        defer { connection.close() }
        try await requireSuitable(connection) { () async throws(PostgresError) in try await options.connect(on: loop) }
        if let missing = await missingPrivilege(connection) { return missing }
        return isNewCluster ? await otherCluster(connection) : nil
      } catch {
        return PostgresJobStoreError(description: "\(error)", remedy: error.connectionRemedy)
      }
    }
    let silence = PostgresError.unanswered("the database did not respond within \(timeout.components.seconds) s")
    return outcome ?? PostgresJobStoreError(description: "\(silence)", remedy: silence.connectionRemedy)
  }

  /// Throws if the database has the wrong encoding, or is behind a pooler in the wrong mode.
  static func requireSuitable(
    _ connection: PostgresConnection, another: () async throws(PostgresError) -> PostgresConnection
  ) async throws(PostgresError) {
    let encoding = connection.parameter("server_encoding") ?? "UTF8"
    guard encoding == "UTF8" || encoding == "SQL_ASCII" else {
      throw .notConnected("the database encoding must be UTF8, got \(encoding) (CREATE DATABASE … ENCODING 'UTF8')")
    }
    try await Pooler.requireSessionMode(behind: connection, another: another)
  }

  private static let privileges = Statement(
    sql: """
      SELECT quote_ident(current_user), quote_ident(current_database()), quote_ident(current_schema()),
        current_setting('search_path'),
        (to_regclass('hero_schema') IS NOT NULL OR has_schema_privilege(current_schema(), 'CREATE'))::int::bigint,
        (SELECT min(quote_ident(pg_get_userbyid(c.relowner))) FROM pg_class AS c
          WHERE c.relkind = 'r' AND starts_with(c.relname, 'hero_') AND pg_table_is_visible(c.oid)
            AND NOT (SELECT bool_and(has_table_privilege(c.oid, p))
              FROM unnest(ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE']) AS p))
      """)

  /// Returns what keeps the role from creating the tables or, if they exist, from using them.
  static func missingPrivilege(_ connection: PostgresConnection) async -> PostgresJobStoreError? {
    // A server that only resembles PostgreSQL may lack these functions.
    guard let row = try? await connection.run([privileges], within: timeout).get()[0].first, let role = row.text(0)
    else { return nil }
    let instruction = "as the owner of the database \(row.text(1) ?? ""), run"
    guard let schema = row.text(2) else {
      let path = row.text(3) ?? ""
      let names = path.split(separator: ",").map { $0.drop { $0 == " " } }.filter { $0 != "\"$user\"" && $0 != "\"\"" }
      let wanted = names.first.map(String.init) ?? role
      return PostgresJobStoreError(
        description: "the role \(role) has access to no schema in its search_path (\(path))",
        remedy: "\(instruction) CREATE SCHEMA \(wanted) AUTHORIZATION \(role) or, if the schema exists, "
          + "GRANT USAGE, CREATE ON SCHEMA \(wanted) TO \(role)")
    }
    if let owner = row.text(5) {
      return PostgresJobStoreError(
        description: "the role \(role) may not use the hero_ tables, which belong to \(owner)",
        remedy: "connect as \(owner), or run GRANT \(owner) TO \(role)")
    }
    guard row.int(4) == 0 else { return nil }
    return PostgresJobStoreError(
      description: "the role \(role) may not create tables in the schema \(schema)",
      remedy: "\(instruction) GRANT CREATE ON SCHEMA \(schema) TO \(role)")
  }

  private static func otherCluster(_ connection: PostgresConnection) async -> PostgresJobStoreError? {
    let query = Statement(sql: "SELECT min(name) FROM hero_nodes WHERE NOT is_over")
    guard let name = try? await connection.run([query], within: timeout).get()[0].first?.text(0) else { return nil }
    return PostgresJobStoreError(
      description: "the node \(name) of another cluster uses this database, or did until it crashed",
      remedy: "give each cluster its own database or schema; to add a node to that cluster, use `cluster join`")
  }
}

extension PostgresError {
  /// What to do about a failure to connect; `nil` if the message says it. libpq gives no SQLSTATE for these, so this
  /// matches English messages.
  var connectionRemedy: String? {
    if isOutOfConnections { return ConnectionUsage.remedy }
    let unreachable = "check the host and the port, that the server runs, and that no firewall blocks it"
    let remedies: [(words: [String], remedy: String)] = [
      (["authentication failed", "no password supplied", "no such user"], "correct the user name or the password"),
      (["could not write", "No space left"], "the server's disk is probably full; free some space on it"),
      (["not permitted to log in"], "run ALTER ROLE … LOGIN"),
      (["permission denied for database"], "run GRANT CONNECT ON DATABASE … TO the role"),
      (["pg_hba.conf"], "allow this machine in the server's pg_hba.conf, or add sslmode=require"),
      (["ertificate"], "set sslrootcert to the server's CA, in a file that the node's user can read"),
      (["does not exist", "no such database"], "create the role and its database, or correct their names"),
      (["look up the host", "could not translate host name"], "correct the host name"),
      (["session is read-only"], "name the primary server, not only a standby"),
      (["refused", "timeout", "timed out", "unreachable", "No route", "No such file", "did not respond"], unreachable),
    ]
    return remedies.first { $0.words.contains(where: description.contains) }?.remedy
  }
}
