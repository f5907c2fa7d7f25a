import EventLoop
import JobModel
import JobStoreSupport
import Logging

/// Why a store cannot be opened.
public struct PostgresJobStoreError: Error, CustomStringConvertible {
  public let description: String
  /// What to do, unless `description` says it.
  package var remedy: String?
}

extension PostgresJobStore {
  /// The schema version that this program writes.
  package static var schemaVersion: Int { Schema.migrations.count }

  /// Connects, brings the tables up to date, and is ready to read; `begin` makes it ready to write.
  /// - Throws: `PostgresJobStoreError`.
  public static func open(_ options: Options, loop: EventLoop, logger: Logger) async throws -> PostgresJobStore {
    let schema = try await Task(executorPreference: loop) {
      do { return try await prepare(options, on: loop, logger: logger) } catch let error as PostgresError {
        throw PostgresJobStoreError(description: "\(error)", remedy: error.state == nil ? error.connectionRemedy : nil)
      }
    }.value
    guard schema.isWritable || !options.requiresWritableSchema else {
      throw PostgresJobStoreError(
        description: SchemaMismatch.tooNew(found: schema.version, known: schemaVersion))
    }
    if schema.version > Schema.migrations.count {
      logger.warning(
        "the database's schema is newer than this node",
        metadata: [
          "schema": "\(schema.version)", "known": "\(Schema.migrations.count)", "writes": "\(schema.isWritable)",
        ])
    }
    let store = PostgresJobStore(options, schema: schema, loop: loop, logger: logger)
    await store.start()
    return store
  }

  /// Checks that this program could continue a session without delay. It changes nothing.
  /// - Returns: for how long that session's jobs outlive a renewal of its lease.
  package static func checkTakeover(of session: Int64, _ options: Options, on loop: EventLoop) async throws -> Duration
  {
    let (schema, seconds): (Schema.State?, Double?)
    do throws(PostgresError) {
      let connection = try await options.connect(on: loop)
      defer { connection.close() }
      let query = Statement(sql: "SELECT length FROM hero_nodes WHERE session = $1", parameters: [.int(session)])
      schema = try await Schema.read(connection)
      seconds = schema == nil ? nil : try await connection.run([query]).get()[0].first?.double(0)
    } catch {
      throw PostgresJobStoreError(description: "cannot open the store: \(error)")
    }
    guard let schema, let seconds else {
      throw PostgresJobStoreError(description: "store.postgres.url names another database than the running node's")
    }
    guard schema.version >= schemaVersion else {
      throw PostgresJobStoreError(
        description: SchemaMismatch.pendingMigration(found: schema.version, known: schemaVersion))
    }
    guard schema.isWritable else {
      throw PostgresJobStoreError(description: SchemaMismatch.tooNew(found: schema.version, known: schemaVersion))
    }
    let now = ContinuousClock.now
    return now.duration(to: Lease(length: .seconds(seconds)).end(sent: now))
  }

  /// Checks the database's encoding and pooler, then migrates the schema.
  private static func prepare(
    _ options: Options, on loop: EventLoop, logger: Logger
  ) async throws -> Schema.State {
    let connection = try await connect(options, on: loop, logger: logger)
    defer { connection.close() }
    await SessionSettings.migration.apply(to: connection)
    try await SetupCheck.requireSuitable(connection) { () async throws(PostgresError) in
      try await connect(options, on: loop, logger: logger)
    }
    if options.isReadOnly { return try await readableSchema(connection) }
    do {
      if let site = options.site {
        try await CloneCheck(connection: connection, options: options, site: site, logger: logger).run()
      }
      return try await Schema.migrate(
        connection, olderNodes: OlderNodes(connection: connection, options: options, logger: logger), logger: logger)
    } catch let error as PostgresError where error.isAboutPrivileges {
      // The failed statement may have left its transaction open.
      let fresh = try await options.connect(on: loop)
      defer { fresh.close() }
      throw PostgresJobStoreError(description: "\(error)", remedy: await SetupCheck.missingPrivilege(fresh)?.remedy)
    }
  }

  /// Returns the schema's state, or throws if the database cannot be read without a migration.
  private static func readableSchema(_ connection: PostgresConnection) async throws(PostgresError) -> Schema.State {
    guard let schema = try await Schema.read(connection), schema.version > 0 else {
      throw .notConnected("the database has no Hero Supervisor tables; check its name and search_path")
    }
    guard schema.version >= schemaVersion else {
      throw .notConnected(SchemaMismatch.tooOldToRead(found: schema.version, known: schemaVersion))
    }
    return schema
  }

  /// Opens a startup connection. Transient errors (server starting, failing over or out of connections) are retried for
  /// 10 seconds, or indefinitely with `waitsForDatabase`; permanent ones are thrown at once.
  private static func connect(
    _ options: Options, on loop: EventLoop, logger: Logger
  ) async throws(PostgresError) -> PostgresConnection {
    let patience = Duration.seconds(10)
    var deadline = ContinuousClock.now + patience
    var last: PostgresError?
    while true {
      do throws(PostgresError) {
        return try await options.connect(on: loop)
      } catch {
        // These match English messages only, so localized errors are always retried.
        // "ertificate" matches the word with or without a capital.
        let permanent = [
          "connection string", "does not exist", "authentication failed", "pg_hba.conf", "ertificate", "SSL",
          "no password supplied", "permission denied for", "not permitted to log in", "libpq",
          "unrecognized configuration parameter", "invalid value for parameter", "invalid command-line argument",
          "cannot be changed", "permission denied to set", "no such database", "no such user",
        ]
        if "\(error)".contains("unsupported startup parameter") {
          throw .notConnected(
            "\(error); the connection pooler does not pass it on, so remove it from the URL or PGOPTIONS and set it "
              + "for the role, as in ALTER ROLE hero SET search_path = hero")
        }
        guard !permanent.contains(where: "\(error)".contains) else { throw error }
        if ContinuousClock.now >= deadline {
          guard options.waitsForDatabase else { throw error }
          // Repeat the warning.
          (deadline, last) = (.now + patience, nil)
        }
        if last != error {
          logger.warning("waiting for the database", metadata: error.connectFailure)
          options.onWait("waits for its database: \(error)\(error.connectionRemedy.map { "; \($0)" } ?? "")")
        }
        last = error
        try? await loop.sleep(for: .milliseconds(200))
      }
    }
  }
}

extension PostgresJobStore.Options {
  /// Connection defaults that the URL may override. They detect an unresponsive server in seconds and skip standbys.
  static func defaults(node: NodeName) -> [(String, String)] {
    [
      ("connect_timeout", "5"), ("keepalives_idle", "5"), ("keepalives_interval", "2"), ("keepalives_count", "3"),
      ("tcp_user_timeout", "4000"), ("target_session_attrs", "read-write"), ("client_encoding", "UTF8"),
      ("application_name", "hero-supervisor \(node.rawValue)"),
    ]
  }

  /// Opens one connection with these options.
  func connect(on loop: EventLoop) async throws(PostgresError) -> PostgresConnection {
    try await PostgresConnection.open(
      freshURL ?? { url }, defaults: Self.defaults(node: node), addresses: addresses, on: loop)
  }
}
