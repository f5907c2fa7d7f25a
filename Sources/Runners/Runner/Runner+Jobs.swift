// Calls of clients about a runner's jobs. A job is written to the store before it is added to the queue.

extension Runner {
  /// Records a job for this runner without queueing it.
  public func create(_ job: Job) async throws(SupervisorError) {
    _ = try check(job)
    beginWrite()
    defer { endWrite() }
    try await callers.refuseExcess(job)
    _ = try await createUnlessDuplicate(JobRecord(new: job, isQueued: false))
    await dependencies.noteChanged(job.id)
    await failIfRemoved(job.id)
  }

  /// Queues a created job. A job that is queued or running already stays as it is, so that a client may repeat the
  /// call.
  public func start(_ id: JobID) async throws(SupervisorError) {
    beginWrite()
    defer { endWrite() }
    do {
      let generation = await queue.generation
      await enqueue(try await store.transition(id, .enqueue(at: .now, generation: generation)))
    } catch .wrongState(_, .queued) {
      // Queued by a call whose response was lost. Make sure that the job is in the in-memory backlog too.
      await enqueue(try await mappingStoreErrors(await store.record(id)))
    } catch .wrongState(_, .running) {
      // Started by a call whose response was lost.
    } catch .fenced {
      throw .runnerNotFound(name)
    } catch {
      throw .store(error)
    }
  }

  /// Like `start`, but throws `duplicate`, and leaves the job created, if another job has taken its unique key.
  package func startUnlessDuplicate(_ job: Job) async throws(SupervisorError) {
    guard job.takesKeyAtStart else { return try await start(job.id) }
    beginWrite()
    defer { endWrite() }
    do throws(SupervisorError) {
      try await uniqueKeys.unlessDuplicate(job, isRetry: true) { () async throws(SupervisorError) in
        try await start(job.id)
      }
    } catch .duplicate(let holder) {
      // A client may repeat the call for a job that it has already started.
      let status = try await mappingStoreErrors(await store.record(job.id).status)
      guard status != .created else { throw .duplicate(of: holder) }
      try await start(job.id)
    }
  }

  /// Enqueues a created job, and skips any remaining retry backoff or `runAt` delay.
  package func startNow(_ id: JobID) async throws(SupervisorError) {
    beginWrite()
    defer { endWrite() }
    try await start(id)
    do {
      let record = try await store.transition(id, .endDelay(at: .now))
      if let ticket = Backlog.Ticket(record) { await queue.endDelay(ticket) }
    } catch .wrongState {
      // It runs, or has ended.
    } catch {
      throw .store(error)
    }
  }

  /// Queues an ended job for another attempt.
  package func retry(_ id: JobID, timeout: Double? = nil) async throws(SupervisorError) {
    beginWrite()
    defer { endWrite() }
    let generation = await queue.generation
    let last = try await mappingFencedError(await store.record(id))
    let job = last.job
    let record = try await uniqueKeys.unlessDuplicate(job, isRetry: true) { () async throws(SupervisorError) in
      try await mappingFencedError(
        await store.transition(
          id, .retry(at: .now, generation: generation), ending: EndDetails(raising: job, toTimeout: timeout)))
    }
    await dependencies.noteChanged(id)
    guard removalReason == nil else { return await failIfRemoved(id) }
    if workers == .cluster, last.status != .completed, last.startedAt != nil {
      await execution.detours.noteRetry(of: last, on: self, in: .zero)
    }
    if let ticket = Backlog.Ticket(record) { await queue.enqueueAgain(ticket) }
  }

  /// Creates and enqueues a job, then waits for it to end. A repeated call waits for the existing job.
  public func run(_ job: Job) async throws(SupervisorError) -> JobRecord {
    if let record = try await submit(job) { return record }
    return try await mappingStoreErrors(await store.finished(job.id))
  }

  /// Stores a job as queued and adds it to the backlog. If it exists already, enqueues it unless it has started.
  /// - Returns: the record if the job has ended already.
  @discardableResult
  package func submit(_ job: Job) async throws(SupervisorError) -> JobRecord? {
    beginWrite()
    defer { endWrite() }
    let first = try firstRecord(of: job)
    if !first.status.isFinal { try await callers.refuseExcess(job) }
    let record: JobRecord
    switch try await createUnlessDuplicate(first) {
    case .existed(let present): return try await continueExisting(present)
    case .created(let new): record = new
    }
    guard record.status.isFinal else {
      await dependencies.noteChanged(job.id)
      await enqueue(record)
      return nil
    }
    measurements.started(record)
    noteEnd(of: record, nil, exitStatus: nil, reason: nil)
    return record
  }

  /// Stores a new job, unless another one holds its unique key.
  @inline(__always)
  private func createUnlessDuplicate(_ record: JobRecord) async throws(SupervisorError) -> JobCreation {
    if record.job.options?.unique == nil, BatchTurn.current == nil {
      return try await mappingFencedError(await store.create(record, output: nil))
    }
    return try await uniqueKeys.unlessDuplicate(record.job) { () async throws(SupervisorError) in
      try await mappingFencedError(await store.create(record, output: nil))
    }
  }

  /// Returns the record with which a submitted job is stored: queued, or already completed if it is an echo job that
  /// can run immediately.
  private func firstRecord(of job: Job) throws(SupervisorError) -> JobRecord {
    let now = Timestamp.now
    if case .echo? = try check(job), job.options == nil, queue.assumeIsolated({ $0.isFree(for: name) }) {
      return JobRecord(
        job: job, status: .completed, attempt: 1, createdAt: now, startedAt: now, completedAt: now,
        result: .success(job.payload))
    }
    return JobRecord(new: job, isQueued: true, generation: queue.assumeIsolated { $0.generation }, at: now)
  }

  /// Continues with a job that an earlier call has stored, whose response may have been lost.
  /// - Returns: the record if the job has ended already.
  private func continueExisting(_ present: JobRecord) async throws(SupervisorError) -> JobRecord? {
    if present.status == .created { try await startUnlessDuplicate(present.job) }
    if present.status == .queued { await enqueue(present) }
    return present.status.isFinal ? present : nil
  }

  /// Ends an unfinished job as `failed` with the error `stopped`; returns when that is on disk.
  /// - Throws: `fenced` if another node has taken the job over; `SharedRouting` repeats the call there.
  public func stop(_ id: JobID, reason: String = "stopped") async throws(SupervisorError) {
    var wasHeld = false
    while true {
      // From here on no runner of the queue can start it.
      await queue.withdraw(id)
      guard let holder = await held.holder(of: id), await holder.end(id, reason: reason, cause: stopCause) else {
        break
      }
      if try await holder.attemptEndsJob(id) { return }
      wasHeld = true
    }
    // No local runner is executing the job, so fail it in the store. If the disk refuses writes, the store keeps this
    // step in memory, and the call waits until it is written.
    let step = JobTransition.finish(.failed, .error(reason), nil, at: .now)
    let ending = EndDetails(stopCause)
    do throws(SupervisorError) {
      let record = try await mappingStoreErrors(await store.transition(id, step, ending: ending))
      ends.logEnd(of: record, stopCause, reason: reason)
      await queue.withdrawBlocked(record)
      await execution.detours.forget(id, in: queue)
      await dependencies.noteEnded(record)
    } catch .store(.wrongState(_, let status)) where wasHeld && status.isFinal {
      // It has ended during this call, but that may not be on disk yet.
      _ = try await mappingStoreErrors(await store.finished(id))
    }
  }

  /// Deletes a job that is not running from the store and the backlog.
  public func delete(_ id: JobID) async throws(SupervisorError) {
    try await mappingStoreErrors(await store.delete(id))
    await execution.detours.forget(id, in: queue)
    await queue.withdraw(id)
  }

  /// Validates a submitted job and returns its executor, or `nil` if only a peer or remote worker could run it.
  package func check(_ job: Job) throws(SupervisorError) -> Executor? {
    if job.steps != nil { return nil }
    if let shape = job.options?.shape, let (field, cause, remedy) = settings.refusal(of: shape) {
      throw .invalidJob(field: field, reason: "\(cause); \(remedy)")
    }
    if mayLease(job.executor), !mayUse(job.executor) || execution.executors[job.executor] == nil { return nil }
    guard mayUse(job.executor), let executor = execution.executors[job.executor] else {
      throw .executorNotAllowed(job.executor, name, allowed: executors)
    }
    if case .echo = executor, let (field, reason) = job.echoRefusal { throw .invalidJob(field: field, reason: reason) }
    if case .process(let process) = executor {
      try process.check(job, execution.settings.environment(of: job, process, runner: name))
    }
    usedExecutors.insert(job.executor)
    return executor
  }

  /// Runs a store operation, mapping `fenced` (another node owns this runner) to `runnerNotFound`.
  private func mappingFencedError<Value>(
    _ body: @autoclosure () async throws(JobStoreError) -> Value
  ) async throws(SupervisorError) -> Value {
    do { return try await body() } catch .fenced { throw .runnerNotFound(name) } catch { throw .store(error) }
  }

  /// Takes charge of a created or queued job that an atomic submission has stored.
  package func noteStored(_ record: JobRecord) async {
    await dependencies.noteChanged(record.job.id)
    if record.status == .queued { await enqueue(record) } else { await failIfRemoved(record.job.id) }
  }

  /// Adds a job that the store has as queued to the backlog.
  package func enqueue(_ record: JobRecord) async {
    guard removalReason == nil else { return await failIfRemoved(record.job.id) }
    if let ticket = Backlog.Ticket(record) { await queue.enqueue(ticket) }
  }

  /// Fails a job that was written after the runner's removal had failed its other jobs.
  private func failIfRemoved(_ id: JobID) async {
    if let removalReason { await ends.fail(id, removalReason, .runnerRemoved) }
  }
}
