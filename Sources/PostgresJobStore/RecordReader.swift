import JobModel
import JobStoreSupport

/// Looks up jobs by ID. Concurrent lookups share one statement.
final class RecordReader {
  private let pool: ConnectionPool
  private var lookups: Gatherer<JobID, JobID, JobRecord?>!
  /// The number of records looked up.
  private(set) var count = 0

  init(_ context: StoreContext, pool: ConnectionPool) {
    self.pool = pool
    lookups = Gatherer(context, maximumBatches: pool.readers.count, capacity: ConnectionPool.readsPerRequest) {
      [unowned self] (ids) async throws(BatchFailure) in try await read(ids)
    }
  }

  func waitUntilIdle() async { await lookups.waitUntilIdle() }

  /// The record as it is committed, `nil` when there is none.
  func find(_ id: JobID) async throws(JobStoreError) -> JobRecord? {
    guard !pool.isClosed else { throw .closed }
    return try await lookups.submit(id, key: id)
  }

  private func read(_ ids: [JobID]) async throws(BatchFailure) -> [JobRecord?] {
    defer { count += ids.count }
    let query = Statement(
      name: "record", sql: "SELECT \(JobColumns.all) FROM hero_jobs AS j WHERE j.id = ANY($1)",
      parameters: [.names(ids)])
    let records = try await pool.request([query])[0].rows.map(JobColumns.record)
    let found = Dictionary(records.map { ($0.job.id, $0) }, uniquingKeysWith: { $1 })
    return ids.map { found[$0] }
  }
}
