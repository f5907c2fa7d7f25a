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
  private var hasFailed = false

  init(_ context: StoreContext, pool: ConnectionPool) {
    self.context = context
    self.pool = pool
  }

  private static var batchSize: Int { 500 }
  /// How many events, or pieces of output, one statement deletes.
  static var rowsPerStatement: Int { 5000 }
  /// How many jobs share one call of `needed`.
  private static var roundSize: Int { 10_000 }

  func sweepPeriodically() async {
    // Add jitter, so that nodes that start together do not all scan at once.
    let interval = context.options.retention.interval
    var pause: Duration { hasFailed ? min(interval, TaskFailures.longestRetryDelay) : interval }
    await context.loop.repeating(every: pause, first: interval * Double.random(in: 0.05...0.15)) { await sweep() }
  }

  /// Deletes finished jobs that are too old, by the database's clock, or too many.
  func sweep() async {
    guard pool.schema.isWritable, !pool.isClosed else { return }
    let before = expiredJobs
    hasFailed = false
    await attempt("delete old jobs") {
      if context.options.retention.days > 0 {
        let seconds = context.options.retention.days * 86_400
        try await delete(before: "now() - $1 * INTERVAL '1 second'", .double(seconds))
      }
      // Find when the oldest job within the count limit ended. All jobs of one transaction have the same time, so a
      // few more than the limit may stay.
      let oldest = SQL.withoutUnused {
        "SELECT completed_at FROM hero_jobs WHERE status IN (3, 4, 5) \($0) ORDER BY completed_at DESC LIMIT 1 OFFSET $1"
      }
      let last = Statement(
        sql: "SELECT \(oldest)", parameters: [.int(Int64(clamping: context.options.retention.maximumJobs - 1))])
      if let time = try await pool.read([last], within: .seconds(120))[0].first?.time(0) {
        try await delete(before: "$1::timestamptz", .time(time))
      }
    }
    await attempt("delete old events") { try await truncateLogs() }
    let count = expiredJobs - before
    if count > 0 {
      onDeletion()
      context.logger.info("deleted finished jobs under the retention policy", metadata: ["jobs": "\(count)"])
    }
  }

  private func attempt(_ purpose: String, _ work: () async throws -> Void) async {
    do {
      try await work()
      context.loop.taskFailures.noteSuccess(to: purpose)
    } catch {
      guard !Task.isCancelled, !pool.isClosed else { return }
      hasFailed = true
      context.loop.taskFailures.noteFailure(to: purpose, "\(error)", isRetention: true)
      context.logger.warning("cannot \(purpose)", metadata: ["reason": "\(error)"])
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
        for batch in try await divide(Array(unneeded[first...].prefix(Self.batchSize))) {
          guard !Task.isCancelled, let connection = pool.writer.connection else { return }
          let statement = Statement(sql: deletion, parameters: [parameter, .names(batch)])
          expiredJobs += try await connection.run([statement]).get()[0].affected
        }
      }
      spared += kept.count
      // If nothing was deleted, another node is at work on the same jobs.
      if ids.count < Self.roundSize || (expiredJobs == before && kept.isEmpty) { return }
    }
  }

  /// Divides jobs by the pieces of output that their deletion takes along. A job with a long log is deleted alone.
  private func divide(_ ids: [JobID]) async throws(JobStoreError) -> [[JobID]] {
    let query = Statement(
      sql: """
        SELECT x.id, (SELECT count(*) FROM (SELECT 1 FROM hero_pieces WHERE job = x.id LIMIT $2) AS p)
        FROM unnest($1::text[]) AS x(id)
        """, parameters: [.names(ids), .int(Int64(Self.rowsPerStatement))])
    var (batches, pieces) = ([[JobID]](), Self.rowsPerStatement)
    for row in try await pool.read([query], within: SessionSettings.readTimeout)[0].rows {
      if pieces >= Self.rowsPerStatement {
        batches.append([])
        pieces = 0
      }
      batches[batches.count - 1].append(row.name(0))
      pieces += Int(row.int(1)!)
    }
    return batches
  }

  /// Like `deleteFinished`, and counts the jobs as expired.
  func expire(_ ids: [JobID]) async throws(JobStoreError) -> Int {
    var count = 0
    for batch in try await divide(ids) {
      let deleted = try await deleteFinished(batch)
      expiredJobs += deleted
      count += deleted
    }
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
    let count = try await runOnWriter(deletion).affected
    if count > 0 { onDeletion() }
    return count
  }

  private func runOnWriter(_ statement: Statement) async throws(JobStoreError) -> QueryResult {
    guard pool.schema.isWritable else { throw pool.schemaMismatch }
    guard let connection = pool.writer.connection else { throw .database(pool.writer.outage) }
    return try await connection.run([statement]).mapError { JobStoreError.database($0) }.get()[0]
  }

  /// Deletes this node's events beyond the count limit, and other nodes' events beyond the age limit.
  private func truncateLogs() async throws(JobStoreError) {
    guard pool.writer.connection != nil else { return }
    let retention = context.options.retention
    let surplus = Statement(
      sql: """
        (SELECT node, seq FROM hero_log WHERE node = $1 ORDER BY seq DESC LIMIT 1 OFFSET $2)
        UNION ALL
        SELECT node, max(seq) FROM hero_log WHERE node <> $1 AND $3 > 0 AND at < now() - $3 * INTERVAL '1 second'
        GROUP BY node
        """,
      parameters: [
        .text(context.options.node.rawValue), .int(Int64(clamping: retention.events)), .double(retention.days * 86_400),
      ])
    for row in try await pool.read([surplus], within: .seconds(120))[0].rows {
      try await deleteEvents(of: .text(row.text(0)), upTo: row.int(1)!)
    }
    // The webhook checkpoints of former nodes go with their logs.
    let checkpoints = """
      DELETE FROM hero_webhooks AS w WHERE NOT EXISTS (SELECT 1 FROM hero_log WHERE node = w.node)
        AND NOT EXISTS (SELECT 1 FROM hero_nodes WHERE name = w.node)
      """
    _ = try await runOnWriter(Statement(sql: checkpoints))
  }

  /// Deletes the beginning of a node's log in batches, and records how far it is pruned. All logs draw positions from
  /// one sequence, so a gap alone does not show that events were deleted.
  private func deleteEvents(of node: Parameter, upTo last: Int64) async throws(JobStoreError) {
    let range = "node = $1 AND seq > $2 AND seq <= $3"
    let batchEnd = """
      SELECT max(seq) FROM (SELECT seq FROM hero_log WHERE \(range) ORDER BY seq LIMIT \(Self.rowsPerStatement)) AS batch
      """
    let deletion = """
      WITH deleted AS (DELETE FROM hero_log WHERE \(range) RETURNING node, seq)
      INSERT INTO hero_log_pruned SELECT node, max(seq) FROM deleted GROUP BY node
      ON CONFLICT (node) DO UPDATE SET seq = GREATEST(hero_log_pruned.seq, excluded.seq)
      """
    var done = Int64.min
    while done < last, !Task.isCancelled {
      let query = Statement(sql: batchEnd, parameters: [node, .int(done), .int(last)])
      guard let end = try await pool.read([query], within: SessionSettings.readTimeout)[0].first?.int(0) else { return }
      _ = try await runOnWriter(Statement(sql: deletion, parameters: [node, .int(done), .int(end)]))
      done = end
    }
  }
}
