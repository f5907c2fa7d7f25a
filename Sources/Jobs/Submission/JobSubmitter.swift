import EventLoop

/// Submits new jobs, batched by owner. If an owner has lost the runner or is unreachable, its jobs are retried
/// individually, as single calls.
package actor JobSubmitter: NodeActor {
  package nonisolated let core: NodeCore
  nonisolated let router: Router
  nonisolated let routing: any JobRouting

  package init(_ core: NodeCore, _ router: Router, _ routing: any JobRouting) {
    self.core = core
    self.router = router
    self.routing = routing
  }

  /// The limits of one batch: the number of jobs and their payload bytes.
  private static var batchJobs: Int { LocalJobs.batchJobs }
  private static var batchBytes: Int { 4 << 20 }
  /// An estimate of a job's encoded size without its payload.
  private static var overheadBytesPerJob: Int { 500 }
  /// The maximum number of concurrent single calls.
  private static var maximumConcurrentCalls: Int { 256 }

  /// The operation to apply to each job.
  private enum BulkOperation { case create, createAndStart, start }

  /// Creates jobs and, if `starts` is set, enqueues them in order.
  /// - Returns: one entry per job: its error, or `nil` on success.
  package func submit(_ jobs: [Job], starts: Bool) async -> [SupervisorError?] {
    await carryOut(starts ? .createAndStart : .create, with: jobs)
  }

  /// Queues created jobs in order. Their payloads are not needed.
  func start(created jobs: [Job]) async -> [SupervisorError?] { await carryOut(.start, with: jobs) }

  /// Yields the event loop once every `batchJobs` elements, so that working through a long list does not hold up other
  /// clients.
  /// - Parameter index: the position of the element that the caller is about to handle.
  package nonisolated func yieldBetweenBatches(at index: Int) async {
    if index > 0, index.isMultiple(of: Self.batchJobs) { await core.loop.yieldToIO() }
  }

  private func carryOut(_ operation: BulkOperation, with jobs: [Job]) async -> [SupervisorError?] {
    var errors = [SupervisorError?](repeating: nil, count: jobs.count)
    var indices: [NodeName: [Int]] = [:]
    // The indices of the jobs that need single calls.
    var rest: [Int] = []
    let blocked = operation == .start ? [] : await blockedByCycle(jobs)
    for (index, job) in jobs.enumerated() {
      await yieldBetweenBatches(at: index)
      if blocked.contains(job.id) {
        errors[index] = Self.cycleError
      } else if let owner = try? router.owner(of: job.runner), view.isPresent(owner.member),
        (try? core.lifecycle.requireOpen()) != nil
      {
        indices[owner, default: []].append(index)
      } else {
        rest.append(index)
      }
    }
    let batches = await Array(indices).concurrentMap {
      await self.carryOut(operation, with: jobs, $0.value, at: $0.key)
    }
    for (index, error) in batches.joined() {
      switch error {
      case let error? where error.awaitsHolder: rest.append(index)
      // As with `create`, a shared store takes a single job whose owner was lost during the call.
      case let error? where error.isUnreachable && jobs.count == 1 && routing.storeHasAllJobs: rest.append(index)
      // An earlier call created the job on another node.
      case .store(.notFound)? where operation == .start: rest.append(index)
      default:
        errors[index] = error
        if let error { router.noteFailure(error, calling: jobs[index].runner) }
      }
    }
    let retries = rest.sorted()
    // An outage between two writes would leave a job that never starts, and holds its unique key.
    @Sendable func takesOneWrite(_ job: Job) -> Bool { operation == .createAndStart && job.steps == nil }
    let answers = await failures(of: retries, atOnce: Self.maximumConcurrentCalls) {
      (index) async throws(SupervisorError) in
      if operation != .start, !takesOneWrite(jobs[index]) { try await self.create(jobs[index]) }
    }
    for (index, error) in zip(retries, answers) { errors[index] = error }
    if operation == .create { return errors }
    // Start the retried jobs one after the other, so that they are queued in order. After a transient error, the
    // runner's remaining jobs get the same error at once, instead of each waiting for an unreachable owner.
    var outages: [RunnerName: SupervisorError] = [:]
    for index in retries where errors[index] == nil {
      do throws(SupervisorError) {
        if let outage = outages[jobs[index].runner] { throw outage }
        try await takesOneWrite(jobs[index]) ? submit(alone: jobs[index]) : start(alone: jobs[index])
      } catch .store(.wrongState(_, let status)) where status.isFinal {
        // A repeated call finds that the job has ended.
      } catch {
        errors[index] = error
        if error.isTransient { outages[jobs[index].runner] = error }
      }
    }
    return errors
  }

  /// Carries out `submitTogether` for jobs that no single transaction can cover: enqueues them only after all are
  /// created. If one is rejected, deletes those that this call created.
  func submitInSteps(_ jobs: [Job], starts: Bool) async -> [SupervisorError?] {
    let lookups = await failures(of: jobs, atOnce: Self.maximumConcurrentCalls) { (job) async throws(SupervisorError) in
      _ = try await self.routing.askStore(of: job) { try await $0.call(Calls.summary, job.id) }
    }
    // A job that was not found is new. If a lookup failed for another reason, create nothing: a rollback must know
    // which jobs are new, so that it deletes no others.
    var errors = lookups.map { $0?.isJobNotFound == true ? nil : $0 }
    if starts { errors = zip(errors, jobs.duplicatesWhenQueued).map { $0 ?? $1 } }
    if errors.allSatisfy({ $0 == nil }) {
      errors = await submit(jobs, starts: false)
      if errors.allSatisfy({ $0 == nil }) {
        guard starts else { return errors }
        errors = await carryOut(.start, with: jobs)
        // Another call may have taken a unique key since the creation.
        var duplicates: [Job] = []
        for case (let index, .duplicate?) in errors.enumerated() where lookups[index] != nil {
          duplicates.append(jobs[index])
        }
        _ = await rollBack(duplicates)
        return errors
      }
      let new = jobs.indices.filter { lookups[$0] != nil }
      for (index, failure) in zip(new, await rollBack(new.map { jobs[$0] })) where failure?.isJobNotFound == false {
        errors[index] = errors[index] ?? failure
      }
    }
    return errors.map { $0 ?? SupervisorError.refusedWithOthers }
  }

  /// Deletes those of the jobs that are still in the `created` state.
  /// - Returns: one entry per job: its error, or `nil` if it was deleted or left alone.
  func rollBack(_ jobs: [Job]) async -> [SupervisorError?] {
    await failures(of: jobs, atOnce: Self.maximumConcurrentCalls) { (job) async throws(SupervisorError) in
      try await self.routing.askStore(of: job) {
        guard try await $0.call(Calls.summary, job.id).status == .created else { return }
        try await $0.call(Calls.delete, (job.id, of: JobScope(runners: [job.runner])))
      }
    }
  }

  /// Sends one owner's batches sequentially, to preserve the queue order.
  private func carryOut(
    _ operation: BulkOperation, with jobs: [Job], _ indices: [Int], at owner: NodeName
  ) async -> [(Int, SupervisorError?)] {
    var answers: [(Int, SupervisorError?)] = []
    var rest = indices[...]
    let batches = routing.batchesPerCall(ofNewJobs: operation != .start)
    while !rest.isEmpty {
      var bytes = 0
      let part = rest.prefix(batches * Self.batchJobs).prefix { index in
        defer { bytes += Self.overheadBytesPerJob + jobs[index].payload.utf8.count }
        return bytes < Self.batchBytes
      }
      rest = rest.dropFirst(part.count)
      // Serve other clients between the end of one batch and the start of the next.
      if !answers.isEmpty { await core.loop.yieldToIO() }
      let sent = part.map { jobs[$0] }
      do throws(SupervisorError) {
        let errors = try await router.ask(owner, "\(sent.count) jobs") {
          try await operation == .start
            ? $0.call(Calls.startJobs, sent) : router.submit(sent, starts: operation == .createAndStart, at: $0)
        }
        answers += zip(part, errors)
        // If the node could not take a runner's jobs, the caller retries them. Give that runner's unsent jobs the same
        // error, so that they are retried too and do not overtake the earlier ones.
        var absent: [RunnerName: SupervisorError] = [:]
        for case (let job, let error?) in zip(sent, errors) where error.awaitsOwner(of: job.runner) {
          absent[job.runner] = error
        }
        if absent.isEmpty { continue }
        answers += rest.compactMap { index in absent[jobs[index].runner].map { (index, $0) } }
        rest.removeAll { absent[jobs[$0].runner] != nil }
      } catch {
        // Fail the unsent jobs too. If they were sent, they could overtake this batch while it awaits its retry, or
        // each further batch would wait for the same timeout.
        return answers + (part + rest).map { ($0, error) }
      }
    }
    return answers
  }

  /// Runs `body` for each job, with bounded concurrency.
  /// - Returns: one entry per job: its error, or `nil` on success.
  package func forEachJob(
    _ ids: [JobID], _ body: @escaping @Sendable (JobID) async throws(SupervisorError) -> Void
  ) async -> [SupervisorError?] {
    await BatchTurn.failures(of: ids, atOnce: Self.maximumConcurrentCalls, on: core.loop, body)
  }

  /// Stores a job without enqueuing it. Repeating the call with an identical job has no effect.
  package func create(_ job: Job) async throws(SupervisorError) {
    try core.lifecycle.requireOpen()
    if job.options?.after.isEmpty == false { try await refuseCycle(job) }
    do { try await routing.create(job) } catch { throw router.forClient(error) }
  }

  /// Creates and enqueues a job, then waits for its result.
  package nonisolated func run(_ job: Job) async throws(SupervisorError) -> JobResult {
    try core.lifecycle.requireOpen()
    if job.options?.after.isEmpty == false { try await refuseCycle(job) }
    return try await router.outlastingRestarts { () async throws(SupervisorError) in try await routing.run(job) }
  }

  /// Whether a submission asks other members, so that some may go unchecked.
  package nonisolated var checksMembers: Bool { !routing.storeHasAllJobs }

  /// Runs a submission, and also returns the members that may hold one of its ids or unique keys but were unreachable.
  package nonisolated func uncheckedMembers<Value>(
    during body: () async -> Value
  ) async -> (value: Value, unchecked: [NodeName]) {
    await UncheckedMembers.collect(during: body)
  }

  private func submit(alone job: Job) async throws(SupervisorError) {
    try core.lifecycle.requireOpen()
    do { try await routing.submit(job) } catch { throw router.forClient(error) }
  }

  /// Queues one job. If it closes a run, the steps are among the same jobs.
  private func start(alone job: Job) async throws(SupervisorError) {
    try core.lifecycle.requireOpen()
    do throws(SupervisorError) {
      if job.steps == nil { return try await routing.start(job.id, of: JobScope(runners: [job.runner])) }
      try await routing.askHolder(of: job.id) { try await $0.call(Calls.changeClosingJob, (job.id, .start)) }
    } catch { throw router.forClient(error) }
  }
}

extension SupervisorError {
  fileprivate var isJobNotFound: Bool { if case .store(.notFound) = self { true } else { false } }

  /// The error for a job that was not created because another job of the same request was rejected.
  package static var refusedWithOthers: SupervisorError {
    .invalidJob(field: "id", reason: MessageText.refusedWithOthers)
  }
}
