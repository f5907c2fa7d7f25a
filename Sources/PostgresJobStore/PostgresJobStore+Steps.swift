import JobModel
import JobStoreSupport

extension PostgresJobStore {
  public func keep(_ pieces: [OutputPiece], of id: JobID, attempt: Int) async throws(JobStoreError) {
    try await sharedWrites.keep(pieces, of: id, attempt: attempt)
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
    try await transition(id, step, ending: nil, accepted: accepted)
  }

  package func transition(
    _ id: JobID, _ step: JobTransition, ending: EndDetails?, accepted: (@Sendable () -> Void)?
  ) async throws(JobStoreError) -> JobRecord {
    if step.isEssential { await sharedWrites.waitForOutput(of: id) }
    return try await committer.submit(id, .transition(step), ending: ending, accepted: accepted).get()
  }

  package func transition(all steps: [JobStep], accepted: (@Sendable (Int) -> Void)?) async -> [StepResult] {
    if sharedWrites.isKeepingOutput {
      for step in steps where step.transition.isEssential { await sharedWrites.waitForOutput(of: step.id) }
    }
    return await committer.submit(all: steps, accepted: accepted)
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
