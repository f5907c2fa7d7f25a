import EventLoop

extension Backlog.Ticket {
  /// Looks up the limits of jobs that run elsewhere, omitting the jobs that are gone. Any other failure is thrown, since
  /// a queue that misses a job would exceed its limits.
  static func started(
    _ ids: [JobID], lookUp: @escaping @Sendable (JobID) async throws(SupervisorError) -> JobRecord
  ) async throws(SupervisorError) -> [Self] {
    guard !ids.isEmpty else { return [] }
    let results = await ids.concurrentMap(atOnce: 64) { id in
      await Result.of { () async throws(SupervisorError) in Self(started: try await lookUp(id)) }
    }
    var tickets: [Self] = []
    for result in results {
      switch result {
      case .success(let ticket): tickets.append(ticket)
      case .failure(.store(.notFound)), .failure(.moving): break
      case .failure(let error): throw error
      }
    }
    return tickets
  }

  static func started(_ ids: [JobID], in store: any JobStore) async throws(SupervisorError) -> [Self] {
    try await started(ids) { (id) async throws(SupervisorError) in try await mappingStoreErrors(await store.record(id))
    }
  }
}
