extension LocalJobs {
  /// Returns the runners of this node whose queue has ready jobs, and the number of all its runners.
  func runnersWithReadyJobs() async -> (names: [RunnerName], total: Int) {
    let all = await local.runners.values
    return (all.filter { $0.queue.assumeIsolated { !$0.waitingNeeds.isEmpty } }.map(\.name), all.count)
  }

  /// Finds those of these runners whose queue has ready jobs that nothing can execute, however long they wait.
  /// A pause or a stop is deliberate, and so is no problem.
  /// - Parameter known: the runners for which this problem is open already.
  /// - Parameter servedElsewhere: returns the runners whose workers are still with a former owner.
  func unservedQueues(
    among names: [RunnerName], known: Set<String>, servedElsewhere: @Sendable () async -> Set<RunnerName>
  ) async -> [Problem] {
    // A worker's long poll may still hang at the former owner.
    let awaitsWorkers = local.lastAdoption.withLock { $0 }.map { $0.duration(to: .now) < Self.workerPatience } ?? false
    if local.overrides.isHeld || services.lifecycle.isPausedForMove { return [] }
    var problems: [Problem] = []
    var elsewhere: Set<RunnerName>?
    let hosted = await local.runners
    let waiting = names.compactMap { hosted[$0] }
    for runners in Dictionary(grouping: waiting, by: \.queue.name).values {
      var active: [Runner] = []
      for runner in runners where await runner.state == .running && !local.overrides[runner.name].isPaused {
        active.append(runner)
      }
      // The runners of a queue execute each other's jobs, so one that is able suffices.
      let unseen =
        await runners[0].queue.hasUnseenJobs
        ? "; later jobs are not considered while \(SizeOffer.maximumSizes) or more combinations of resources and labels wait"
        : ""
      for needs in await runners[0].queue.waitingNeeds {
        var found: [Problem] = []
        for runner in active {
          if !known.contains(runner.name.rawValue), await missingWorker(for: needs, runner) != nil {
            if await awaitsWorkers ? true : isBetweenCopies(runner) { break }
            if elsewhere == nil { elsewhere = await servedElsewhere() }
            if elsewhere?.contains(runner.name) == true { break }
          }
          guard let (reason, remedy) = await obstacle(to: needs, at: runner) else { break }
          let cause = await ownJob(of: runner, with: needs).map { MessageText.naming($0, in: reason) } ?? reason
          found.append(
            Problem(
              .queueUnserved, subject: runner.name.rawValue, runner: runner.name, cause: cause + unseen, remedy: remedy)
          )
        }
        guard found.count == active.count else { continue }
        problems += found
        break
      }
    }
    return problems
  }

  private static var workerPatience: Duration { .seconds(40) }

  /// Whether a runner has just lost its last worker, and has a service that will start the next.
  private func isBetweenCopies(_ runner: Runner) async -> Bool {
    guard await !runner.queue.hasFetcher(of: runner.name), let last = workerContacts.lastCall(for: runner.name),
      last.duration(to: .now) < Self.workerPatience
    else { return false }
    return local.overrides.services.all.contains {
      let program = $0.current.program
      return $0.shouldRun && $0.count > 0 && program.isWorker
        && ($0.runner == runner.name || program.workerRunners.contains(runner.name))
    }
  }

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
  private func ownJob(of runner: Runner, with needs: Backlog.Needs) async -> JobID? {
    await runner.queue.firstWaiting(with: needs).flatMap { $0.runner == runner.name ? $0.id : nil }
  }
}
