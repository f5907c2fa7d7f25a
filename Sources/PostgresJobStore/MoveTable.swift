import EventLoop
import JobModel

/// The table `hero_moves`, in which the nodes agree on a move from SQLite. It has a row for each attempt, of which at
/// most one is committed.
///
/// The first attempt creates it. It is no part of the schema, since a node that uses the database never needs it.
package actor MoveTable {
  package struct Row: Sendable {
    package let id: Int64
    package let state: [UInt8]
    fileprivate let revision: Int64
  }

  private nonisolated let loop: EventLoop
  package nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let options: PostgresJobStore.Options
  private var connection: PostgresConnection?

  /// Connects at the first call, and again after a failure. Make one call at a time, and `close` it.
  package init(url: String, node: NodeName, on loop: EventLoop) {
    options = PostgresJobStore.Options(url: url, node: node, instance: "")
    self.loop = loop
  }

  package func close() { connection.take()?.close() }

  /// Checks, without writing, that a store can be created in the database and that none is there.
  /// - Returns: a text that differs between servers, databases and schemas.
  package func inspect() async throws(JobStoreError) -> String {
    let tables = ["hero_jobs", "hero_runners", "hero_records", "hero_nodes", "hero_moves"]
    let results = try await run([
      Statement(
        sql: """
          SELECT concat_ws(' ', extract(epoch FROM pg_postmaster_start_time()), current_database(), current_schema()),
            current_setting('server_encoding'), COALESCE(has_schema_privilege(current_schema(), 'CREATE'), false)
          """),
      Statement(
        sql: "SELECT name FROM unnest($1::text[]) AS name WHERE to_regclass(name) IS NOT NULL",
        parameters: [.texts(tables)]),
    ])
    guard let row = results[0].first, let identity = row.text(0), let encoding = row.text(1), let connection else {
      throw .database(nil)
    }
    guard encoding == "UTF8" || encoding == "SQL_ASCII" else {
      throw .unavailable("the database encoding must be UTF8, got \(encoding)")
    }
    guard row.bool(2) == true else {
      throw .unavailable("the role may not create tables; make it the owner of the database")
    }
    do throws(PostgresError) {
      try await Pooler.requireSessionMode(behind: connection) { () async throws(PostgresError) in
        try await options.connect(on: loop)
      }
    } catch {
      throw .database(error)
    }
    for table in results[1].rows.compactMap({ $0.text(0) }) {
      let condition = ["hero_nodes": "NOT is_over", "hero_moves": "is_committed"][table] ?? "true"
      guard try await run([Statement(sql: "SELECT 1 FROM \(table) WHERE \(condition) LIMIT 1")])[0].first == nil else {
        throw .unavailable("the database is not empty: \(table) has rows")
      }
    }
    return identity
  }

  /// Adds the row of a new attempt.
  package func insert(_ id: Int64, state: [UInt8]) async throws(JobStoreError) {
    // `is_committed` is true or null, so that its constraint admits one committed row.
    let create = """
      CREATE TABLE IF NOT EXISTS hero_moves (
        id BIGINT PRIMARY KEY, revision BIGINT NOT NULL, is_committed BOOLEAN UNIQUE, state BYTEA NOT NULL)
      """
    let insert = Statement(
      sql: "INSERT INTO hero_moves VALUES ($1, 0, NULL, $2)", parameters: [.int(id), .data(state)])
    _ = try await run([Statement(sql: create), insert])
  }

  /// Returns the row of an attempt or, for `nil`, the committed one.
  package func row(_ id: Int64?) async throws(JobStoreError) -> Row? {
    // Polling for a table that is missing would fill the server's log with errors.
    let exists = Statement(sql: "SELECT to_regclass('hero_moves') IS NOT NULL")
    guard try await run([exists])[0].first?.bool(0) == true else { return nil }
    let query = Statement(
      sql: "SELECT id, state, revision FROM hero_moves WHERE id = $1 OR ($1 IS NULL AND is_committed)",
      parameters: [.int(id)])
    guard let row = try await run([query])[0].first, let id = row.int(0), let state = row.data(1),
      let revision = row.int(2)
    else { return nil }
    return Row(id: id, state: state, revision: revision)
  }

  /// - Returns: `false` if the row has changed since it was read.
  package func replace(_ row: Row, state: [UInt8], isCommitted: Bool) async throws(JobStoreError) -> Bool {
    let update = Statement(
      sql: """
        UPDATE hero_moves SET revision = revision + 1, state = $3, is_committed = NULLIF($4, false)
        WHERE id = $1 AND revision = $2
        """, parameters: [.int(row.id), .int(row.revision), .data(state), .bool(isCommitted)])
    return try await run([update])[0].affected == 1
  }

  private func run(_ statements: [Statement]) async throws(JobStoreError) -> [QueryResult] {
    do throws(PostgresError) {
      return try await connected().run(statements, within: .seconds(10)).get()
    } catch {
      close()
      throw .database(error)
    }
  }

  private func connected() async throws(PostgresError) -> PostgresConnection {
    if let connection { return connection }
    let opened = try await options.connect(on: loop)
    await SessionSettings.migration.apply(to: opened)
    connection = opened
    return opened
  }
}
