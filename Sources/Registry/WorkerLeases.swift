import Cluster
import EventLoop

/// Routes remote workers' calls: a fetch goes to the runner's owner, calls about a lease to the node that holds the job.
package actor WorkerLeases: NodeActor {
  package nonisolated let services: NodeServices
  private nonisolated let router: Router
  private nonisolated let routing: any JobRouting
  private nonisolated let localJobs: LocalJobs

  init(_ services: NodeServices, _ router: Router, _ routing: any JobRouting, _ localJobs: LocalJobs) {
    self.services = services
    self.router = router
    self.routing = routing
    self.localJobs = localJobs
  }

  /// The bytes that this node keeps of each of a job's output streams.
  package nonisolated var maxOutputBytes: Int { local.execution.settings.maxOutputBytes }

  /// The most bytes of output, in both streams, that a worker may send with its result.
  package nonisolated var maxInlineOutputBytes: Int { min(maxOutputBytes, 1 << 16) }

  /// Leases jobs of a runner to a worker and records them as started. Returns an empty array on timeout.
  package func fetch(_ request: WorkRequest) async throws(SupervisorError) -> [LeasedJob] {
    try services.lifecycle.requireOpen()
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
    try services.lifecycle.requireOpen()
    let start = ContinuousClock.now
    var asked = request
    if try router.owner(of: request.runner) == router.node {
      do { return try await localJobs.fetch(request, until: hangUp) } catch {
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
  package func renew(_ lease: WorkLease) async throws(SupervisorError) -> RenewalState {
    do throws(SupervisorError) {
      return try await routing.renew(lease)
    } catch .store(.notFound) {
      return .lost
    }
  }

  /// Stores output that a worker uploads for a running job, and returns once it is on disk. Idempotent.
  /// - Returns: `false` if the piece would exceed the node's output limit.
  /// - Throws: `leaseOver` if the worker no longer holds the job.
  package func keep(_ piece: OutputPiece, of lease: WorkLease) async throws(SupervisorError) -> Bool {
    try await askHolder(of: lease, isRepeatable: piece.number != OutputPiece.unnumbered) {
      try await $0.call(Calls.keep, (piece, of: lease))
    }
  }

  /// Records the outcome that a worker reports, and returns once it is on disk. Idempotent.
  /// - Throws: `leaseOver` if the worker no longer holds the job; the outcome is discarded.
  package func finish(_ lease: WorkLease, _ outcome: WorkOutcome) async throws(SupervisorError) {
    try await askHolder(of: lease) { try await $0.call(Calls.finish, (lease, outcome)) }
  }

  /// Like `finish`, with what the attempt consumed.
  /// - Parameter output: the attempt's complete output, if the worker has not uploaded it.
  package func finish(_ lease: WorkLease, _ outcome: WorkOutcome, usage: ResourceUsage?, output: JobOutput? = nil)
    async throws(SupervisorError)
  {
    guard usage != nil || output != nil else { return try await finish(lease, outcome) }
    let report = Self.report(outcome, usage, output)
    _ = try await askHolder(of: lease) { [view] in try await $0.report(report, of: lease, in: view) }
  }

  private static func report(_ outcome: WorkOutcome, _ usage: ResourceUsage?, _ output: JobOutput?) -> AttemptReport {
    var report = AttemptReport(.finished(outcome), output: output, usage: usage)
    if let output { report.unstored = [OutputPiece(number: 0, output: output)] }
    return report
  }

  /// Like `finish`, but also leases the jobs that are ready. A fetch that fails returns none.
  package func finish(
    _ lease: WorkLease, _ outcome: WorkOutcome, usage: ResourceUsage? = nil, output: JobOutput? = nil,
    fetching request: WorkRequest
  )
    async throws(SupervisorError) -> [LeasedJob]
  {
    let next: @Sendable () async -> [LeasedJob] = { (try? await self.fetch(request)) ?? [] }
    guard await local.held.contains(lease.job) else {
      try await finish(lease, outcome, usage: usage, output: output)
      return await next()
    }
    do {
      return try await localJobs.finish(lease, Self.report(outcome, usage, output), fetching: next)
    } catch .store(.notFound) {
      throw .leaseOver(lease.job)
    }
  }

  /// Ends the lease of a job that its worker has killed in order to shut down.
  package func interrupt(_ lease: WorkLease) async throws(SupervisorError) {
    let report = AttemptReport(.interrupted("the worker was stopped"))
    _ = try await askHolder(of: lease) { try await $0.call(Calls.reportWork, (lease, report, next: nil)) }
  }

  /// Ends the leases of a worker service's process that is gone. Returns within seconds, and keeps trying for an hour
  /// where their node or the store is unavailable.
  /// - Parameter isPlanned: whether the node has stopped the process. Otherwise its jobs count as lost.
  package func end(_ leases: [WorkLease], isPlanned: Bool) async {
    let rest = await tryToEnd(leases, isPlanned: isPlanned)
    if rest.isEmpty { return }
    services.logger.warning("cannot yet end the leases of a worker that is gone", metadata: ["jobs": "\(rest.count)"])
    services.tasks.start { [loop = services.loop] in
      let deadline = ContinuousClock.now + .seconds(3600)
      var rest = rest
      while !rest.isEmpty, ContinuousClock.now < deadline, (try? await loop.sleep(for: .seconds(1))) != nil {
        rest = await self.tryToEnd(rest, isPlanned: isPlanned)
      }
    }
  }

  /// Returns the leases that may not have ended.
  private func tryToEnd(_ leases: [WorkLease], isPlanned: Bool) async -> [WorkLease] {
    let ends = await leases.concurrentMap { [loop = services.loop] lease in
      await loop.withTimeout(.seconds(5)) { await self.tryToEnd(lease, isPlanned: isPlanned) }
    }
    return zip(leases, ends).filter { $1 != true }.map(\.0)
  }

  private func tryToEnd(_ lease: WorkLease, isPlanned: Bool) async -> Bool {
    do throws(SupervisorError) {
      if isPlanned {
        try await interrupt(lease)
      } else {
        try await askHolder(of: lease) { [view] holder in
          if view.ownership.supports(.workerTracking, holder.name) { try await holder.call(Calls.reportLoss, lease) }
        }
      }
    } catch .leaseOver {
    } catch {
      services.logger.debug("cannot end a lease", metadata: ["job": "\(lease.job)", "reason": "\(error)"])
      return false
    }
    return true
  }

  /// Ends the lease of a job that its worker has killed because it could not renew the lease.
  package func reportFence(_ lease: WorkLease) async throws(SupervisorError) {
    _ = try await askHolder(of: lease) {
      try await $0.call(Calls.reportWork, (lease, AttemptReport(.fenced), next: nil))
    }
  }

  /// Fails a leased job that cannot start, without retries.
  /// - Parameter fault: if set, other workers try first.
  package func abort(_ lease: WorkLease, _ reason: String, fault: StartFault? = nil) async throws(SupervisorError) {
    _ = try await askHolder(of: lease) { [view] in try await $0.report(.notStarted(reason, fault), of: lease, in: view)
    }
  }

  /// Leaves a job that a worker could not start to the others. Once all have failed, it is like `finish` with this error.
  package func finish(_ lease: WorkLease, unstarted error: String, _ fault: StartFault) async throws(SupervisorError) {
    let outcome = WorkOutcome(.error(error))
    var report = AttemptReport(.finished(outcome), summary: String(decoding: error.utf8.prefix(500), as: UTF8.self))
    report.startFault = fault
    _ = try await askHolder(of: lease) { [view, report] in try await $0.report(report, of: lease, in: view) }
  }

  /// Like `finish`, for a failure with advice. An owner that is too old for advice applies the job's retry policy.
  package func finish(_ lease: WorkLease, _ outcome: WorkOutcome, usage: ResourceUsage?, advice: FailureAdvice)
    async throws(SupervisorError)
  {
    var report = AttemptReport(.finished(outcome), usage: usage)
    report.advice = advice
    if case .decline = advice, case .error(let text) = outcome.result {
      report.summary = String(decoding: text.utf8.prefix(200), as: UTF8.self)
    }
    _ = try await askHolder(of: lease) { [view, report] in try await $0.report(report, of: lease, in: view) }
  }

  /// Returns a leased job to its position in the backlog without counting the attempt.
  /// - Throws: `leaseOver` if the worker no longer holds the job.
  package func giveBack(_ lease: WorkLease) async throws(SupervisorError) {
    try await askHolder(of: lease) { try await $0.call(Calls.giveBack, lease) }
  }

  /// Calls the node that holds a leased job. The lease of a job that no longer exists is over.
  private func askHolder<Value: Sendable>(
    of lease: WorkLease, isRepeatable: Bool = true, _ body: @Sendable (Peer) async throws -> Value
  ) async throws(SupervisorError) -> Value {
    // A shared store knows the holder, but asking it costs a round trip. A node that lacks the lease changes nothing.
    if routing.storeHasAllJobs, await local.held.contains(lease.job) {
      do throws(SupervisorError) { return try await router.ask(node, "job \(lease.job)", body) } catch {
        guard error.awaitsHolder || error == .leaseOver(lease.job) else { throw error }
      }
    } else if routing.storeHasAllJobs, isRepeatable, let owner = view.claim(of: lease.runner)?.ownerName, owner != node,
      view.isPresent(owner.member), let value = try? await router.ask(owner, "job \(lease.job)", body)
    {
      return value
    }
    do { return try await routing.askRecipient(of: lease, body) } catch .store(.notFound) {
      throw .leaseOver(lease.job)
    }
  }
}
