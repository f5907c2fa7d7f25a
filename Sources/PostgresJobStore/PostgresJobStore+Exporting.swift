import JobModel
import JobStoreSupport

extension PostgresJobStore {
  /// Makes all later reads of a read-only store see the present state. They fail once its connection is lost.
  package func pinSnapshot() async throws(JobStoreError) { try await pool.pinSnapshot() }

  package func wholeJobs(
    from position: ExportPosition, limit: Int, maximumBytes: Int
  ) async throws(JobStoreError) -> WholeJobPage {
    let part = position.part
    let sortColumns = try position.columns()
    let order = sortColumns.map { "j.\($0)" }.joined(separator: ", ")
    var parameters: [Parameter] = [.int(Int64(maximumBytes))]
    var filter = "j.status IN (\(part.statuses.map { "\($0.number)" }.joined(separator: ", ")))"
    // Resume after `place`, the sort key of the last exported job.
    if !position.place.isEmpty {
      let first = position.place[0]
      parameters += [part == .queuedOrRunning ? .int(first) : .time(first), .int(position.place[1])]
      filter += " AND (\(order)) > (\(sortColumns.indices.map { "$\($0 + 2)" }.joined(separator: ", ")))"
    }
    // Rows beyond the byte limit are not fetched, but `found` still counts them.
    // A row's size includes 300 bytes as an estimate for its small columns.
    let query = Statement(
      sql: """
        SELECT \(JobColumns.all), j.stdout, j.stderr, j.stdout_dropped, j.stderr_dropped, j.found, j.has_pieces,
          j.history, j.needs_pages, j.last_piece FROM (
          SELECT j.*, count(*) OVER () AS found, sum(j.size) OVER (ORDER BY \(order)) AS total FROM (
            SELECT j.*, 300 + octet_length(j.payload) + coalesce(octet_length(j.result), 0) + coalesce(p.bytes, 0)
              + coalesce(octet_length(j.stdout), 0) + coalesce(octet_length(j.stderr), 0)
              + coalesce(octet_length(j.history), 0) AS size,
              p.bytes IS NOT NULL AS has_pieces, p.last_piece,
              (p.bytes > \(OutputPiece.inlineBytes) OR p.first_attempt = 0) IS TRUE AS needs_pages
            FROM (SELECT * FROM hero_jobs AS j WHERE \(filter) ORDER BY \(order) LIMIT \(limit + 1)) AS j
            CROSS JOIN LATERAL (
              SELECT sum(octet_length(stdout) + octet_length(stderr)) AS bytes, min(attempt) AS first_attempt,
                max(number) FILTER (WHERE attempt = j.attempt) AS last_piece
              FROM hero_pieces WHERE job = j.id
            ) AS p
          ) AS j
        ) AS j WHERE j.total - j.size <= $1 ORDER BY \(order)
        """, parameters: parameters)
    let rows = try await pool.read([query], within: .seconds(300))[0]
    let stored = try await pieces(
      ofJobs: rows.rows.filter { $0.bool(JobColumns.count + 5)! && !$0.bool(JobColumns.count + 7)! }.map { $0.text(0) })
    var jobs: [WholeJob] = []
    var last = position.place
    for row in rows.rows where jobs.count < limit {
      let record = JobColumns.record(row)
      var output = record.status.isFinal ? JobOutput(row, at: JobColumns.count, result: record.result) : nil
      var pieces = stored[record.job.id] ?? []
      let (history, needsPages) = (row.text(JobColumns.count + 6) ?? "", row.bool(JobColumns.count + 7)!)
      if record.status.isFinal {
        // The output of a remote worker, or of a job whose node was lost, is in `hero_pieces` and not in the row.
        let isInRow =
          row.data(JobColumns.count + 1) != nil
          || Self.isImplied(
            record.status, isLeased: record.lease != nil, lastPiece: row.int(JobColumns.count + 8).map { Int($0) })
        let latest = pieces.filter { $0.attempt == record.attempt }
        if !isInRow { output = needsPages ? nil : JobOutput(pieces: latest.map(\.piece.output)) }
        pieces.removeAll { $0.attempt == record.attempt }
      }
      jobs.append(
        needsPages
          ? WholeJob(paging: record, output: output, history: history)
          : WholeJob(record: record, output: output, history: history, pieces: pieces))
      // The sort key: `queue_order` or `created_at`, then `seq` (`JobColumns.list`).
      last = [part == .queuedOrRunning ? row.int(18)! : row.time(10)!, row.int(19)!]
    }
    let found = rows.first.map { Int($0.int(JobColumns.count + 4)!) } ?? 0
    return WholeJobPage(jobs, of: part, isLastOfPart: jobs.count == found && found <= limit, lastPlace: last)
  }

  private func pieces(ofJobs ids: [String?]) async throws(JobStoreError) -> [JobID: [AttemptPiece]] {
    if ids.isEmpty { return [:] }
    let query = Statement(
      sql: """
        SELECT stdout, stderr, stdout_dropped, stderr_dropped, attempt, number, job FROM hero_pieces
        WHERE job = ANY($1) ORDER BY job, attempt, number
        """, parameters: [.texts(ids)])
    var pieces: [JobID: [AttemptPiece]] = [:]
    for row in try await pool.read([query], within: .seconds(300))[0].rows {
      pieces[JobID(trusted: row.text(6)!), default: []].append(AttemptPiece(row))
    }
    return pieces
  }
}
