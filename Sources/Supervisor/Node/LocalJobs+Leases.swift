import EventLoop

// Calls of remote workers about jobs of this node (`WorkLease.swift`).

extension LocalJobs {
  func fetch(_ request: WorkRequest) async throws(SupervisorError) -> [LeasedJob] {
    try context.lifecycle.refuseIfStopping()
    do throws(SupervisorError) {
      return try await local.runner(request.runner).fetch(request)
    } catch .runnerNotFound(let name) {
      // The node may have begun to stop while the fetch was waiting.
      try context.lifecycle.refuseIfStopping()
      throw .runnerNotFound(name)
    }
  }

  func renew(_ lease: WorkLease) async throws(SupervisorError) -> RenewalState {
    if let state = await leasedWork(lease)?.renew(lease) { return state }
    try refuseIfAwaitingOwner(try await record(lease.job), lease)
    return .lost
  }

  /// Stores output that a worker uploads. Returns `false` if it would exceed the output limit.
  func keep(_ piece: OutputPiece, of lease: WorkLease) async throws(SupervisorError) -> Bool {
    if let isKept = try await leasedWork(lease)?.keep(piece, of: lease) { return isKept }
    try refuseIfAwaitingOwner(try await record(lease.job), lease)
    throw .leaseOver(lease.job)
  }

  func finish(_ lease: WorkLease, _ outcome: WorkOutcome) async throws(SupervisorError) {
    let didCloseLease = await leasedWork(lease)?.close(lease, by: .finished(outcome)) == true
    let record = try await record(lease.job)
    try refuseIfAwaitingOwner(record, lease)
    guard didCloseLease || record.isEnded(by: lease, reporting: outcome) else { throw .leaseOver(lease.job) }
  }

  /// Ends a lease at its worker's request and returns the job to the backlog, without counting the attempt.
  func giveBack(_ lease: WorkLease) async throws(SupervisorError) {
    if await leasedWork(lease)?.close(lease, by: .released) == true { return }
    try refuseIfAwaitingOwner(try await record(lease.job), lease)
    throw .leaseOver(lease.job)
  }

  private func leasedWork(_ lease: WorkLease) async -> LeasedWork? {
    await context.held.holder(of: lease.job)?.running[lease.job]?.lease
  }

  /// Throws a retryable error if the store shows the job as still running under this lease.
  ///
  /// Callers use it when no local runner holds the lease. The job's runner is then changing owner, and the next owner
  /// will resume the lease, so the worker must not be told that it is over.
  private func refuseIfAwaitingOwner(_ record: JobRecord, _ lease: WorkLease) throws(SupervisorError) {
    guard record.status == .running, record.lease?.number == lease.number else { return }
    throw .store(.unavailable("job \(lease.job) waits for the next owner of its runner", retryAfterMilliseconds: 500))
  }
}
