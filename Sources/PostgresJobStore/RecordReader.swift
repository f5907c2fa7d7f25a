import EventLoop
import JobModel
import JobStoreSupport

/// Looks up jobs by ID. Lookups accumulate while a read is in flight, then share one statement.
final class RecordReader {
  private typealias Lookup = CheckedContinuation<Result<JobRecord?, JobStoreError>, Never>

  private let context: StoreContext
  private let pool: ConnectionPool
  private var pendingLookups: [JobID: [Lookup]] = [:]
  private var activeTasks = 0
  private let taskEnded: Waiters
  /// The number of records looked up.
  private(set) var count = 0

  init(_ context: StoreContext, pool: ConnectionPool) {
    self.context = context
    self.pool = pool
    taskEnded = Waiters(on: context.loop)
  }

  func waitUntilIdle() async { await taskEnded.wait(while: { activeTasks > 0 }) }

  /// The record as it is committed, `nil` when there is none.
  func find(_ id: JobID) async throws(JobStoreError) -> JobRecord? {
    try await withCheckedContinuation { (continuation: Lookup) in
      if pool.isClosed { return continuation.resume(returning: .failure(.closed)) }
      pendingLookups[id, default: []].append(continuation)
      readSoon()
    }.get()
  }

  private func readSoon() {
    guard activeTasks < pool.readers.count, !pendingLookups.isEmpty else { return }
    activeTasks += 1
    context.spawn { await self.readAll() }
  }

  private static let batchSize = 256

  private func readAll() async {
    while !pendingLookups.isEmpty {
      // Limit the batch, because the records include their payloads.
      let ids = Array(pendingLookups.keys.prefix(Self.batchSize))
      var lookupsInFlight: [JobID: [Lookup]] = [:]
      for id in ids { lookupsInFlight[id] = pendingLookups.removeValue(forKey: id) }
      let query = Statement(
        name: "record", sql: "SELECT \(JobColumns.all) FROM hero_jobs AS j WHERE j.id = ANY($1)",
        parameters: [.names(ids)])
      let answer: Result<[JobID: JobRecord], JobStoreError>
      do throws(JobStoreError) {
        let rows = try await pool.read([query])[0].rows
        answer = .success(Dictionary(rows.map(JobColumns.record).map { ($0.job.id, $0) }, uniquingKeysWith: { $1 }))
      } catch {
        answer = .failure(error)
        // Fail the queued lookups too, which have also been waiting, unless another connection is responsive.
        if !pool.readers.contains(where: { $0.isAnswering(within: ConnectionPool.timeout / 2) }) {
          for waiters in pendingLookups.values { for waiter in waiters { waiter.resume(returning: .failure(error)) } }
          pendingLookups = [:]
        }
      }
      count += ids.count
      for (id, waiters) in lookupsInFlight {
        for waiter in waiters { waiter.resume(returning: answer.map { $0[id] }) }
      }
    }
    activeTasks -= 1
    taskEnded.resumeAll()
  }
}
