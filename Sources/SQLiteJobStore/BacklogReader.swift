import JobModel
import JobStoreSupport

/// Reads pages of one runner's backlog from partial indexes that hold only waiting jobs.
struct BacklogReader {
  // `?1` is the runner in every statement, and status 1 is `queued`. Without `INDEXED BY` the planner would choose
  // other indexes.
  private static let byPriority =
    "FROM jobs INDEXED BY jobs_by_priority WHERE status = 1 AND runner = ?1 AND \(Schema.isNotBlocked)"
  private static let byTime = "FROM jobs INDEXED BY jobs_delayed WHERE status = 1 AND runner = ?1 AND not_before >= ?2"
  private static let blocked =
    "FROM jobs INDEXED BY jobs_blocked WHERE status = 1 AND runner = ?1 AND \(Schema.isBlocked)"
  private static let byDependency = """
    FROM jobs INDEXED BY jobs_by_dependency WHERE status = 1 AND runner = ?1 AND \(Schema.isBlocked)
    AND \(Schema.firstUnmet) = ?4
    """
  private static let byDeadline =
    "FROM jobs INDEXED BY jobs_by_deadline WHERE status = 1 AND runner = ?1 AND \(Schema.hasDeadline)"

  private let runner: BoundValue
  private let database: Database

  init(_ runner: RunnerName, in database: Database) {
    self.runner = .text(runner.rawValue)
    self.database = database
  }

  /// Counts the jobs that have a higher priority, or the same one and a lower position.
  func count(before position: Int64, priority: Int, atMost limit: Int) throws -> Int {
    let sql = """
      SELECT count(*) FROM (
        SELECT 1 \(Self.byPriority) AND \(Schema.priority) > ?2
        UNION ALL SELECT 1 \(Self.byPriority) AND \(Schema.priority) = ?2 AND queue_order < ?3 LIMIT ?4)
      """
    return Int(try database.int(sql, [runner, .integer(Int64(priority)), .integer(position), .integer(Int64(limit))])!)
  }

  /// Returns the page that `query` asks for: up to about `limit` jobs that are due, and up to `limit` delayed ones.
  func page(_ query: BacklogQuery, limit: Int) throws -> BacklogPage {
    var page = BacklogPage()
    switch query {
    case .first(let now):
      let future = now + .milliseconds(1)
      try addDelayed(from: future, limit: limit, to: &page)
      let firstPositions = Dictionary(uniqueKeysWithValues: try priorities().map { ($0, Int64.min) })
      try addJobs(after: firstPositions, delayedBefore: future, limit: limit, to: &page)
      page.lastBlocked = try database.int("SELECT max(queue_order) \(Self.blocked)", [runner])
      page.nextDeadline = try firstDeadline(after: .min)
    case .next(let positions, let time): try addJobs(after: positions, delayedBefore: time, limit: limit, to: &page)
    case .delayed(let time): try addDelayed(from: time, limit: limit, to: &page)
    case .expired(let time):
      page.jobs = try jobs(
        "\(Self.byDeadline) AND \(Schema.deadline) <= ?2 ORDER BY \(Schema.deadline) LIMIT ?3",
        [.integer(time.milliseconds), .integer(Int64(limit))])
      page.nextDeadline =
        try page.jobs.count == limit
        ? page.jobs.last?.timing.value?.startBefore : firstDeadline(after: time.milliseconds)
    }
    return page
  }

  /// See `JobNameStore.nextToMove`. Blocked jobs are in no index by priority, so they move in the order of their age.
  func nextToMove(limit: Int, except: Set<JobID>) throws -> [JobID] {
    func first(_ source: String, _ values: BoundValue...) throws -> [(id: JobID, priority: Int)] {
      let sql = "SELECT id, \(Schema.priority) \(source) ORDER BY queue_order LIMIT ?2"
      let rows = try database.fetch(sql, [runner, .integer(Int64(limit + except.count))] + values) {
        (id: JobID(trusted: $0.text(0)!), priority: Int($0.int(1)!))
      }
      return Array(rows.filter { !except.contains($0.id) }.prefix(limit))
    }
    let oldest = try first("\(SQLiteJobStore.waiting) AND runner = ?1")
    guard let lowest = oldest.map(\.priority).min() else { return [] }
    var urgent: [JobID] = []
    for priority in try priorities().reversed() where priority > lowest && urgent.count < limit {
      urgent += try first("\(Self.byPriority) AND \(Schema.priority) = ?3", .integer(Int64(priority))).map(\.id)
    }
    return urgent.isEmpty ? oldest.map(\.id) : Array(urgent.prefix(limit))
  }

  /// Returns the blocked jobs that `query` asks for (`JobStore.blockedJobs`).
  func blockedJobs(_ query: BlockedJobQuery, limit: Int) throws -> [WaitingJob] {
    func next(_ source: String, after position: Int64, _ values: BoundValue...) throws -> [WaitingJob] {
      let following = "\(source) AND queue_order > ?2"
      let end = "coalesce((SELECT queue_order \(following) ORDER BY 1 LIMIT 1 OFFSET ?3 - 1), \(Int64.max))"
      return try jobs(
        "\(following) AND queue_order <= \(end) ORDER BY queue_order",
        [.integer(position), .integer(Int64(limit))] + values)
    }
    switch query {
    case .after(let position): return try next(Self.blocked, after: position)
    case .dependents(let positions):
      return try positions.flatMap { try next(Self.byDependency, after: $1, .text([$0].text)) }
    }
  }

  private func firstDeadline(after milliseconds: Int64) throws -> Timestamp? {
    let sql = "SELECT \(Schema.deadline) \(Self.byDeadline) AND \(Schema.deadline) > ?2 ORDER BY 1 LIMIT 1"
    return try database.int(sql, [runner, .integer(milliseconds)]).map(Timestamp.init(milliseconds:))
  }

  /// Returns the priorities of the waiting jobs, with one seek for each.
  private func priorities() throws -> [Int] {
    let sql = "SELECT \(Schema.priority) \(Self.byPriority) AND \(Schema.priority) > ?2 ORDER BY 1 LIMIT 1"
    var found: [Int] = []
    while let next = try database.int(sql, [runner, .integer(Int64(found.last ?? .min))]) { found.append(Int(next)) }
    return found
  }

  /// Adds the next jobs of each priority, except those that are delayed until `time` or later.
  private func addJobs(
    after positions: [Int: Int64], delayedBefore time: Timestamp?, limit: Int, to page: inout BacklogPage
  ) throws {
    let limit = BacklogPage.share(of: limit, among: positions.count)
    let sequence = "\(Self.byPriority) AND \(Schema.priority) = ?2 AND (not_before IS NULL OR not_before < ?3)"
    for (priority, position) in positions {
      let values: [BoundValue] = [.integer(Int64(priority)), .integer(time?.milliseconds ?? .max)]
      var next = try jobs(
        "\(sequence) AND queue_order > ?4 ORDER BY queue_order LIMIT ?5",
        values + [.integer(position), .integer(Int64(limit))])
      if next.count == limit, let end = next.last?.position {
        // A transferred job may share its position with a local one, so include all jobs at the last position.
        next.removeAll { $0.position == end }
        next += try jobs("\(sequence) AND queue_order = ?4", values + [.integer(end)])
        page.ends[priority] = end
      }
      page.jobs += next
    }
  }

  /// Adds up to `limit` delayed jobs. Jobs that are due at the same time are either all added or all left out.
  private func addDelayed(from time: Timestamp, limit: Int, to page: inout BacklogPage) throws {
    let start = BoundValue.integer(time.milliseconds)
    let end = try database.int(
      "SELECT not_before \(Self.byTime) ORDER BY not_before LIMIT 1 OFFSET ?3", [runner, start, .integer(Int64(limit))])
    page.delayedFrom = end.map(Timestamp.init(milliseconds:))
    page.jobs += try jobs("\(Self.byTime) AND not_before < ?3", [start, .integer(end ?? .max)])
      .filter { $0.timing.value?.isBlocked != true }
  }

  private func jobs(_ source: String, _ values: [BoundValue]) throws -> [WaitingJob] {
    let columns =
      "id, runner, executor, queue_order, not_before, options, CAST(caller_id AS BLOB), unmet, \(JobColumns.features)"
    return try database.fetch("SELECT \(columns) \(source)", [runner] + values) { WaitingJob($0) }
  }
}
