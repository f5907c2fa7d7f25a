import Distributed
import EventLoop

/// Starts, stops, retries and deletes a run with steps. The closing job always changes last, so repeating an interrupted
/// call completes it.
struct RunControl: Sendable {
  let registry: RunnerRegistry

  /// A run as the stores have it. The steps may lack their payloads.
  struct Snapshot: Sendable {
    let closing: JobRecord
    var steps: [JobRecord] = []
    var missing: [JobID] = []
    /// Why a step could not be looked up.
    var failures: [JobID: SupervisorError] = [:]

    /// Throws unless all steps were found.
    func requireAll() throws(SupervisorError) {
      if let failure = failures.values.first { throw failure }
      guard let id = missing.first else { return }
      throw .nodeUnavailable(nil, "step \"\(id)\" does not exist; run the template with the same id and --resume")
    }
  }

  /// - Throws: `outOfScope` unless the scope includes every job of the run.
  func snapshot(_ id: JobID, of scope: JobScope) async throws(SupervisorError) -> Snapshot {
    var run = Snapshot(closing: try await registry.details(id, of: scope).record)
    guard let ids = run.closing.job.steps, let template = run.closing.job.runMark?.template else {
      throw .outOfScope(id)
    }
    var query = JobQuery(limit: 1000, parts: [])
    query.contextID = id.rawValue
    var listed: [JobID: JobRecord] = [:]
    repeat {
      let page = try await registry.query(query)
      for record in page.jobs { listed[record.job.id] = record }
      query.cursor = page.next
    } while query.cursor != nil && listed.count < ids.count
    // A list can miss a job that is moving.
    let found = await ids.concurrentMap(atOnce: 64, on: registry.loop) {
      [listed] step -> Result<JobRecord, SupervisorError> in
      if let record = listed[step] { return .success(record) }
      return await Result.of { () async throws(SupervisorError) in try await registry.details(step).record }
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
    try await start(run, of: scope)
  }

  func stop(_ id: JobID, of scope: JobScope) async throws(SupervisorError) {
    let run = try await snapshot(id, of: scope)
    try await unlessDone { () async throws(SupervisorError) in try await change(run.closing.job, .expectStop) }
    let unfinished = run.steps.filter { !$0.status.isFinal }
    if run.closing.status.isFinal, unfinished.isEmpty { throw .store(.wrongState(id, run.closing.status)) }
    try await stop(steps: unfinished, of: scope)
    // Such a step may be running.
    for (step, failure) in run.failures where run.closing.unmetDependencies?.contains(step) != false { throw failure }
    try await unlessDone { () async throws(SupervisorError) in try await change(run.closing.job, .stop) }
  }

  func stop(steps: [JobRecord], of scope: JobScope) async throws(SupervisorError) {
    try await forEach(steps, .dependentsFirst) { (step) async throws(SupervisorError) in
      try await unlessDone { () async throws(SupervisorError) in try await registry.stop(step, of: scope) }
    }
  }

  /// Retries the steps that did not complete, or all steps of a completed run.
  func retry(_ id: JobID, of scope: JobScope) async throws(SupervisorError) {
    let run = try await snapshot(id, of: scope)
    let status = run.closing.status
    let steps = run.steps.filter { $0.status.isFinal && ($0.status != .completed || status == .completed) }
    guard status.isFinal || !steps.isEmpty else { throw .store(.wrongState(id, status)) }
    try run.requireAll()
    try await forEach(steps, .dependenciesFirst) { (step) async throws(SupervisorError) in
      try await unlessDone { () async throws(SupervisorError) in try await registry.retry(step, of: scope) }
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
      try await registry.delete(step, of: scope)
    }
    try await change(run.closing.job, .delete)
  }

  /// Deletes a partial run with the same id if steps are missing, in which case none has started.
  func discardPartialRun(otherThan run: TemplateRun) async throws(SupervisorError) {
    let id = run.root.id
    guard let present = try await record(id), present.status == .created, present.job.steps != nil,
      present.job != run.root, try await !snapshot(id, of: .all).missing.isEmpty
    else { return }
    try await delete(id, of: .all)
  }

  func change(_ closing: Job, _ change: ClosingChange) async throws(SupervisorError) {
    let id = closing.id
    if change == .retry, case .shared = registry.store.kind {
      try await registry.router.askOwner(of: closing.runner) { try await $0.change(closingJob: id, change) }
    } else {
      try await registry.routing.askHolder(of: id) { try await $0.change(closingJob: id, change) }
    }
  }

  /// Passes over the steps that were deleted meanwhile.
  private func forEach(
    _ steps: [JobRecord], _ order: JobOrder, _ body: @escaping @Sendable (JobID) async throws(SupervisorError) -> Void
  ) async throws(SupervisorError) {
    let entries: [JobOrder.Entry] = steps.map { ($0.job.id, $0.status == .running, $0.job.options?.after ?? []) }
    for stage in order.stages(of: entries) {
      for case (let id, let error?) in zip(stage, await registry.forEachJob(stage, body))
      where error != .store(.notFound(id)) { throw error }
    }
  }
}

extension RunControl: RunStores {
  func hasOneStore(for jobs: [Job]) -> Bool {
    registry.routing.storeHasAllJobs || Set(jobs.map { registry.view.claim(of: $0.runner)?.owner }).count == 1
  }

  /// As for any job id, a member that is down is passed over.
  func record(_ id: JobID) async throws(SupervisorError) -> JobRecord? {
    do { return try await registry.details(id).record } catch {
      switch error {
      case .store(.notFound), .ownerUnreachable: return nil
      default: throw error
      }
    }
  }

  func check(_ jobs: [Job]) async -> [SupervisorError?] { await registry.check(jobs) }
  func submitTogether(_ jobs: [Job]) async -> [SupervisorError?] { await registry.submitTogether(jobs, starts: true) }
  func create(closing job: Job) async throws(SupervisorError) { try await registry.routing.create(job) }
  func create(steps: [Job]) async -> [SupervisorError?] { await registry.submit(steps, starts: false) }
  func queue(steps: [Job]) async -> [SupervisorError?] { await registry.start(created: steps) }
  func rollBack(steps: [Job]) async { _ = await registry.rollBack(steps) }
}
