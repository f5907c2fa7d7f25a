import Cluster
import EventLoop
import JobFiles

/// Routes remote workers' calls: a fetch goes to the runner's owner, calls about a lease to the node that holds the job.
package actor WorkerLeases: NodeActor {
  package nonisolated let core: NodeCore
  private nonisolated let router: Router
  private nonisolated let localLeases: LocalLeases
  private nonisolated let holder: LeaseCalls
  package nonisolated let spool: ResultSpool

  package init(_ holder: LeaseCalls, _ localLeases: LocalLeases, _ spool: ResultSpool) {
    (core, router) = (holder.core, holder.router)
    (self.holder, self.localLeases, self.spool) = (holder, localLeases, spool)
  }

  /// The bytes that this node keeps of each of a job's output streams.
  package nonisolated var maxOutputBytes: Int { local.execution.settings.maxOutputBytes }

  /// The most bytes of output, in both streams, that a worker may send with its result.
  package nonisolated var maxInlineOutputBytes: Int { min(maxOutputBytes, 1 << 16) }

  /// Leases jobs of a runner to a worker and records them as started. Returns an empty array on timeout.
  package func fetch(_ request: WorkRequest) async throws(SupervisorError) -> [LeasedJob] {
    try core.lifecycle.requireOpen()
    let deadline = ContinuousClock.now + .milliseconds(request.waitMilliseconds)
    do throws(SupervisorError) {
      return try await router.retrying(until: deadline) { () async throws(SupervisorError) -> [LeasedJob] in
        var asked = request
        let remaining = max(.zero, ContinuousClock.now.duration(to: deadline))
        asked.waitMilliseconds = Int(remaining / .milliseconds(1))
        return try await router.askOwner(of: request.runner, within: remaining + ClusterSystem.defaultLimit) {
          [asked] in
          try await $0.call(Calls.fetch, asked)
        }
      } when: {
        // The runner changed owner while the worker waited.
        $0 == .runnerNotFound(request.runner) && view.claim(of: request.runner) != nil
      }
    } catch {
      throw router.forClient(error)
    }
  }

  /// Like `fetch`, but stops waiting when the client hangs up. TCP does not tell whether such a client still reads, and
  /// a job leased to one that does not would lose an attempt. It still gets the jobs that are ready, since some clients
  /// half-close after each request.
  package func fetch(_ request: WorkRequest, until hangUp: HangUp?) async throws(SupervisorError) -> [LeasedJob] {
    guard let hangUp, request.waitMilliseconds > 0 else { return try await fetch(request) }
    try core.lifecycle.requireOpen()
    let start = ContinuousClock.now
    var asked = request
    if try router.owner(of: request.runner) == router.node {
      do { return try await localLeases.fetch(request, until: hangUp) } catch {
        guard error.awaitsOwner(of: request.runner) else { throw error }
      }
    } else {
      asked.waitMilliseconds = 0
      let ready = try await fetch(asked)
      guard ready.isEmpty else { return ready }
    }
    asked.waitMilliseconds = max(0, request.waitMilliseconds - Int(start.duration(to: .now) / .milliseconds(1)))
    return try await fetch(asked, cancelledBy: hangUp).get()
  }

  /// A hang-up reaches another node as the cancellation of the call.
  private func fetch(_ request: WorkRequest, cancelledBy hangUp: HangUp) async -> Result<[LeasedJob], SupervisorError> {
    await withTaskGroup(of: Result<[LeasedJob], SupervisorError>?.self) { group in
      group.addTask { await Result.of { () async throws(SupervisorError) in try await self.fetch(request) } }
      group.addTask {
        await hangUp.waitUnlessCancelled()
        return nil
      }
      let first = await group.next()
      group.cancelAll()
      if case let result?? = first { return result }
      if case .success(let jobs)?? = await group.next() {
        _ = await jobs.concurrentMap { try? await self.giveBack($0.lease) }
      }
      return .success([])
    }
  }

  /// Extends a worker's lease and returns whether the job should continue.
  /// - Throws: if the node that holds the job is unreachable. The lease may still be valid.
  package func renew(_ lease: WorkLease) async throws(SupervisorError) -> RenewalState { try await holder.renew(lease) }

  /// Loads what the spool has from an earlier run, and lets it take calls. Call it before the node recovers.
  package func openSpool(at path: String) async { await spool.open(SpoolDirectory(path: path)) }

  /// Delivers what an earlier run has left for other holders. Call it once the node knows its cluster.
  package func startSpool() async { await spool.start(for: holder) }

  /// Stores output that a worker uploads for a running job, and returns once it is on disk. Idempotent.
  /// - Parameter isService: whether the worker is a service of this node, whose calls may go to the spool.
  /// - Returns: `false` if the piece would exceed the node's output limit.
  /// - Throws: `leaseOver` if the worker no longer holds the job.
  package func keep(_ piece: OutputPiece, of lease: WorkLease, isService: Bool = false) async throws(SupervisorError)
    -> Bool
  {
    guard isService else { return try await holder.keep(piece, of: lease) }
    return try await spool.keep(piece, of: lease, at: holder)
  }

  /// Where a worker uploads a job's artifacts.
  package nonisolated func artifacts(of lease: WorkLease, isService: Bool) -> any UploadTarget {
    isService ? SpooledUploads(spool: spool, lease: lease, holder: holder) : holder.artifacts(of: lease)
  }

  /// Ends a lease with its worker's report, and returns once that is on disk. Idempotent for an outcome.
  /// - Parameter request: also leases the jobs that are ready. A fetch that fails returns none.
  /// - Throws: `leaseOver` if the worker no longer holds the job; the report is discarded.
  @discardableResult
  package func end(
    _ lease: WorkLease, with report: AttemptReport, fetching request: WorkRequest? = nil, isService: Bool = false
  ) async throws(SupervisorError) -> [LeasedJob] {
    guard isService else { return try await endAtHolder(lease, with: report, fetching: request) }
    return try await spool.end(lease, with: report, at: holder) { () async throws(SupervisorError) in
      try await self.endAtHolder(lease, with: report, fetching: request)
    }
  }

  private func endAtHolder(_ lease: WorkLease, with report: AttemptReport, fetching request: WorkRequest?)
    async throws(SupervisorError) -> [LeasedJob]
  {
    let next: @Sendable () async -> [LeasedJob] = {
      if let request { (try? await self.fetch(request)) ?? [] } else { [] }
    }
    guard request != nil, await local.held.contains(lease.job) else {
      try await holder.end(lease, with: report)
      return await next()
    }
    do { return try await localLeases.finish(lease, report, fetching: next) } catch .store(.notFound) {
      throw .leaseOver(lease.job)
    }
  }

  /// Like `end`, for a list of reports. The request may lease windows.
  /// - Returns: the reports that were refused, and the next jobs.
  package func exchange(_ ends: [LeaseEnd], fetching request: WorkRequest?, isService: Bool) async -> (
    refused: [(lease: WorkLease, error: SupervisorError)], jobs: [LeasedJob]
  ) {
    let source = request.flatMap { try? router.owner(of: $0.runner) }
    var (rest, jobs): ([LeaseEnd], [LeasedJob]) = (ends, [])
    var hasFetched = false
    if let first = ends.first?.lease, let recipient = await likelyHolder(of: first) {
      let next = recipient == source ? request : nil
      let send: @Sendable () async -> LeaseExchange = { await self.send(ends, fetching: next, to: recipient) }
      let answer = isService ? await spool.exchange(ends, at: holder, toHolder: send) : await send()
      (rest, jobs) = (zip(ends, answer.recorded).filter { !$1 }.map(\.0), answer.jobs)
      hasFetched = next != nil && (rest.isEmpty || !jobs.isEmpty)
    }
    let errors = await rest.concurrentMap(on: core.loop) { end -> SupervisorError? in
      do throws(SupervisorError) { try await self.end(end.lease, with: end.report, isService: isService) } catch {
        return error
      }
      return nil
    }
    if !hasFetched, let request, let source, core.lifecycle.unreadiness == nil {
      jobs =
        view.ownership.supports(.windows, source)
        ? await send([], fetching: request, to: source).jobs : (try? await fetch(request)) ?? []
    }
    return (zip(rest, errors).compactMap { end, error in error.map { (end.lease, $0) } }, jobs)
  }

  /// Returns the node that has a lease unless its runner has just moved; `nil` if that node takes no list now.
  private func likelyHolder(of lease: WorkLease) async -> NodeName? {
    if await local.held.contains(lease.job) { return node }
    guard let owner = try? router.owner(of: lease.runner), view.ownership.supports(.windows, owner),
      !view.silentLeases.nodes.contains(owner), owner == node || view.isPresent(owner.member)
    else { return nil }
    return owner
  }

  private func send(_ ends: [LeaseEnd], fetching request: WorkRequest?, to recipient: NodeName) async -> LeaseExchange {
    if recipient == node { return await localLeases.exchange(ends, fetching: request) }
    let answer = try? await router.ask(recipient, "leased jobs") {
      try await $0.call(Calls.exchangeLeases, (ends, request?.window ?? 1, request))
    }
    return answer.flatMap { $0.recorded.count == ends.count ? $0 : nil } ?? LeaseExchange(failing: ends)
  }

  /// Returns a leased job to its position in the backlog without counting the attempt.
  /// - Throws: `leaseOver` if the worker no longer holds the job.
  package func giveBack(_ lease: WorkLease) async throws(SupervisorError) {
    try await holder.end(lease, with: AttemptReport(.released))
  }

  /// Ends the leases of a worker service's process that is gone. Returns within seconds, and leaves the rest to the
  /// spool.
  /// - Parameter isPlanned: whether the node has stopped the process. Otherwise its jobs count as lost.
  package func abandon(_ leases: [WorkLease], isPlanned: Bool) async {
    let report = isPlanned ? .workerStopped : AttemptReport(.expired)
    let done = Promise<Bool>(on: core.loop)
    core.tasks.start { [spool, holder] in
      _ = await leases.concurrentMap { await spool.abandon($0, with: report, at: holder) }
      done.resolve(true)
    }
    _ = await done.valueUnlessCancelled(atMost: .seconds(5))
  }
}

extension AttemptReport {
  /// The report for a job that its worker has killed in order to shut down.
  package static var workerStopped: AttemptReport { AttemptReport(.interrupted("the worker was stopped")) }

  /// The report of an outcome from a remote worker.
  /// - Parameters:
  ///   - output: the attempt's complete output, if the worker has not uploaded it.
  ///   - fault: set if the job could not start. Other workers then try first.
  package init(
    _ outcome: WorkOutcome, usage: ResourceUsage?, output: JobOutput?, advice: FailureAdvice?, fault: StartFault?
  ) {
    self.init(.finished(outcome), output: output, usage: fault == nil ? usage : nil)
    (self.advice, startFault) = (advice, fault)
    if let output { unstored = [OutputPiece(number: 0, output: output)] }
    guard case .error(let text) = outcome.result else { return }
    if fault != nil { summary = String(decoding: text.utf8.prefix(500), as: UTF8.self) }
    if case .decline? = advice { summary = String(decoding: text.utf8.prefix(200), as: UTF8.self) }
  }
}
