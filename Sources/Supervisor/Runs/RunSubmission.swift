import EventLoop

/// Writes the jobs of a run with steps, once however often and wherever it is called.
///
/// If no transaction can cover them, the closing job is created first and queued last. Its id decides between concurrent
/// calls, and its status tells a partial run from a whole one. No step is queued before all exist, so `PendingRuns` can
/// complete a run that has begun without knowing its template.
struct RunSubmission: Sendable {
  let registry: RunnerRegistry
  let run: TemplateRun

  private var control: RunControl { registry.runControl }
  private var id: JobID { run.root.id }

  /// - Parameter starts: if not, the run is left to `PendingRuns`.
  func write(starts: Bool) async throws(SupervisorError) {
    if let present = try await present() {
      guard present.job == run.root else { throw .store(.conflict(id)) }
      // Steps that retention has deleted must not run again.
      if present.status.isFinal { return }
      if present.status == .created { try await createSteps() }
    } else if starts, hasOneStore {
      return try Self.throwFirst(await registry.submitTogether(run.jobs, starts: true))
    } else {
      try Self.throwFirst(await registry.check(run.jobs))
      try await registry.routing.create(run.root)
      try await createSteps()
    }
    if starts { try await control.start(control.snapshot(id, of: .all)) }
  }

  /// Deletes the closing job of an earlier run with this id, so that `write` adds the steps which do not exist.
  func reopen(of scope: JobScope) async throws(SupervisorError) {
    guard let present = try await present() else { return }
    guard present.job.steps != nil, present.job.runMark?.template == run.root.runMark?.template else {
      throw .store(.conflict(id))
    }
    let earlier = try await control.snapshot(id, of: scope)
    if let failure = earlier.failures.values.first { throw failure }
    for step in earlier.steps where step.status == .running { throw .store(.wrongState(step.job.id, .running)) }
    try Self.throwFirst(await registry.check(run.jobs))
    let wanted = Dictionary(run.steps.map { ($0.id, $0) }) { $1 }
    for step in earlier.steps {
      guard let job = wanted[step.job.id] else { continue }
      guard try await registry.details(job.id).record.job == job else { throw .store(.conflict(job.id)) }
    }
    try await control.change(present.job, .delete)
  }

  /// Deletes a partial run with this id if steps are missing, in which case none has started.
  func discardPartialRun() async throws(SupervisorError) {
    guard let present = try await present(), present.status == .created, present.job.steps != nil,
      present.job != run.root, try await !control.snapshot(id, of: .all).missing.isEmpty
    else { return }
    try await control.delete(id, of: .all)
  }

  private var hasOneStore: Bool {
    registry.routing.storeHasAllJobs || Set(run.jobs.map { registry.view.claim(of: $0.runner)?.owner }).count == 1
  }

  /// As for any job id, a member that is down is passed over.
  private func present() async throws(SupervisorError) -> JobRecord? {
    do { return try await registry.details(id).record } catch {
      switch error {
      case .store(.notFound), .ownerUnreachable: return nil
      default: throw error
      }
    }
  }

  /// Removes the run if a step is refused for good.
  private func createSteps() async throws(SupervisorError) {
    let errors = await registry.submit(run.steps, starts: false)
    guard let refusal = errors.compactMap({ $0 }).first(where: { !$0.isTransient }) else {
      return try Self.throwFirst(errors)
    }
    _ = await registry.rollBack(zip(run.steps, errors).filter { $0.1 == nil }.map { $0.0 })
    if try await present()?.status == .created { try await control.change(run.root, .delete) }
    throw refusal
  }

  static func throwFirst(_ errors: [SupervisorError?]) throws(SupervisorError) {
    let all = errors.compactMap { $0 }
    if let error = all.first(where: { $0 != RunnerRegistry.refusedWithOthers }) ?? all.first { throw error }
  }
}
