import JobModel
import JobStoreSupport

/// The number of finished jobs, in total and by runner.
struct FinishedJobs: RowCount {
  private(set) var count = 0
  /// How many of `count` are unused members of arrays, which `byRunner` leaves out.
  private(set) var unused = 0
  private(set) var byRunner: [RunnerName: EndedJobs] = [:]

  static let markUnused = "INSERT OR IGNORE INTO meta VALUES ('has_unused', '1')"

  init() {}

  static func mayIncludeUnused(in database: Database) throws -> Bool {
    try database.text("SELECT value FROM meta WHERE key = 'has_unused'") != nil
  }

  /// Counts the finished jobs (`JobStatus.number` 3 and up). A loose index scan, which skips the unfinished ones.
  init(in database: Database) throws {
    let jobs = "FROM jobs INDEXED BY jobs_by_runner"
    let sql = """
      WITH RECURSIVE names (name) AS (
        SELECT min(runner) \(jobs)
        UNION ALL SELECT (SELECT min(runner) \(jobs) WHERE runner > name) FROM names WHERE name NOT NULL)
      SELECT name, column1, (SELECT count(*) \(jobs) WHERE runner = name AND status = column1)
      FROM names, (VALUES (3), (4), (5)) WHERE name NOT NULL
      """
    try database.run(sql) { add(Int($0.int(2)!), RunnerName(trusted: $0.text(0)!), JobStatus(number: $0.int(1)!)) }
    guard try Self.mayIncludeUnused(in: database) else { return }
    try database.run("SELECT runner, count(*) FROM jobs WHERE \(JobColumns.isUnused) GROUP BY runner") { row in
      let (runner, found) = (RunnerName(trusted: row.text(0)!), Int(row.int(1)!))
      add(-found, runner, .completed)
      add(found, runner, .completed, isUnused: true)
    }
  }

  mutating func add(_ changes: FinishedJobs) {
    count += changes.count
    unused += changes.unused
    byRunner = byRunner.merging(changes.byRunner, uniquingKeysWith: +).filter { $0.value != EndedJobs() }
  }

  /// Accounts for an inserted, updated or deleted row.
  mutating func replace(_ before: JobRecord?, by after: JobRecord?) {
    if let before, before.status.isFinal { add(-1, before.job.runner, before.status, isUnused: before.isUnused) }
    if let after, after.status.isFinal { add(1, after.job.runner, after.status, isUnused: after.isUnused) }
  }

  mutating func remove(_ job: FinishedJob) { add(-1, job.runner, job.status, isUnused: job.isUnused) }

  private mutating func add(_ change: Int, _ runner: RunnerName, _ status: JobStatus, isUnused: Bool = false) {
    count += change
    if isUnused {
      unused += change
      return
    }
    byRunner[runner, default: EndedJobs()].add(status, change)
    if byRunner[runner] == EndedJobs() { byRunner[runner] = nil }
  }
}

/// A row that retention deletes.
struct FinishedJob: Sendable {
  /// The rowid in `jobs`.
  let seq: Int64
  let id: JobID
  let runner: RunnerName
  let status: JobStatus
  /// When it ended, in milliseconds of the store's clock.
  let ended: Int64
  let isUnused: Bool
}

extension SQLiteJobStore: FinishedJobStore {
  package func countFinished() async throws(JobStoreError) -> Int { try await finishedJobs.value().count }

  package func ages(ofFinished ids: [JobID]) async throws(JobStoreError) -> [Int] {
    let (now, sql) = (clock.read().time, "SELECT ended FROM jobs WHERE id = ? AND status >= 3")
    return try await connections.reading { database in
      try ids.map { Int(now - (try database.int(sql, [.text($0.rawValue)]) ?? now)) }
    }
  }

  package func setAges(_ ages: [Int], ofFinished ids: [JobID]) async throws(JobStoreError) {
    let (now, sql) = (clock.read().time, "UPDATE jobs SET ended = ? WHERE id = ? AND status >= 3")
    try await writeUncached { database in
      for (id, age) in zip(ids, ages) {
        try database.run(sql, [.integer(now - Int64(max(0, age))), .text(id.rawValue)])
      }
    }
  }

  public func endedJobs(of runners: [RunnerName]) async throws(JobStoreError) -> [RunnerName: EndedJobs] {
    let finished = try await finishedJobs.value()
    var found: [RunnerName: EndedJobs] = [:]
    for runner in runners { found[runner] = finished.byRunner[runner] }
    return found
  }
}
