import EventLoop
import Logging

/// Paces a migration whose tables are in use, for example by `pg_dump`.
///
/// While a statement waits for a table lock, the statements of all running nodes queue behind it. So a migration waits
/// only briefly, and lets them work between its attempts.
struct MigrationLocks {
  private static let shortWait = "300ms"
  /// Autovacuum yields only to a statement that has waited for `deadlock_timeout`, by default a second.
  private static let vacuumWait = "1300ms"

  /// The sessions that have held a lock on our tables since before the attempt. The server hides `xact_start` of other
  /// roles, and a prepared transaction has no `pid`.
  private static let holders = """
    SELECT DISTINCT l.pid::bigint, a.usename::text, a.application_name
    FROM pg_locks AS l JOIN pg_class AS c ON c.oid = l.relation LEFT JOIN pg_stat_activity AS a ON a.pid = l.pid
    WHERE l.granted AND l.database = (SELECT oid FROM pg_database WHERE datname = current_database())
      AND starts_with(c.relname, 'hero_') AND pg_table_is_visible(c.oid)
      AND COALESCE(a.xact_start < now() - interval '\(shortWait)', true)
    ORDER BY 1
    """

  private let connection: PostgresConnection
  private let logger: Logger
  private var wait = shortWait
  private var pause = RetryDelay(from: .milliseconds(500), upTo: .seconds(4))
  private var warningThrottle = LogThrottle(interval: .seconds(10))

  init(_ connection: PostgresConnection, logger: Logger) {
    self.connection = connection
    self.logger = logger
  }

  /// Limits the lock waits in the rest of a transaction.
  var limit: Statement { Statement(sql: "SET LOCAL lock_timeout = '\(wait)'") }

  /// Logs who holds the locks, and sleeps until the next attempt.
  /// - Parameter onWait: see `PostgresJobStore.Options.onWait`.
  mutating func backOff(onWait: (String) -> Void) async throws(PostgresError) {
    let rows = (try? await connection.run([Statement(sql: Self.holders)]).get()).map { Array($0[0].rows) } ?? []
    let isVacuum = !rows.isEmpty && rows.allSatisfy { $0.int(0) != nil && $0.text(1) == nil }
    wait = isVacuum && wait == Self.shortWait ? Self.vacuumWait : Self.shortWait
    if warningThrottle.admit() != nil {
      let names = rows.isEmpty ? "unknown" : rows.map(Self.name).joined(separator: "; ")
      logger.warning("the schema migration waits for another transaction to end", metadata: ["blocked_by": "\(names)"])
      onWait("waits for a transaction that blocks the migration of the database: \(names)")
    }
    guard (try? await connection.loop.sleep(for: pause.next())) != nil else {
      throw .notConnected("the migration was cancelled")
    }
  }

  private static func name(_ holder: QueryResult.Row) -> String {
    guard let pid = holder.int(0) else { return "a prepared transaction" }
    guard let user = holder.text(1) else { return "autovacuum (pid \(pid))" }
    let program = holder.text(2) ?? ""
    return "\(program.isEmpty ? "a session" : program) (pid \(pid), user \(user))"
  }
}
