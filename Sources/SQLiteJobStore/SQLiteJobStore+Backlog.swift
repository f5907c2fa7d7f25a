import JobModel
import JobStoreSupport

// Backlog queries for this node's queues. Their partial indexes hold only waiting jobs, so the cost does not depend on
// how many jobs have ended. `INDEXED BY` is needed because the planner would choose other indexes.

/// The number of waiting jobs, by runner.
struct WaitingJobs: RowCount {
  private(set) var byRunner: [RunnerName: Int] = [:]

  init() {}

  /// Counts the waiting jobs from their partial index.
  init(in database: Database) throws {
    try database.run("SELECT runner, count(*) \(SQLiteJobStore.waiting) GROUP BY runner") {
      byRunner[RunnerName(trusted: $0.text(0)!)] = Int($0.int(1)!)
    }
  }

  mutating func add(_ changes: WaitingJobs) { for (runner, change) in changes.byRunner { add(change, runner) } }

  /// Accounts for an inserted, updated or deleted row.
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
  static let waiting = "FROM jobs INDEXED BY jobs_waiting WHERE status = 1"
  /// A recursive table expression with the runners that have queued jobs, followed by one NULL. It takes one index seek
  /// for each (a loose index scan).
  static let backlogs = """
    backlogs (name) AS (
      SELECT min(runner) \(waiting)
      UNION ALL SELECT (SELECT min(runner) \(waiting) AND runner > name) FROM backlogs WHERE name NOT NULL)
    """

  public func runnersWithBacklog() async throws(JobStoreError) -> [RunnerName] {
    try await connections.reading { database in
      let sql = "WITH RECURSIVE \(Self.backlogs) SELECT name FROM backlogs WHERE name NOT NULL"
      return try database.fetch(sql) { RunnerName(trusted: $0.text(0)!) }
    }
  }

  public func waiting(of runner: RunnerName, limit: Int) async throws(JobStoreError) -> [JobID] {
    try await connections.reading { database in
      let sql = "SELECT id \(Self.waiting) AND runner = ? ORDER BY queue_order LIMIT ?"
      return try database.fetch(sql, [.text(runner.rawValue), .integer(Int64(limit))]) { JobID(trusted: $0.text(0)!) }
    }
  }

  package func nextToMove(of runner: RunnerName, limit: Int, except: Set<JobID>) async throws(JobStoreError) -> [JobID]
  {
    try await connections.reading { try BacklogReader(runner, in: $0).nextToMove(limit: limit, except: except) }
  }

  public func countWaiting() async throws(JobStoreError) -> [RunnerName: Int] {
    try await waitingJobs.value().byRunner
  }

  public func countWaiting(
    of runners: [RunnerName], before position: Int64, priority: Int, atMost limit: Int
  ) async throws(JobStoreError) -> Int {
    try await connections.reading { database in
      try runners.reduce(0) { count, runner in
        try count
          + BacklogReader(runner, in: database).count(before: position, priority: priority, atMost: limit - count)
      }
    }
  }

  public func blockedJobs(
    of runner: RunnerName, _ query: BlockedJobQuery, limit: Int
  ) async throws(JobStoreError) -> [WaitingJob] {
    try await connections.reading { try BacklogReader(runner, in: $0).blockedJobs(query, limit: limit) }
  }

  public func backlog(
    _ queries: [RunnerName: BacklogQuery], limit: Int
  ) async throws(JobStoreError) -> [RunnerName: BacklogPage] {
    try await connections.reading { database in
      try Dictionary(
        uniqueKeysWithValues: queries.map { ($0, try BacklogReader($0, in: database).page($1, limit: limit)) })
    }
  }
}
