import EventLoop

// Stopping a run of which a node that is down has jobs. A note keeps them from starting, and `LostRuns` stops them when
// the node returns.

extension RunControl {
  /// Notes that the steps which could not be looked up are to be stopped.
  /// - Parameter spared: the `always` steps, which `LostRuns` releases afterwards.
  /// - Throws: the lookup's error if that cannot be put off, or the scope might exclude such a step.
  func deferStop(ofUnreachableSteps run: Snapshot, withholding spared: [JobID], of scope: JobScope)
    async throws(SupervisorError)
  {
    let open = run.unreachableSteps
    if open.isEmpty { return }
    var nodes: Set<NodeName> = []
    for failure in open.values {
      guard scope == .all, let holders = possibleHolders(after: failure) else { throw failure }
      nodes.formUnion(holders)
    }
    let note = RunNote(
      .stopped, run: run.closing.job.id, runner: run.closing.job.runner, nodes: nodes.sorted(), at: now)
    try await notes.set(note.limited(to: open.keys.sorted() + spared))
  }

  /// Stops a run whose closing job or only job could not be reached.
  /// - Throws: `failure` unless the id is known to name a run.
  func stop(unreachable id: JobID, of scope: JobScope, after failure: SupervisorError) async throws(SupervisorError) {
    guard scope == .all, let nodes = possibleHolders(after: failure) else { throw failure }
    let steps = try await steps(of: id, in: JobStatus.allCases)
    guard let runner = notes[id]?.runner ?? steps.first?.job.runner else { throw failure }
    try await notes.set(RunNote(.stopped, run: id, runner: runner, nodes: nodes, at: now))
    try await stop(steps: steps.filter { !$0.status.isFinal && !$0.outlivesStop }, of: scope)
  }

  /// Whether a step of a run has not ended.
  /// - Throws: also if a step cannot be reached.
  package func hasUnfinishedSteps(_ id: JobID) async throws(SupervisorError) -> Bool {
    let run = try await snapshot(id, of: .all)
    if let failure = run.failures.values.first { throw failure }
    return run.steps.contains { !$0.status.isFinal }
  }

  /// Stops all jobs of a run but its `always` steps, without putting anything off.
  /// - Throws: also if a step cannot be reached.
  package func stopCompletely(_ id: JobID) async throws(SupervisorError) {
    let run = try await snapshot(id, of: .all)
    try await unlessDone { () async throws(SupervisorError) in try await change(run.closing.job, .stop) }
    try await stop(steps: run.steps.filter { !$0.status.isFinal && !$0.outlivesStop }, of: .all)
    if let failure = run.failures.values.first { throw failure }
  }

  /// Stops the reachable steps of a run whose closing job is gone.
  /// - Parameter force: also stops the `always` steps.
  package func stopSteps(of run: JobID, force: Bool = false) async throws(SupervisorError) {
    // The last search finds a step that was queued again during the others.
    try await stop(
      steps: steps(of: run, in: [.created, .queued, .running, .queued]).filter { force || !$0.outlivesStop }, of: .all)
  }

  private func possibleHolders(after failure: SupervisorError) -> [NodeName]? {
    guard !routing.storeHasAllJobs else { return nil }
    switch failure {
    case .ownerUnreachable(let nodes, _): return nodes
    case .nodeNotReached(let node, _), .callLost(let node, _): return [node]
    default: return nil
    }
  }
}
