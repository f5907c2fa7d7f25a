/// Caches the size of the store's tables, so that a status call never waits for the database.
final class TableSizes {
  /// The store's tables, as rows `c` of `pg_class`.
  static let tables = """
    pg_class AS c WHERE relkind = 'r' AND relname LIKE 'hero!_%' ESCAPE '!'
      AND relnamespace = (SELECT relnamespace FROM pg_class WHERE oid = 'hero_jobs'::regclass)
    """
  static var query: Statement { Statement(sql: "SELECT sum(pg_total_relation_size(c.oid))::bigint FROM \(tables)") }

  private let context: StoreContext
  private let pool: ConnectionPool
  private var bytes: Int?
  /// When to measure again; `nil` during a measurement.
  private var due: ContinuousClock.Instant? = .now
  /// The number of commits when the last measurement began; `nil` before the first.
  private var measuredCommits: UInt64?

  init(_ context: StoreContext, pool: ConnectionPool) {
    self.context = context
    self.pool = pool
  }

  /// Returns the last measurement, and begins another if it is old.
  /// - Parameter commits: counts this node's commits. While it has none, a measurement lasts a minute longer.
  func recent(commits: UInt64) -> Int? {
    let delay: Duration = commits == measuredCommits ? .seconds(60) : .zero
    guard let time = due, time + delay <= ContinuousClock.now, !pool.isClosed else { return bytes }
    measuredCommits = commits
    due = nil
    context.spawnBackground { await self.measure() }
    return bytes
  }

  private func measure() async {
    if let size = try? await pool.read([Self.query])[0].first?.int(0) { bytes = Int(size) }
    due = ContinuousClock.now + .seconds(bytes == nil ? 60 : 2)
  }
}
