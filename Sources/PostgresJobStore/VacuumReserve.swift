/// Sets 1 MiB aside for VACUUM, which must extend a table's visibility map before the space of deleted rows is reusable.
///
/// The reserve is a materialized view, so dumps contain no data for it. The store works without it, for example with a
/// role that may not create one.
final class VacuumReserve {
  /// The tables that grow with jobs.
  static let tables = ["hero_pieces", "hero_file_chunks", "hero_jobs", "hero_log"]
  static let release = "DROP MATERIALIZED VIEW IF EXISTS hero_reserve"
  private static let interval = Duration.seconds(600)

  /// Returns a query whose rows take that many bytes. They are too short to be compressed.
  static func filler(bytes: Int) -> String { "SELECT repeat('x', 1900) FROM generate_series(1, \(bytes / 2048))" }

  private let context: StoreContext
  private let pool: ConnectionPool
  private var nextRefill = ContinuousClock.now
  /// Whether the disk has been full since the last refill.
  private(set) var wasFull = false
  private var hasDeletions = false

  init(_ context: StoreContext, pool: ConnectionPool) {
    self.context = context
    self.pool = pool
  }

  func noteFullDisk() { (wasFull, nextRefill) = (true, ContinuousClock.now + Self.interval) }
  func noteDeletion() { hasDeletions = wasFull }

  /// Vacuums after deletions from a full disk, and otherwise restores the reserve.
  func maintainPeriodically() async {
    await context.loop.repeating(every: .seconds(1), first: .zero) { await maintain() }
  }

  private func maintain() async {
    guard !pool.isClosed, pool.schema.isWritable else { return }
    if hasDeletions {
      hasDeletions = false
      await run([Self.release] + Self.tables.map { "VACUUM (SKIP_LOCKED) \($0)" })
    } else if nextRefill <= .now {
      (wasFull, nextRefill) = (false, ContinuousClock.now + Self.interval)
      await run(["CREATE MATERIALIZED VIEW IF NOT EXISTS hero_reserve AS \(Self.filler(bytes: 1 << 20))"])
    }
  }

  /// Uses a reader's connection, so that no commit waits.
  private func run(_ statements: [String]) async {
    for sql in statements {
      _ = try? await pool.read([Statement(sql: sql)], within: SessionSettings.readTimeout)
    }
  }
}
