import EventLoop
import JobModel
import JobStoreSupport

// An import runs while nodes use the store. It may create jobs for runners that those nodes own, and notifies the
// owners afterwards.

extension PostgresJobStore {
  /// Notifies the owners of these runners that their backlogs have new jobs. An owner that misses the notification
  /// finds the jobs later, through its periodic `check` or when it next loads the backlog.
  public func notifyOwners(of runners: Set<RunnerName>) async {
    await notifier.send(queued: runners)
  }
}

extension PostgresJobStore: WholeJobStore {
  package func insert(_ jobs: [Newcomer]) async throws(JobStoreError) -> [JobRecord?] {
    // A row was stored by this transaction if its `seq` is `SQL.base` plus the job's index.
    let others = Statement(
      sql: """
        SELECT \(JobColumns.all), x.place FROM unnest($1::text[], $2::bigint[]) AS x(id, place)
        JOIN hero_jobs AS j ON j.id = x.id WHERE j.seq <> \(SQL.base) + x.place
        """, parameters: [.names(jobs.map(\.job.record.job.id)), .ints(jobs.indices.map { Int64($0) })])
    let whole = jobs.map(\.job)
    let results = try await committer.write([
      Statement(sql: "SELECT nextval('hero_order')"), Self.insertRows(whole), Self.insertPieces(whole),
      logRenamings(jobs), others,
    ])
    var present = [JobRecord?](repeating: nil, count: jobs.count)
    for row in results.last!.rows { present[Int(row.int(JobColumns.count)!)] = JobColumns.record(row) }
    return present
  }

  private static func insertRows(_ whole: [WholeJob]) -> Statement {
    var (names, values): ([String], [Parameter]) = ([], [])
    func add(_ name: String, _ value: Parameter) {
      names.append(name)
      values.append(value)
    }
    let (records, jobs) = (whole.map(\.record), whole.map(\.record.job))
    add("id", .names(jobs.map(\.id)))
    add("runner", .names(jobs.map(\.runner)))
    add("executor", .names(jobs.map(\.executor)))
    add("caller_id", .datas(jobs.map { Array($0.callerID.utf8) }))
    add("context_id", .datas(jobs.map { Array($0.contextID.utf8) }))
    add("payload", .datas(jobs.map { Array($0.payload.utf8) }))
    add("timeout", .doubles(jobs.map(\.timeoutSeconds)))
    add("environment", .datas(jobs.map { JobColumns.encode($0.environment) }))
    add("options", .texts(jobs.map { $0.options?.text }))
    for (name, values) in zip(JobAttachments.columnNames, JobColumns.attachments(of: jobs)) { add(name, values) }
    add("status", .ints(records.map { $0.status.number }))
    add("attempt", .ints(records.map { Int64($0.attempt) }))
    add("interruptions", .ints(records.map { Int64($0.interruptions) }))
    add("created_at", .times(records.map { $0.createdAt.milliseconds }))
    add("updated_at", .times(records.map { $0.updatedAt.milliseconds }))
    add("started_at", .times(records.map { $0.startedAt?.milliseconds }))
    add("completed_at", .times(records.map { $0.completedAt?.milliseconds }))
    add("not_before", .times(records.map { $0.notBefore?.milliseconds }))
    add("unmet", .texts(records.map { $0.unmetDependencies?.text }))
    add("result", .datas(records.map { $0.result.map { Array($0.text.utf8) } }))
    // See `StepStatements.markingSeal`.
    add("lease", .texts(whole.map { $0.hasPagedOutput && $0.record.status.isFinal && $0.output == nil ? "" : nil }))
    add("history", .texts(whole.map { $0.history }))
    add("stdout", .datas(whole.map { JobColumns.stdout($0.output, $0.record.result) }))
    add("stderr", .datas(whole.map { $0.output?.stderr }))
    add("stdout_dropped", .ints(whole.map { $0.output?.storedGaps.stdout }))
    add("stderr_dropped", .ints(whole.map { $0.output?.storedGaps.stderr }))
    let columns = names.joined(separator: ", ")
    let arrays = (1...values.count + 1).map { "$\($0)" }.joined(separator: ", ")
    return Statement(
      sql: """
        INSERT INTO hero_jobs (\(columns), seq, queue_order, step)
        SELECT \(columns), \(SQL.base) + place, CASE WHEN status = 1 THEN \(SQL.base) + place END, 0
        FROM unnest(\(arrays)) AS x(\(columns), place) ON CONFLICT (id) DO NOTHING
        """, parameters: values + [.ints(whole.indices.map { Int64($0) })])
  }

  private static func insertPieces(_ jobs: [WholeJob]) -> Statement {
    let places = jobs.indices.flatMap { repeatElement($0, count: jobs[$0].pieces.count) }
    let pieces = jobs.flatMap(\.pieces)
    let outputs = pieces.map(\.piece.output)
    return Statement(
      sql: """
        INSERT INTO hero_pieces (job, attempt, number, stdout, stderr, stdout_dropped, stderr_dropped)
        SELECT x.id, x.attempt, x.number, x.stdout, x.stderr, x.stdout_dropped, x.stderr_dropped
        FROM unnest($1, $2, $3, $4, $5, $6, $7, $8)
          AS x(id, place, attempt, number, stdout, stderr, stdout_dropped, stderr_dropped)
        JOIN hero_jobs AS j ON j.id = x.id WHERE j.seq = \(SQL.base) + x.place
        """,
      parameters: [
        .names(places.map { jobs[$0].record.job.id }), .ints(places.map { Int64($0) }),
        .ints(pieces.map { Int64($0.attempt) }), .ints(pieces.map { Int64($0.piece.number) }),
        .datas(outputs.map { $0.stdout }), .datas(outputs.map { $0.stderr }),
        .ints(outputs.map { $0.storedGaps.stdout }), .ints(outputs.map { $0.storedGaps.stderr }),
      ])
  }

  private func logRenamings(_ jobs: [Newcomer]) -> Statement {
    let places = jobs.indices.filter { jobs[$0].renaming != nil }
    let renamings = jobs.compactMap(\.renaming)
    return Statement(
      sql: """
        WITH changed AS (
          SELECT x.former AS id, j.runner, j.caller_id, \(SQL.now) AS at, x.events, j.options
          FROM unnest($1, $2, $3, $4) AS x(id, place, former, events)
          JOIN hero_jobs AS j ON j.id = x.id WHERE j.seq = \(SQL.base) + x.place)
        \(SQL.logEvents(by: "$5"))
        """,
      parameters: [
        .names(places.map { jobs[$0].job.record.job.id }), .ints(places.map { Int64($0) }),
        .names(renamings.map(\.formerID)), .texts(renamings.map { $0.event.text() }), .text(options.node.rawValue),
      ])
  }

  /// Writes events into a log that no node writes, at their own positions. Those that it already has are skipped.
  package func importEvents(_ events: [LoggedEvent], into log: NodeName) async throws(JobStoreError) {
    // `at` is the time of the import, because retention would otherwise delete old events before their delivery.
    let insert = Statement(
      sql: """
        INSERT INTO hero_log (node, at, seq, job, runner, caller_id, events, trace)
        SELECT $1, \(SQL.now), seq, job, runner, caller_id, string_agg(DISTINCT event, ''), trace
        FROM unnest($2, $3, $4, $5, $6, $7) AS x(seq, job, runner, caller_id, event, trace)
        GROUP BY seq, job, runner, caller_id, trace ON CONFLICT (node, seq) DO NOTHING
        """,
      parameters: [
        .text(log.rawValue), .ints(events.map { $0.position }), .names(events.map(\.job)), .names(events.map(\.runner)),
        .datas(events.map { Array($0.callerID.utf8) }), .texts(events.map { $0.event.text() }),
        .texts(events.map { $0.trace?.text }),
      ])
    _ = try await committer.write([insert])
  }

  /// Whether another process has a lease that nobody has ended.
  package func hasOtherSessions() async throws(JobStoreError) -> Bool {
    let query = Statement(
      sql: "SELECT 1 FROM hero_nodes WHERE NOT is_over AND session <> $1", parameters: [.int(session)])
    return try await pool.read([query])[0].first != nil
  }
}
