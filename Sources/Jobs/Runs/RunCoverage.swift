// Which steps a stop or retry of a whole run covers. The call and its plan both use these rules.

extension RunControl.Snapshot {
  /// Whether the run has nothing to clean up, because it is still waiting for its turn.
  var hasNotBegun: Bool {
    steps.contains { $0.status == .created && $0.job.rules.always } && steps.allSatisfy { $0.attempt == 0 }
  }

  /// Splits the unfinished steps into those that a stop ends, and the clean-ups that it leaves to run.
  func stepsToStop(force: Bool) -> (stopped: [JobRecord], spared: [JobRecord]) {
    let unfinished = steps.filter { !$0.status.isFinal }
    if force || hasNotBegun { return (unfinished, []) }
    return (unfinished.filter { !$0.job.rules.always }, unfinished.filter(\.job.rules.always))
  }

  /// Returns the steps that did not complete and the clean-ups that must follow them or are outdated, or all steps of a
  /// completed run.
  /// - Throws: if there is nothing to retry, a step is missing, or such a clean-up is running.
  func stepsToRetry() throws(SupervisorError) -> [JobRecord] {
    let byID = Dictionary(steps.map { ($0.job.id, $0) }) { $1 }
    var chosen = steps.filter {
      $0.status.isFinal
        && ($0.status != .completed || closing.status == .completed || $0.isOutdatedCleanUp(among: byID))
    }
    guard closing.status.isFinal || !chosen.isEmpty else { throw .store(.wrongState(closing.job.id, closing.status)) }
    var repeated = Set(chosen.map(\.job.id))
    for step in steps where step.job.rules.always && !repeated.isDisjoint(with: step.dependencies) {
      if step.status == .running { throw .store(.wrongState(step.job.id, .running)) }
      if step.status.isFinal, repeated.insert(step.job.id).inserted { chosen.append(step) }
    }
    try requireAll()
    return chosen
  }
}

extension JobRecord {
  var dependencies: [JobID] { job.options?.after ?? [] }
  var hasFailed: Bool { status == .failed || status == .timeout }
  /// The run of a template that this job is a step of.
  var run: JobID? { job.runMark?.role == .step ? job.runMark?.run : nil }

  /// Whether it is a completed `always` job, and one of its dependencies has been retried since it started.
  func isOutdatedCleanUp(among jobs: [JobID: JobRecord]) -> Bool {
    guard job.rules.always, status == .completed, let startedAt = startedAt ?? completedAt else { return false }
    return dependencies.lazy.compactMap { jobs[$0] }.contains { dependency in
      !dependency.status.isFinal || dependency.startedAt.map { startedAt < $0 } == true
    }
  }
}
