import ExactText
import JobModel
import JobStoreSupport

/// The statements that apply the steps of a `Batch`: one per kind of step, with one array parameter per column.
///
/// Timestamps come from the database, truncated to milliseconds (`SQL.now`), because the nodes' clocks may differ and
/// retention uses the database's clock. Only imported jobs keep their original timestamps.
///
/// In the SQL, `j` is the job's row, `x` the step's parameters, and the column `step` holds `PendingStep.token`.
/// Status numbers: 0 created, 1 queued, 2 running, 3 completed, 4 failed, 5 timeout.
/// `SQL.base` is the first queue position that the transaction may assign.
struct StepStatements {
  private let steps: [PendingStep]
  private let writer: WriterIdentity
  // `place` is the step's index in `steps`.
  private(set) var creations: [(step: PendingStep, record: JobRecord, output: JobOutput?, place: Int)] = []
  private var enqueues: [(step: PendingStep, at: Timestamp, place: Int)] = []
  private var retries: [(step: PendingStep, at: Timestamp, place: Int)] = []
  private var starts: [(step: PendingStep, at: Timestamp, lease: JobLease?, isInWindow: Bool)] = []
  private var spawns: [(step: PendingStep, process: ProcessIdentity, at: Timestamp)] = []
  // `undone` is subtracted from the attempt count; `notBefore` is the earliest next start.
  private var requeues: [(step: PendingStep, at: Timestamp, undone: Int64, notBefore: Timestamp?)] = []
  private var delayEnds: [(step: PendingStep, at: Timestamp)] = []
  private var narrowings: [(step: PendingStep, unmet: [JobID], item: ListItem?, at: Timestamp)] = []
  private var finishes: [(step: PendingStep, status: JobStatus, result: JobResult, output: JobOutput?, at: Timestamp)] =
    []
  private var deletions: [PendingStep] = []

  init(_ steps: [PendingStep], by writer: WriterIdentity) {
    self.steps = steps
    self.writer = writer
    for (place, step) in steps.enumerated() {
      switch step.kind {
      case .create(let record, let output): creations.append((step, record, output, place))
      case .transition(.enqueue(let at, _)): enqueues.append((step, at, place))
      case .transition(.retry(let at, _)): retries.append((step, at, place))
      case .transition(.start(let at, let lease, let window)): starts.append((step, at, lease, window != nil))
      case .transition(.spawned(let process, let at)): spawns.append((step, process, at))
      case .transition(.requeue(let at, _)), .transition(.interrupt(let at)): requeues.append((step, at, 0, nil))
      case .transition(.putBack(let at)): requeues.append((step, at, 1, nil))
      case .transition(.retryAfterBackoff(_, let notBefore, let at)): requeues.append((step, at, 0, notBefore))
      case .transition(.endDelay(let at)): delayEnds.append((step, at))
      case .transition(.narrowDependencies(let unmet, let item, let at)): narrowings.append((step, unmet, item, at))
      case .transition(.finish(let status, let result, let output, let at)):
        finishes.append((step, status, result, output, at))
      case .delete: deletions.append(step)
      }
    }
  }

  /// Whether the steps enqueue jobs on behalf of the runners' owners. A batch has only such steps, or none.
  var areForOwners: Bool { steps.first?.isForOwner ?? false }
  /// Whether some step needs a new position.
  var assignsPositions: Bool { !creations.isEmpty || !enqueues.isEmpty || !retries.isEmpty }

  /// Whether the last statement logs events, and returns the `LogMark` of the last.
  var logsEvents: Bool { steps.contains(where: Self.isLogged) }

  private var storesUnused: Bool {
    creations.contains { $0.record.isUnused }
      || finishes.contains { $0.step.ending?.reason?.isExactly(MessageText.unusedMember) == true }
  }

  /// The statements in order. `finish` precedes `start`, so that a runner's slot is freed before it is reused.
  var all: [Statement] {
    var all: [Statement] = []
    if !creations.isEmpty { all.append(insert) }
    if !enqueues.isEmpty { all.append(enqueue) }
    if !retries.isEmpty { all += moveOutputs + [retry] }
    if !finishes.isEmpty { all.append(finish) }
    if finishes.contains(where: { $0.output?.replacesPieces == true }) { all.append(deletePieces) }
    if storesUnused { all.append(Statement(sql: SQL.markUnused)) }
    if !requeues.isEmpty { all.append(requeue) }
    if requeues.contains(where: { $0.undone > 0 }) { all.append(deleteUndonePieces) }
    if !delayEnds.isEmpty { all.append(endDelay) }
    if !narrowings.isEmpty { all.append(narrowDependencies) }
    if !starts.isEmpty { all.append(start) }
    if !spawns.isEmpty { all.append(spawned) }
    if !deletions.isEmpty { all.append(deletion) }
    if logsEvents { all.append(log) }
    return all
  }

  /// Returns the SQL condition under which a job may be enqueued for a runner.
  ///
  /// Normally no other process may own the runner. If the steps enqueue on behalf of another node that owns it
  /// (`areForOwners`), the runner only has to exist.
  private func mayQueue(_ runner: String) -> String {
    areForOwners
      ? "EXISTS (SELECT 1 FROM hero_runners r WHERE \(SQL.lookup("r.name", runner)))" : Self.isOurs(runner, "$1")
  }

  /// SQL condition: no other process owns the runner.
  private static func isOurs(_ runner: String, _ session: String) -> String {
    "NOT EXISTS (SELECT 1 FROM hero_runners r WHERE \(SQL.lookup("r.name", runner)) AND r.session <> \(session))"
  }

  /// SQL condition: the job runs in this process, or its process has no lease and no other process owns its runner.
  private static func runsHere(_ session: String) -> String {
    """
    (j.session = \(session) OR (\(isOurs("j.runner", session)) AND NOT EXISTS (
      SELECT 1 FROM hero_nodes n WHERE n.session = j.session AND NOT n.is_over)))
    """
  }

  /// The SQL expression for a step's timestamp.
  private var at: String { writer.keepsTimes ? "x.at" : SQL.now }

  /// Returns the SQL expression for a timestamp column of a new record.
  private func date(_ column: String) -> String {
    writer.keepsTimes ? "x.\(column)" : "CASE WHEN x.\(column) IS NOT NULL THEN \(SQL.now) END"
  }

  private static func ids(_ steps: [PendingStep]) -> Parameter { .texts(steps.map(\.id.rawValue)) }
  private static func tokens(_ steps: [PendingStep]) -> Parameter { .ints(steps.map(\.token)) }
  private static func times(_ times: [Timestamp]) -> Parameter { .times(times.map(\.milliseconds)) }

  // MARK: Statements

  private static let jobOfStep = SQL.lookup("j.id", "x.id")
  /// `JobRecord.isInWindow`.
  private static let isInWindow = "(j.status = 2 AND j.attempt > 0 AND j.attempt = j.interruptions)"
  /// Statements compare `abs(p.attempt)`, so that the planner cannot scan the whole primary key for an attempt.
  private static let piecesOfJob = SQL.lookup("p.job", "j.id")

  /// Creates jobs.
  private var insert: Statement {
    let records = creations.map(\.record)
    let jobs = records.map(\.job)
    let outputs = creations.map { $0.output }
    return Statement(
      name: areForOwners ? "insert for owners" : "insert",
      sql: """
        INSERT INTO hero_jobs (id, seq, runner, executor, caller_id, context_id, payload, timeout, environment, status,
          attempt, created_at, updated_at, started_at, completed_at, queue_order, result, step, stdout, stderr,
          stdout_dropped, stderr_dropped, history, not_before, options, unmet, interruptions, \(JobColumns.attachments))
        SELECT x.id, \(SQL.base) + x.place, x.runner, x.executor, x.caller_id, x.context_id, x.payload, x.timeout,
          x.environment, x.status, x.attempt, \(date("created_at")), \(date("updated_at")), \(date("started_at")),
          \(date("completed_at")),
          CASE WHEN x.status = 1 THEN \(SQL.base) + x.place END, x.result, x.step, x.stdout, x.stderr, x.stdout_dropped,
          x.stderr_dropped, \(SQL.dated("x.events", SQL.now)), x.not_before, x.options, x.unmet, x.interruptions,
          \(JobColumns.attachments)
        FROM unnest($2::text[], $3::text[], $4::text[], $5::bytea[], $6::bytea[], $7::bytea[], $8::float8[], $9::bytea[],
            $10::bigint[], $11::bigint[], $12::timestamptz[], $13::timestamptz[], $14::timestamptz[],
            $15::timestamptz[], $16::bytea[], $17::bigint[], $18::bytea[], $19::bytea[], $20::bigint[], $21::bigint[],
            $22::bigint[], $23::text[], $24::timestamptz[], $25::text[], $26::text[], $27::bigint[],
            $28, $29, $30, $31, $32, $33, $34)
          AS x(id, runner, executor, caller_id, context_id, payload, timeout, environment, status, attempt, created_at,
            updated_at, started_at, completed_at, result, step, stdout, stderr, stdout_dropped, stderr_dropped, place,
            events, not_before, options, unmet, interruptions, \(JobColumns.attachments))
        WHERE \(mayQueue("x.runner"))
        ON CONFLICT (id) DO NOTHING
        RETURNING id, queue_order, created_at, updated_at, started_at, completed_at
        """,
      parameters: [
        .int(writer.session), Self.ids(creations.map(\.step)), .texts(jobs.map(\.runner.rawValue)),
        .texts(jobs.map(\.executor.rawValue)), .datas(jobs.map { Array($0.callerID.utf8) }),
        .datas(jobs.map { Array($0.contextID.utf8) }), .datas(jobs.map { Array($0.payload.utf8) }),
        .doubles(jobs.map(\.timeoutSeconds)), .datas(jobs.map { JobColumns.encode($0.environment) }),
        .ints(records.map(\.status.number)), .ints(records.map { Int64($0.attempt) }),
        Self.times(records.map(\.createdAt)), Self.times(records.map(\.updatedAt)),
        .times(records.map { $0.startedAt?.milliseconds }), .times(records.map { $0.completedAt?.milliseconds }),
        .datas(records.map { $0.result.map { Array($0.text.utf8) } }), Self.tokens(creations.map(\.step)),
        .datas(zip(records, outputs).map { JobColumns.stdout($1, $0.result) }),
        .datas(outputs.map { $0?.stderr }), .ints(outputs.map { $0?.storedGaps.stdout }),
        .ints(outputs.map { $0?.storedGaps.stderr }), .ints(creations.map { Int64($0.place) }),
        .texts(creations.map { history($0.record, by: $0.step.who) }),
        .times(records.map { $0.notBefore?.milliseconds }), .texts(jobs.map { $0.options?.text }),
        .texts(records.map { $0.unmetDependencies?.text }), .ints(records.map { Int64($0.interruptions) }),
      ] + JobColumns.attachments(of: jobs))
  }

  private var enqueue: Statement {
    Statement(
      name: areForOwners ? "enqueue for owners" : "enqueue",
      sql: """
        UPDATE hero_jobs AS j SET status = 1, updated_at = \(at), step = x.step, queue_order = \(SQL.base) + x.place,
          history = \(history("j.attempt"))
        FROM unnest($2::text[], $3::bigint[], $4::timestamptz[], $5::bigint[], $6::text[])
          AS x(id, step, at, place, events)
        WHERE \(Self.jobOfStep) AND \(SQL.status) = 0 AND \(mayQueue("j.runner")) RETURNING \(JobColumns.all)
        """,
      parameters: [
        .int(writer.session), Self.ids(enqueues.map(\.step)), Self.tokens(enqueues.map(\.step)),
        Self.times(enqueues.map(\.at)), .ints(enqueues.map { Int64($0.place) }), events(enqueues.map(\.step)),
      ])
  }

  /// Moves the last attempt's output to `hero_pieces` before a finished job is retried.
  ///
  /// A job's row holds the output if `stderr` is not NULL. Otherwise a completed job's result is its output, unless a
  /// remote worker (`lease`) has sent pieces.
  private var moveOutputs: [Statement] {
    let isStored = "j.id = ANY($1) AND \(SQL.status) IN (3, 4, 5) AND (\(SQL.status) = 3 OR j.stderr IS NOT NULL)"
    let ids = Self.ids(retries.map(\.step))
    return [
      Statement(
        name: "drop pieces",
        sql: """
          DELETE FROM hero_pieces AS p USING hero_jobs AS j WHERE \(Self.piecesOfJob) AND abs(p.attempt) = j.attempt AND \(isStored)
            AND (j.stderr IS NOT NULL OR j.lease IS NULL AND NOT EXISTS (
              SELECT 1 FROM hero_pieces AS s WHERE \(SQL.lookup("s.job", "j.id")) AND abs(s.attempt) = j.attempt
                AND abs(s.number) = \(OutputPiece.seal.number)))
          """, parameters: [ids]),
      Statement(
        sql: """
          INSERT INTO hero_pieces (job, attempt, number, stdout, stderr, stdout_dropped, stderr_dropped)
          SELECT j.id, j.attempt, 0, COALESCE(j.stdout, CASE WHEN j.status = 3 THEN j.result END, ''::bytea),
            COALESCE(j.stderr, ''::bytea), COALESCE(j.stdout_dropped, 0), COALESCE(j.stderr_dropped, 0)
          FROM hero_jobs AS j WHERE \(isStored)
            AND NOT EXISTS (SELECT 1 FROM hero_pieces AS p WHERE \(Self.piecesOfJob) AND abs(p.attempt) = j.attempt)
          ON CONFLICT DO NOTHING
          """, parameters: [ids]),
    ]
  }

  /// Enqueues finished jobs at the back of the queue and clears the last attempt's result and output, and a step's
  /// release. An `x.timeout` above 0 changes the job as `Job.retried` does.
  private var retry: Statement {
    Statement(
      name: "retry",
      sql: """
        UPDATE hero_jobs AS j SET status = 1, updated_at = \(at), step = x.step, queue_order = \(SQL.base) + x.place,
          started_at = NULL, completed_at = NULL, result = NULL, stdout = NULL, stderr = NULL, stdout_dropped = NULL,
          stderr_dropped = NULL, lease = NULL, unmet = NULL, history = \(history("j.attempt")),
          timeout = CASE WHEN x.timeout > 0 THEN x.timeout ELSE j.timeout END,
          options = NULLIF(btrim(concat_ws(' ', regexp_replace(j.options, '(^| )release=[^ ]*', ''),
            CASE WHEN x.timeout > 0 AND COALESCE(j.options, '') !~ '(^| )submitted_timeout='
              THEN 'submitted_timeout=' || CAST(j.timeout AS TEXT) END)), '')
        FROM unnest($2::text[], $3::bigint[], $4::timestamptz[], $5::bigint[], $6::text[], $7::float8[])
          AS x(id, step, at, place, events, timeout)
        WHERE \(Self.jobOfStep) AND \(SQL.status) IN (3, 4, 5) AND \(mayQueue("j.runner")) RETURNING \(JobColumns.all)
        """,
      parameters: [
        .int(writer.session), Self.ids(retries.map(\.step)), Self.tokens(retries.map(\.step)),
        Self.times(retries.map(\.at)),
        .ints(retries.map { Int64($0.place) }), events(retries.map(\.step)),
        .doubles(retries.map { $0.step.ending?.nextTimeout ?? 0 }),
      ])
  }

  /// If all runners are known, it checks each once. A job of any other runner is not locked, and stays as it is.
  private var start: Statement {
    let runners = Set(starts.map(\.step.runner))
    let areKnown = !runners.contains(nil)
    let ours = "ARRAY(SELECT n FROM unnest($9::text[]) AS n WHERE \(Self.isOurs("n", "$1")))"
    // Unlike `= ANY`, no index can serve this function.
    let isOurs = areKnown ? "array_position(\(ours), j.runner) IS NOT NULL" : Self.isOurs("j.runner", "$1")
    return Statement(
      name: areKnown ? "start of known runners" : "start",
      sql: """
        UPDATE hero_jobs AS j SET status = 2, attempt = j.attempt + 1, started_at = \(at), updated_at = \(at),
          not_before = NULL, lease = x.lease, step = x.step, session = $1, node = $2,
          history = \(history("j.attempt + 1")),
          interruptions = CASE WHEN x.is_in_window AND j.attempt = 0 THEN 1 ELSE j.interruptions END
        FROM unnest($3::text[], $4::bigint[], $5::timestamptz[], $6::text[], $7::text[], $8::boolean[])
          AS x(id, step, at, events, lease, is_in_window)
        WHERE \(Self.jobOfStep) AND \(SQL.status) = 1 AND \(isOurs) RETURNING \(JobColumns.all)
        """,
      parameters: [
        .int(writer.session), .text(writer.node), Self.ids(starts.map(\.step)), Self.tokens(starts.map(\.step)),
        Self.times(starts.map(\.at)), events(starts.map(\.step)), .texts(starts.map { $0.lease?.text }),
        .bools(starts.map(\.isInWindow)),
      ] + (areKnown ? [.names(runners.compactMap { $0 })] : []))
  }

  /// Records the identity of each running job's process.
  private var spawned: Statement {
    Statement(
      name: "spawned",
      sql: """
        UPDATE hero_jobs AS j SET pid = x.pid, start_ticks = x.start_ticks, boot_id = x.boot_id, updated_at = \(at),
          step = x.step
        FROM unnest($2::text[], $3::bigint[], $4::timestamptz[], $5::bigint[], $6::bigint[], $7::text[])
          AS x(id, step, at, pid, start_ticks, boot_id)
        WHERE \(Self.jobOfStep) AND \(SQL.status) = 2 AND \(Self.runsHere("$1")) RETURNING \(JobColumns.all)
        """,
      parameters: [
        .int(writer.session), Self.ids(spawns.map(\.step)), Self.tokens(spawns.map(\.step)),
        Self.times(spawns.map(\.at)),
        .ints(spawns.map { Int64($0.process.pid) }), .ints(spawns.map { Int64(bitPattern: $0.process.startTicks) }),
        .texts(spawns.map(\.process.bootID)),
      ])
  }

  private var requeue: Statement {
    Statement(
      name: "requeue",
      sql: """
        UPDATE hero_jobs AS j SET status = 1, started_at = NULL, pid = NULL, start_ticks = NULL, boot_id = NULL,
          session = NULL, node = NULL, updated_at = \(at), step = x.step, attempt = j.attempt - x.undone,
          not_before = x.not_before, lease = CASE WHEN x.not_before IS NOT NULL THEN j.lease END,
          interruptions = CASE WHEN NOT \(Self.isInWindow) THEN j.interruptions + x.interrupted
            WHEN x.undone = 0 AND x.not_before IS NULL THEN j.interruptions ELSE j.interruptions - 1 END,
          history = \(history("j.attempt - x.undone"))
        FROM unnest($2::text[], $3::bigint[], $4::timestamptz[], $5::bigint[], $6::text[], $7::timestamptz[],
          $8::bigint[]) AS x(id, step, at, undone, events, not_before, interrupted)
        WHERE \(Self.jobOfStep) AND \(SQL.status) = 2 AND \(Self.runsHere("$1")) RETURNING \(JobColumns.all)
        """,
      parameters: [
        .int(writer.session), Self.ids(requeues.map(\.step)), Self.tokens(requeues.map(\.step)),
        Self.times(requeues.map(\.at)), .ints(requeues.map(\.undone)), events(requeues.map(\.step)),
        .times(requeues.map { $0.notBefore?.milliseconds }),
        .ints(requeues.map { Int64($0.step.isInterruption ? 1 : 0) }),
      ])
  }

  /// Cancels the delay of queued jobs.
  private var endDelay: Statement {
    Statement(
      name: "endDelay",
      sql: """
        UPDATE hero_jobs AS j SET not_before = NULL, updated_at = \(at), step = x.step
        FROM unnest($2::text[], $3::bigint[], $4::timestamptz[]) AS x(id, step, at)
        WHERE \(Self.jobOfStep) AND \(SQL.status) = 1 AND \(Self.isOurs("j.runner", "$1")) RETURNING \(JobColumns.all)
        """,
      parameters: [
        .int(writer.session), Self.ids(delayEnds.map(\.step)), Self.tokens(delayEnds.map(\.step)),
        Self.times(delayEnds.map(\.at)),
      ])
  }

  private var narrowDependencies: Statement {
    Statement(
      name: "narrowDependencies",
      sql: """
        UPDATE hero_jobs AS j SET unmet = x.unmet, updated_at = \(at), step = x.step,
          options = CASE WHEN x.item IS NULL THEN j.options
            ELSE regexp_replace(j.options, ' (array_size|item)=[^ ]*', '', 'g') || ' ' || x.item END
        FROM unnest($2::text[], $3::bigint[], $4::timestamptz[], $5::text[], $6::text[]) AS x(id, step, at, unmet, item)
        WHERE \(Self.jobOfStep) AND \(SQL.status) = 1 AND \(Self.isOurs("j.runner", "$1")) RETURNING \(JobColumns.all)
        """,
      parameters: [
        .int(writer.session), Self.ids(narrowings.map(\.step)), Self.tokens(narrowings.map(\.step)),
        Self.times(narrowings.map(\.at)), .texts(narrowings.map(\.unmet.text)),
        .texts(narrowings.map { $0.item?.words }),
      ])
  }

  /// A node of 0.1.0 knows no seals, and reads a completed job's pieces only if `lease` is not NULL. An empty one
  /// decodes as no lease.
  private static let markingSeal = """
    , lease = COALESCE(j.lease, (SELECT ''::text FROM hero_pieces AS p
      WHERE \(piecesOfJob) AND abs(p.attempt) = j.attempt AND abs(p.number) = \(OutputPiece.seal.number)))
    """

  private var finish: Statement {
    let mayBeSealed = finishes.contains { $0.status == .completed && $0.output == nil }
    return Statement(
      name: mayBeSealed ? "finish with pieces" : "finish",
      sql: """
        UPDATE hero_jobs AS j SET status = x.status, result = x.result, completed_at = \(at), updated_at = \(at),
          step = x.step, pid = NULL, start_ticks = NULL, boot_id = NULL, session = NULL, node = NULL,
          stdout = x.stdout, stderr = x.stderr, stdout_dropped = x.stdout_dropped, stderr_dropped = x.stderr_dropped,
          interruptions = j.interruptions - CAST(\(Self.isInWindow) AS INT),
          unmet = NULL, history = \(history("j.attempt"))\(mayBeSealed ? Self.markingSeal : "")
        FROM unnest($2::text[], $3::bigint[], $4::timestamptz[], $5::bigint[], $6::bytea[], $7::bytea[], $8::bytea[],
          $9::bigint[], $10::bigint[], $11::text[], $12::boolean[])
          AS x(id, step, at, status, result, stdout, stderr, stdout_dropped, stderr_dropped, events, is_of_attempt)
        WHERE \(Self.jobOfStep) AND (\(SQL.status) = 2 AND \(Self.runsHere("$1"))
          OR \(SQL.status) IN (0, 1) AND NOT x.is_of_attempt AND \(Self.isOurs("j.runner", "$1")))
        RETURNING \(JobColumns.all)
        """,
      parameters: [
        .int(writer.session), Self.ids(finishes.map(\.step)), Self.tokens(finishes.map(\.step)),
        Self.times(finishes.map(\.at)), .ints(finishes.map(\.status.number)),
        .datas(finishes.map { Array($0.result.text.utf8) }),
        .datas(finishes.map { JobColumns.stdout($0.output, $0.result) }),
        .datas(finishes.map { $0.output?.stderr }), .ints(finishes.map { $0.output?.storedGaps.stdout }),
        .ints(finishes.map { $0.output?.storedGaps.stderr }), events(finishes.map(\.step)),
        .bools(finishes.map { $0.step.ending?.isOfAttempt == true }),
      ])
  }

  /// Deletes the output of starts that were undone, since the next start has the same attempt number.
  private var deleteUndonePieces: Statement {
    Statement(
      name: "delete undone pieces",
      sql: """
        DELETE FROM hero_pieces AS p USING hero_jobs AS j
        WHERE j.id = ANY($1) AND \(Self.piecesOfJob) AND abs(p.attempt) > j.attempt
        """, parameters: [Self.ids(requeues.map(\.step))])
  }

  /// Deletes the output pieces of finished attempts whose complete output is now in the job's row.
  private var deletePieces: Statement {
    let ended = finishes.filter { $0.output?.replacesPieces == true }.map(\.step)
    return Statement(
      name: "delete pieces",
      sql: """
        DELETE FROM hero_pieces AS p USING hero_jobs AS j, unnest($1::text[], $2::bigint[]) AS x(id, step)
        WHERE \(Self.jobOfStep) AND j.step = x.step AND \(Self.piecesOfJob) AND abs(p.attempt) = j.attempt
        """, parameters: [Self.ids(ended), Self.tokens(ended)])
  }

  /// Deletes jobs that are not running, and logs their deletion.
  ///
  /// Deleting a waiting job does not require owning its runner: the owner notices when it tries to start the job.
  /// `changed` is the table of events that `SQL.logEvents` reads.
  private var deletion: Statement {
    Statement(
      name: "delete",
      sql: """
        WITH changed AS (
          DELETE FROM hero_jobs WHERE id = ANY($1) AND status <> 2
          RETURNING id, runner, caller_id, \(SQL.now) AS at, \(SQL.dated("$3", SQL.now)) AS events, options
        ), logged AS (\(SQL.logEvents(by: "$2"))) SELECT id FROM changed
        """,
      parameters: [
        Self.ids(deletions), .text(writer.node),
        .text(JobEvent(.deleted, at: .now, node: NodeName(trusted: writer.node)).text(at: SQL.timeMark)),
      ])
  }

  // MARK: Events

  /// Returns SQL that appends this step's events, `x.events`, to the job's history.
  /// - Parameter attempt: an SQL expression for the attempt number after the step.
  private func history(_ attempt: String) -> String {
    // `\x02` is `SQL.attemptMark`.
    "\(SQL.historySoFar) || replace(\(SQL.dated("x.events", at)), E'\\x02', CAST(\(attempt) AS TEXT))"
  }

  /// Returns the initial history of a new record.
  private func history(_ record: JobRecord, by who: String) -> String {
    JobEvent.creation(of: record, at: NodeName(trusted: writer.node), by: who).map {
      $0.text(at: writer.keepsTimes ? nil : SQL.timeMark)
    }.joined()
  }

  /// Returns each step's event line, with placeholders for time and attempt; empty for a step without an event.
  private func events(_ steps: [PendingStep]) -> Parameter {
    .texts(
      steps.map { step in
        guard case .transition(let transition) = step.kind else { return "" }
        var event = JobEvent(transition, attempt: 0, at: NodeName(trusted: writer.node), by: step.who)
        event?.add(step.ending)
        return event?.text(at: SQL.timeMark, attempt: SQL.attemptMark) ?? ""
      })
  }

  /// Whether a step produces an event. Deletions log their own.
  private static func isLogged(_ step: PendingStep) -> Bool {
    switch step.kind {
    case .transition(.spawned), .transition(.endDelay), .transition(.narrowDependencies), .delete: false
    default: true
    }
  }

  /// The line that precedes the step's event in the log; empty if it has no cause.
  private static func causeLine(of step: PendingStep) -> String? {
    if case .transition(.putBack) = step.kind { return "" }
    return step.ending?.cause?.historyLine ?? ""
  }

  /// Logs the events of applied steps, identified by their tokens. Skips a resent step that is already in the log.
  private var log: Statement {
    let logged = steps.filter(Self.isLogged)
    // No index serves this search, so it stays out of the usual statement, whose plan its cost would distort. The
    // subquery does not refer to `j`, so it scans this node's log once for all steps.
    let isUnlogged = "(j.id, j.updated_at) NOT IN (SELECT job, at FROM hero_log WHERE node = $1 AND job = ANY($2))"
    let hasDoubts = logged.contains(where: \.isInDoubt)
    return Statement(
      name: hasDoubts ? nil : "log",
      sql: """
        WITH changed AS (
          SELECT j.id, j.runner, j.caller_id, j.updated_at AS at,
            CASE WHEN x.is_new THEN j.history ELSE x.cause || split_part(j.history, '\n', -2) || '\n' END AS events,
            j.options
          FROM unnest($2::text[], $3::bigint[], $4::boolean[], $5::boolean[], $6::text[]) WITH ORDINALITY
            AS x(id, step, is_new, is_in_doubt, cause, place)
          JOIN hero_jobs AS j ON \(Self.jobOfStep) AND j.step = x.step
          WHERE NOT x.is_in_doubt OR \(hasDoubts ? isUnlogged : "FALSE")
          ORDER BY x.place
        ), logged AS (\(SQL.logEvents(by: "$1")) RETURNING node, seq, at)
        SELECT node, seq, at FROM logged ORDER BY seq DESC LIMIT 1
        """,
      parameters: [
        .text(writer.node), Self.ids(logged), Self.tokens(logged),
        .bools(logged.map(\.isCreation)), .bools(logged.map(\.isInDoubt)), .texts(logged.map(Self.causeLine)),
      ])
  }
}
