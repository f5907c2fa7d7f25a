import EventLoop
import JobModel
import JobStoreSupport
import Logging

/// Deletes finished jobs and logged events oldest first, in small batches so that no commit waits long. SQLite reuses
/// the freed pages. Belongs to one actor on the loop.
final class RetentionSweeper {
  /// Returns those of the jobs that unfinished work needs.
  typealias NeedCheck = (_ ids: [JobID]) async throws -> [JobID]

  private static let batchSize = 200
  /// How many jobs share one `NeedCheck`.
  private static let roundSize = 10_000
  /// The bounds of `passInterval`.
  private static let passIntervals = 1000...100_000

  private let policy: Retention
  private let connections: Connections
  private let records: RecordTable
  private let finished: RowCounter<FinishedJobs>
  private let clock: RetentionClock
  private let logger: Logger

  private(set) var isRunning = false
  /// Whether a part of the latest pass has failed.
  private(set) var hasFailed = false
  /// Whether another pass is needed. A request that arrives during a pass may be too late for that pass.
  private var isDue = false
  /// The number of jobs that have finished since the last pass began.
  private var finishedSincePass = 0
  /// After how many finished jobs a pass is due. It grows with the cost of the pass's `NeedCheck`s, each of which reads
  /// the whole backlog.
  private var passInterval = RetentionSweeper.passIntervals.lowerBound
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

  var isDueByCount: Bool { finishedSincePass >= passInterval }

  /// Requests a pass, and returns whether the caller must call `run`. Passes never overlap.
  func request() -> Bool {
    isDue = true
    guard !connections.isClosed, !isRunning else { return false }
    isRunning = true
    return true
  }

  /// Runs passes until no other is due.
  func run(sparing needed: NeedCheck) async {
    while isDue, !connections.isClosed {
      isDue = false
      finishedSincePass = 0
      await clock.save()
      let before = expiredJobs
      hasFailed = false
      await attempt("delete old jobs") { try await deleteExpired(sparing: needed) }
      if hasFailed { passInterval = Self.passIntervals.upperBound }
      await attempt("delete old events") { try await truncateLog() }
      let count = expiredJobs - before
      if count > 0 { logger.info("deleted finished jobs under the retention policy", metadata: ["jobs": "\(count)"]) }
    }
    isRunning = false
    connections.progress.resumeAll()
  }

  private func attempt(_ purpose: String, _ work: () async throws -> Void) async {
    do {
      try await work()
      connections.loop.taskFailures.noteSuccess(to: purpose)
    } catch {
      hasFailed = true
      guard !(error is CancellationError), !connections.isClosed else { return }
      connections.loop.taskFailures.noteFailure(to: purpose, error.storeReason, isRetention: true)
      logger.warning("cannot \(purpose)", metadata: ["reason": "\(error.storeReason)"])
    }
  }

  /// Spared jobs stay in addition to the count limit, so that they do not displace the newest results.
  private func deleteExpired(sparing needed: NeedCheck) async throws {
    var (spared, checking) = (0, Duration.zero)
    passInterval = Self.passIntervals.lowerBound
    while !connections.isClosed {
      let count = (try? await finished.value()).map { $0.count - $0.unused } ?? 0
      guard !connections.isClosed else { return }
      let excess = max(0, count - spared - policy.maximumJobs)
      let cutoff = policy.days > 0 ? clock.read().time - Int64(policy.days * 86_400_000) : Int64.min
      let expired = try await connections.reading { [spared] in
        try Self.expired(excess: excess, before: cutoff, skipping: spared, in: $0)
      }
      if expired.isEmpty { return }
      let start = ContinuousClock.now
      let kept = Set(try await needed(expired.map(\.id)))
      // The next pass checks the spared jobs again, and a large array fills several rounds.
      checking = (spared == 0 ? .zero : checking) + start.duration(to: .now)
      let affordable = Int(checking / .microseconds(200))
      passInterval = min(max(affordable, Self.passIntervals.lowerBound), Self.passIntervals.upperBound)
      let unneeded = kept.isEmpty ? expired : expired.filter { !kept.contains($0.id) }
      var deleted = 0
      for first in stride(from: 0, to: unneeded.count, by: Self.batchSize) where !connections.isClosed {
        deleted += try await delete(Array(unneeded[first...].prefix(Self.batchSize)))
      }
      spared += kept.count
      if deleted + kept.count == 0 || expired.count < Self.roundSize { return }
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

  /// Returns up to `roundSize` finished jobs after the oldest `spared`: the next `excess` ones, by which their number
  /// exceeds the limit, and any that ended before `cutoff`, a `StoreClock` time.
  private static func expired(excess: Int, before cutoff: Int64, skipping spared: Int, in database: Database) throws
    -> [FinishedJob]
  {
    func oldest(_ count: Int, before end: Int64, skipping offset: Int) throws -> [FinishedJob] {
      try finishedJobs(
        "AND ended < ? ORDER BY ended, completed_at, seq LIMIT ? OFFSET ?",
        [.integer(end), .integer(Int64(count)), .integer(Int64(offset))], in: database)
    }
    let surplus = try oldest(min(excess, roundSize), before: .max, skipping: spared)
    return try surplus + oldest(roundSize - surplus.count, before: cutoff, skipping: spared + surplus.count)
  }

  private static func finishedJobs(_ clauses: String, _ values: [BoundValue], in database: Database) throws
    -> [FinishedJob]
  {
    // The final statuses are numbered from 3 (`JobStatus.number`).
    let sql = "SELECT seq, id, ended, runner, status, \(JobColumns.isUnused) FROM jobs WHERE status >= 3 \(clauses)"
    return try database.fetch(sql, values) {
      FinishedJob(
        seq: $0.int(0)!, id: JobID(trusted: $0.text(1)!), runner: RunnerName(trusted: $0.text(3)!),
        status: JobStatus(number: $0.int(4)!), ended: $0.int(2)!, isUnused: $0.int(5) == 1)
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
  private func truncateLog() async throws {
    let limit = Int64(clamping: policy.events)
    while !connections.isClosed {
      let hasMore = try await connections.writing { database in
        try database.transaction(for: .deletion) {
          try database.run(
            "DELETE FROM log WHERE seq <= (SELECT max(seq) FROM log) - ? AND seq < (SELECT min(seq) FROM log) + 5000",
            [.integer(limit)])
          return database.changedRows == 5000
        }
      }
      guard hasMore else { return }
    }
  }
}
