import JobModel
import JobStoreSupport

extension PostgresJobStore: PagedOutputStore {
  package func storedOutput(of record: JobRecord, attempt: Int, from first: Int) async throws(JobStoreError)
    -> StoredOutput
  {
    let parameters: [Parameter] = [.text(record.job.id.rawValue), .int(Int64(attempt))]
    // The pieces come first: if the job's end deletes them meanwhile, its row has the output.
    let results = try await pool.read([
      Statement(
        name: "piece outlines",
        sql: """
          SELECT \(PieceOutline.columns) FROM hero_pieces WHERE job = $1 AND attempt = 0 AND number >= $2
          UNION ALL SELECT \(PieceOutline.columns) FROM hero_pieces WHERE job = $1 AND attempt = $2 AND number >= $3
          ORDER BY attempt, number
          """, parameters: parameters + [.int(Int64(first))]),
      Statement(
        name: "final output",
        sql: """
          SELECT status, result, stdout, stderr, stdout_dropped, stderr_dropped, lease IS NOT NULL
          FROM hero_jobs WHERE id = $1 AND attempt = $2
          """, parameters: parameters),
    ])
    let outlines = results[0].rows.map { PieceOutline(row: $0) }
    // While `record` runs, its pieces are enough, and a seal may have been written between the two statements.
    if let row = results[1].first, case let status = JobStatus(number: row.int(0)!), status.isFinal,
      record.status.isFinal || outlines.isEmpty,
      row.data(3) != nil || Self.isImplied(status, isLeased: row.bool(6)!, lastPiece: outlines.last?.piece.number)
    {
      return .whole(JobOutput(row, at: 2, result: row.encodedText(1).flatMap { JobResult($0, of: status) }))
    }
    if results[0].first?.int(4) == 0 { throw .incompleteOutput }
    return .pieces(outlines)
  }

  /// Whether a finished job's result stands for an output that is not in its row.
  /// - Parameter lastPiece: the highest number among the pieces of its last attempt.
  static func isImplied(_ status: JobStatus, isLeased: Bool, lastPiece: Int?) -> Bool {
    lastPiece == nil || status == .completed && !isLeased && lastPiece != OutputPiece.seal.number
  }

  package func outputPage(of id: JobID, from place: PiecePlace, bytes: Int) async throws(JobStoreError) -> OutputPage {
    let job = Parameter.text(id.rawValue)
    let results = try await pool.read([
      Statement(sql: Self.placeholder, parameters: [job]),
      Statement(
        sql: """
          SELECT stdout, stderr, stdout_dropped, stderr_dropped, attempt, number FROM (
            SELECT *, sum(size) OVER (ORDER BY attempt, number) AS total FROM (
              SELECT *, length(stdout) + length(stderr) AS size FROM hero_pieces
              WHERE job = $1 AND (attempt, number) >= ($2, $3) ORDER BY attempt, number LIMIT \(OutputPage.maximumPieces)
            ) AS p
          ) AS p WHERE total - size < $4 ORDER BY attempt, number
          """, parameters: [job, .int(Int64(place.attempt)), .int(Int64(place.number)), .int(Int64(bytes))]),
    ])
    let pieces = results[1].rows.map { AttemptPiece($0) }
    return OutputPage(pieces: pieces, completes: pieces.isEmpty && results[0].first == nil)
  }

  package func add(_ page: OutputPage, to id: JobID) async throws(JobStoreError) {
    let (job, outputs) = (Parameter.text(id.rawValue), page.pieces.map(\.piece.output))
    let insert = Statement(
      sql: """
        INSERT INTO hero_pieces (job, attempt, number, stdout, stderr, stdout_dropped, stderr_dropped)
        SELECT $1, x.* FROM unnest($2, $3, $4, $5, $6, $7) AS x WHERE EXISTS (\(Self.placeholder)) ON CONFLICT DO NOTHING
        """,
      parameters: [
        job, .ints(page.pieces.map { Int64($0.attempt) }), .ints(page.pieces.map { Int64($0.piece.number) }),
        .datas(outputs.map { $0.stdout }), .datas(outputs.map { $0.stderr }),
        .ints(outputs.map { $0.storedGaps.stdout }), .ints(outputs.map { $0.storedGaps.stderr }),
      ])
    let complete = Statement(sql: "DELETE FROM hero_pieces WHERE job = $1 AND attempt = 0", parameters: [job])
    try await sharedWrites.write(page.completes ? [insert, complete] : [insert])
  }

  private static var placeholder: String { "SELECT 1 FROM hero_pieces WHERE job = $1 AND attempt = 0" }
}
