import JobModel
import JobStoreSupport

// In SQL, `status` is a `JobStatus.number`: 2 is running.

extension PostgresJobStore: RunningRowStore {
  private static let runningColumns = "j.id, j.runner, j.session, j.node, j.step, j.lease, j.start_ticks"
  private static let unchangedRows = """
    unnest($1::text[], $2::bigint[], $3::bigint[]) AS x(id, session, step)
    WHERE \(SQL.lookup("j.id", "x.id")) AND \(SQL.status) = 2 AND coalesce(j.session, 0) = x.session AND j.step = x.step
    """

  package func ownRunningRows() async throws(JobStoreError) -> [RunningRow] {
    // `status + 0` selects the index `hero_jobs_by_status`.
    let query = Statement(
      sql: """
        SELECT \(Self.runningColumns) FROM hero_jobs AS j WHERE (j.status + 0) = 2 AND (j.session = $1
          OR NOT EXISTS (SELECT 1 FROM hero_runners r WHERE r.name = j.runner)
            AND NOT EXISTS (SELECT 1 FROM hero_nodes n WHERE n.session = j.session AND NOT n.is_over))
        """, parameters: [.int(session)])
    return try await pool.read([query])[0].rows.map(RunningRow.init)
  }

  package func runningRow(_ id: JobID) async throws(JobStoreError) -> RunningRow? {
    let query = Statement(
      sql: "SELECT \(Self.runningColumns) FROM hero_jobs AS j WHERE j.id = $1 AND \(SQL.status) = 2",
      parameters: [.text(id.rawValue)])
    return try await pool.read([query])[0].first.map(RunningRow.init)
  }

  package func confirm(_ rows: [RunningRow]) async throws(JobStoreError) -> [JobRecord] {
    let query = Statement(
      sql: "SELECT \(JobColumns.all) FROM hero_jobs AS j, \(Self.unchangedRows)", parameters: Self.identify(rows))
    return try await committer.write([query])[0].rows.map(JobColumns.record)
  }

  package func confirmedRows(of ids: [JobID]) async throws(JobStoreError) -> [RunningRow] {
    let query = Statement(
      sql: "SELECT \(Self.runningColumns) FROM hero_jobs AS j WHERE j.id = ANY($1) AND \(SQL.status) = 2",
      parameters: [.names(ids)])
    return try await committer.write([query])[0].rows.map(RunningRow.init)
  }

  package func disown(_ rows: [RunningRow]) async throws(JobStoreError) {
    // Session 0 never has a lease.
    let update = Statement(
      sql: "UPDATE hero_jobs AS j SET session = 0, node = NULL FROM \(Self.unchangedRows) RETURNING j.runner",
      parameters: Self.identify(rows))
    let runners = Set<RunnerName>(try await committer.write([update])[0].rows.map { $0.name(0) })
    for runner in runners { announceChange(ofBacklog: runner) }
  }

  package func recordRenewal(of lease: WorkLease) async throws(JobStoreError) -> Bool {
    guard !pool.isClosed else { throw .closed }
    return try await renewalRecorder.renewals.submit(lease)
  }

  package func revoke(_ lease: JobLease, of id: JobID, known: RecordedRenewals) async throws(JobStoreError)
    -> RecordedRenewals?
  {
    guard !pool.isClosed else { throw .closed }
    return try await renewalRecorder.revocations.submit(.init(id: id, lease: lease, known: known))
  }

  // MARK: Silent owners

  private static let isLeasedBySilentOwner =
    "j.id = $1 AND \(SQL.status) = 2 AND split_part(j.lease, ' ', 1) = $2 AND j.session = ANY($3)"

  package func releaseRunners(of lease: PeerLease) async throws(JobStoreError) -> Int {
    try await peers.releaseRunners(of: lease)
  }

  package func adopt(ended lease: WorkLease, from silent: [Int64]) async throws(JobStoreError) -> JobRecord? {
    let adopt = Statement(
      sql: """
        UPDATE hero_jobs AS j SET session = $4, node = $5 WHERE \(Self.isLeasedBySilentOwner)
          AND EXISTS (SELECT 1 FROM hero_runners r WHERE r.name = j.runner AND r.session = $4)
        RETURNING \(JobColumns.all)
        """, parameters: Self.identify(lease, silent) + [.int(session), .text(options.node.rawValue)])
    return try await sharedWrites.write([adopt])[0].first.map(JobColumns.record)
  }

  package func keep(_ piece: OutputPiece, of lease: WorkLease, for silent: [Int64], limit: Int)
    async throws(JobStoreError) -> Bool
  {
    let room = limit - piece.output.stdout.count - piece.output.stderr.count
    let condition = """
      \(Self.isLeasedBySilentOwner) AND \(room) >= (
        SELECT coalesce(sum(octet_length(p.stdout) + octet_length(p.stderr)), 0) FROM hero_pieces AS p
        WHERE p.job = $1 AND p.attempt = j.attempt AND p.number <> $4)
      """
    let insert = SharedWrites.insert(piece, named: nil, where: condition, Self.identify(lease, silent))
    return try await sharedWrites.write([insert])[0].affected == 1
  }

  private static func identify(_ lease: WorkLease, _ sessions: [Int64]) -> [Parameter] {
    [.text(lease.job.rawValue), .text(String(lease.number, radix: 16)), .ints(sessions)]
  }

  private static func identify(_ rows: [RunningRow]) -> [Parameter] {
    [.names(rows.map(\.id)), .ints(rows.map(\.session)), .ints(rows.map(\.step))]
  }
}

extension RunningRow {
  fileprivate init(_ row: QueryResult.Row) {
    let lease = row.text(5).flatMap(JobLease.init(text:))
    self.init(
      id: row.name(0), runner: row.name(1), session: row.int(2) ?? 0, node: row.text(3).map(NodeName.init(trusted:)),
      step: row.int(4) ?? 0, lease: lease, renewals: RecordedRenewals(count: lease == nil ? 0 : row.int(6) ?? 0))
  }
}
