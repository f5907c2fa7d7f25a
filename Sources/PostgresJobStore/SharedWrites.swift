import EventLoop
import JobModel

/// Writes output, files and single runners. Concurrent callers share a transaction.
///
/// One transaction of bounded size is in flight at a time, so a step waits for at most one, however many jobs print.
/// Producers wait for their commit, which slows them to the database's pace.
final class SharedWrites {
  private struct PieceID: Hashable {
    let job: JobID
    let attempt, number: Int
  }

  private static var transactionBytes: Int { 1 << 20 }
  /// What a statement weighs besides its parameters. It limits a transaction to about a thousand.
  private static var statementBytes: Int { 1 << 10 }

  private let session: Int64
  private let transactions: Gatherer<PieceID, [Statement], [QueryResult]>
  /// The number of unfinished calls of `keep`, by job.
  private var keeping: [JobID: Int] = [:]
  private let kept: Waiters

  init(_ context: StoreContext, committer: Committer) {
    session = context.session
    kept = Waiters(on: context.loop)
    transactions = Gatherer(context, capacity: Self.transactionBytes) {
      (statements: [Statement], isShared: Bool) async throws(BatchFailure) in
      try await committer.transact(statements, isShared: isShared)
    }
  }

  /// Runs statements in a durable transaction. As with `Committer.write`, they must check ownership themselves.
  @discardableResult
  func write(_ statements: [Statement]) async throws(JobStoreError) -> [QueryResult] {
    try await transactions.submit(statements, weight: Self.weight(of: statements))
  }

  /// Stores pieces of a job that runs under this process's session, and ignores those of any other job.
  func keep(_ pieces: [OutputPiece], of id: JobID, attempt: Int) async throws(JobStoreError) {
    let job: [Parameter] = [.text(id.rawValue), .int(Int64(attempt)), .int(session)]
    let statements = pieces.map {
      Self.insert($0, named: "keep", where: "id = $1 AND attempt = $2 AND session = $3", job)
    }
    // A worker repeats an upload that takes too long. The copies must not pile up.
    let key = pieces.count == 1 ? PieceID(job: id, attempt: attempt, number: pieces[0].number) : nil
    keeping[id, default: 0] += 1
    defer {
      keeping[id] = keeping[id] == 1 ? nil : keeping[id]! - 1
      kept.resumeAll()
    }
    _ = try await transactions.submit(statements, key: key, weight: Self.weight(of: statements))
  }

  var isKeepingOutput: Bool { !keeping.isEmpty }

  /// Waits until a job has no pieces in the queue or in flight. The end of its attempt would make them void.
  func waitForOutput(of id: JobID) async {
    if keeping[id] != nil { await kept.wait(while: { keeping[id] != nil }) }
  }

  func waitUntilIdle() async { await transactions.waitUntilIdle() }

  private static func weight(of statements: [Statement]) -> Int {
    statements.reduce(0) { $1.parameters.reduce($0 + statementBytes) { $0 + ($1.bytes?.count ?? 0) } }
  }

  /// - Parameter condition: selects the job `j`, with the three `parameters`.
  static func insert(_ piece: OutputPiece, named name: String?, where condition: String, _ parameters: [Parameter])
    -> Statement
  {
    Statement(
      name: name,
      sql: """
        INSERT INTO hero_pieces (job, attempt, number, stdout, stderr, stdout_dropped, stderr_dropped)
        SELECT id, attempt, $4, $5, $6, $7, $8 FROM hero_jobs AS j WHERE \(condition)
        ON CONFLICT (job, attempt, number) DO UPDATE SET stdout = excluded.stdout, stderr = excluded.stderr,
          stdout_dropped = excluded.stdout_dropped, stderr_dropped = excluded.stderr_dropped
        """,
      parameters: parameters + [
        .int(Int64(piece.number)),
        .data(piece.output.stdout), .data(piece.output.stderr), .int(piece.output.storedGaps.stdout),
        .int(piece.output.storedGaps.stderr),
      ])
  }
}
