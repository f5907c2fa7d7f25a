extension WaitReasons {
  /// Explains why nothing can execute a runner's jobs with these needs, however long they wait.
  package func obstacle(to needs: Backlog.Needs, at runner: Runner) async -> (cause: String, remedy: String)? {
    if let reason = await local.gate.reason(of: runner.queue.name) {
      return ("its queue is on hold: \(reason)", "repair node \(node), or move the runner")
    }
    if let found = await missingResources(of: runner) { return found }
    if let reason = await missingLabels(of: runner) {
      return (reason, "start a node with these labels, or change the runner's requirement")
    }
    if let found = await unmetShape(of: needs, at: runner) { return found }
    if let found = await forbiddenExecutor(of: needs, at: runner) { return found }
    if runner.workers == .local, local.execution.slots.limit == 0 {
      return ("node \(node) has no slots", "raise jobs.slots, or move the runner")
    }
    if let reason = await missingNode(for: needs, runner) {
      // The runner's other jobs can run, so this one probably has a wrong executor.
      guard !runner.executors.isEmpty, local.execution.executors[needs.executor] == nil else {
        return (reason, "start, undrain or repair such a node")
      }
      return (
        "a job needs executor \"\(needs.executor)\", which no available node of runner \(runner.name) has",
        "end the job with `job stop`, or start or undrain a node that has the executor"
      )
    }
    // A busy worker may be able to take the job next.
    guard await !runner.running.values.contains(where: { $0.lease != nil }) else { return nil }
    guard let reason = await missingWorker(for: needs, runner) else { return nil }
    var remedy = "start a worker for this runner and executor"
    // Workers serve the runner's other jobs, so this one may be at fault.
    if await runner.queue.hasFetcher(of: runner.name), let job = await ownJob(of: runner, with: needs) {
      remedy += ", or run `job stop \(job)`"
    }
    return (reason, remedy)
  }

  /// Explains a job whose executor the runners of its queue have excluded since it was submitted.
  func forbiddenExecutor(of needs: Backlog.Needs, at runner: Runner) async -> (cause: String, remedy: String)? {
    func allows(_ runner: Runner) -> Bool {
      (runner.workers == .local ? runner.allowedExecutors : runner.settings.executors)?.contains(needs.executor) ?? true
    }
    guard !allows(runner), await !local.runners.values.contains(where: { $0.queue === runner.queue && allows($0) })
    else { return nil }
    return (
      "a job needs executor \"\(needs.executor)\", which runner \(runner.name) does not allow",
      "end the job with `job stop`, or add the executor to the runner's executors"
    )
  }

  /// Returns the oldest ready job with these needs, unless it is another runner's, whose ids this one's keys must not learn.
  package func ownJob(of runner: Runner, with needs: Backlog.Needs) async -> JobID? {
    await runner.queue.firstWaiting(with: needs).flatMap { $0.runner == runner.name ? $0.id : nil }
  }
}
