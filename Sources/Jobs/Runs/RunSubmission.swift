import EventLoop

/// Writes the jobs of a run with steps, once however often and wherever it is called.
///
/// If no transaction can cover them, the closing job is created first and queued last. Its id decides between concurrent
/// calls, and its status tells a partial run from a whole one. No step is queued before all exist, so `PendingRuns` can
/// complete a run that has begun without knowing its template.
struct RunSubmission: Sendable {
  let stores: any RunStores
  let run: TemplateRun

  private var id: JobID { run.root.id }

  /// - Parameter starts: if not, the run is left to `PendingRuns`.
  func write(starts: Bool) async throws(SupervisorError) {
    if let present = try await present() {
      guard present.job == run.root else { throw .store(.conflict(id)) }
      // Steps that retention has deleted must not run again.
      if present.status.isFinal { return }
      if present.status == .created { try await createSteps() }
    } else if starts, stores.hasOneStore(for: run.jobs) {
      return try Self.throwFirst(await stores.submitTogether(run.jobs))
    } else {
      try Self.throwFirst(await stores.check(run.jobs))
      try await stores.create(closing: run.root)
      try await createSteps()
    }
    if starts { try await stores.start(stores.snapshot(id, of: .all)) }
  }

  /// Deletes the closing job of an earlier run with this id, so that `write` adds the steps which do not exist.
  func reopen(of scope: JobScope) async throws(SupervisorError) {
    guard let present = try await present() else { return }
    guard present.job.steps != nil, present.job.runMark?.template == run.root.runMark?.template else {
      throw .store(.conflict(id))
    }
    let earlier = try await stores.snapshot(id, of: scope)
    if let failure = earlier.failures.values.first { throw failure }
    // The call is repeated after a lost response.
    if present.job == run.root, !present.status.isFinal, earlier.missing.isEmpty { return }
    for step in earlier.steps where step.status == .running { throw .store(.wrongState(step.job.id, .running)) }
    try Self.throwFirst(await stores.check(run.jobs))
    let wanted = Dictionary(run.steps.map { ($0.id, $0) }) { $1 }
    let kept = earlier.steps.compactMap { wanted[$0.job.id] }
    for (job, stored) in zip(kept, try await stores.records(kept.map(\.id))) where stored?.job != job {
      throw .store(.conflict(job.id))
    }
    try await stores.change(present.job, .delete)
  }

  private func present() async throws(SupervisorError) -> JobRecord? { try await stores.record(id) }

  /// Removes the run if a step is refused for good.
  private func createSteps() async throws(SupervisorError) {
    let errors = await stores.create(steps: run.steps)
    guard let refusal = errors.compactMap({ $0 }).first(where: { !$0.isTransient }) else {
      return try Self.throwFirst(errors)
    }
    await stores.rollBack(steps: zip(run.steps, errors).filter { $0.1 == nil }.map { $0.0 })
    if let present = try await present(), present.status == .created, present.job == run.root {
      try await stores.change(run.root, .delete)
    }
    throw refusal
  }

  static func throwFirst(_ errors: [SupervisorError?]) throws(SupervisorError) {
    let all = errors.compactMap { $0 }
    if let error = all.first(where: { $0 != .refusedWithOthers }) ?? all.first { throw error }
  }
}
