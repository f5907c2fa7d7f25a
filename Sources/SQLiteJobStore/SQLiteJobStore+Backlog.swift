import JobStoreSupport
import Supervisor

// Backlog queries for this node's queues. Their partial indexes hold only waiting jobs, so the cost does not depend on
// how many jobs have ended. `INDEXED BY` is needed because the planner would choose other indexes.

/// The number of waiting jobs, by runner.
struct WaitingJobs: RowCount {
  private(set) var byRunner: [RunnerName: Int] = [:]

  /// Counts the waiting jobs from their partial index.
  init(in database: Database) throws {
    try database.run("SELECT runner, count(*) \(SQLiteJobStore.waiting) GROUP BY runner") {
      byRunner[RunnerName(trusted: $0.text(0)!)] = Int($0.int(1)!)
    }
  }

  mutating func replace(_ before: JobRecord?, by after: JobRecord?) {
    if let before, before.status == .queued { add(-1, before.job.runner) }
    if let after, after.status == .queued { add(1, after.job.runner) }
  }

  private mutating func add(_ change: Int, _ runner: RunnerName) {
    let count = byRunner[runner, default: 0] + change
    byRunner[runner] = count == 0 ? nil : count
  }
}

extension SQLiteJobStore {
  /// The FROM and WHERE clauses that select queued jobs (status 1).
  fileprivate static let waiting = "FROM jobs INDEXED BY jobs_waiting WHERE status = 1"

  public func waiting(of runner: RunnerName, limit: Int) async throws(JobStoreError) -> [JobID] {
    try await reading { database in
      let sql = "SELECT id \(Self.waiting) AND runner = ? ORDER BY queue_order LIMIT ?"
      return try database.fetch(sql, [.text(runner.rawValue), .integer(Int64(limit))]) { JobID(trusted: $0.text(0)!) }
    }
  }

  public func countWaiting() async throws(JobStoreError) -> [RunnerName: Int] {
    try await waitingJobs.value().byRunner
  }

  public func countWaiting(
    of runners: [RunnerName], before position: Int64, atMost limit: Int
  ) async throws(JobStoreError) -> Int {
    try await reading { database in
      let statement = try database.statement(
        "SELECT count(*) FROM (SELECT 1 \(Self.waiting) AND runner = ? AND queue_order < ? LIMIT ?)")
      var count = 0
      for runner in runners {
        let rest = Int64(limit - count)
        try statement.run([.text(runner.rawValue), .integer(position), .integer(rest)]) { count += Int($0.int(0)!) }
      }
      return count
    }
  }

  public func backlog(
    behind positions: [RunnerName: Int64], limit: Int
  ) async throws(JobStoreError) -> [RunnerName: BacklogPage] {
    try await reading { database in
      var pages: [RunnerName: BacklogPage] = [:]
      for (runner, position) in positions {
        pages[runner] = try Self.page(of: runner, behind: position, limit: limit, database)
      }
      return pages
    }
  }

  /// Reads the waiting jobs after `position`. Jobs with a `timing` all come with the first page, at position `.min`.
  private nonisolated static func page(
    of runner: RunnerName, behind position: Int64, limit: Int, _ database: Database
  ) throws -> BacklogPage {
    func read(_ indexAndFilter: String, _ values: [BoundValue] = []) throws -> [WaitingJob] {
      let columns = "id, runner, executor, queue_order, not_before, options, CAST(caller_id AS BLOB)"
      let sql = "SELECT \(columns) FROM jobs INDEXED BY \(indexAndFilter)"
      return try database.fetch(sql, [.text(runner.rawValue)] + values) { WaitingJob($0) }
    }
    let isFirstPage = position == .min
    let withOptions = isFirstPage ? try read("jobs_with_options WHERE \(Schema.waitsWithOptions) AND runner = ?") : []
    // Delayed jobs are skipped in SQL, or a queue that has only those would page through all of them a second time.
    let wherePosition = "jobs_waiting WHERE status = 1 AND not_before IS NULL AND runner = ? AND queue_order"
    var next = try read(
      "\(wherePosition) > ? ORDER BY queue_order LIMIT ?", [.integer(position), .integer(Int64(limit))])
    let last = next.count == limit ? next.last?.position : nil
    if let last {
      // A transferred job may share its position with a local one, so include all jobs at the last position.
      next.removeAll { $0.position == last }
      next += try read("\(wherePosition) = ?", [.integer(last)])
    }
    return BacklogPage(
      jobs: withOptions.filter { $0.timing.value != nil } + next.filter { $0.timing.value == nil }, end: last)
  }
}
