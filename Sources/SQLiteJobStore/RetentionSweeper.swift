import EventLoop
import JobModel
import JobStoreSupport
import Logging

/// Deletes finished jobs and logged events oldest first, in small batches so that no commit waits long. SQLite reuses
/// the freed pages. Belongs to one actor on the loop.
final class RetentionSweeper {
  private static let batchSize = 200

  private let policy: Retention
  private let connections: Connections
  private let records: RecordTable
  private let finished: RowCounter<FinishedJobs>
  private let clock: RetentionClock
  private let logger: Logger

  private(set) var isRunning = false
  /// Whether another pass is needed. A request that arrives during a pass may be too late for that pass.
  private var isDue = false
  /// The number of jobs that have finished since the last pass began.
  private(set) var finishedSincePass = 0
  /// The number of jobs deleted since the store was opened.
  private(set) var expiredJobs = 0

  init(
    _ policy: Retention, _ connections: Connections, records: RecordTable, finished: RowCounter<FinishedJobs>,
    clock: RetentionClock, logger: Logger
  ) {
    self.policy = policy
    self.connections = connections
    self.records = records
    self.finished = finished
    self.clock = clock
    self.logger = logger
  }

  func noteFinishedJob() { finishedSincePass += 1 }

  /// Requests a pass, and returns whether the caller must call `run`. Passes never overlap.
  func request() -> Bool {
    isDue = true
    guard !connections.isClosed, !isRunning else { return false }
    isRunning = true
    return true
  }

  /// Runs passes until no other is due.
  func run() async {
    while isDue, !connections.isClosed {
      isDue = false
      finishedSincePass = 0
      await clock.save()
      let before = expiredJobs
      while await deleteBatch() {}
      await truncateLog()
      let count = expiredJobs - before
      if count > 0 { logger.info("deleted finished jobs under the retention policy", metadata: ["jobs": "\(count)"]) }
    }
    isRunning = false
    connections.progress.resumeAll()
  }

  /// Deletes one batch of expired jobs, and returns whether more may remain.
  private func deleteBatch() async -> Bool {
    let count = (try? await finished.value().count) ?? 0
    guard !connections.isClosed else { return false }
    let excess = max(0, count - policy.maximumJobs)
    let cutoff = policy.days > 0 ? clock.read().time - Int64(policy.days * 86_400_000) : Int64.min
    do {
      let expired = try await connections.reading { try Self.expired(excess: excess, before: cutoff, in: $0) }
      return try await delete(expired) > 0 && expired.count == Self.batchSize
    } catch {
      logger.warning("cannot delete old jobs", metadata: ["reason": "\(error.storeReason)"])
      return false
    }
  }

  /// Deletes those of the jobs that are finished, and returns their number.
  func expire(_ ids: [JobID]) async throws -> Int {
    let jobs = try await connections.reading { database in
      try ids.flatMap { try Self.finishedJobs("AND id = ?", [.text($0.rawValue)], in: database) }
    }
    return try await delete(jobs)
  }

  private func delete(_ expired: [FinishedJob]) async throws -> Int {
    // Skip jobs with a pending step, read or lock. Lock the others, so that a request to retry one of them waits for
    // the deletion instead of updating a row that is gone.
    let locked = expired.filter { records.lockIfIdle($0.id) }
    defer { for job in locked { records.unlock(job.id) } }
    if locked.isEmpty { return 0 }
    let deleted = try await connections.writing { try Self.delete(locked, from: $0) }
    expiredJobs += deleted.count
    for job in deleted {
      finished.update { $0.remove(job) }
      records.evict(job.id)
    }
    return deleted.count
  }

  /// Returns up to `batchSize` finished jobs to delete: the oldest `excess` ones, by which their number exceeds the
  /// limit, and any that ended before `cutoff`, a `StoreClock` time.
  private static func expired(excess: Int, before cutoff: Int64, in database: Database) throws -> [FinishedJob] {
    let jobs = try finishedJobs("ORDER BY ended, completed_at, seq LIMIT \(batchSize)", [], in: database)
    return jobs.enumerated().filter { $0.offset < excess || $0.element.ended < cutoff }.map(\.element)
  }

  private static func finishedJobs(_ clauses: String, _ values: [BoundValue], in database: Database) throws
    -> [FinishedJob]
  {
    // The final statuses are numbered from 3 (`JobStatus.number`).
    let sql = "SELECT seq, id, ended, runner, status FROM jobs WHERE status >= 3 \(clauses)"
    return try database.fetch(sql, values) {
      FinishedJob(
        seq: $0.int(0)!, id: JobID(trusted: $0.text(1)!), runner: RunnerName(trusted: $0.text(3)!),
        status: JobStatus(number: $0.int(4)!), ended: $0.int(2)!)
    }
  }

  /// Deletes jobs that are still finished, and returns these.
  private static func delete(_ expired: [FinishedJob], from database: Database) throws -> [FinishedJob] {
    // A job may have been deleted and recreated since it was selected.
    let condition = "seq = ? AND id = ? AND status >= 3 AND ended = ?"
    let delete = try database.statement("DELETE FROM jobs WHERE \(condition)")
    return try database.transaction(for: .deletion) {
      try expired.filter { job in
        let values: [BoundValue] = [.integer(job.seq), .text(job.id.rawValue), .integer(job.ended)]
        try PieceRows.delete(ofJobWhere: condition, values, in: database)
        try delete.run(values)
        return database.changedRows > 0
      }
    }
  }

  /// Deletes the oldest events beyond the count limit, a few thousand at a time.
  private func truncateLog() async {
    let limit = Int64(clamping: policy.events)
    while !connections.isClosed {
      let hasMore = try? await connections.writing { database in
        try database.transaction(for: .deletion) {
          try database.run(
            "DELETE FROM log WHERE seq <= (SELECT max(seq) FROM log) - ? AND seq < (SELECT min(seq) FROM log) + 5000",
            [.integer(limit)])
          return database.changedRows == 5000
        }
      }
      guard hasMore == true else { return }
    }
  }
}
