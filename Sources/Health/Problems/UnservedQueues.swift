import EventLoop

/// Finds the queues of this node whose ready jobs cannot start.
actor UnservedQueues: NodeActor, ProblemDetector {
  nonisolated let core: NodeCore
  private let reasons: WaitReasons
  private let leases: LocalLeases
  private nonisolated let router: Router
  /// The runners that had ready jobs at the latest search.
  private var busyRunners: [RunnerName] = []
  private var checksUntilSearch = 0
  /// Since when each runner's ready jobs have waited for a node to prepare their code.
  private var codeWaits: [RunnerName: ContinuousClock.Instant] = [:]

  /// A node with more runners searches them less often, so that idle ones add no CPU time.
  private static let runnersPerCheck = 100

  init(_ core: NodeCore, _ router: Router, _ reasons: WaitReasons, _ leases: LocalLeases) {
    (self.core, self.router, self.reasons, self.leases) = (core, router, reasons, leases)
  }

  func problems(in check: ProblemCheck) async -> [Problem] {
    checksUntilSearch -= 1
    if checksUntilSearch < 0 {
      let (names, total) = await runnersWithReadyJobs()
      (busyRunners, checksUntilSearch) = (names, total / Self.runnersPerCheck)
    }
    return await unservedQueues(among: busyRunners, known: check.subjects(of: .queueUnserved))
      + starvingJobs(among: busyRunners) + queuesWithoutCode(among: busyRunners)
  }

  /// A leased job stays on its node when its runner moves, and a busy worker calls the new owner only afterwards.
  private func servedElsewhere(among runners: [RunnerName]) async -> Set<RunnerName> {
    let answers = await router.askAll(view.ownership.peers, within: .seconds(1)) {
      try await $0.call(Calls.workers, runners)
    }
    return Set(answers.values.joined().filter { $0.isConnected || !$0.running.isEmpty }.map(\.id.runner))
  }

  /// Returns the runners of this node whose queue has ready jobs, and the number of all its runners.
  private func runnersWithReadyJobs() async -> (names: [RunnerName], total: Int) {
    let all = await local.runners.values
    return (all.filter { $0.queue.assumeIsolated { !$0.waitingNeeds.isEmpty } }.map(\.name), all.count)
  }

  /// Finds those of these runners whose queue has ready jobs that nothing can execute, however long they wait.
  /// A pause or a stop is deliberate, and so is no problem.
  /// - Parameter known: the runners for which this problem is open already.
  private func unservedQueues(
    among names: [RunnerName], known: Set<String>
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
            if elsewhere == nil { elsewhere = await servedElsewhere(among: names) }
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

  /// Finds the runners whose jobs wait for a `prepare` that may hang. One that fails is a problem of its own.
  private func queuesWithoutCode(among names: [RunnerName]) async -> [Problem] {
    var reasons: [RunnerName: String] = [:]
    for name in names where local.lacksCode(of: name) && !local.catalog[name].isPaused {
      guard let tree = local.catalog.deployments.current(of: name).code?.tree, local.trees.failure(of: tree) == nil,
        let runner = await local.runners[name], let needs = await runner.queue.waitingNeeds.first
      else { continue }
      reasons[name] = await self.reasons.missingCode(for: needs, runner)
    }
    codeWaits = Dictionary(reasons.keys.map { ($0, codeWaits[$0] ?? .now) }) { $1 }
    return reasons.filter { codeWaits[$0.key, default: .now] + .seconds(TestDelays.capped(50)) < .now }.map {
      Problem(
        .queueUnserved, subject: $0.key.rawValue, runner: $0.key, cause: $0.value,
        remedy: "if its install or prepare hangs on \(node), correct that cause, such as a package index that is down")
    }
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
  private func starvingJobs(among names: [RunnerName]) async -> [Problem] {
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
