import EventLoop

/// Finds the queues of this node whose ready jobs cannot start.
package actor UnservedQueues: NodeActor {
  package nonisolated let core: NodeCore
  private let reasons: WaitReasons
  private let leases: LocalLeases

  package init(_ core: NodeCore, _ reasons: WaitReasons, _ leases: LocalLeases) {
    (self.core, self.reasons, self.leases) = (core, reasons, leases)
  }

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
    if local.catalog.isHeld || core.lifecycle.isPausedForMove { return [] }
    var problems: [Problem] = []
    var elsewhere: Set<RunnerName>?
    let hosted = await local.runners
    let waiting = names.compactMap { hosted[$0] }
    for runners in Dictionary(grouping: waiting, by: \.queue.name).values {
      var active: [Runner] = []
      for runner in runners where await runner.state == .running && !local.catalog[runner.name].isPaused {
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
          if !known.contains(runner.name.rawValue), await reasons.missingWorker(for: needs, runner) != nil {
            if await awaitsWorkers ? true : isBetweenCopies(runner) { break }
            if elsewhere == nil { elsewhere = await servedElsewhere() }
            if elsewhere?.contains(runner.name) == true { break }
          }
          guard let (reason, remedy) = await reasons.obstacle(to: needs, at: runner) else { break }
          let cause = await reasons.ownJob(of: runner, with: needs).map { MessageText.naming($0, in: reason) } ?? reason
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
    guard await !runner.queue.hasFetcher(of: runner.name),
      let last = await leases.workerContacts.lastCall(for: runner.name),
      last.duration(to: .now) < Self.workerPatience
    else { return false }
    return local.catalog.services.all.contains {
      let program = $0.current.program
      return $0.shouldRun && $0.count > 0 && program.isWorker
        && ($0.runner == runner.name || program.workerRunners.contains(runner.name))
    }
  }

  /// Long enough that a node has emptied by then, unless its jobs run for hours.
  private static var starvationTime: Duration { .seconds(TestDelays.capped(900) * 4) }

  /// Finds the jobs of these runners for which nodes have long been kept partly idle in vain. A queue that is merely
  /// behind is no problem.
  func starvingJobs(among names: [RunnerName]) async -> [Problem] {
    var problems: [Problem] = []
    for name in names {
      guard let runner = await local.runners[name], case let reservations = await runner.queue.reservations,
        reservations.runner == name, let job = reservations.starvingJob(after: Self.starvationTime)
      else { continue }
      let holders = await reasons.holdersNote(for: job.needs, size: job.size, of: runner, at: job.site, in: .all)
      // It names the jobs of other runners, so keys that are restricted to this one must not see it.
      problems.append(
        Problem(
          .jobStarving, subject: runner.queue.name.rawValue,
          cause: "\(job.id.map { "job \($0)" } ?? "a job") has been first in line for over an hour without room for "
            + "\(job.size), and holds back smaller jobs\(holders)",
          remedy: "stop what holds the resources, add a node, or resubmit the job with less"))
    }
    return problems
  }
}
