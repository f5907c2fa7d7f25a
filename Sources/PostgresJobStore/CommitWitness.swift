import EventLoop
import JobModel
import Logging

/// A committed row of `hero_log`. After a loss its number may be used again, but not with the same time.
struct LogMark: Hashable {
  let node: String
  let number: Int64
  let milliseconds: Int64

  /// Reads the columns `node`, `seq` and `at`.
  init(_ row: QueryResult.Row) { (node, number, milliseconds) = (row.text(0)!, row.int(1)!, row.time(2)!) }
}

/// Notices that the database has lost commits: a row of the event log is gone, and retention has not deleted it.
///
/// It knows this node's last row exactly. It polls those of the peers, which may fail together with the server.
/// Leases are no evidence, because their renewals do not wait for a standby.
final class CommitWitness {
  private static let interval = Duration.seconds(3)
  private static let reportingTime = Duration.seconds(86_400)

  private let context: StoreContext
  private let pool: ConnectionPool
  private var lastOwn: LogMark?
  /// The rows that the next check looks for.
  private var expected: Set<LogMark> = []
  private var loss: (period: ClosedRange<Timestamp>, reportedUntil: ContinuousClock.Instant)?
  /// When to check again; `nil` during a check.
  private var due: ContinuousClock.Instant? = .now

  init(_ context: StoreContext, pool: ConnectionPool) { (self.context, self.pool) = (context, pool) }

  func noteCommit(_ mark: LogMark) {
    lastOwn = mark
    pool.usedNumbers.event = max(pool.usedNumbers.event, mark.number)
  }

  /// Call it before the first commit on a new connection, which may lead to another server.
  func expectLastCommit() { if let mark = lastOwn.take() { expected.insert(mark) } }

  /// Returns the period that covers the losses of the last day, and begins another check if one is due.
  func lostPeriod() -> ClosedRange<Timestamp>? {
    if let time = due, time <= .now, !pool.isClosed {
      due = nil
      context.spawnBackground {
        do throws(JobStoreError) { try await self.check() } catch {
          // The rows stay expected. A failure that lasts becomes a problem, unless an outage explains it.
          self.context.loop.taskFailures.noteRetry(to: "check the database for lost commits", "\(error)")
        }
        self.due = .now + Self.interval
      }
    }
    if let end = loss?.reportedUntil, end <= .now { loss = nil }
    return loss?.period
  }

  func check() async throws(JobStoreError) {
    // Without the writer, a read may reach a server that is no longer the primary.
    guard let writer = pool.writer.connection else { return }
    expectLastCommit()
    let marks = Array(expected)
    let results = try await pool.read([Self.earliestMissing(among: marks), Self.logEnds])
    guard pool.writer.connection === writer else { return }
    if let missing = results[0].first?.time(0) { try await noteLoss(ofCommitAt: missing) }
    let ends = results[1].rows.map(LogMark.init)
    expected = expected.subtracting(marks).union(ends)
    pool.usedNumbers.event = ends.map(\.number).reduce(pool.usedNumbers.event, max)
  }

  private func noteLoss(ofCommitAt missing: Int64) async throws(JobStoreError) {
    let lastKept = Statement(
      sql: """
        SELECT max((SELECT at FROM hero_log WHERE node = n.name AND at < $1 ORDER BY seq DESC LIMIT 1)), now()
        FROM hero_nodes AS n
        """, parameters: [.time(missing)])
    let row = try await pool.read([lastKept])[0].first
    // Nothing shows how old a database without events is.
    let start = Timestamp(milliseconds: row?.time(0) ?? 0)
    let end = Timestamp(milliseconds: max(missing, row?.time(1) ?? missing))
    loss = (min(start, loss?.period.lowerBound ?? start)...end, .now + Self.reportingTime)
    context.logger.error("the database has lost commits", metadata: ["after": "\(start)", "before": "\(end)"])
  }

  private static func earliestMissing(among marks: [LogMark]) -> Statement {
    Statement(
      sql: """
        SELECT min(x.at) FROM unnest($1::text[], $2::bigint[], $3::timestamptz[]) AS x(node, seq, at)
        WHERE x.seq > coalesce((SELECT seq FROM hero_log_pruned WHERE node = x.node), 0)
          AND x.at IS DISTINCT FROM (
            SELECT date_trunc('milliseconds', l.at) FROM hero_log AS l WHERE l.node = x.node AND l.seq = x.seq)
        """,
      parameters: [.texts(marks.map(\.node)), .ints(marks.map(\.number)), .times(marks.map(\.milliseconds))])
  }

  private static var logEnds: Statement {
    Statement(
      sql: """
        SELECT l.node, l.seq, l.at FROM hero_nodes AS n,
          LATERAL (SELECT node, seq, at FROM hero_log WHERE node = n.name ORDER BY seq DESC LIMIT 1) AS l
        """)
  }
}
