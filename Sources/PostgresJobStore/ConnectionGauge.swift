/// How many of the server's connections all its clients use.
package struct ConnectionUsage: Sendable {
  package let used: Int
  /// Without those that are reserved for privileged roles.
  package let available: Int

  package static let remedy: String =
    "raise PostgreSQL's max_connections, or close other clients; each node needs two connections, and more under load"

  var isHigh: Bool { used * 10 >= available * 9 }
}

/// Samples the server's connections.
final class ConnectionGauge {
  /// Unlike `pg_stat_activity`, these views show every role the same.
  private static let sql: String = """
    SELECT (SELECT sum(numbackends) FROM pg_stat_database)::bigint, current_setting('max_connections')::bigint
      - current_setting('superuser_reserved_connections')::bigint
      - coalesce(current_setting('reserved_connections', true)::bigint, 0)
    """

  private let context: StoreContext
  private let pool: ConnectionPool
  private var samples: (previous: ConnectionUsage?, latest: ConnectionUsage?)
  /// When to sample again; `nil` during a sample.
  private var due: ContinuousClock.Instant? = .now

  init(_ context: StoreContext, pool: ConnectionPool) {
    self.context = context
    self.pool = pool
  }

  /// Returns the latest sample if the last two were high, and begins another if it is old.
  func shortage() -> ConnectionUsage? {
    if let time = due, time <= .now, !pool.isClosed {
      due = nil
      context.spawnBackground { await self.sample() }
    }
    return samples.previous?.isHigh == true && samples.latest?.isHigh == true ? samples.latest : nil
  }

  private func sample() async {
    let row = try? await pool.read([Statement(name: "connections", sql: Self.sql)])[0].first
    let usage = row.map { ConnectionUsage(used: Int($0.int(0) ?? 0), available: Int($0.int(1)!)) }
    samples = (samples.latest, usage)
    due = .now + .seconds(10)
  }
}
