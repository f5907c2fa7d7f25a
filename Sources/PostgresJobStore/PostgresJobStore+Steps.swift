import JobModel
import JobStoreSupport

extension PostgresJobStore {
  public func keep(_ pieces: [OutputPiece], of id: JobID, attempt: Int) async throws(JobStoreError) {
    _ = try await committer.write(
      pieces.map { piece in
        Statement(
          name: "keep",
          sql: """
            INSERT INTO hero_pieces (job, attempt, number, stdout, stderr, stdout_dropped, stderr_dropped)
            SELECT id, attempt, $4, $5, $6, $7, $8 FROM hero_jobs WHERE id = $1 AND attempt = $2 AND session = $3
            ON CONFLICT (job, attempt, number) DO UPDATE SET stdout = excluded.stdout, stderr = excluded.stderr,
              stdout_dropped = excluded.stdout_dropped, stderr_dropped = excluded.stderr_dropped
            """,
          parameters: [
            .text(id.rawValue), .int(Int64(attempt)), .int(session), .int(Int64(piece.number)),
            .data(piece.output.stdout), .data(piece.output.stderr), .int(piece.output.storedGaps.stdout),
            .int(piece.output.storedGaps.stderr),
          ])
      })
  }

  public func create(_ record: JobRecord, output: JobOutput?) async throws(JobStoreError) -> JobCreation {
    try await create(record, output: output, isForOwner: false)
  }

  /// - Parameter isForOwner: whether another node owns the runner and must be notified of the job.
  private func create(
    _ record: JobRecord, output: JobOutput?, isForOwner: Bool
  ) async throws(JobStoreError) -> JobCreation {
    while true {
      switch await committer.submit(record.job.id, .create(record, output), isForOwner: isForOwner) {
      case .success(let created): return .created(created)
      case .failure(.conflict(let id)):
        // Retry if the conflicting job has been deleted since.
        guard let present = try await records.find(id) else { continue }
        guard present.job == record.job else { throw .conflict(id) }
        return .existed(present)
      case .failure(let error): throw error
      }
    }
  }

  public func transition(
    _ id: JobID, _ step: JobTransition, accepted: (@Sendable () -> Void)?
  ) async throws(JobStoreError) -> JobRecord {
    try await committer.submit(id, .transition(step), accepted: accepted).get()
  }

  package func transition(
    _ id: JobID, _ step: JobTransition, ending: EndDetails?, accepted: (@Sendable () -> Void)?
  ) async throws(JobStoreError) -> JobRecord {
    try await committer.submit(id, .transition(step), ending: ending, accepted: accepted).get()
  }

  public func delete(_ id: JobID) async throws(JobStoreError) {
    let result = await committer.submit(id, .delete)
    if case .failure(.unavailable) = result, committer.isDiskFull, try await retention.deleteFinished([id]) > 0 {
      return
    }
    _ = try result.get()
  }

  public func createForOwner(_ record: JobRecord) async throws(JobStoreError) -> JobCreation {
    try await create(record, output: nil, isForOwner: true)
  }

  public func enqueueForOwner(_ id: JobID) async throws(JobStoreError) -> JobRecord {
    try await committer.submit(id, .transition(.enqueue(at: .now)), isForOwner: true).get()
  }
}

extension PostgresJobStore: AtomicJobStore {
  package func write(together writes: [JobWrite], isForOwners: Bool) async throws(JobStoreError) -> [JobRecord] {
    try await committer.submit(together: writes, isForOwners: isForOwners)
  }
}
