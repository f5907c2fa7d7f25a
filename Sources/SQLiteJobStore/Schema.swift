/// The tables, as an append-only list of migrations. `PRAGMA user_version` counts those applied.
///
/// `seq` is the creation order. `queue_order` is the enqueue order (`QueuePosition`, with a counter in the low bits); a
/// job keeps it when it is requeued or transferred. Status is a small integer (`JobStatus.number`). Payloads and
/// outputs are blobs, so that any byte survives. Each index adds about a microsecond to an insert, so there are only
/// those that queries, backlog reads and retention need.
///
/// The columns `stdout_dropped` and `stderr_dropped` each pack two counts: the bytes dropped from the stream, and the
/// bytes kept after them (`JobOutput.storedGaps`).
///
/// Status numbers: 0 created, 1 queued, 2 running, 3 completed, 4 failed, 5 timeout.
enum Schema {
  /// "Hero" in ASCII, by which this program and file(1) recognize the file.
  static let applicationID: Int64 = 0x4865_726F

  /// The first word of a job's options, which is its unique key where it has one.
  static let firstOption = "substr(options, 1, instr(options || ' ', ' ') - 1)"
  static let hasUniqueKey = "options GLOB 'unique=*'"
  /// A job's priority, from its options (`JobOptions.text`). The 9 is the length of `priority=`.
  static let priority = """
    CASE WHEN instr(' ' || options, ' priority=') > 0
    THEN CAST(substr(options, instr(' ' || options, ' priority=') + 9) AS INTEGER) ELSE 0 END
    """
  static let hasDependencies = "instr(' ' || options, ' after=') > 0"
  /// SQL for `JobTiming.isBlocked`, and for its opposite.
  static let isBlocked = "\(hasDependencies) AND unmet IS NOT ''"
  static let isNotBlocked = "(\(isBlocked)) IS NOT 1"
  /// A text that begins with a blocked job's unmet dependencies. The 6 is the length of `after=`.
  private static let unmet = "coalesce(unmet, substr(options, instr(' ' || options, ' after=') + 6))"
  /// The first unmet dependency of a blocked job, as in `[JobID].text`.
  static let firstUnmet = "substr(\(unmet), 1, instr(replace(\(unmet), ' ', ',') || ',', ',') - 1)"
  static let hasDeadline = "instr(' ' || options, ' start_before=') > 0"
  /// The start deadline of a job that has one. The 13 is the length of `start_before=`.
  static let deadline = "CAST(substr(options, instr(' ' || options, ' start_before=') + 13) AS INTEGER)"

  static let migrations: [String] = [
    """
    CREATE TABLE meta (key TEXT PRIMARY KEY, value TEXT NOT NULL) WITHOUT ROWID;
    INSERT INTO meta VALUES ('instance', lower(hex(randomblob(16))));

    CREATE TABLE runners (
      seq INTEGER PRIMARY KEY,
      name TEXT NOT NULL UNIQUE,
      queue TEXT NOT NULL,
      is_stopped INTEGER NOT NULL
    );

    CREATE TABLE jobs (
      seq INTEGER PRIMARY KEY,
      id TEXT NOT NULL UNIQUE,
      runner TEXT NOT NULL,
      executor TEXT NOT NULL,
      caller_id TEXT NOT NULL,
      context_id TEXT NOT NULL,
      payload BLOB NOT NULL,
      timeout REAL NOT NULL,
      environment BLOB,
      status INTEGER NOT NULL,
      attempt INTEGER NOT NULL,
      created_at INTEGER NOT NULL,
      updated_at INTEGER NOT NULL,
      started_at INTEGER,
      completed_at INTEGER,
      queue_order INTEGER,
      result BLOB,
      pid INTEGER,
      start_ticks INTEGER,
      boot_id TEXT
    );
    CREATE INDEX jobs_unfinished ON jobs (queue_order) WHERE status IN (1, 2);
    CREATE INDEX jobs_by_runner ON jobs (runner);
    CREATE INDEX jobs_by_status ON jobs (status);
    CREATE INDEX jobs_by_caller ON jobs (caller_id);
    CREATE INDEX jobs_by_context ON jobs (context_id);

    CREATE TABLE outputs (
      seq INTEGER PRIMARY KEY REFERENCES jobs (seq) ON DELETE CASCADE,
      stdout BLOB,
      stderr BLOB NOT NULL,
      stdout_dropped INTEGER NOT NULL,
      stderr_dropped INTEGER NOT NULL
    );
    """,
    // Changes of owner. `new_owner` is set while this node still holds jobs of a runner that it has lost.
    """
    ALTER TABLE runners ADD COLUMN epoch INTEGER NOT NULL DEFAULT 1;
    ALTER TABLE runners ADD COLUMN new_owner TEXT;
    """,
    // Listings sort by (`created_at`, `seq`), and `seq`, the rowid, is the last column of every index. An index that
    // contains `status` has that order only within one status, so without a status filter, `query` merges one subquery
    // per status. One index then serves listings both with and without that filter.
    """
    DROP INDEX jobs_by_runner;
    DROP INDEX jobs_by_status;
    DROP INDEX jobs_by_caller;
    DROP INDEX jobs_by_context;
    CREATE INDEX jobs_by_time ON jobs (created_at);
    CREATE INDEX jobs_by_status ON jobs (status, created_at);
    CREATE INDEX jobs_by_runner ON jobs (runner, status, created_at);
    CREATE INDEX jobs_by_caller ON jobs (caller_id, status, created_at);
    CREATE INDEX jobs_by_context ON jobs (context_id, status, created_at);
    """,
    // Jobs on their way from one node's store to another's (`JobTransfer.swift`).
    """
    CREATE TABLE incoming (
      seq INTEGER PRIMARY KEY,
      transfer TEXT NOT NULL UNIQUE,
      giver TEXT NOT NULL,
      id TEXT NOT NULL,
      runner TEXT NOT NULL,
      executor TEXT NOT NULL,
      caller_id TEXT NOT NULL,
      context_id TEXT NOT NULL,
      payload BLOB NOT NULL,
      timeout REAL NOT NULL,
      environment BLOB,
      status INTEGER NOT NULL,
      attempt INTEGER NOT NULL,
      created_at INTEGER NOT NULL,
      updated_at INTEGER NOT NULL,
      started_at INTEGER,
      completed_at INTEGER,
      queue_order INTEGER,
      result BLOB,
      pid INTEGER,
      start_ticks INTEGER,
      boot_id TEXT
    );
    CREATE TABLE moved (
      transfer TEXT PRIMARY KEY,
      id TEXT NOT NULL,
      runner TEXT NOT NULL,
      receiver TEXT NOT NULL
    ) WITHOUT ROWID;
    """,
    // A job's end time on the `StoreClock`, for retention. Jobs that had already ended count as ending at this
    // migration.
    """
    ALTER TABLE jobs ADD COLUMN ended INTEGER NOT NULL DEFAULT 0;
    CREATE INDEX jobs_by_end ON jobs (ended, completed_at) WHERE status >= 3;
    """,
    // Job histories, as lines of `JobEvent`, and the node's event log.
    """
    ALTER TABLE jobs ADD COLUMN history TEXT;
    ALTER TABLE incoming ADD COLUMN history TEXT;
    CREATE TABLE log (
      seq INTEGER PRIMARY KEY,
      at INTEGER NOT NULL,
      job TEXT NOT NULL,
      runner TEXT NOT NULL,
      caller_id TEXT NOT NULL,
      events TEXT NOT NULL
    );
    """,
    // Scheduling and retry options (`JobOptions`), and a job's earliest start.
    """
    ALTER TABLE jobs ADD COLUMN not_before INTEGER;
    ALTER TABLE jobs ADD COLUMN options TEXT;
    ALTER TABLE incoming ADD COLUMN not_before INTEGER;
    ALTER TABLE incoming ADD COLUMN options TEXT;
    """,
    // The lease of the remote worker that executes a job, or did last (`JobLease`).
    """
    ALTER TABLE jobs ADD COLUMN lease TEXT;
    ALTER TABLE incoming ADD COLUMN lease TEXT;
    """,
    // Indexes jobs by `UniqueKey`.
    "CREATE INDEX jobs_by_unique_key ON jobs (\(firstOption), status, created_at) WHERE \(hasUniqueKey)",
    // The output of earlier attempts and of running attempts (`OutputPiece`).
    """
    CREATE TABLE pieces (
      job INTEGER NOT NULL REFERENCES jobs (seq) ON DELETE CASCADE,
      attempt INTEGER NOT NULL,
      number INTEGER NOT NULL,
      stdout BLOB NOT NULL,
      stderr BLOB NOT NULL,
      stdout_dropped INTEGER NOT NULL,
      stderr_dropped INTEGER NOT NULL,
      UNIQUE (job, attempt, number)
    );
    """,
    // The output pieces of jobs that are being transferred to this node.
    """
    CREATE TABLE incoming_pieces (
      transfer TEXT NOT NULL,
      attempt INTEGER NOT NULL,
      number INTEGER NOT NULL,
      stdout BLOB NOT NULL,
      stderr BLOB NOT NULL,
      stdout_dropped INTEGER NOT NULL,
      stderr_dropped INTEGER NOT NULL,
      UNIQUE (transfer, attempt, number)
    );
    """,
    // The trace context of each logged event's job.
    "ALTER TABLE log ADD COLUMN trace TEXT",
    // Indexes each runner's backlog in order, and separately the few waiting jobs with options or a start time.
    """
    DROP INDEX jobs_unfinished;
    CREATE INDEX jobs_waiting ON jobs (runner, queue_order) WHERE status = 1;
    CREATE INDEX jobs_with_options ON jobs (runner) WHERE status = 1 AND (options IS NOT NULL OR not_before IS NOT NULL);
    """,
    // Indexes each runner's backlog by priority and by start time too, so that both can be read in pages.
    """
    DROP INDEX jobs_with_options;
    CREATE INDEX jobs_by_priority ON jobs (runner, \(priority), queue_order, not_before) WHERE status = 1;
    CREATE INDEX jobs_delayed ON jobs (runner, not_before) WHERE status = 1 AND not_before IS NOT NULL;
    CREATE INDEX jobs_resident ON jobs (runner)
      WHERE status = 1 AND (instr(' ' || options, ' start_before=') > 0 OR instr(' ' || options, ' after=') > 0);
    """,
    // Jobs with a start deadline are paged too, and are found by that time once it passes.
    """
    DROP INDEX jobs_resident;
    CREATE INDEX jobs_resident ON jobs (runner) WHERE status = 1 AND \(hasDependencies);
    CREATE INDEX jobs_by_deadline ON jobs (runner, \(deadline)) WHERE status = 1 AND \(hasDeadline);
    """,
    // The dependencies that a job still waits for (`JobRecord.unmetDependencies`).
    """
    ALTER TABLE jobs ADD COLUMN unmet TEXT;
    ALTER TABLE incoming ADD COLUMN unmet TEXT;
    DROP INDEX jobs_resident;
    CREATE INDEX jobs_resident ON jobs (runner) WHERE status = 1 AND \(isBlocked);
    """,
    // Blocked jobs are paged on their own, by position or by their first unmet dependency.
    """
    DROP INDEX jobs_resident;
    DROP INDEX jobs_by_priority;
    CREATE INDEX jobs_by_priority ON jobs (runner, \(priority), queue_order, not_before) WHERE status = 1 AND \(isNotBlocked);
    CREATE INDEX jobs_blocked ON jobs (runner, queue_order) WHERE status = 1 AND \(isBlocked);
    CREATE INDEX jobs_by_dependency ON jobs (runner, \(firstUnmet), queue_order) WHERE status = 1 AND \(isBlocked);
    """,
    // Listings without a filter merge the statuses of `jobs_by_status`, which spares each new job an index.
    "DROP INDEX IF EXISTS jobs_by_time",
    // Undelivered webhook messages whose events are in no log of this store (`WebhookOutbox`).
    """
    CREATE TABLE IF NOT EXISTS webhook_outbox (
      seq INTEGER PRIMARY KEY AUTOINCREMENT,
      webhook TEXT NOT NULL,
      node TEXT NOT NULL,
      position INTEGER NOT NULL,
      at INTEGER NOT NULL,
      job TEXT NOT NULL,
      runner TEXT NOT NULL,
      caller_id TEXT NOT NULL,
      events TEXT NOT NULL,
      trace TEXT,
      UNIQUE (webhook, node, position, at)
    );
    """,
    // The attempts that do not count against `max_attempts` (`JobRecord.interruptions`).
    """
    ALTER TABLE jobs ADD COLUMN interruptions INTEGER NOT NULL DEFAULT 0;
    ALTER TABLE incoming ADD COLUMN interruptions INTEGER NOT NULL DEFAULT 0;
    """,
    // The starts that count against rate limits (`RatedStart`).
    """
    CREATE TABLE IF NOT EXISTS rated_starts (
      queue TEXT NOT NULL,
      number INTEGER NOT NULL,
      name TEXT NOT NULL,
      is_key INTEGER NOT NULL,
      started_at INTEGER NOT NULL,
      expires_at INTEGER NOT NULL,
      UNIQUE (queue, number)
    );
    CREATE INDEX IF NOT EXISTS rated_starts_by_expiry ON rated_starts (expires_at);
    """,
    // Arguments, files and secrets (`JobAttachments`).
    ["stdin", "inputs", "args", "artifacts", "input_from", "secret_env", "input_runners"].map {
      "ALTER TABLE jobs ADD COLUMN \($0) TEXT; ALTER TABLE incoming ADD COLUMN \($0) TEXT;"
    }.joined(),
    // The contents of files (`FileTables`).
    """
    CREATE INDEX IF NOT EXISTS jobs_by_stdin ON jobs (stdin) WHERE stdin IS NOT NULL;
    CREATE INDEX IF NOT EXISTS jobs_by_inputs ON jobs (inputs) WHERE inputs IS NOT NULL;
    CREATE TABLE IF NOT EXISTS file_chunks (hash TEXT PRIMARY KEY, data BLOB NOT NULL);
    CREATE TABLE IF NOT EXISTS file_uploads (
      hash TEXT NOT NULL REFERENCES file_chunks (hash), runner TEXT NOT NULL, touched_at INTEGER NOT NULL,
      PRIMARY KEY (hash, runner)) WITHOUT ROWID;
    CREATE TABLE IF NOT EXISTS file_sets (
      id TEXT PRIMARY KEY, runner TEXT NOT NULL, touched_at INTEGER NOT NULL, files BLOB NOT NULL);
    CREATE TABLE IF NOT EXISTS file_uses (
      file_set TEXT NOT NULL REFERENCES file_sets (id) ON DELETE CASCADE,
      hash TEXT NOT NULL REFERENCES file_chunks (hash), runner TEXT NOT NULL, PRIMARY KEY (file_set, hash)) WITHOUT ROWID;
    CREATE INDEX IF NOT EXISTS file_uses_by_hash ON file_uses (hash, runner);
    CREATE TABLE IF NOT EXISTS artifacts (
      job INTEGER PRIMARY KEY REFERENCES jobs (seq) ON DELETE CASCADE, attempt INTEGER NOT NULL, file_set TEXT NOT NULL);
    CREATE INDEX IF NOT EXISTS artifacts_by_set ON artifacts (file_set);
    """,
  ]

  /// Brings a file to the current version, or refuses it. All migrations share one transaction.
  static func migrate(_ database: Database) throws {
    let version = try version(of: database)
    guard version < migrations.count else { return }
    try database.transaction {
      for migration in migrations[version...] { try database.execute(migration) }
      try database.execute("PRAGMA application_id = \(applicationID); PRAGMA user_version = \(migrations.count)")
    }
  }

  /// Refuses a file that is not of the current version.
  static func check(_ database: Database) throws {
    let version = try version(of: database)
    guard version == migrations.count else {
      throw SQLiteJobStoreError.olderVersion(found: version, known: migrations.count)
    }
  }

  /// Returns the number of migrations applied; 0 for an empty file.
  static func version(of database: Database) throws -> Int {
    let application = try database.int("PRAGMA application_id") ?? 0
    let version = Int(try database.int("PRAGMA user_version") ?? 0)
    let isEmpty = try database.int("SELECT count(*) FROM sqlite_master") == 0
    guard application == applicationID || (isEmpty && application == 0) else { throw SQLiteJobStoreError.foreignFile }
    guard version <= migrations.count else {
      throw SQLiteJobStoreError.newerVersion(found: version, known: migrations.count)
    }
    return version
  }
}
