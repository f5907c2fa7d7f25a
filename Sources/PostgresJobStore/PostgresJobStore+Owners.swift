import JobModel
import JobStoreSupport

// Who owns which runner. A change of owner is one statement that compares and swaps: the row changes only if its owner
// is this process, has no lease any more, or has agreed.
//
// In SQL, `status` is a `JobStatus.number`: 1 is queued, 2 is running and 4 is failed.

extension PostgresJobStore {
  /// The SQL condition that the owner of runner `r` still has a lease.
  private static let isAlive = """
    EXISTS (SELECT 1 FROM hero_nodes n WHERE n.session = r.session AND NOT n.is_over)
    """

  /// Locks the rows of runners, always in name order to avoid deadlocks.
  private static func lockRunners(_ names: Parameter) -> Statement {
    Statement(
      name: "lock runners", sql: "SELECT name FROM hero_runners WHERE name = ANY($1) ORDER BY name FOR UPDATE",
      parameters: [names])
  }

  public func claim(
    _ runners: [RegisteredRunner], consented: Bool
  ) async throws(JobStoreError) -> [RegisteredRunner] {
    guard !runners.isEmpty else { return [] }
    // A job's start that was requested during an earlier ownership of the runner must not commit under the new claim.
    _ = await pool.ready([pool.writer], until: .now + ConnectionPool.timeout)
    guard await committer.flush(within: ConnectionPool.timeout) else {
      throw .unavailable("earlier steps are not written yet")
    }
    let runners = runners.sorted { $0.name < $1.name }
    backlogs.forget(runners.map(\.name))
    let names = Parameter.texts(runners.map(\.name.rawValue))
    let statements = [
      Statement(
        name: "add runners",
        sql: """
          INSERT INTO hero_runners (name, seq, queue, is_stopped, epoch, owner, session)
          SELECT x.name, nextval('hero_order'), x.queue, x.is_stopped, x.epoch, $1, $2
          FROM unnest($3::text[], $4::text[], $5::boolean[], $6::bigint[]) AS x(name, queue, is_stopped, epoch)
          ON CONFLICT (name) DO NOTHING
          """,
        parameters: [
          .text(options.node.rawValue), .int(session), names, .texts(runners.map(\.queue.rawValue)),
          .bools(runners.map(\.isStopped)), .ints(runners.map { Int64(clamping: $0.epoch) }),
        ]),
      Self.lockRunners(names),
      Statement(
        name: "take runners",
        sql: """
          UPDATE hero_runners AS r SET owner = $1, session = $2,
            epoch = CASE WHEN r.session = $2 THEN r.epoch WHEN x.epoch > r.epoch THEN x.epoch ELSE r.epoch + 1 END
          FROM unnest($3::text[], $4::bigint[]) AS x(name, epoch)
          WHERE r.name = x.name AND (r.session = $2 OR ($5 AND x.epoch > r.epoch) OR NOT \(Self.isAlive))
          RETURNING r.name, r.queue, r.is_stopped, r.epoch, r.last_arrival,
            (SELECT queue_order FROM hero_jobs WHERE \(Schema.isWaiting(for: "r.name")) ORDER BY queue_order DESC LIMIT 1)
          """,
        parameters: [
          .text(options.node.rawValue), .int(session), names, .ints(runners.map { Int64(clamping: $0.epoch) }),
          .bool(consented),
        ]),
    ]
    // Registrations claim one runner each. A failover locks many rows, which must happen in name order.
    let results = runners.count == 1 ? try await sharedWrites.write(statements) : try await committer.write(statements)
    for row in results[2].rows { arrivals.begin(row.name(0), last: row.int(4)!, backlogEnd: row.int(5) ?? 0) }
    return results[2].rows.map { RegisteredRunner($0) }
  }

  /// Inserts or updates a runner's registration, with this process as its owner.
  /// - Throws: `unavailable` if another process owns the runner and still has a lease.
  public func save(_ runner: RegisteredRunner) async throws(JobStoreError) {
    backlogs.forget([runner.name])
    let results = try await sharedWrites.write([
      Statement(
        name: "save runner",
        sql: """
          INSERT INTO hero_runners AS r (name, seq, queue, is_stopped, epoch, owner, session)
          VALUES ($1, nextval('hero_order'), $2, $3, $4, $5, $6)
          ON CONFLICT (name) DO UPDATE SET queue = excluded.queue, is_stopped = excluded.is_stopped,
            epoch = excluded.epoch, owner = excluded.owner, session = excluded.session
          WHERE r.session = $6 OR NOT \(Self.isAlive)
          RETURNING r.name
          """,
        parameters: [
          .text(runner.name.rawValue), .text(runner.queue.rawValue), .bool(runner.isStopped),
          .int(Int64(clamping: runner.epoch)), .text(options.node.rawValue), .int(session),
        ])
    ])
    guard results[0].first != nil else {
      throw .unavailable("runner \(runner.name) has another owner", retryAfterMilliseconds: 100)
    }
  }

  /// Deletes a runner's registration, if this process owns the runner or its owner has no lease.
  public func forget(_ runner: RunnerName) async throws(JobStoreError) {
    backlogs.forget([runner])
    arrivals.forget(runner)
    try await sharedWrites.write([
      Statement(
        name: "forget runner",
        sql: "DELETE FROM hero_runners AS r WHERE r.name = $1 AND (r.session = $2 OR NOT \(Self.isAlive))",
        parameters: [.text(runner.rawValue), .int(session)])
    ])
  }

  /// Returns the runners that this process owns, and those without a live owner.
  public func registeredRunners() async throws(JobStoreError) -> [RegisteredRunner] {
    try await ownedRunners().filter { $0.isMine || !$0.isAlive }.map(\.runner)
  }

  /// Releases runners by assigning them to session 0, which never has a lease.
  public func release(_ runners: [RunnerName]) async throws(JobStoreError) {
    backlogs.forget(runners)
    let names = Parameter.names(runners)
    // It must not overtake a `save`, which would take the runner back.
    try await sharedWrites.write([
      Self.lockRunners(names),
      Statement(
        name: "release runners", sql: "UPDATE hero_runners SET session = 0 WHERE name = ANY($1) AND session = $2",
        parameters: [names, .int(session)]),
    ])
  }

  public func ownedRunners() async throws(JobStoreError) -> [OwnedRunner] {
    let query = Statement(
      name: "runners",
      sql: """
        SELECT r.name, r.queue, r.is_stopped, r.epoch, r.owner, \(Self.isAlive), r.session = $1, r.last_arrival,
          r.session = 0
        FROM hero_runners AS r ORDER BY r.seq
        """, parameters: [.int(session)])
    let rows = try await pool.read([query])[0].rows
    arrivals.saw(rows.filter { $0.bool(6)! }.map { ($0.name(0), $0.int(7)!) })
    return rows.map { row in
      var owned = OwnedRunner(
        runner: RegisteredRunner(row), owner: row.name(4), isAlive: row.bool(5)!, isMine: row.bool(6)!)
      owned.isUnclaimed = row.bool(8)!
      return owned
    }
  }

  // MARK: Jobs of nodes that are gone

  public func adoptLeased(_ jobs: [RunningJob]) async throws(JobStoreError) -> [JobRecord] {
    let results = try await committer.write([
      Self.lockRunners(.texts(Set(jobs.map(\.runner.rawValue)).sorted())),
      Statement(
        sql: """
          UPDATE hero_jobs AS j SET session = $1, node = $2
          FROM unnest($3::text[], $4::bigint[]) AS x(id, step)
          WHERE j.id = x.id AND j.step = x.step AND \(SQL.status) = 2 AND j.lease IS NOT NULL
            AND NOT EXISTS (
              SELECT 1 FROM hero_nodes n WHERE n.session = j.session AND n.session <> $1 AND NOT n.is_over)
            AND EXISTS (SELECT 1 FROM hero_runners r WHERE r.name = j.runner AND r.session = $1)
          RETURNING \(JobColumns.all)
          """,
        parameters: [
          .int(session), .text(options.node.rawValue), .texts(jobs.map(\.id.rawValue)), .ints(jobs.map(\.start)),
        ]),
    ])
    return results[1].rows.map(JobColumns.record)
  }

  public func recoverRunning(
    _ runners: [RunnerSettings], abandoned: [RunningJob]
  ) async throws(JobStoreError) {
    let names = Parameter.texts(runners.map(\.name.rawValue))
    // A lost job is requeued if its runner's `onNodeLoss` says so and it has attempts left; the others fail. `attempts`
    // holds each runner's attempt limit, or 0 if the runner never requeues.
    let attempts = Parameter.ints(runners.map { $0.onNodeLoss == .requeue ? Int64($0.maxAttempts) : 0 })
    let maxima = Parameter.ints(runners.map { Int64($0.maxAttempts) })
    // Each write to a job stores a random token in the column `step`, which identifies that write.
    let token = Parameter.int(.random(in: .min ... .max))
    let ids = Parameter.texts(abandoned.map(\.id.rawValue))
    // The tokens written when the abandoned attempts started. A job that has changed since then no longer matches.
    let starts = Parameter.ints(abandoned.map(\.start))
    // A job of one of this process's runners that is marked as running, and not by a remote worker (`lease`). Either
    // the process that started it has no lease any more, or this process started it and has abandoned that attempt.
    let isLost = """
      j.status = 2 AND j.lease IS NULL AND (
        j.session IS DISTINCT FROM $1
          AND NOT EXISTS (SELECT 1 FROM hero_nodes n WHERE n.session = j.session AND NOT n.is_over)
        OR j.session = $1 AND EXISTS (
          SELECT 1 FROM unnest($5::text[], $6::bigint[]) AS a(id, step) WHERE a.id = j.id AND a.step = j.step))
      AND EXISTS (SELECT 1 FROM hero_runners r WHERE r.name = j.runner AND r.session = $1)
      """
    let node = Parameter.text(options.node.rawValue)
    func event(_ kind: JobEvent.Kind, _ cause: EndCause = .lost, reason: String = "its node stopped while it ran")
      -> Parameter
    {
      var event = JobEvent(kind, at: .now, node: options.node, reason: reason)
      event.add(EndDetails(cause))
      return .text(event.text(at: SQL.timeMark, attempt: SQL.attemptMark))
    }
    // A job's own `max_attempts` overrides its runner's.
    func maximum(_ runnerLimit: String) -> String {
      "COALESCE(CAST(substring(j.options from 'max_attempts=([0-9]+)') AS BIGINT), \(runnerLimit))"
    }
    // Appends the event `$7`, filling in its time and its attempt (`\x02` is `SQL.attemptMark`).
    let history = """
      \(SQL.historySoFar) || replace(\(SQL.dated("$7", SQL.now)), E'\\x02', CAST(j.attempt AS TEXT))
      """
    // The columns that `SQL.logEvents` reads from the CTE `changed`; `events` is the history's last event and its cause.
    let logged = """
      j.id, j.runner, j.caller_id, j.updated_at AS at, substring(j.history from 'cause\\t[a-z]+\\n[^\\n]*\\n$') AS events,
        j.options
      """
    func requeue(where condition: String, interruptions: Int, _ event: Parameter) -> Statement {
      Statement(
        sql: """
          WITH changed AS (
            UPDATE hero_jobs AS j SET status = 1, started_at = NULL, pid = NULL, start_ticks = NULL, boot_id = NULL,
              session = NULL, node = NULL, updated_at = \(SQL.now), step = $2, history = \(history),
              interruptions = LEAST(j.interruptions + \(interruptions), j.attempt)
            FROM unnest($3::text[], $4::bigint[]) AS x(runner, attempts)
            WHERE j.runner = x.runner AND x.attempts > 0 AND \(condition) AND \(isLost)
            RETURNING \(logged)
          ), logged AS (\(SQL.logEvents(by: "$8"))) SELECT id FROM changed
          """, parameters: [.int(session), token, names, attempts, ids, starts, event, node])
    }
    // The rule of `AttemptReport.verdict` for a fence that the job's node has reported.
    let isFenced = """
      \(maximum("x.attempts")) > 1 AND j.interruptions < \(AttemptVerdict.freeInterruptions) AND EXISTS (
        SELECT 1 FROM hero_nodes n WHERE n.session = j.session AND n.beat = \(PeerLeaseMonitor.surrenderedBeat))
      """
    let fence = event(.requeued, .interrupted, reason: "its node lost its lease on the database")
    let statements = [
      Self.lockRunners(names),
      requeue(where: isFenced, interruptions: 1, fence),
      requeue(where: "j.attempt - j.interruptions < \(maximum("x.attempts"))", interruptions: 0, event(.requeued)),
      Statement(
        sql: """
          WITH changed AS (
            UPDATE hero_jobs AS j SET status = 4, completed_at = \(SQL.now), pid = NULL, start_ticks = NULL,
              boot_id = NULL, session = NULL, node = NULL, updated_at = \(SQL.now), step = $2, history = \(history),
              result = convert_to('its node stopped while it ran (attempt ' || (j.attempt - j.interruptions)
                || ' of ' || \(maximum("x.maximum"))
                || ')',
                'UTF8')
            FROM unnest($3::text[], $4::bigint[]) AS x(runner, maximum)
            WHERE j.runner = x.runner AND \(isLost) RETURNING \(logged)
          ), logged AS (\(SQL.logEvents(by: "$8"))) SELECT id FROM changed
          """, parameters: [.int(session), token, names, maxima, ids, starts, event(.failed), node]),
    ]
    var isInDoubt = false
    defer {
      // If the transaction committed but its response was lost, the IDs of the jobs that it failed are unknown, because
      // a repeated transaction no longer finds them running. So make all nodes recheck every job that they wait for.
      if isInDoubt {
        ends.notified(of: [], hasUnlistedEnds: true)
        notifier.announceUnknownEnds()
      }
    }
    let results = try await committer.write(statements, onDoubt: { isInDoubt = true })
    for runner in runners { backlogs.rewind(runner.name, at: nil) }
    let failed = results[3].rows.map { JobID(trusted: $0.text(0)!) }
    guard !failed.isEmpty else { return }
    await ends.check(failed)
    notifier.announce(ended: failed)
  }
}
