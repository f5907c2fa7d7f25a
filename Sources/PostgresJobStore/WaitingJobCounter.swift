import EventLoop
import JobModel

/// Counts the waiting jobs of runners whose backlog is not all in memory.
///
/// Counting takes linear time, so a large count is reused for a while, and a caller waits only briefly for a new one.
final class WaitingJobCounter {
  private let context: StoreContext
  private let pool: ConnectionPool
  /// The latest count for each group of runners.
  private var known: [[RunnerName]: (count: Int, expiry: ContinuousClock.Instant)] = [:]
  private var counting: Set<[RunnerName]> = []
  private let counted: Waiters

  init(_ context: StoreContext, pool: ConnectionPool) {
    self.context = context
    self.pool = pool
    counted = Waiters(on: context.loop)
  }

  /// How long a caller waits for a new count before it gets the previous one.
  private static var patience: Duration { .seconds(1) }
  /// How long an expired count is kept for such callers.
  private static var staleLimit: Duration { .seconds(600) }

  /// - Throws: `unavailable` if there is neither a new count in time nor a previous one.
  func count(of runners: [RunnerName]) async throws(JobStoreError) -> Int {
    if let known = known[runners], known.expiry > .now { return known.count }
    if counting.insert(runners).inserted { context.spawn { await self.refresh(runners) } }
    await counted.waitUnlessCancelled(while: { counting.contains(runners) }, atMost: Self.patience)
    guard let known = known[runners] else { throw .unavailable("the waiting jobs are not counted yet") }
    return known.count
  }

  private func refresh(_ runners: [RunnerName]) async {
    let query = Statement(
      sql: "SELECT count(*) FROM hero_jobs WHERE runner = ANY($1) AND status = 1",
      parameters: [.names(runners)])
    let start = ContinuousClock.now
    let count = try? await pool.read([query], within: SessionSettings.readTimeout)[0].first?.int(0)
    let now = ContinuousClock.now
    known = known.filter { now - $0.value.expiry < Self.staleLimit }
    if let count {
      // Spend at most a tenth of one connection's time on counting.
      known[runners] = (
        Int(count), count < EndedCounts.minimumCached ? now : now + min((now - start) * 9, .seconds(60))
      )
    }
    counting.remove(runners)
    counted.resumeAll()
  }
}
