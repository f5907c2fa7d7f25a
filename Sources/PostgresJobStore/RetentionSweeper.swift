import EventLoop
import JobModel
import Logging

/// Deletes expired jobs and events periodically, in small batches. Every node does so.
///
/// In SQL, `status` is a `JobStatus.number`: 3, 4 and 5 are completed, failed and timeout.
final class RetentionSweeper {
  var onDeletion: () -> Void = {}
  /// Returns those of the jobs that unfinished work needs.
  var needed: (_ ids: [JobID]) async throws -> [JobID] = { $0 }

  private let context: StoreContext
  private let pool: ConnectionPool
  /// The number of jobs that this process has deleted.
  private(set) var expiredJobs = 0

  init(_ context: StoreContext, pool: ConnectionPool) {
    self.context = context
    self.pool = pool
  }

  private static var batchSize: Int { 500 }
  /// How many jobs share one call of `needed`.
  private static var roundSize: Int { 10_000 }

  func sweepPeriodically() async {
    // Add jitter, so that nodes that start together do not all scan at once.
    let interval = context.options.retention.interval
    await context.loop.repeating(every: interval, first: interval * Double.random(in: 0.05...0.15)) { await sweep() }
  }

  /// Deletes finished jobs that are too old, by the database's clock, or too many.
  func sweep() async {
    guard pool.schema.isWritable, !pool.isClosed else { return }
    let before = expiredJobs
    do {
      if context.options.retention.days > 0 {
        let seconds = context.options.retention.days * 86_400
        try await delete(before: "now() - $1 * INTERVAL '1 second'", .double(seconds))
      }
      // Find when the oldest job within the count limit ended. All jobs of one transaction have the same time, so a
      // few more than the limit may stay.
      let last = Statement(
        sql: """
          SELECT completed_at FROM hero_jobs WHERE status IN (3, 4, 5) ORDER BY completed_at DESC
          LIMIT 1 OFFSET $1
          """, parameters: [.int(Int64(clamping: context.options.retention.maximumJobs - 1))])
      if let time = try await pool.read([last], within: .seconds(120))[0].first?.time(0) {
        try await delete(before: "$1::timestamptz", .time(time))
      }
    } catch {
      if !Task.isCancelled, !pool.isClosed {
        context.logger.warning("cannot delete old jobs", metadata: ["reason": "\(error)"])
      }
    }
    await truncateLog()
    let count = expiredJobs - before
    if count > 0 {
      onDeletion()
      context.logger.info("deleted finished jobs under the retention policy", metadata: ["jobs": "\(count)"])
    }
  }

  /// Deletes the jobs that ended before an instant, in batches, except those that unfinished work needs.
  /// - Parameter instant: an SQL expression in which `$1` is `parameter`.
  private func delete(before instant: String, _ parameter: Parameter) async throws {
    let oldest = """
      SELECT id FROM hero_jobs WHERE status IN (3, 4, 5) AND completed_at < \(instant) ORDER BY completed_at
      LIMIT \(Self.roundSize) OFFSET $2
      """
    // A job may have been retried since it was selected.
    let deletion = """
      DELETE FROM hero_jobs WHERE id IN (
        SELECT id FROM hero_jobs AS j WHERE id = ANY($2) AND \(SQL.status) >= 3 AND completed_at < \(instant)
        FOR UPDATE SKIP LOCKED)
      """
    var spared = 0
    while !Task.isCancelled {
      let query = Statement(sql: oldest, parameters: [parameter, .int(Int64(spared))])
      let ids = try await pool.read([query], within: .seconds(120))[0].rows.map { JobID(trusted: $0.text(0)!) }
      if ids.isEmpty { return }
      let kept = Set(try await needed(ids))
      let (unneeded, before) = (kept.isEmpty ? ids : ids.filter { !kept.contains($0) }, expiredJobs)
      for first in stride(from: 0, to: unneeded.count, by: Self.batchSize) {
        let batch = Parameter.texts(unneeded[first...].prefix(Self.batchSize).map(\.rawValue))
        guard !Task.isCancelled, let connection = pool.writer.connection else { return }
        let results = try await connection.run([Statement(sql: deletion, parameters: [parameter, batch])]).get()
        expiredJobs += results[0].affected
      }
      spared += kept.count
      // If nothing was deleted, another node is at work on the same jobs.
      if ids.count < Self.roundSize || (expiredJobs == before && kept.isEmpty) { return }
    }
  }

  /// Like `deleteFinished`, and counts the jobs as expired.
  func expire(_ ids: [JobID]) async throws(JobStoreError) -> Int {
    let count = try await deleteFinished(ids)
    expiredJobs += count
    return count
  }

  /// Deletes those of the jobs that are finished, and returns their number. It logs no event, and so needs no space.
  func deleteFinished(_ ids: [JobID]) async throws(JobStoreError) -> Int {
    let sql = """
      DELETE FROM hero_jobs WHERE id IN (
        SELECT id FROM hero_jobs AS j WHERE id = ANY($1) AND \(SQL.status) >= 3 FOR UPDATE SKIP LOCKED)
      """
    return try await run(deletion: Statement(sql: sql, parameters: [.texts(ids.map(\.rawValue))]))
  }

  /// Runs a statement even while other writes are stalled, and returns the number of deleted rows.
  func run(deletion: Statement) async throws(JobStoreError) -> Int {
    guard pool.schema.isWritable else { throw pool.schemaMismatch }
    guard let connection = pool.writer.connection else { throw .database(pool.writer.outage) }
    switch await connection.run([deletion]) {
    case .success(let results):
      if results[0].affected > 0 { onDeletion() }
      return results[0].affected
    case .failure(let error): throw .database(error)
    }
  }

  /// Deletes this node's events beyond the count limit, and other nodes' events beyond the age limit.
  private func truncateLog() async {
    guard let connection = pool.writer.connection else { return }
    let (node, retention) = (Parameter.text(context.options.node.rawValue), context.options.retention)
    _ = await connection.run([
      Self.deleteEvents(
        where: "node = $1 AND seq <= (SELECT seq FROM hero_log WHERE node = $1 ORDER BY seq DESC LIMIT 1 OFFSET $2)",
        [node, .int(Int64(clamping: retention.events))]),
      Self.deleteEvents(
        where: "node <> $1 AND $2 > 0 AND at < now() - $2 * INTERVAL '1 second'",
        [node, .double(retention.days * 86_400)]),
      // The webhook checkpoints of former nodes go with their logs.
      Statement(
        sql: """
          DELETE FROM hero_webhooks AS w WHERE NOT EXISTS (SELECT 1 FROM hero_log WHERE node = w.node)
            AND NOT EXISTS (SELECT 1 FROM hero_nodes WHERE name = w.node)
          """),
    ])
  }

  /// Returns a statement that deletes events and records how far each log is pruned. All logs draw positions from one
  /// sequence, so a gap alone does not show that events were deleted.
  private static func deleteEvents(where condition: String, _ parameters: [Parameter]) -> Statement {
    Statement(
      sql: """
        WITH deleted AS (DELETE FROM hero_log WHERE \(condition) RETURNING node, seq)
        INSERT INTO hero_log_pruned SELECT node, max(seq) FROM deleted GROUP BY node ORDER BY node
        ON CONFLICT (node) DO UPDATE SET seq = GREATEST(hero_log_pruned.seq, excluded.seq)
        """, parameters: parameters)
  }
}
