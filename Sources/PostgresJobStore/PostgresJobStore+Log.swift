import JobModel
import JobStoreSupport

// Job events are stored in the job's row and in a per-node log, in that node's commit order. A reader that resumes from
// a position therefore misses nothing. One shared log would not guarantee that, because the sequence numbers of
// different nodes become visible in any order.

extension PostgresJobStore {
  public func history(_ id: JobID) async throws(JobStoreError) -> [JobEvent] {
    let query = Statement(
      name: "history", sql: "SELECT history FROM hero_jobs WHERE id = $1", parameters: [.text(id.rawValue)])
    guard let row = try await pool.read([query])[0].first else { throw .notFound(id) }
    if let history = row.text(0) { return JobEvent.list(history) }
    // The job predates the history column.
    return JobEvent.creation(of: try await record(id), at: options.node)
  }

  public func log(
    of node: NodeName, from place: LogPlace, limit: Int, matching filter: EventFilter
  ) async throws(JobStoreError) -> LogPage {
    let name = Parameter.text(node.rawValue)
    let pruned = "COALESCE((SELECT seq FROM hero_log_pruned WHERE node = $1), 0)"
    func position(_ clauses: String) -> String {
      "GREATEST((SELECT seq FROM hero_log WHERE node = $1 \(clauses)), \(pruned))"
    }
    let (condition, values) = Self.condition(filter)
    let (start, value): (String, Parameter) =
      switch place {
      case .after(let last): ("$2::bigint", .int(last))
      case .since(let time): (position("AND at < $2 ORDER BY seq DESC LIMIT 1"), .time(time.milliseconds))
      case .end: (position("\(condition) ORDER BY seq DESC LIMIT 1 OFFSET $2"), .int(Int64(limit)))
      }
    let results = try await pool.read(
      [
        Statement(sql: "SELECT \(position("ORDER BY seq DESC LIMIT 1"))", parameters: [name]),
        Statement(
          sql: """
            SELECT seq, job, runner, caller_id, events, trace FROM hero_log WHERE node = $1 AND seq > \(start)\(condition)
            ORDER BY seq LIMIT \(limit)
            """, parameters: [name, value] + values),
        // Read after the events, so that it covers whatever retention deleted before they were read.
        Statement(sql: "SELECT \(pruned), min(seq) FROM hero_log WHERE node = $1", parameters: [name]),
      ], weight: 16)
    let (end, rows) = (results[0].first!.int(0)!, Array(results[1].rows))
    var beforeFirst = results[2].first!.int(0)!
    // Nodes of older versions prune without recording it. Then the reader's own position is missing from the log.
    if case .after(let last) = place, last > beforeFirst, let first = results[2].first!.int(1) {
      beforeFirst = first - 1
    }
    // A full page resumes after its last row. Any other page has every match up to `end`, so it resumes there, or after
    // its last row if that was logged between the queries.
    let isFull = rows.count == limit
    return LogPage(
      events: rows.flatMap { LoggedEvent.list($0) },
      last: isFull ? rows.last!.int(0)! : max(end, rows.last?.int(0) ?? end), isFull: isFull,
      oldest: place.isOutside(beforeFirst, end) ? beforeFirst : nil)
  }

  /// Returns the SQL conditions for `filter` and their parameters, numbered from `$3`.
  private static func condition(_ filter: EventFilter) -> (sql: String, [Parameter]) {
    var sql = ""
    var values: [Parameter] = []
    func add(_ condition: (String) -> String, _ value: Parameter) {
      values.append(value)
      sql += " AND \(condition("$\(values.count + 2)"))"
    }
    if let job = filter.job { add({ "job = \($0)" }, .text(job.rawValue)) }
    if let caller = filter.callerID { add({ "caller_id = \($0)" }, .data(Array(caller.utf8))) }
    if let runners = filter.runners { add({ "runner = ANY(\($0))" }, .names(runners)) }
    if let kinds = filter.kinds {
      // An event's kind is a tab-delimited field of its line.
      add({ "events ~ \($0)" }, .text("\t(\(kinds.map(\.rawValue).joined(separator: "|")))\t"))
    }
    return (sql, values)
  }
}
