import EventLoop
import JobStoreSupport
import Supervisor

// Reads return committed state. Lookups of single jobs accumulate while a read is in flight, then share one statement.

extension PostgresJobStore {
  public func record(_ id: JobID) async throws(JobStoreError) -> JobRecord {
    guard let record = try await find(id) else { throw .notFound(id) }
    return record
  }

  /// The record as it is committed, `nil` when there is none.
  func find(_ id: JobID) async throws(JobStoreError) -> JobRecord? {
    try await withCheckedContinuation {
      (continuation: CheckedContinuation<Result<JobRecord?, JobStoreError>, Never>) in
      if isClosed { return continuation.resume(returning: .failure(.closed)) }
      reads[id, default: []].append(continuation)
      readSoon()
    }.get()
  }

  private func readSoon() {
    guard readingCount < readers.count, !reads.isEmpty else { return }
    readingCount += 1
    Task(executorPreference: loop) { await self.readAll() }
  }

  private static let readsAtOnce = 256

  private func readAll() async {
    while !reads.isEmpty {
      // Limit the batch, because the records include their payloads.
      let ids = Array(reads.keys.prefix(Self.readsAtOnce))
      var asked: [JobID: [CheckedContinuation<Result<JobRecord?, JobStoreError>, Never>]] = [:]
      for id in ids { asked[id] = reads.removeValue(forKey: id) }
      let query = Statement(
        name: "record", sql: "SELECT \(JobColumns.all) FROM hero_jobs AS j WHERE j.id = ANY($1)",
        parameters: [.texts(ids.map(\.rawValue))])
      let answer: Result<[JobID: JobRecord], JobStoreError>
      do throws(JobStoreError) {
        let rows = try await ask([query])[0].rows
        answer = .success(Dictionary(rows.map(JobColumns.record).map { ($0.job.id, $0) }, uniquingKeysWith: { $1 }))
      } catch {
        answer = .failure(error)
        // Fail the queued lookups too, which have also been waiting, unless another connection is responsive.
        if !readers.contains(where: { $0.isAnswering(within: Self.patience / 2) }) {
          for waiters in reads.values { for waiter in waiters { waiter.resume(returning: .failure(error)) } }
          reads = [:]
        }
      }
      statistics.reads += ids.count
      for (id, waiters) in asked {
        for waiter in waiters { waiter.resume(returning: answer.map { $0[id] }) }
      }
    }
    readingCount -= 1
    progress.resumeAll()
  }

  /// Runs read-only statements on a reader connection, or on the writer's if no reader is connected.
  /// - Parameter limit: the timeout. The server's statement timeout is raised to match if necessary.
  func ask(_ statements: [Statement], within limit: Duration = PostgresJobStore.patience) async throws(JobStoreError)
    -> [QueryResult]
  {
    guard !isClosed else { throw .closed }
    let deadline = ContinuousClock.now + limit
    var outage: PostgresError?
    // A connection may have died unnoticed, and reads are safe to retry. Give up after the server rejects three
    // attempts.
    var refusals = 0
    while refusals < 3, ContinuousClock.now < deadline {
      guard let line = await ready(readers, or: writerLine, until: deadline) else { break }
      line.use += 1
      defer { line.use -= 1 }
      let isLong = limit > SessionSettings.readingTime
      let time = Statement(sql: "SET LOCAL statement_timeout = \(limit.components.seconds * 1000)")
      let all = isLong ? [.begin, time] + statements + [.commit] : statements
      switch await line.connection!.run(all, within: ContinuousClock.now.duration(to: deadline)) {
      case .success(let results): return isLong ? Array(results.dropFirst(2).dropLast()) : results
      case .failure(let error):
        if isClosed { throw .closed }
        outage = error
        if line.connection != nil { refusals += 1 }
        if error.isLockedOut || error.isUnanswered { throw Self.unavailable(error) }
        if case .refused = error, !error.isOutage, !error.isConflict { throw Self.unavailable(error) }
      }
    }
    throw Self.unavailable(outage ?? readers.first?.outage ?? .notConnected("not connected"))
  }

  /// Returns the least loaded connected line, waiting until `deadline` if one is reconnecting.
  /// - Parameter spare: the fallback if none of `lines` is connected.
  func ready(
    _ lines: [ConnectionLine], or spare: ConnectionLine? = nil, until deadline: ContinuousClock.Instant
  ) async -> ConnectionLine? {
    func found() -> ConnectionLine? {
      let connected = lines.filter { $0.connection != nil }
      return connected.min { $0.load < $1.load } ?? (spare?.connection == nil ? nil : spare)
    }
    await arrivals.waitUnlessCancelled(
      while: { found() == nil && !isClosed && lines.contains { $0.outage == nil } },
      atMost: ContinuousClock.now.duration(to: deadline))
    return found()
  }

  public func output(_ id: JobID, attempt: Int?) async throws(JobStoreError) -> JobOutput {
    let wanted = Parameter.int(Int64(attempt ?? 0))
    let results = try await ask([
      Statement(
        name: "output",
        sql: """
          SELECT status, result, stdout, stderr, stdout_dropped, stderr_dropped, $2 IN (0, attempt), lease IS NOT NULL
          FROM hero_jobs WHERE id = $1
          """, parameters: [.text(id.rawValue), wanted]),
      Statement(
        name: "pieces",
        sql: """
          SELECT p.stdout, p.stderr, p.stdout_dropped, p.stderr_dropped
          FROM hero_pieces AS p JOIN hero_jobs AS j ON j.id = p.job
          WHERE p.job = $1 AND p.attempt = CASE WHEN $2 = 0 THEN j.attempt ELSE $2 END ORDER BY p.number
          """, parameters: [.text(id.rawValue), wanted]),
    ])
    guard let row = results[0].first else { throw .notFound(id) }
    let status = JobStatus(number: row.int(0)!)
    // The row holds the last attempt's complete output, unless a remote worker finished with only a result.
    let isWhole = row.data(3) != nil || status == .completed && (!row.bool(7)! || results[1].first == nil)
    if status.isFinal, row.bool(6)!, isWhole {
      return JobOutput(row, at: 2, result: row.encodedText(1).flatMap { JobResult($0, of: status) })
    }
    return JobOutput(pieces: results[1].rows.map { JobOutput($0, at: 0, result: nil) })
  }

  public func holder(
    of key: UniqueKey, runner: RunnerName, besides id: JobID
  ) async throws(JobStoreError) -> JobID? {
    var parameters: [Parameter] = [.text(key.word), .text(runner.rawValue), .text(id.rawValue)]
    let looksBack = key.seconds > 0 && key.states.count < JobStatus.allCases.count
    if looksBack { parameters.append(.time((time.now + .seconds(-key.seconds)).milliseconds)) }
    let lists = JobStatus.allCases.compactMap { status -> String? in
      let isHolding = key.states.contains(status)
      guard isHolding || looksBack else { return nil }
      return """
        SELECT id FROM hero_jobs WHERE split_part(options, ' ', 1) = $1 AND options LIKE 'unique=%'
        AND status = \(status.number) AND (runner || '') = $2 AND id <> $3\(isHolding ? "" : " AND created_at > $4")
        """
    }
    guard !lists.isEmpty else { return nil }
    let query = Statement(sql: lists.joined(separator: " UNION ALL ") + " LIMIT 1", parameters: parameters)
    return try await ask([query])[0].first?.text(0).map { JobID(trusted: $0) }
  }

  public func load(of callerID: String, atMost most: Int) async throws(JobStoreError) -> CallerLoad {
    let query = Statement(
      sql: """
        SELECT count(*), coalesce(sum(octet_length(payload)), 0)::bigint FROM (
          SELECT payload FROM hero_jobs WHERE caller_id = $1 AND status IN (0, 1) LIMIT $2
        ) AS x
        """, parameters: [.data(Array(callerID.utf8)), .int(Int64(most))])
    let row = try await ask([query])[0].first
    return CallerLoad(jobs: Int(row?.int(0) ?? 0), bytes: Int(row?.int(1) ?? 0))
  }

  public func query(_ query: JobQuery) async throws(JobStoreError) -> JobPage {
    let rows = try await ask([try Self.statement(query)], within: SessionSettings.readingTime)[0]
    var jobs: [JobRecord] = []
    var positions: [String] = []
    for row in rows.rows where jobs.count < query.limit {
      jobs.append(JobColumns.record(row))
      positions.append(JobColumns.cursor(row))
    }
    let found = rows.first.map { Int($0.int(JobColumns.count)!) } ?? 0
    return JobPage(jobs: jobs, positions: positions, isLast: jobs.count == found && found < Self.rowsAtOnce(query))
  }

  /// The number of rows to fetch. One extra row reveals whether another page follows.
  private static func rowsAtOnce(_ query: JobQuery) -> Int { min(query.limit, 1000) + 1 }

  /// Builds the listing query, unprepared so that the planner sees its values. Each status has a subquery that reads an
  /// index in sort order, and the server merges them. Each subquery can use only the most selective index (`Schema`).
  static func statement(_ query: JobQuery) throws(JobStoreError) -> Statement {
    var conditions: [String] = []
    var parameters: [Parameter] = []
    func add(_ condition: (String) -> String, _ value: Parameter?) {
      guard let value else { return }
      parameters.append(value)
      conditions.append(condition("$\(parameters.count)"))
    }
    // One runner condition per subquery; `nil` adds none.
    var runners: [String?] = [nil]
    if let few = query.fewRunners {
      runners = few.indices.map { "j.runner = $\($0 + 1)" }
      parameters = few.map { .text($0.rawValue) }
    } else {
      add({ "j.runner = ANY(\($0)::text[])" }, query.runners.map { .texts($0.map(\.rawValue)) })
    }
    // For an API key limited to some runners, avoid the caller and context indexes, which cover other runners' jobs.
    func label(_ column: String) -> String { query.runners == nil ? "j.\(column)" : "(j.\(column) || '')" }
    add({ "\(label("caller_id")) = \($0)" }, query.callerID.map { .data(Array($0.utf8)) })
    add({ "\(label("context_id")) = \($0)" }, query.contextID.map { .data(Array($0.utf8)) })
    let status = conditions.isEmpty && runners == [nil] ? "(j.status + 0)" : "j.status"
    add({ "j.attempt >= \($0)" }, query.minimumAttempts.map { .int(Int64($0)) })
    add({ "j.created_at >= \($0)" }, query.createdFrom.map { .time($0.milliseconds) })
    add({ "j.created_at < \($0)" }, query.createdBefore.map { .time($0.milliseconds) })
    if let cursor = try query.cursor.map({ (text) throws(JobStoreError) in try JobCursor(text) }) {
      parameters += [.time(cursor.createdAt.milliseconds), .int(cursor.seq)]
      conditions.append("(j.created_at, j.seq) < ($\(parameters.count - 1), $\(parameters.count))")
    }
    // Mirrors `JobRecord.approximateBytes`.
    let parts: [(JobParts, String)] = [(.payload, "payload"), (.environment, "environment"), (.result, "result")]
    let size =
      "300 + octet_length(j.caller_id) + octet_length(j.context_id)"
      + parts.filter { query.parts.contains($0.0) }.map { " + coalesce(octet_length(j.\($0.1)), 0)" }.joined()
    let order = "ORDER BY j.created_at DESC, j.seq DESC"
    let columns = JobColumns.list(query.parts)
    let lists = runners.flatMap { runner in
      (query.status.map { [$0] } ?? JobStatus.allCases).map { one in
        let filter = [runner].compactMap(\.self) + conditions + ["\(status) = \(one.number)"]
        return """
          (SELECT \(columns), \(size) AS size
          FROM hero_jobs AS j WHERE \(filter.joined(separator: " AND "))
          \(order) LIMIT \(rowsAtOnce(query)))
          """
      }
    }
    parameters.append(.int(Int64(query.maximumBytes)))
    // Rows beyond the byte limit are not fetched, but `found` still counts them.
    return Statement(
      sql: """
        SELECT \(JobColumns.all), j.found FROM (
          SELECT j.*, count(*) OVER () AS found, sum(j.size) OVER (\(order)) AS total FROM (
            SELECT * FROM (\(lists.joined(separator: " UNION ALL "))) AS j \(order) LIMIT \(rowsAtOnce(query))
          ) AS j
        ) AS j WHERE j.total - j.size <= $\(parameters.count) \(order)
        """, parameters: parameters)
  }

  // MARK: For the owners of runners

  public func backlog(of runners: [RunnerName], limit: Int) async throws(JobStoreError) -> SharedBacklog {
    // One statement sees one snapshot, so a job that changes state appears in exactly one of the two parts.
    let query = Statement(
      name: "backlog",
      sql: """
        (SELECT \(Self.waitingColumns), j.status, j.step, FALSE, FALSE, FALSE
        FROM unnest($1::text[]) AS x(runner) CROSS JOIN LATERAL (
          SELECT * FROM hero_jobs WHERE \(Schema.waits(for: "x.runner"))
          ORDER BY queue_order LIMIT $2
        ) AS j ORDER BY j.queue_order LIMIT $2)
        UNION ALL
        SELECT \(Self.waitingColumns), j.status, j.step, coalesce(j.session = $3, FALSE),
          j.session IS DISTINCT FROM $3
            AND NOT EXISTS (SELECT 1 FROM hero_nodes n WHERE n.session = j.session AND NOT n.is_over),
          j.lease IS NOT NULL
        FROM unnest($1::text[]) AS x(runner) CROSS JOIN LATERAL (
          SELECT * FROM hero_jobs WHERE runner = x.runner AND status = 2
        ) AS j
        """,
      parameters: [.texts(runners.map(\.rawValue)), .int(Int64(limit)), .int(session)])
    let reopenings = readings.reopenings
    var waiting: [WaitingJob] = []
    var running: [RunningJob] = []
    for row in try await ask([query])[0].rows {
      let job = WaitingJob(row)
      if JobStatus(number: row.int(7)!) == .queued {
        waiting.append(job)
      } else {
        running.append(
          RunningJob(
            id: job.id, runner: job.runner, start: row.int(8)!, isMine: row.bool(9)!, isLost: row.bool(10)!,
            isLeased: row.bool(11)!))
      }
    }
    let backlog = SharedBacklog(waiting: waiting.sorted { $0.position < $1.position }, running: running)
    readings.read(runners, backlog, since: reopenings)
    return backlog
  }

  public func waiting(
    _ runners: [RunnerName], after position: Int64, limit: Int
  ) async throws(JobStoreError) -> [WaitingJob] {
    let query = Statement(
      name: "waiting",
      sql: """
        SELECT \(Self.waitingColumns) FROM unnest($1::text[]) AS x(runner) CROSS JOIN LATERAL (
          SELECT id, runner, executor, queue_order, not_before, options, caller_id FROM hero_jobs
          WHERE \(Schema.waits(for: "x.runner")) AND queue_order > $2
          ORDER BY queue_order LIMIT $3
        ) AS j ORDER BY j.queue_order LIMIT $3
        """,
      parameters: [.texts(runners.map(\.rawValue)), .int(position), .int(Int64(limit))])
    return try await ask([query])[0].rows.map { WaitingJob($0) }
  }

  /// What `WaitingJob.init` reads.
  static let waitingColumns = "j.id, j.runner, j.executor, j.queue_order, j.not_before, j.options, j.caller_id"

  public func place(_ id: JobID) async throws(JobStoreError) -> JobPlace {
    let query = Statement(
      name: "place", sql: "SELECT runner, status, node FROM hero_jobs WHERE id = $1", parameters: [.text(id.rawValue)])
    guard let row = try await ask([query])[0].first else { throw .notFound(id) }
    return JobPlace(
      runner: RunnerName(trusted: row.text(0)!), status: JobStatus(number: row.int(1)!),
      node: row.text(2).map { NodeName(trusted: $0) })
  }
}
