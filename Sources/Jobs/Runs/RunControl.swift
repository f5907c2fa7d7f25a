import EventLoop

/// Starts, stops, retries and deletes a run with steps. The closing job always changes last, so repeating an interrupted
/// call completes it.
package struct RunControl: Sendable {
  let router: Router
  let routing: any JobRouting
  let submissions: JobSubmitter
  let lists: JobLists
  let schedules: ScheduleDirectory

  package init(
    router: Router, routing: any JobRouting, submissions: JobSubmitter, lists: JobLists, schedules: ScheduleDirectory
  ) {
    (self.router, self.routing, self.submissions) = (router, routing, submissions)
    (self.lists, self.schedules) = (lists, schedules)
  }

  /// A run as the stores have it. The steps may lack their payloads.
  package struct Snapshot: Sendable {
    let closing: JobRecord
    var steps: [JobRecord] = []
    var missing: [JobID] = []
    /// Why a step could not be looked up.
    var failures: [JobID: SupervisorError] = [:]

    /// The `failures` of the steps that are not known to have completed.
    var unreachableSteps: [JobID: SupervisorError] {
      failures.filter { closing.unmetDependencies?.contains($0.key) != false }
    }

    /// Throws unless all steps were found.
    func requireAll() throws(SupervisorError) {
      if let failure = failures.values.first { throw failure }
      guard let id = missing.first else { return }
      throw .nodeUnavailable(nil, "step \"\(id)\" does not exist; run the template with the same id and --resume")
    }
  }

  /// Creates the jobs of a run. Repeating the call completes a partial run, and otherwise has no effect.
  /// - Parameters:
  ///   - starts: whether a run with steps starts without waiting for its turn in a schedule.
  ///   - scope: replaces an earlier run with this id in that scope. Its remaining steps are kept, and must be unchanged.
  ///   - takesTurn: if not, it may overlap with the other runs of its schedule.
  package func submit(run: TemplateRun, starts: Bool = true, resuming scope: JobScope? = nil, takesTurn: Bool = true)
    async throws(SupervisorError)
  {
    try router.core.lifecycle.requireOpen()
    guard !run.steps.isEmpty else {
      return try RunSubmission.throwFirst(await submissions.submit([run.root], starts: true))
    }
    let submission = RunSubmission(stores: self, run: scope == nil ? run : try await keepingCompletedSteps(of: run))
    // A task of its own, so that a client which hangs up leaves no partial run.
    let writing = Task(executorPreference: router.core.loop) { () async -> SupervisorError? in
      do throws(SupervisorError) {
        if let scope { try await submission.reopen(of: scope) }
        // A schedule starts only the runs that need not wait, so any other is a client's.
        let isSerial = Self.schedule(of: run.root).flatMap { schedules[$0]?.schedule.takesTurns } == true
        if scope != nil || starts && isSerial && takesTurn { try await awaitTurn(for: run.root) }
        try await submission.write(starts: starts)
      } catch { return error }
      return nil
    }
    if let error = await writing.value { throw router.forClient(error) }
  }

  /// - Throws: `outOfScope` unless the scope includes every job of the run.
  package func snapshot(_ id: JobID, of scope: JobScope) async throws(SupervisorError) -> Snapshot {
    var run = Snapshot(closing: try await routing.record(id, of: scope))
    guard let ids = run.closing.job.steps, let template = run.closing.job.runMark?.template else {
      throw .outOfScope(id)
    }
    // A shared store gathers the short queries for small runs.
    var query = JobQuery(limit: min(ids.count + 1, 1000), parts: [])
    query.contextID = id.rawValue
    var listed: [JobID: JobRecord] = [:]
    repeat {
      let page = try await lists.query(query)
      for record in page.jobs { listed[record.job.id] = record }
      (query.cursor, query.limit) = (page.next, 1000)
    } while query.cursor != nil && listed.count < ids.count
    // A list can miss a job that is moving.
    let found = await ids.concurrentMap(atOnce: 64, on: router.core.loop) {
      [listed] step -> Result<JobRecord, SupervisorError> in
      if let record = listed[step] { return .success(record) }
      return await Result.of { () async throws(SupervisorError) in try await routing.record(step, of: .all) }
    }
    for (step, lookup) in zip(ids, found) {
      switch lookup {
      case .success(let record) where record.job.runMark == RunMark(template: template, run: id, role: .step):
        do throws(SupervisorError) { try scope.check(record.job) } catch { throw .outOfScope(id) }
        run.steps.append(record)
      case .success, .failure(.store(.notFound)): run.missing.append(step)
      case .failure(let error): run.failures[step] = error
      }
    }
    return run
  }

  /// Queues the created jobs of a run, if all its steps exist.
  func start(_ id: JobID, of scope: JobScope) async throws(SupervisorError) {
    let run = try await snapshot(id, of: scope)
    guard !run.closing.status.isFinal else { throw .store(.wrongState(id, run.closing.status)) }
    if run.closing.status == .created {
      try run.requireAll()
      try await awaitTurn(for: run.closing.job)
    }
    try await start(run, of: scope)
  }

  /// - Parameter force: also stops the `always` steps. Otherwise the run ends after them.
  package func stop(_ id: JobID, of scope: JobScope, force: Bool = false) async throws(SupervisorError) {
    let run = try await snapshot(id, of: scope)
    try await unlessDone { () async throws(SupervisorError) in try await change(run.closing.job, .expectStop) }
    let unfinished = run.steps.filter { !$0.status.isFinal }
    if run.closing.status.isFinal, unfinished.isEmpty { throw .store(.wrongState(id, run.closing.status)) }
    var spared = force ? [] : unfinished.filter(\.job.rules.always)
    try await stop(steps: unfinished.filter { force || !$0.job.rules.always }, of: scope)
    // A run that was waiting for its turn has nothing to clean up, unless it has begun during this call.
    if !spared.isEmpty, run.hasNotBegun, try await snapshot(id, of: scope).hasNotBegun {
      try await stop(steps: spared, of: scope)
      spared = []
    }
    // A note cannot say that the stop was forced.
    if force, let failure = run.unreachableSteps.values.first { throw failure }
    try await deferStop(ofUnreachableSteps: run, withholding: spared.map(\.job.id), of: scope)
    guard spared.isEmpty else { return }
    try await unlessDone { () async throws(SupervisorError) in try await change(run.closing.job, .stop) }
  }

  package func stop(steps: [JobRecord], of scope: JobScope) async throws(SupervisorError) {
    try await forEach(steps, .dependentsFirst) { (step) async throws(SupervisorError) in
      try await unlessDone { () async throws(SupervisorError) in try await stop(job: step, of: scope) }
    }
  }

  /// Stops a step or a single job, even if its node restarts in place during the grace period.
  package func stop(job id: JobID, of scope: JobScope) async throws(SupervisorError) {
    var calls = 0
    do throws(SupervisorError) {
      try await router.outlastingRestarts { () async throws(SupervisorError) in
        calls += 1
        try await routing.stop(id, of: scope)
      }
    } catch {
      // The restart has kept the first call's stop, which may have ended the job by now.
      guard calls > 1, case .store(.wrongState) = error else { throw error }
    }
  }

  /// Retries the `stepsToRetry`, and then the closing job.
  func retry(_ id: JobID, of scope: JobScope, timeout: Double? = nil) async throws(SupervisorError) {
    let run = try await snapshot(id, of: scope)
    let steps = try run.stepsToRetry()
    try await awaitTurn(for: run.closing.job)
    try await forEach(steps, .dependenciesFirst) { (step) async throws(SupervisorError) in
      try await unlessDone { () async throws(SupervisorError) in
        do throws(SupervisorError) { try await routing.retry(step, of: scope, timeout: timeout) } catch {
          throw router.forClient(error)
        }
      }
    }
    try await unlessDone { () async throws(SupervisorError) in try await change(run.closing.job, .retry) }
  }

  /// Deletes all jobs of a run, unless one is running.
  func delete(_ id: JobID, of scope: JobScope) async throws(SupervisorError) {
    let run = try await snapshot(id, of: scope)
    if let failure = run.failures.values.first { throw failure }
    if let step = run.steps.first(where: { $0.status == .running }) { throw .store(.wrongState(step.job.id, .running)) }
    if run.closing.status == .queued { try await change(run.closing.job, .expectStop) }
    try await forEach(run.steps, .dependentsFirst) { (step) async throws(SupervisorError) in
      try await routing.askHolder(of: step) { try await $0.call(Calls.delete, (step, of: scope)) }
      await routing.forget(step)
    }
    try await change(run.closing.job, .delete)
  }

  /// Deletes a partial run with the same id if steps are missing, in which case none has started.
  package func discardPartialRun(otherThan run: TemplateRun) async throws(SupervisorError) {
    let id = run.root.id
    guard let present = try await record(id), present.status == .created, present.job.steps != nil,
      present.job != run.root, try await !snapshot(id, of: .all).missing.isEmpty
    else { return }
    try await delete(id, of: .all)
  }

  package func change(_ closing: Job, _ change: ClosingChange) async throws(SupervisorError) {
    let id = closing.id
    let call: @Sendable (Peer) async throws -> Void = {
      try await $0.call(Calls.changeClosingJob, (closingJob: id, change))
    }
    guard change == .retry else { return try await routing.askHolder(of: id, call) }
    try await routing.askToRetry(id, of: closing.runner, call)
  }

  /// Passes over the steps that were deleted meanwhile.
  private func forEach(
    _ steps: [JobRecord], _ order: JobOrder, _ body: @escaping @Sendable (JobID) async throws(SupervisorError) -> Void
  ) async throws(SupervisorError) {
    let entries: [JobOrder.Entry] = steps.map { ($0.job.id, $0.status == .running, $0.dependencies) }
    for stage in order.stages(of: entries) {
      for case (let id, let error?) in zip(stage, await submissions.forEachJob(stage, body))
      where error != .store(.notFound(id)) { throw error }
    }
  }
}

extension RunControl: RunStores {
  package func hasOneStore(for jobs: [Job]) -> Bool {
    routing.storeHasAllJobs || Set(jobs.map { router.view.claim(of: $0.runner)?.owner }).count == 1
  }

  /// As for any job id, a member that is down is passed over.
  package func record(_ id: JobID) async throws(SupervisorError) -> JobRecord? {
    do { return try await routing.record(id, of: .all) } catch {
      switch error {
      case .store(.notFound), .ownerUnreachable: return nil
      default: throw error
      }
    }
  }

  package func records(_ ids: [JobID]) async throws(SupervisorError) -> [JobRecord?] {
    try await ids.concurrentMapUntilFailure(atOnce: 64) { (id) async throws(SupervisorError) in
      try await self.record(id)
    }
  }

  package func check(_ jobs: [Job]) async -> [SupervisorError?] { await submissions.check(jobs) }
  package func submitTogether(_ jobs: [Job]) async -> [SupervisorError?] {
    await submissions.submitTogether(jobs, starts: true)
  }
  package func create(closing job: Job) async throws(SupervisorError) { try await routing.create(job) }
  package func create(steps: [Job]) async -> [SupervisorError?] { await submissions.submit(steps, starts: false) }
  package func queue(steps: [Job]) async -> [SupervisorError?] { await submissions.start(created: steps) }
  package func rollBack(steps: [Job]) async { _ = await submissions.rollBack(steps) }
}
