import EventLoop

/// Carries out the calls of peers and remote workers about the jobs of this node (`WorkLease.swift`).
package actor LocalLeases: NodeActor {
  package nonisolated let core: NodeCore
  private nonisolated let ownership: any RunnerOwnership
  private nonisolated let jobs: LocalJobs
  package var workerContacts = WorkerContacts()

  package init(_ core: NodeCore, _ ownership: any RunnerOwnership, _ jobs: LocalJobs) {
    (self.core, self.ownership, self.jobs) = (core, ownership, jobs)
  }

  func fetch(_ request: WorkRequest, until hangUp: HangUp? = nil) async throws(SupervisorError) -> [LeasedJob] {
    try core.lifecycle.refuseIfStopping()
    do throws(SupervisorError) {
      let runner = try await local.runner(request.runner)
      let isServed = runner.workers == .remote || runner.workers == .both
      if isServed { workerContacts.beginFetch(request, at: .now) }
      var jobs: [LeasedJob] = []
      defer {
        let hasHungUp = Task.isCancelled || jobs.isEmpty && hangUp?.hasHappened == true
        if isServed { workerContacts.endFetch(request, hasHungUp: hasHungUp, at: .now) }
      }
      jobs = try await runner.fetch(request, until: hangUp)
      return jobs
    } catch .runnerNotFound(let name) {
      // The node may have begun to stop while the fetch was waiting.
      try core.lifecycle.refuseIfStopping()
      throw .runnerNotFound(name)
    }
  }

  func renew(_ lease: WorkLease) async throws(SupervisorError) -> RenewalState {
    if let work = leasedWork(lease), await !work.isDetached {
      // A node that was paused may not know yet that a peer has taken the job over.
      guard await hasNodeLease else { throw .awaitingOwner(lease.job) }
      return await work.renew(lease)
    }
    let record = try await jobs.record(lease.job)
    // The next owner has not resumed the lease yet, and will grant a full period when it does.
    if record.status == .running, record.lease?.number == lease.number, await local.held.isDetached(lease.number),
      await hasNodeLease
    {
      return .active
    }
    try refuseIfAwaitingOwner(record, lease)
    return .lost
  }

  private var hasNodeLease: Bool {
    get async { await !local.execution.processes.isPastKillDeadline && !core.lifecycle.isSuspended }
  }

  /// Stores output that a worker uploads. Returns `false` if it would exceed the output limit.
  func keep(_ piece: OutputPiece, of lease: WorkLease) async throws(SupervisorError) -> Bool {
    if let isKept = try await leasedWork(lease)?.keep(piece, of: lease) { return isKept }
    if try await keepForSilentOwner(piece, of: lease) { return true }
    try refuseIfAwaitingOwner(try await jobs.record(lease.job), lease)
    throw .leaseOver(lease.job)
  }

  /// A job uploads its output before it reports its end. Only its holder can number a piece, or cut one at the limit.
  private func keepForSilentOwner(_ piece: OutputPiece, of lease: WorkLease) async throws(SupervisorError) -> Bool {
    let silent = view.silentLeases.sessions
    guard !silent.isEmpty, piece.number != OutputPiece.unnumbered, let store = core.store.asShared else {
      return false
    }
    let limit = 2 * local.execution.settings.maxOutputBytes
    guard try await mappingStoreErrors(await store.keep(piece, of: lease, for: silent, limit: limit)) else {
      return false
    }
    if let sink = local.execution.settings.outputSink,
      var copy = UploadCopy(to: sink, of: try await jobs.record(lease.job))
    {
      copy.pass(piece)
      copy.finish()
    }
    return true
  }

  /// Ends a lease, and returns once that is on disk.
  /// - Parameter next: as in `exchange`.
  @discardableResult
  func finish(
    _ lease: WorkLease, _ report: AttemptReport, fetching next: @Sendable () async -> [LeasedJob] = { [] }
  ) async throws(SupervisorError) -> [LeasedJob] {
    if leasedWork(lease) == nil { try await ownership.adopt(ended: lease) }
    let (closed, jobs) = await close([LeaseEnd(lease, report)], fetching: next)
    do throws(SupervisorError) {
      if await closed[0]?.isRecorded != true {
        let record = try await self.jobs.record(lease.job)
        try refuseIfAwaitingOwner(record, lease)
        var isRepeat = false
        if case .finished(let outcome) = report.end { isRepeat = record.isEnded(by: lease, reporting: outcome) }
        guard isRepeat || closed[0] != nil else { throw .leaseOver(lease.job) }
      }
      if Task.isCancelled { throw .store(.cancelled) }
    } catch {
      await release(jobs)
      throw error
    }
    return jobs
  }

  /// Ends the leases that this node holds, and returns once that is on disk.
  /// - Parameter next: grants the next leases once the slots are free, so that both share a commit.
  func exchange(_ ends: [LeaseEnd], fetching next: @Sendable () async -> [LeasedJob]) async -> LeaseExchange {
    let (closed, jobs) = await close(ends, fetching: next)
    let recorded = closed.map { $0?.assumeIsolated { $0.isRecorded } ?? false }
    guard Task.isCancelled else { return LeaseExchange(recorded: recorded, jobs: jobs) }
    await release(jobs)
    return LeaseExchange(recorded: recorded)
  }

  /// Like `exchange`, for a worker. A fetch that fails returns no jobs.
  func exchange(_ ends: [LeaseEnd], fetching request: WorkRequest?) async -> LeaseExchange {
    await exchange(ends) { await self.fetchIfPossible(request) }
  }

  private func fetchIfPossible(_ request: WorkRequest?) async -> [LeasedJob] {
    guard let request, core.lifecycle.unreadiness == nil else { return [] }
    return (try? await fetch(request)) ?? []
  }

  /// - Returns: for each end, the attempt that it has ended, if any.
  private func close(_ ends: [LeaseEnd], fetching next: @Sendable () async -> [LeasedJob]) async -> (
    closed: [LeasedWork?], jobs: [LeasedJob]
  ) {
    var (closed, ended): ([LeasedWork?], [LeasedWork]) = ([], [])
    for end in ends {
      guard let work = leasedWork(end.lease), work.lease.number == end.lease.number else {
        closed.append(nil)
        continue
      }
      closed.append(await work.close(end.lease, with: end.report) ? work : nil)
      ended.append(work)
    }
    var jobs: [LeasedJob] = []
    if ends.isEmpty || closed.contains(where: { $0 != nil }) {
      for work in ended { await work.waitUntilAccepted() }
      if !Task.isCancelled { jobs = await next() }
    }
    for work in ended { await work.waitUntilSettled() }
    return (closed, jobs)
  }

  /// Returns jobs that their worker will never receive to their queue.
  private func release(_ jobs: [LeasedJob]) async {
    guard !jobs.isEmpty else { return }
    _ = await close(jobs.map { LeaseEnd($0.lease, AttemptReport(.released)) }) { [] }
  }

  private func leasedWork(_ lease: WorkLease) -> LeasedWork? {
    guard let runner = local.held.assumeIsolated({ $0.holder(of: lease.job) }),
      let work = runner.assumeIsolated({ $0.running[lease.job]?.lease })
    else { return nil }
    if work.lease.peer == nil, work.lease.number == lease.number {
      workerContacts.note(WorkerStatus.ID(runner: runner.name, name: work.lease.worker), at: .now)
    }
    return work
  }

  /// Throws a retryable error if the store shows the job as still running under this lease.
  ///
  /// Callers use it when no local runner holds the lease. The job's runner is then changing owner, and the next owner
  /// will resume the lease, so the worker must not be told that it is over.
  private func refuseIfAwaitingOwner(_ record: JobRecord, _ lease: WorkLease) throws(SupervisorError) {
    guard record.status == .running, record.lease?.number == lease.number else { return }
    throw .awaitingOwner(lease.job)
  }
}
