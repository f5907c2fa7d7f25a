import EventLoop
import JobModel
import JobStoreSupport

/// Resumes the calls that wait for jobs to end.
///
/// A local step wakes its waiters on commit, and another node's step wakes them through NOTIFY. A periodic poll covers
/// lost notifications and databases without NOTIFY.
final class EndWatcher {
  private let context: StoreContext
  private let pool: ConnectionPool
  private let records: RecordReader
  private let ends: JobEnds
  /// Whether the initial read for some waiter failed and must be repeated after reconnecting.
  private(set) var needsRecheck = false

  init(_ context: StoreContext, pool: ConnectionPool, records: RecordReader) {
    self.context = context
    self.pool = pool
    self.records = records
    ends = JobEnds(on: context.loop)
  }

  /// The number of waiting calls.
  var count: Int { ends.count }

  func resolve(_ id: JobID, _ end: JobEnds.End) { ends.resolve(id, end) }

  func close() { ends.close() }

  /// Repeats the reads that failed while there was no connection.
  func connected() {
    guard needsRecheck else { return }
    needsRecheck = false
    context.spawn { await self.checkAll() }
  }

  /// Handles a report that these jobs have ended or, with `hasUnlistedEnds`, that any job may have.
  func notified(of ended: [JobID], hasUnlistedEnds: Bool) {
    let waited = ended.filter { ends.count(of: $0) > 0 }
    if hasUnlistedEnds {
      context.spawn { await self.checkAll() }
    } else if !waited.isEmpty {
      context.spawn { await self.check(waited) }
    }
  }

  func pollPeriodically() async {
    await context.loop.repeating(every: context.options.pollInterval) { await checkAll() }
  }

  /// Waits until a job has ended, and returns its final record.
  func finished(_ id: JobID) async throws(JobStoreError) -> JobRecord {
    if pool.isClosed { throw .closed }
    return try await ends.wait(for: id) { end in
      context.spawn { await self.resolveIfEnded(end, of: id) }
    }
  }

  /// Resolves a new wait at once if the job has already ended or does not exist.
  private func resolveIfEnded(_ end: Promise<JobEnds.End>, of id: JobID) async {
    do throws(JobStoreError) {
      if let found = JobEnds.end(id, found: try await records.find(id)) { end.resolve(found) }
    } catch {
      // Keep waiting during an outage; the store checks again when it reconnects.
      needsRecheck = true
    }
  }

  /// Wakes the waiters of any of these jobs that have ended or been deleted.
  func check(_ ids: [JobID]) async {
    // Concurrent lookups share one statement.
    let lookups = ids.filter { ends.count(of: $0) > 0 }.map { id in context.spawn { await self.check(id) } }
    for lookup in lookups { await lookup.value }
  }

  private func check(_ id: JobID) async {
    do throws(JobStoreError) {
      if let end = JobEnds.end(id, found: try await records.find(id)) { ends.resolve(id, end) }
    } catch {
      // Keep waiting during an outage.
    }
  }

  /// Checks all awaited jobs against the database, in batches.
  func checkAll() async {
    let ids = Array(ends.jobs)
    for start in stride(from: 0, to: ids.count, by: 1000) {
      let part = ids[start...].prefix(1000)
      // The statuses are created, queued and running (`JobStatus.number`).
      let query = Statement(
        name: "unfinished", sql: "SELECT id FROM hero_jobs AS j WHERE id = ANY($1) AND \(SQL.status) IN (0, 1, 2)",
        parameters: [.names(part)])
      guard let rows = try? await pool.read([query])[0].rows else { return }
      let unfinished = Set(rows.map { JobID(trusted: $0.text(0)!) })
      await check(part.filter { !unfinished.contains($0) })
    }
  }
}
