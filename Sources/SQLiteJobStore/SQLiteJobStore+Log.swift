import JobModel
import JobStoreSupport

// Job events are stored in the job's row and, in commit order, in the node's log.

extension SQLiteJobStore {
  public func history(_ id: JobID) async throws(JobStoreError) -> [JobEvent] {
    if let history = try await histories([id]).first ?? nil { return JobEvent.list(history) }
    // The job predates the history column.
    return JobEvent.creation(of: try await record(id), at: options.node)
  }

  public func histories(_ ids: [JobID]) async throws(JobStoreError) -> [String?] {
    try await connections.reading { database in
      try ids.map { try database.text("SELECT history FROM jobs WHERE id = ?", [.text($0.rawValue)]) }
    }
  }

  public func pieces(of id: JobID, atMost bytes: Int) async throws(JobStoreError) -> [AttemptPiece] {
    try await connections.reading { database in
      let sql = """
        SELECT stdout, stderr, stdout_dropped, stderr_dropped, attempt, number FROM pieces
        WHERE job = (SELECT seq FROM jobs WHERE id = ?) ORDER BY attempt DESC, number
        """
      var (pieces, size) = ([AttemptPiece](), 0)
      try database.statement(sql).scan([.text(id.rawValue)]) { row in
        let (output, attempt, number) = (JobOutput(row, at: 0, result: nil), Int(row.int(4)!), Int(row.int(5)!))
        size += output.stdout.count + output.stderr.count
        // Stop only between attempts, so that no attempt's output is cut.
        if size > bytes, let last = pieces.last, last.attempt != attempt { return false }
        pieces.append(AttemptPiece(attempt: attempt, piece: OutputPiece(number: number, output: output)))
        return true
      }
      return pieces
    }
  }

  public func log(
    of node: NodeName, from place: LogPlace, limit: Int, matching filter: EventFilter
  ) async throws(JobStoreError) -> LogPage {
    guard node == options.node else { return LogPage(events: [], last: 0, isFull: false) }
    return try await connections.reading { database in
      let first = try database.int("SELECT min(seq) FROM log") ?? 1
      let last = try database.int("SELECT max(seq) FROM log") ?? 0
      let (condition, arguments) = Self.condition(filter)
      let start: Int64 =
        switch place {
        case .after(let position): position
        case .end:
          try database.int(
            "SELECT seq FROM log WHERE TRUE\(condition) ORDER BY seq DESC LIMIT 1 OFFSET \(limit)", arguments)
            ?? first - 1
        case .since(let time):
          try database.int("SELECT seq FROM log WHERE at < ? ORDER BY seq DESC LIMIT 1", [.integer(time.milliseconds)])
            ?? first - 1
        }
      let rows = try database.fetch(
        "SELECT seq, job, runner, caller_id, events, trace FROM log WHERE seq > ?\(condition) ORDER BY seq LIMIT \(limit)",
        [.integer(start)] + arguments
      ) { (position: $0.int(0)!, events: LoggedEvent.list($0)) }
      // Unless the page is full, nothing after its last row matches.
      let isFull = rows.count == limit
      return LogPage(
        events: rows.flatMap(\.events), last: isFull ? rows.last!.position : last, isFull: isFull,
        oldest: place.isOutside(first - 1, last) ? first - 1 : nil)
    }
  }

  /// Returns the SQL conditions for `filter` and their arguments.
  private nonisolated static func condition(_ filter: EventFilter) -> (sql: String, [BoundValue]) {
    var sql = ""
    var arguments: [BoundValue] = []
    func add(_ condition: String, _ values: [BoundValue]) {
      sql += " AND \(condition)"
      arguments += values
    }
    if let job = filter.job { add("job = ?", [.text(job.rawValue)]) }
    if let caller = filter.callerID { add("caller_id = \(JobRow.text)", [.bytes(caller)]) }
    // For an API key with very many runners, read all events and let the caller filter them.
    if let runners = filter.runners, runners.count <= 1000 {
      add("runner IN (\(runners.map { _ in "?" }.joined(separator: ", ")))", runners.map { .text($0.rawValue) })
    }
    // An event's kind stands between tabs in its stored line (`JobEvent.text`).
    if let kinds = filter.kinds {
      add(
        "(FALSE\(String(repeating: " OR instr(events, ?) > 0", count: kinds.count)))",
        kinds.map { .text("\t\($0.rawValue)\t") })
    }
    return (sql, arguments)
  }
}
