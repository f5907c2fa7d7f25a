import EventLoop

/// Carries out calls about the jobs in this node's store, by passing each to the runner that is responsible.
package actor LocalJobs: NodeActor {
  package nonisolated let core: NodeCore
  nonisolated let ownership: any RunnerOwnership
  /// `nil` unless other nodes have stores of their own.
  nonisolated let admission: ClusterAdmission?
  package nonisolated let reasons: WaitReasons
  package nonisolated let survey: JobSurvey
  nonisolated var tail: EventLogTail { local.tail }

  package init(
    _ core: NodeCore, _ ownership: any RunnerOwnership, admission: ClusterAdmission?, reasons: WaitReasons
  ) {
    self.reasons = reasons
    survey = JobSurvey(core)
    self.core = core
    self.ownership = ownership
    self.admission = admission
  }

  /// Queues jobs that were created, in this order.
  /// - Returns: each job's error, or `nil` if it was accepted.
  func start(_ jobs: [Job]) async -> [SupervisorError?] {
    await BatchTurn.failures(of: jobs, on: core.loop, yieldingEvery: Self.batchJobs) {
      (job) async throws(SupervisorError) in
      try await self.start(job)
    }
  }

  private func start(_ job: Job) async throws(SupervisorError) {
    try core.lifecycle.refuseIfStopping()
    do throws(SupervisorError) {
      let runner = try await local.runner(job.runner)
      if job.takesKeyWhenQueued { return try await start(record(job.id), by: runner) }
      await BatchTurn.current?.passAll()
      try await runner.start(job.id)
    } catch .store(.wrongState(_, let status)) where status.isFinal {
      // An earlier call, whose response was lost, already started the job.
    }
  }

  /// Starts a job, unless it takes its unique key now and a job on any node holds that.
  private func start(_ record: JobRecord, by runner: Runner) async throws(SupervisorError) {
    let job = record.job
    guard let admission, job.takesKeyAtStart, record.status == .created else {
      return try await runner.startUnlessDuplicate(job)
    }
    try await admission.takingKey(of: job) { () async throws(SupervisorError) in
      // The runner may have left while the peers were asked.
      try await self.runner(of: record, .all).startUnlessDuplicate(job)
    }
  }

  func start(_ id: JobID, of scope: JobScope) async throws(SupervisorError) {
    try core.lifecycle.refuseIfStopping()
    let record = try await ordinaryRecord(id, scope)
    try await start(record, by: runner(of: record, scope))
  }

  /// Like `start`, but also cancels the wait for the job's scheduled time (`runAt`) or for the end of a backoff.
  func startNow(_ id: JobID, of scope: JobScope) async throws(SupervisorError) {
    try core.lifecycle.refuseIfStopping()
    let record = try await ordinaryRecord(id, scope)
    let runner = try await runner(of: record, scope)
    if record.job.takesKeyAtStart { try await start(record, by: runner) }
    try await runner.startNow(id)
  }

  func stop(_ id: JobID, of scope: JobScope) async throws(SupervisorError) {
    var record = try await ordinaryRecord(id, scope)
    if record.status == .running, await !local.held.contains(id) {
      // It may still run at a peer or worker, which has to confirm the stop or lose its lease.
      await ownership.holdRunningJobs(of: record.job.runner)
      record = try await ordinaryRecord(id, scope)
    }
    if !record.status.isFinal, await ownership.isStranded(record.job) {
      if let error = await local.ends.fail([id], "stopped", .stopped) { throw .store(error) }
      return
    }
    let runner = try await runner(of: record, scope)
    guard record.status == .running else { return try await runner.stop(id) }
    try await notingSlowStop(of: [record.job]) { () async throws(SupervisorError) in try await runner.stop(id) }
  }

  /// Deletes a job that is not running, even if its runner is gone.
  package func delete(_ id: JobID, of scope: JobScope) async throws(SupervisorError) {
    try await delete(ordinaryRecord(id, scope))
  }

  private func delete(_ record: JobRecord) async throws(SupervisorError) {
    let id = record.job.id
    if let runner = await local.runners[record.job.runner] { return try await runner.delete(id) }
    if await !ownership.isStranded(record.job) { try await refuseIfMoving(record) }
    try await mappingStoreErrors(await core.store.delete(id))
  }

  /// Requeues a finished job, and transfers it if another node owns its runner.
  package func retry(_ id: JobID, of scope: JobScope, timeout: Double? = nil) async throws(SupervisorError) {
    try core.lifecycle.refuseIfStopping()
    let record = try await ordinaryRecord(id, scope)
    let job = record.job
    if record.status.isFinal, let deadline = job.options?.startBefore, deadline <= core.store.time.now {
      throw .nodeUnavailable(nil, "the start_before of job \"\(id)\" (\(deadline)) has passed; submit a new job")
    }
    guard let admission else { return try await retry(job, timeout: timeout) }
    try await admission.takingKey(of: job) { () async throws(SupervisorError) in
      try await self.retry(job, timeout: timeout)
    }
  }

  private func retry(_ job: Job, timeout: Double? = nil) async throws(SupervisorError) {
    if let runner = await local.runners[job.runner] { return try await runner.retry(job.id, timeout: timeout) }
    try await local.uniqueKeys.unlessDuplicate(job, isRetry: true) { () async throws(SupervisorError) in
      try await self.ownership.retryForOwner(job, timeout: timeout)
    }
  }

  /// - Throws: `closesRun` for a closing job, whose steps may be on other nodes.
  private func ordinaryRecord(_ id: JobID, _ scope: JobScope) async throws(SupervisorError) -> JobRecord {
    let record = try await record(id)
    try scope.check(record.job)
    guard record.job.steps == nil else { throw .closesRun }
    return record
  }

  /// Changes a closing job, and none of its steps.
  package func change(closingJob id: JobID, _ change: ClosingChange) async throws(SupervisorError) {
    if change == .start || change == .retry { try core.lifecycle.refuseIfStopping() }
    let record = try await record(id)
    guard record.job.steps != nil else { throw .outOfScope(id) }
    switch change {
    case .start: try await runner(of: record, .all).start(id)
    case .expectStop: try await runner(of: record, .all).queue.expectStop(of: id)
    case .stop: try await runner(of: record, .all).stop(id)
    case .retry: try await retry(record.job)
    case .delete: try await delete(record)
    }
  }

  func details(_ id: JobID, of scope: JobScope) async throws(SupervisorError) -> JobDetails {
    let record = try await record(id)
    try scope.check(record.job)
    let history = try await mappingStoreErrors(await core.store.history(id))
    return JobDetails(
      record: record, history: history, node: core.node, waiting: await reasons.reasonForWaiting(record, in: scope))
  }

  func summary(_ id: JobID) async throws(SupervisorError) -> JobSummary { JobSummary(try await record(id)) }

  /// Looks up several jobs for a peer.
  func summaries(_ ids: [JobID]) async -> [JobSummary?] {
    await core.store.summaries(ids).map { $0.flatMap { isHidden($0.id) ? nil : $0 } }
  }

  /// Whether the local job with this id has lost it to a job on another node.
  private func isHidden(_ id: JobID) -> Bool { admission?.duplicates.resolver.hides(id) == true }

  /// Whether the job is in this node's store, or on its way to or from it.
  func has(_ id: JobID) async throws(SupervisorError) -> Bool {
    do {
      _ = try await record(id)
      return true
    } catch SupervisorError.store(.notFound) {
      return false
    } catch SupervisorError.moving {
      return true
    }
  }

  /// Waits for a job to end and returns its result.
  func result(_ id: JobID, of scope: JobScope) async throws(SupervisorError) -> JobResult {
    if isHidden(id) { throw .store(.notFound(id)) }
    await ownership.prepareWait(for: id)
    if scope != .all { try scope.check(try await record(id).job) }
    let record: JobRecord
    do throws(JobStoreError) { record = try await core.store.finished(id) } catch {
      if case .notFound = error { try ownership.refuseIfMoving(id) }
      throw .store(error)
    }
    // Check the scope again: during the wait, the job may have been deleted and its id reused for another runner.
    try scope.check(record.job)
    return record.outcome
  }

  package func query(_ query: JobQuery) async throws(SupervisorError) -> JobPage {
    _ = await ownership.waitForArrivals(of: query.runner)
    if query.minimumAttempts != nil {
      return try await mappingStoreErrors(await PagedScan(store: core.store).page(query))
    }
    return try await mappingStoreErrors(await core.store.query(query))
  }

  /// Returns a job's output so far. Long-polls if there is nothing new and the job may still write more.
  func output(
    _ id: JobID, of scope: JobScope, _ request: OutputRequest
  ) async throws(SupervisorError) -> OutputPart {
    let deadline = ContinuousClock.now + .milliseconds(request.waitMilliseconds)
    var filter = EventFilter()
    filter.job = id
    let watch = await tail.watch(filter)
    defer { tail.remove(watch) }
    while true {
      let record = try await record(id)
      try scope.check(record.job)
      let wanted = request.wanted ?? record.attempt
      // The attempt can write no more if a later one has started, or if it was requested by number and no longer runs,
      // even though its job may await another attempt.
      let isOver = wanted < record.attempt || request.wanted == record.attempt && record.status != .running
      let (part, signal, seen) = try await read(
        request, of: record, attempt: wanted, isFinal: record.status.isFinal || isOver)
      let remaining = ContinuousClock.now.duration(to: deadline)
      let hasUpdate = !part.isEmpty || part.isFinal || request.attempt != 0 && request.attempt != part.attempt
      guard !hasUpdate, remaining > .zero, !Task.isCancelled else { return part }
      if let signal {
        await signal.wait(after: seen, atMost: remaining)
      } else if record.status != .running, await local.runners[record.job.runner] != nil {
        await tail.wait(for: watch, atMost: remaining, whileHosting: record.job.runner)
      } else {
        // The job runs or will run on another node, which does not tell this one.
        await tail.wait(for: watch, atMost: min(remaining, .seconds(1)))
      }
    }
  }

  /// Returns an attempt's output and the signal that announces more. `seen` is the signal's count from before the
  /// output was read, to be passed to `wait(after:)`. The signal is `nil` if the attempt does not run here; the caller
  /// then waits for the job's next transition.
  private func read(
    _ request: OutputRequest, of record: JobRecord, attempt: Int, isFinal: Bool
  ) async throws(SupervisorError) -> (part: OutputPart, signal: ChangeSignal?, seen: UInt64) {
    let (id, store) = (record.job.id, core.store)
    let nothing = request.part(of: JobOutput(), attempt: min(attempt, record.attempt), isFinal: isFinal)
    guard record.status == .running, attempt == record.attempt, let runner = await local.held.holder(of: id) else {
      // An attempt that does not exist has no output.
      guard attempt > 0, attempt <= record.attempt else { return (nothing, nil, 0) }
      return (
        try await mappingStoreErrors(await store.read(request, of: record, attempt: attempt, isFinal: isFinal)), nil, 0
      )
    }
    if let signal = await runner.running[id]?.lease?.outputSignal {
      let seen = signal.count
      let part = try await mappingStoreErrors(await store.read(request, of: record, attempt: attempt, isFinal: false))
      return (part, signal, seen)
    }
    let seenProcessCount = runner.processSignal.count
    guard let process = await runner.process(of: id) else { return (nothing, runner.processSignal, seenProcessCount) }
    let seenOutputCount = process.outputSignal.count
    let part = try await mappingStoreErrors(await process.read(request, of: record, in: store))
    return (part, process.outputSignal, seenOutputCount)
  }

  package func record(_ id: JobID) async throws(SupervisorError) -> JobRecord {
    if isHidden(id) { throw .store(.notFound(id)) }
    do throws(JobStoreError) { return try await core.store.record(id) } catch {
      if case .notFound = error { try ownership.refuseIfMoving(id) }
      throw .store(error)
    }
  }

  /// Returns the runner responsible for a local job; throws `wrongState` for a finished job whose runner is gone.
  private func runner(of record: JobRecord, _ scope: JobScope) async throws(SupervisorError) -> Runner {
    let id = record.job.id
    try scope.check(record.job)
    // A job that was running when its runner changed owner finishes on this node.
    if record.status == .running, let holder = await local.held.holder(of: id) { return holder }
    if let runner = await local.runners[record.job.runner] { return runner }
    if record.status.isFinal { throw .store(.wrongState(id, record.status)) }
    try await refuseIfMoving(record)
    throw await local.notHosted(record.job.runner)
  }

  /// Throws `moving` for an unfinished job of a released runner. Only the new owner, which may already have the job,
  /// may start, stop or delete it.
  private func refuseIfMoving(_ record: JobRecord) async throws(SupervisorError) {
    guard !record.status.isFinal, let owner = await ownership.newOwner(of: record.job.runner) else { return }
    throw .moving(record.job.id, to: owner)
  }
}

extension JobRecord {
  /// The result of a finished job; an error that names the status for any other job.
  var outcome: JobResult { result ?? .error("the job is \(status.rawValue)") }
}
