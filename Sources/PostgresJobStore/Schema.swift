import JobModel
import Logging

/// The tables, as an append-only list of migrations. The row in `hero_schema` counts those applied.
///
/// Several nodes may start at once. Each migration runs in one transaction that locks the `hero_schema` row, and takes
/// an advisory lock where the database supports one. Migrations use only statements that CockroachDB and YugabyteDB
/// also document (docs/operations/postgresql.md). If a database commits before each DDL statement, IF NOT EXISTS lets the next
/// node resume.
///
/// `seq` and `queue_order` are unique and increasing: each transaction draws one sequence number (`SQL.base`) and
/// adds an offset per row. Payloads, results and client-chosen labels are BYTEA, so that any byte survives.
///
/// Each index serves a filter, a queue or retention. Listings sort by (`created_at`, `seq`); without a status filter
/// they merge one subquery per status. The planner may prefer to scan all jobs by time over using the runner's index,
/// because those rows are contiguous. That costs seconds when the newest jobs belong to other runners. So no index
/// covers all jobs by time, and a query must opt in to the status index by writing `status + 0`.
///
/// `status` is a `JobStatus.number`, `session` the random ID of a node's process, `step` the token of a job's last step
/// (`PendingStep.token`), and `beat` a random value that changes with each renewal of a lease. A row of `hero_nodes` is
/// the lease of one process: `instance` identifies the node's data directory, `length` is the lease's duration in
/// seconds, and `writer` is the number of the only connection that may write steps for the process (`Batch`).
enum Schema {
  struct Migration {
    let statements: [String]
    /// Whether nodes that do not know it may still write.
    let allowsOlderWriters: Bool
  }

  static let migrations = [
    Migration(
      statements: [
        "CREATE SEQUENCE IF NOT EXISTS hero_order",
        """
        CREATE TABLE IF NOT EXISTS hero_nodes (
          session BIGINT PRIMARY KEY,
          name TEXT NOT NULL,
          instance TEXT NOT NULL,
          address TEXT,
          writer BIGINT NOT NULL,
          lease_until TIMESTAMPTZ NOT NULL
        )
        """,
        """
        CREATE TABLE IF NOT EXISTS hero_runners (
          name TEXT PRIMARY KEY,
          seq BIGINT NOT NULL,
          queue TEXT NOT NULL,
          is_stopped BOOLEAN NOT NULL,
          epoch BIGINT NOT NULL,
          owner TEXT NOT NULL,
          session BIGINT NOT NULL
        )
        """,
        """
        CREATE TABLE IF NOT EXISTS hero_jobs (
          id TEXT PRIMARY KEY,
          seq BIGINT NOT NULL,
          runner TEXT NOT NULL,
          executor TEXT NOT NULL,
          caller_id BYTEA NOT NULL,
          context_id BYTEA NOT NULL,
          payload BYTEA NOT NULL,
          timeout DOUBLE PRECISION NOT NULL,
          environment BYTEA,
          status BIGINT NOT NULL,
          attempt BIGINT NOT NULL,
          created_at TIMESTAMPTZ NOT NULL,
          updated_at TIMESTAMPTZ NOT NULL,
          started_at TIMESTAMPTZ,
          completed_at TIMESTAMPTZ,
          queue_order BIGINT,
          result BYTEA,
          pid BIGINT,
          start_ticks BIGINT,
          boot_id TEXT,
          step BIGINT NOT NULL,
          session BIGINT,
          node TEXT,
          stdout BYTEA,
          stderr BYTEA,
          stdout_dropped BIGINT,
          stderr_dropped BIGINT
        )
        """,
        "CREATE INDEX IF NOT EXISTS hero_jobs_unfinished ON hero_jobs (runner, queue_order) WHERE status IN (1, 2)",
        "CREATE INDEX IF NOT EXISTS hero_jobs_expiry ON hero_jobs (completed_at) WHERE status IN (3, 4, 5)",
        "CREATE INDEX IF NOT EXISTS hero_jobs_by_status ON hero_jobs ((status + 0), created_at, seq)",
        "CREATE INDEX IF NOT EXISTS hero_jobs_by_runner ON hero_jobs (runner, status, created_at, seq)",
        "CREATE INDEX IF NOT EXISTS hero_jobs_by_caller ON hero_jobs (caller_id, status, created_at, seq)",
        "CREATE INDEX IF NOT EXISTS hero_jobs_by_context ON hero_jobs (context_id, status, created_at, seq)",
      ], allowsOlderWriters: false),
    // Leases no longer expire by the database's clock; another node ends them by setting `is_over`
    // (docs/internals/decisions/0016).
    Migration(
      statements: [
        "ALTER TABLE hero_nodes ADD COLUMN IF NOT EXISTS beat BIGINT NOT NULL DEFAULT 0",
        "ALTER TABLE hero_nodes ADD COLUMN IF NOT EXISTS length DOUBLE PRECISION NOT NULL DEFAULT 600",
        "ALTER TABLE hero_nodes ADD COLUMN IF NOT EXISTS is_over BOOLEAN NOT NULL DEFAULT false",
        "ALTER TABLE hero_nodes DROP COLUMN IF EXISTS lease_until",
      ], allowsOlderWriters: false),
    // Indexes the backlog by expressions that no other index or listing uses (`isWaiting`). "Line" is the former word
    // for backlog.
    Migration(
      statements: [
        """
        CREATE INDEX IF NOT EXISTS hero_jobs_line ON hero_jobs ((runner || ''), queue_order)
        WHERE (status * 1) IN (1, 2)
        """,
        "DROP INDEX IF EXISTS hero_jobs_unfinished",
      ], allowsOlderWriters: true),
    // Jobs enqueued by nodes other than the owner (`Arrivals`). An owner that runs an older version learns of them by
    // notification.
    Migration(
      statements: ["ALTER TABLE hero_runners ADD COLUMN IF NOT EXISTS last_arrival BIGINT NOT NULL DEFAULT 0"],
      allowsOlderWriters: true),
    // Job histories, as lines of `JobEvent`, and each node's event log, in commit order.
    Migration(
      statements: [
        "ALTER TABLE hero_jobs ADD COLUMN IF NOT EXISTS history TEXT",
        "CREATE SEQUENCE IF NOT EXISTS hero_log_order",
        """
        CREATE TABLE IF NOT EXISTS hero_log (
          node TEXT NOT NULL,
          seq BIGINT NOT NULL,
          at TIMESTAMPTZ NOT NULL,
          job TEXT NOT NULL,
          runner TEXT NOT NULL,
          caller_id BYTEA NOT NULL,
          events TEXT NOT NULL,
          PRIMARY KEY (node, seq)
        )
        """,
      ], allowsOlderWriters: true),
    // Scheduling and retry options (`JobOptions`). An owner that runs an older version would start a job too early.
    Migration(
      statements: [
        "ALTER TABLE hero_jobs ADD COLUMN IF NOT EXISTS not_before TIMESTAMPTZ",
        "ALTER TABLE hero_jobs ADD COLUMN IF NOT EXISTS options TEXT",
      ], allowsOlderWriters: false),
    // The lease of the remote worker that executes a job, or did last (`JobLease`). A node of an older version that
    // takes a runner over would start the job a second time.
    Migration(
      statements: ["ALTER TABLE hero_jobs ADD COLUMN IF NOT EXISTS lease TEXT"], allowsOlderWriters: false),
    // Indexes jobs by `UniqueKey`, which is the first word of their options.
    Migration(
      statements: [
        """
        CREATE INDEX IF NOT EXISTS hero_jobs_by_unique_key ON hero_jobs (split_part(options, ' ', 1), status, created_at)
        WHERE options LIKE 'unique=%'
        """
      ], allowsOlderWriters: true),
    // The output of earlier attempts and of running attempts (`OutputPiece`).
    Migration(
      statements: [
        """
        CREATE TABLE IF NOT EXISTS hero_pieces (
          job TEXT NOT NULL REFERENCES hero_jobs (id) ON DELETE CASCADE,
          attempt BIGINT NOT NULL,
          number BIGINT NOT NULL,
          stdout BYTEA NOT NULL,
          stderr BYTEA NOT NULL,
          stdout_dropped BIGINT NOT NULL,
          stderr_dropped BIGINT NOT NULL,
          PRIMARY KEY (job, attempt, number)
        )
        """
      ], allowsOlderWriters: true),
    // The trace context of each logged event's job.
    Migration(statements: ["ALTER TABLE hero_log ADD COLUMN IF NOT EXISTS trace TEXT"], allowsOlderWriters: true),
    // Indexes only a prefix of callers and contexts (`hasLabel`), since an index entry holds at most 2,704 bytes.
    Migration(
      statements: ["caller", "context"].map { label in
        """
        CREATE INDEX IF NOT EXISTS hero_jobs_by_\(label)_prefix
        ON hero_jobs (\(indexedPrefix("\(label)_id")), status, created_at, seq)
        """
      } + ["DROP INDEX IF EXISTS hero_jobs_by_caller", "DROP INDEX IF EXISTS hero_jobs_by_context"],
      allowsOlderWriters: true),
    // The last position that retention has deleted from each node's log. Existing logs are assumed to have been pruned.
    Migration(
      statements: [
        "CREATE TABLE IF NOT EXISTS hero_log_pruned (node TEXT PRIMARY KEY, seq BIGINT NOT NULL)",
        "INSERT INTO hero_log_pruned SELECT node, min(seq) - 1 FROM hero_log GROUP BY node ON CONFLICT (node) DO NOTHING",
      ], allowsOlderWriters: true),
    // Serves the pages of a long backlog (`BacklogPages`). `'' || runner` and `status - 0` deliberately differ from the
    // expressions of `isWaiting`, so that each query can use only the indexes meant for it.
    Migration(
      statements: [
        """
        CREATE INDEX IF NOT EXISTS hero_jobs_by_priority ON hero_jobs (('' || runner), (\(priority)), queue_order, \(dueAt))
        WHERE (status - 0) = 1
        """,
        """
        CREATE INDEX IF NOT EXISTS hero_jobs_delayed ON hero_jobs (('' || runner), not_before)
        WHERE (status - 0) = 1 AND not_before IS NOT NULL
        """,
        """
        CREATE INDEX IF NOT EXISTS hero_jobs_resident ON hero_jobs (('' || runner))
        WHERE (status - 0) = 1 AND options ~ '(^| )(start_before|after)='
        """,
      ], allowsOlderWriters: true),
    // Jobs with a start deadline are paged too, and are found by that time once it passes. Dropping an index blocks
    // reads until the commit, so it comes last.
    Migration(
      statements: [
        "CREATE INDEX IF NOT EXISTS hero_jobs_dependent ON hero_jobs (('' || runner)) WHERE (status - 0) = 1 AND \(hasDependencies)",
        """
        CREATE INDEX IF NOT EXISTS hero_jobs_by_deadline ON hero_jobs (('' || runner), (\(deadline)))
        WHERE (status - 0) = 1 AND \(hasDeadline)
        """,
        "DROP INDEX IF EXISTS hero_jobs_resident",
      ], allowsOlderWriters: true),
    // The dependencies that a job still waits for (`JobRecord.unmetDependencies`). An older node waits for all of them,
    // and does not reset the column: a job that it both ends and retries may then skip them on a newer node.
    // The column comes in a transaction of its own, because adding it blocks reads until the commit.
    Migration(statements: ["ALTER TABLE hero_jobs ADD COLUMN IF NOT EXISTS unmet TEXT"], allowsOlderWriters: true),
    Migration(
      statements: [
        "CREATE INDEX IF NOT EXISTS hero_jobs_blocked ON hero_jobs (('' || runner)) WHERE (status - 0) = 1 AND \(isBlocked)",
        "DROP INDEX IF EXISTS hero_jobs_dependent",
      ], allowsOlderWriters: true),
    // Blocked jobs are paged on their own, by position or by their first unmet dependency. The new indexes also serve
    // the queries of older nodes, which is why `hero_jobs_by_rank` marks blocked jobs instead of leaving them out.
    Migration(
      statements: [
        """
        CREATE INDEX IF NOT EXISTS hero_jobs_by_rank
        ON hero_jobs (('' || runner), (\(priority)), queue_order, \(dueAt), (\(blockedFlag))) WHERE (status - 0) = 1
        """,
        """
        CREATE INDEX IF NOT EXISTS hero_jobs_blocked_line ON hero_jobs (('' || runner), queue_order)
        WHERE (status - 0) = 1 AND \(isBlocked)
        """,
        """
        CREATE INDEX IF NOT EXISTS hero_jobs_by_dependency ON hero_jobs (\(firstUnmet), runner, queue_order)
        WHERE (status / 1) = 1 AND \(isBlocked)
        """,
        "DROP INDEX IF EXISTS hero_jobs_by_priority", "DROP INDEX IF EXISTS hero_jobs_blocked",
      ], allowsOlderWriters: true),
    // The store's identity, the replicated records, and how far each webhook has got in each node's log. `session` is
    // the process that delivers from that log.
    Migration(
      statements: [
        "CREATE TABLE IF NOT EXISTS hero_store (id BIGINT PRIMARY KEY, identity TEXT NOT NULL, revision BIGINT NOT NULL)",
        "INSERT INTO hero_store VALUES (1, CAST(gen_random_uuid() AS TEXT), 0) ON CONFLICT (id) DO NOTHING",
        """
        CREATE TABLE IF NOT EXISTS hero_records (
          kind BIGINT NOT NULL,
          name BYTEA NOT NULL,
          version BIGINT NOT NULL,
          author TEXT NOT NULL,
          is_removed BOOLEAN NOT NULL,
          body BYTEA NOT NULL,
          revision BIGINT NOT NULL,
          PRIMARY KEY (kind, name)
        )
        """,
        "CREATE INDEX IF NOT EXISTS hero_records_by_revision ON hero_records (revision)",
        """
        CREATE TABLE IF NOT EXISTS hero_webhooks (
          node TEXT NOT NULL,
          webhook TEXT NOT NULL,
          position BIGINT NOT NULL,
          session BIGINT NOT NULL,
          PRIMARY KEY (node, webhook)
        )
        """,
      ], allowsOlderWriters: true),
    // The attempts that do not count against `max_attempts` (`JobRecord.interruptions`). An older node counts them.
    Migration(
      statements: ["ALTER TABLE hero_jobs ADD COLUMN IF NOT EXISTS interruptions BIGINT NOT NULL DEFAULT 0"],
      allowsOlderWriters: true),
    // The starts that count against rate limits (`RatedStart`).
    Migration(
      statements: [
        """
        CREATE TABLE IF NOT EXISTS hero_rated_starts (
          queue TEXT NOT NULL, number BIGINT NOT NULL, name BYTEA NOT NULL, is_key BOOLEAN NOT NULL,
          started_at TIMESTAMPTZ NOT NULL, expires_at TIMESTAMPTZ NOT NULL, PRIMARY KEY (queue, number))
        """,
        "CREATE INDEX IF NOT EXISTS hero_rated_starts_by_expiry ON hero_rated_starts (expires_at)",
      ], allowsOlderWriters: true),
    // Arguments, files and secrets (`JobAttachments`). No job has them until all members speak protocol 6.
    Migration(
      statements: ["stdin", "inputs", "args", "artifacts", "input_from", "secret_env", "input_runners"].map {
        "ALTER TABLE hero_jobs ADD COLUMN IF NOT EXISTS \($0) TEXT"
      }, allowsOlderWriters: true),
    // The contents of files (`FileTables`).
    Migration(
      statements: [
        "CREATE INDEX IF NOT EXISTS hero_jobs_by_stdin ON hero_jobs (stdin) WHERE stdin IS NOT NULL",
        "CREATE INDEX IF NOT EXISTS hero_jobs_by_inputs ON hero_jobs (inputs) WHERE inputs IS NOT NULL",
        "CREATE TABLE IF NOT EXISTS hero_file_chunks (hash TEXT PRIMARY KEY, data BYTEA NOT NULL)",
        """
        CREATE TABLE IF NOT EXISTS hero_file_uploads (
          hash TEXT NOT NULL REFERENCES hero_file_chunks (hash), runner TEXT NOT NULL, touched_at BIGINT NOT NULL,
          PRIMARY KEY (hash, runner))
        """,
        """
        CREATE TABLE IF NOT EXISTS hero_file_sets (
          id TEXT PRIMARY KEY, runner TEXT NOT NULL, touched_at BIGINT NOT NULL, files BYTEA NOT NULL)
        """,
        """
        CREATE TABLE IF NOT EXISTS hero_file_uses (
          file_set TEXT NOT NULL REFERENCES hero_file_sets (id) ON DELETE CASCADE,
          hash TEXT NOT NULL REFERENCES hero_file_chunks (hash), runner TEXT NOT NULL, PRIMARY KEY (file_set, hash))
        """,
        "CREATE INDEX IF NOT EXISTS hero_file_uses_by_hash ON hero_file_uses (hash, runner)",
        """
        CREATE TABLE IF NOT EXISTS hero_artifacts (
          job TEXT PRIMARY KEY REFERENCES hero_jobs (id) ON DELETE CASCADE, attempt BIGINT NOT NULL, file_set TEXT NOT NULL)
        """,
        "CREATE INDEX IF NOT EXISTS hero_artifacts_by_set ON hero_artifacts (file_set)",
      ], allowsOlderWriters: true),
  ]

  // Indexed expressions. Changing one needs a migration.

  /// A job's priority, from its options (`JobOptions.text`).
  static let priority = "COALESCE(CAST(substring(options FROM '(?:^| )priority=(-?[0-9]+)') AS BIGINT), 0)"
  /// When a job's delay ends; before all times if it has none.
  static let dueAt = "COALESCE(not_before, '-infinity')"
  static let hasDependencies = "options ~ '(^| )after='"
  /// SQL for `JobTiming.isBlocked`, as a condition and as 1 or 0.
  static let isBlocked = "\(hasDependencies) AND unmet IS DISTINCT FROM ''"
  static let blockedFlag = "CASE WHEN \(isBlocked) THEN 1 ELSE 0 END"
  /// The first unmet dependency of a blocked job, as in `[JobID].text`.
  static let firstUnmet = "split_part(COALESCE(unmet, substring(options FROM '(?:^| )after=([^ ,]*)')), ',', 1)"
  static let hasDeadline = "options ~ '(^| )start_before='"
  /// The start deadline of a job that has one, in milliseconds since 1970.
  static let deadline = "CAST(substring(options FROM '(?:^| )start_before=(-?[0-9]+)') AS BIGINT)"

  /// How many bytes of a `caller_id` or `context_id` are indexed.
  private static let indexedLabelBytes = 256

  private static func indexedPrefix(_ value: String) -> String { "substr(\(value), 1, \(indexedLabelBytes))" }

  /// Returns the SQL condition that a `caller_id` or `context_id` column equals a value, in a form that its index serves.
  /// - Parameter parameter: the placeholder to which `value` is bound.
  static func hasLabel(_ column: String, _ value: String, boundTo parameter: String) -> String {
    // A short value needs one condition only. A redundant one would make the planner underestimate the matches.
    guard value.utf8.count >= indexedLabelBytes else { return "\(indexedPrefix(column)) = \(parameter)" }
    return "\(indexedPrefix(column)) = \(indexedPrefix("\(parameter)::bytea")) AND \(column) = \(parameter)"
  }

  /// Returns the SQL condition for a runner's waiting jobs, in a form that only `hero_jobs_line` can serve.
  ///
  /// That index yields them in queue order from any position. Given another index, a planner that expects few waiting
  /// jobs scans all of it, including a dead entry for each job that ended during a long transaction. Conversely, a
  /// listing that could use `hero_jobs_line` would read the waiting jobs of all runners.
  /// `IN (1, 2)` (queued or running) repeats the predicate of the partial index; `= 1` keeps only the queued jobs.
  /// - Parameter runner: an SQL expression for the runner's name.
  static func isWaiting(for runner: String) -> String {
    "(runner || '') = \(runner) AND (status * 1) IN (1, 2) AND (status * 1) = 1"
  }

  /// Takes the advisory lock for migrations. Its two keys are "Hero" and "schm" in ASCII, which no other program is
  /// likely to use.
  private static let lock = "SELECT pg_advisory_xact_lock(1214607983, 1935894637)"

  /// The schema version that a database records.
  struct State {
    var version: Int
    /// Nodes that know fewer migrations than this must not write.
    var oldestWriter: Int
    /// Whether a node of this version may write.
    var isWritable: Bool { version >= migrations.count && oldestWriter <= migrations.count }
  }

  /// Brings a database to the present version, if it is older.
  static func migrate(_ connection: PostgresConnection, olderNodes: OlderNodes, logger: Logger)
    async throws(PostgresError) -> State
  {
    if let state = try await read(connection), state.version >= migrations.count { return state }
    // Databases without advisory locks reject the function; the `hero_schema` row lock serializes migrations there.
    var locks = [Statement(sql: lock)]
    func transaction(_ statements: [Statement]) async -> PostgresConnection.Answer {
      await connection.run([.begin] + locks + statements + [.commit], within: .seconds(600))
    }
    if case .failure(.refused(let state, _)) = await transaction([]) {
      guard state == SQLState.undefinedFunction || state == SQLState.featureNotSupported else {
        throw .refused(state: state, message: "cannot take the advisory lock for migrating the schema")
      }
      locks = []
    }
    let create = Statement(
      sql: """
        CREATE TABLE IF NOT EXISTS hero_schema (
          id BIGINT PRIMARY KEY, version BIGINT NOT NULL, oldest_writer BIGINT NOT NULL)
        """)
    let insert = Statement(sql: "INSERT INTO hero_schema VALUES (1, 0, 0) ON CONFLICT (id) DO NOTHING")
    while case .failure(let error) = await transaction([create, insert]) {
      guard error.isConflict || error.isDuplicate else { throw error }
    }
    var tableLocks = MigrationLocks(connection, logger: logger)
    while true {
      guard let state = try await read(connection) else {
        throw .refused(state: SQLState.undefinedTable, message: "the table hero_schema does not exist")
      }
      guard state.version < migrations.count else { return state }
      if state.version > 0, !migrations[state.version...].allSatisfy(\.allowsOlderWriters) {
        try await olderNodes.requireStopped(atVersion: state.version)
      }
      let next = migrations[state.version]
      let version = Int64(state.version + 1)
      let oldest = next.allowsOlderWriters ? Int64(state.oldestWriter) : version
      // A node that loses the race waits for the row, fails the fence, and reads the version again.
      let versionFence = Statement.fence(
        "another node migrates",
        unless: "SELECT 1 FROM hero_schema WHERE id = 1 AND version = $1 FOR UPDATE", [.int(Int64(state.version))])
      let setVersion = Statement(
        sql: "UPDATE hero_schema SET version = $1, oldest_writer = $2 WHERE id = 1",
        parameters: [.int(version), .int(oldest)])
      let statements = [versionFence, tableLocks.limit] + next.statements.map { Statement(sql: $0) } + [setVersion]
      guard case .failure(let error) = await transaction(statements) else { continue }
      guard error.isFenced || error.isConflict || error.isDuplicate else { throw error }
      if error.isLockTimeout { try await tableLocks.backOff(onWait: olderNodes.options.onWait) }
    }
  }

  /// Reads the schema version; returns `nil` if the database has not been initialized.
  static func read(_ connection: PostgresConnection) async throws(PostgresError) -> State? {
    let query = Statement(sql: "SELECT version, oldest_writer FROM hero_schema WHERE id = 1")
    switch await connection.run([query]) {
    case .success(let results):
      return results[0].first.map { State(version: Int($0.int(0)!), oldestWriter: Int($0.int(1)!)) }
    case .failure(let error) where error.isMissingTableOrColumn: return nil
    case .failure(let error): throw error
    }
  }

}
