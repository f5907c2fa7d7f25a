import GRDB
import JobStoreSupport
import Supervisor

/// A row count that is queried once and then updated with each commit.
protocol RowCount: Sendable {
  init(in database: Database) throws
  /// Accounts for an inserted, updated or deleted row.
  mutating func replace(_ before: JobRecord?, by after: JobRecord?)
}

/// The number of finished jobs, in total and by runner.
struct FinishedJobs: RowCount {
  private(set) var count = 0
  private(set) var byRunner: [RunnerName: EndedJobs] = [:]

  /// Counts them, from an index.
  init(in database: Database) throws {
    let rows = try Row.fetchCursor(
      database, sql: "SELECT runner, status, count(*) AS count FROM jobs WHERE status >= 3 GROUP BY runner, status")
    while let row = try rows.next() {
      add(row["count"], RunnerName(trusted: row["runner"]), JobStatus(number: row["status"]))
    }
  }

  mutating func replace(_ before: JobRecord?, by after: JobRecord?) {
    if let before, before.status.isFinal { add(-1, before.job.runner, before.status) }
    if let after, after.status.isFinal { add(1, after.job.runner, after.status) }
  }

  mutating func remove(_ job: FinishedJob) { add(-1, job.runner, job.status) }

  private mutating func add(_ change: Int, _ runner: RunnerName, _ status: JobStatus) {
    count += change
    byRunner[runner, default: EndedJobs()].add(status, change)
    if byRunner[runner] == EndedJobs() { byRunner[runner] = nil }
  }
}

/// A row that retention deletes.
struct FinishedJob: Sendable {
  let seq: Int64
  let id: JobID
  let runner: RunnerName
  let status: JobStatus
  /// When it ended, by the store's clock.
  let ended: Int64
}

extension SQLiteJobStore {
  public func endedJobs(of runners: [RunnerName]) async throws(JobStoreError) -> [RunnerName: EndedJobs] {
    let finished = try await counted(finished) { $0.finished = $1 }
    var found: [RunnerName: EndedJobs] = [:]
    for runner in runners { found[runner] = finished.byRunner[runner] }
    return found
  }

  /// Returns `known`, or counts the rows if it is `nil`.
  /// - Parameter keep: caches the new count; see `count`.
  func counted<Rows: RowCount>(
    _ known: Rows?, _ keep: @escaping @Sendable (isolated SQLiteJobStore, Rows?) -> Void
  ) async throws(JobStoreError) -> Rows {
    guard !isClosed else { throw .closed }
    if let known { return known }
    uses += 1
    defer { uses -= 1 }
    guard let rows = await count(keep) else { throw .unavailable("jobs cannot be counted") }
    return rows
  }
}
