import EventLoop

/// Jobs that a giver has offered and that this node has on disk, but may not run until the giver has decided.
actor StagedJobs {
  private nonisolated let loop: EventLoop
  private let store: any FullEmbeddedStore
  private(set) var incoming = IncomingTransfers()
  /// Calls that wait while another call resolves the same transfer.
  private let resolutions: Waiters
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }

  init(_ store: any FullEmbeddedStore, on loop: EventLoop) {
    self.loop = loop
    self.store = store
    resolutions = Waiters(on: loop)
  }

  func restore(_ jobs: [IncomingJob]) { incoming = IncomingTransfers(jobs) }

  func contains(_ id: JobID) -> Bool { incoming.count > 0 && incoming.giver(of: id) != nil }

  /// Stages jobs, and returns once they are on disk.
  func add(_ jobs: [IncomingJob]) async throws(SupervisorError) {
    try await mappingStoreErrors(await store.keep(jobs))
    incoming.keep(jobs)
  }

  /// Waits until the jobs that are staged now are admitted or discarded, if their givers can decide.
  /// - Returns: whether all of those were.
  func waitForDecisions(
    of runner: RunnerName?, atMost time: Duration, canDecide: @Sendable (NodeName) -> Bool
  ) async -> Bool {
    let ids = incoming.givers.filter(canDecide).flatMap { incoming.unresolved(from: $0, of: runner) }
    await resolutions.waitUnlessCancelled(while: { ids.contains { incoming[$0] != nil } }, atMost: time)
    return ids.allSatisfy { incoming[$0] == nil }
  }

  /// Removes a staged job once `commit` has admitted or discarded it in the store. Of concurrent calls for the same
  /// transfer only the first commits; the others wait for its outcome.
  func resolve(
    _ id: TransferID, by commit: @Sendable (IncomingJob) async throws(SupervisorError) -> Void
  ) async throws(SupervisorError) {
    guard let job = incoming[id] else { return }
    guard incoming.beginResolving(id) else {
      await resolutions.wait(while: { incoming.isResolving(id) })
      if incoming[id] == nil { return }
      throw .store(.unavailable("a job could not be moved", retryAfterMilliseconds: 100))
    }
    defer { resolutions.resumeAll() }
    do { try await commit(job) } catch {
      incoming.endResolving(id, isWritten: false)
      throw error
    }
    incoming.endResolving(id, isWritten: true)
  }
}
