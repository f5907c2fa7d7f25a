import JobModel
import JobStoreSupport

/// Reads the waiting and running jobs of runners for their owner. `check` starts its scan of each backlog at the
/// first waiting job that the previous scan found (`BacklogFloors`).
///
/// In SQL, `status` is a `JobStatus.number`: 1 is queued and 2 is running.
final class BacklogReader {
  private let context: StoreContext
  private let pool: ConnectionPool
  private(set) var floors = BacklogFloors()

  init(_ context: StoreContext, pool: ConnectionPool) {
    self.context = context
    self.pool = pool
  }

  /// Records a position that this process has committed.
  func assigned(_ position: Int64?) { floors.assigned(position) }
  /// Makes the next scan start no later than `position`, or at the beginning with `nil`.
  func rewind(_ runner: RunnerName, at position: Int64?) { floors.rewind(runner, at: position) }
  func rewindAll() { floors.rewindAll() }
  func forget(_ runners: [RunnerName]) { floors.forget(runners) }

  /// What `WaitingJob.init` reads.
  static let waitingColumns =
    "j.id, j.runner, j.executor, j.queue_order, j.not_before, j.options, j.caller_id, j.unmet, \(JobColumns.features)"

  func backlog(of runners: [RunnerName], limit: Int) async throws(JobStoreError) -> SharedBacklog {
    // One statement sees one snapshot, so a job that changes state appears in exactly one of the two parts.
    // Columns 9 to 13 are the status, the token of the job's last step, `isMine`, `isLost` and `isLeased`.
    let query = Statement(
      sql: """
        (SELECT \(Self.waitingColumns), j.status, j.step, FALSE, FALSE, FALSE
        FROM unnest($1::text[]) AS x(runner) CROSS JOIN LATERAL (
          SELECT * FROM hero_jobs WHERE \(Schema.isWaiting(for: "x.runner"))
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
      parameters: [.names(runners), .int(Int64(limit)), .int(context.session)])
    let rewinds = floors.rewinds
    var waiting: [WaitingJob] = []
    var running: [RunningJob] = []
    for row in try await pool.read([query])[0].rows {
      let job = WaitingJob(row)
      if JobStatus(number: row.int(9)!) == .queued {
        waiting.append(job)
      } else {
        running.append(
          RunningJob(
            id: job.id, runner: job.runner, start: row.int(10)!, isMine: row.bool(11)!, isLost: row.bool(12)!,
            isLeased: row.bool(13)!))
      }
    }
    let backlog = SharedBacklog(waiting: waiting.sorted { $0.position < $1.position }, running: running)
    floors.read(runners, backlog, since: rewinds)
    return backlog
  }

  func waiting(
    _ runners: [RunnerName], after position: Int64, limit: Int
  ) async throws(JobStoreError) -> [WaitingJob] {
    let query = Statement(
      name: "waiting",
      sql: """
        SELECT \(Self.waitingColumns) FROM unnest($1::text[]) AS x(runner) CROSS JOIN LATERAL (
          SELECT * FROM hero_jobs
          WHERE \(Schema.isWaiting(for: "x.runner")) AND queue_order > $2
          ORDER BY queue_order LIMIT $3
        ) AS j ORDER BY j.queue_order LIMIT $3
        """,
      parameters: [.names(runners), .int(position), .int(Int64(limit))])
    return try await pool.read([query])[0].rows.map { WaitingJob($0) }
  }

  /// Finds this process's runners with running jobs of dead nodes, and each runner's first waiting job.
  func check() async throws(JobStoreError) -> SharedStoreCheck {
    let scan = floors.nextScan()
    let results = try await pool.read(Self.checks(scan, context.session))
    let first = results[1].rows.map { WaitingJob($0) }
    floors.found(first, by: scan)
    return SharedStoreCheck(lost: results[0].rows.map { $0.name(0) }, first: first)
  }

  /// Returns two queries: the runners with running jobs of dead nodes, and the first waiting job of each runner.
  static func checks(_ scan: BacklogFloors.Scan, _ session: Int64) -> [Statement] {
    let scannedRunners = Parameter.names(scan.floors.keys)
    return [
      // The first SELECT searches the runners whose backlog was not read yet. For the others, only the jobs in
      // `scan.elsewhere` can be running on another node, so the second SELECT looks those up by ID.
      Statement(
        sql: """
          SELECT DISTINCT j.runner FROM hero_jobs AS j JOIN hero_runners AS r ON r.name = j.runner
          WHERE j.status = 2 AND r.session = $1 AND NOT r.name = ANY($2)
            AND j.session IS DISTINCT FROM $1
            AND NOT EXISTS (SELECT 1 FROM hero_nodes n WHERE n.session = j.session AND NOT n.is_over)
          UNION
          SELECT j.runner FROM hero_jobs AS j JOIN hero_runners AS r ON r.name = j.runner
          WHERE j.id = ANY($3) AND \(SQL.status) = 2 AND r.session = $1 AND j.session IS DISTINCT FROM $1
            AND NOT EXISTS (SELECT 1 FROM hero_nodes n WHERE n.session = j.session AND NOT n.is_over)
          """, parameters: [.int(session), scannedRunners, .names(scan.elsewhere)]),
      Statement(
        name: "heads",
        sql: """
          SELECT \(waitingColumns)
          FROM hero_runners AS r LEFT JOIN unnest($2::text[], $3::bigint[]) AS x(name, floor) ON x.name = r.name
          CROSS JOIN LATERAL (
            SELECT * FROM hero_jobs
            WHERE \(Schema.isWaiting(for: "r.name")) AND queue_order >= coalesce(x.floor, 0)
            ORDER BY queue_order LIMIT 1
          ) AS j WHERE r.session = $1
          """, parameters: [.int(session), scannedRunners, .ints(scan.floors.values.map { $0 })]),
    ]
  }
}
