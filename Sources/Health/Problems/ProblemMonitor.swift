import Cluster
import EventLoop
import Gossip
import Synchronization

/// Finds this node's problems, and collects those of the cluster.
package actor ProblemMonitor: NodeActor {
  package nonisolated let core: NodeCore
  private nonisolated let router: Router
  private nonisolated let hosting: RunnerHosting
  private nonisolated let queues: UnservedQueues
  private nonisolated let membership: Membership
  private nonisolated let schedules: ScheduleDirectory
  private nonisolated let worker: ClusterWorker
  private nonisolated let spool: ResultSpool
  private nonisolated let stuckJobs: StuckJobs
  private nonisolated let unavailableRunners: UnavailableRunners
  package nonisolated let stoppedRunners: StoppedRunners
  /// The runners that had ready jobs at the latest search.
  private var busyRunners: [RunnerName] = []
  private var checksUntilSearch = 0

  /// A node with more runners searches them less often, so that idle ones add no CPU time.
  private static let runnersPerCheck = 100

  package init(
    _ core: NodeCore, _ router: Router, _ hosting: RunnerHosting, _ queues: UnservedQueues,
    _ membership: Membership, _ schedules: ScheduleDirectory, _ worker: ClusterWorker, _ spool: ResultSpool
  ) {
    (self.worker, self.spool) = (worker, spool)
    stuckJobs = StuckJobs(core)
    unavailableRunners = UnavailableRunners(core, router)
    stoppedRunners = StoppedRunners(core)
    self.core = core
    self.router = router
    self.hosting = hosting
    self.queues = queues
    self.membership = membership
    self.schedules = schedules
  }

  /// The problems that this node reports.
  package nonisolated var ownProblems: [OpenProblem] { local.problemList.withLock { $0.open } }

  /// Collects the problems of all live members.
  package func ofCluster() async -> (problems: [OpenProblem], unreachable: [NodeName]) {
    let answers = await router.askAll(view.ownership.present, within: .seconds(2)) {
      try await $0.call(Calls.openProblems)
    }
    return (OpenProblem.merge(answers.values.joined()), answers.unreachable)
  }

  /// Returns the nodes that can tell when a problem has ended.
  package nonisolated func witnesses(of open: OpenProblem) -> [MemberName] {
    if open.problem.kind == .nodeDown { return [MemberName(open.problem.subject)] }
    let reporters = open.reporters.map(\.member)
    // Other nodes only repeat what a runner's owner has told them.
    guard let runner = open.problem.runner, let owner = view.claim(of: runner)?.owner, reporters.contains(owner) else {
      return reporters
    }
    return [owner]
  }

  /// Checks members, queues and schedules, and updates this node's problems. Call it every second.
  /// - Parameter others: the current findings of the node's other parts.
  /// - Parameter announced: the problems that webhooks know as open.
  package func checkProblems(besides others: [Problem], announced: [Problem]) async {
    let subjects = announced.subjectsByKind
    let database = await databaseProblems()
    let common = await commonProblems(among: Array(view.ownership.members.values))
    var findings = await others + unservedQueues(announced: subjects[.queueUnserved] ?? []) + common
    findings += await core.serviceKeeper.problems(announced: subjects)
    findings += database + local.leaseLosses.withLock { $0.problems(at: .now) }
    findings += await local.missingDependencies() + runProblems + schedules.problemsOfRuns
    findings += await stuckJobs.problems() + queues.starvingJobs(among: busyRunners)
    findings += await unavailableRunners.problems(isDatabaseDown: !database.isEmpty)
    findings += await stoppedRunners.problems(announced: subjects[.runnerStopped] ?? [])
    if !database.isEmpty { core.loop.taskFailures.excuseRecent() }
    findings += failingJobs(announced: announced) + failingTasks
    findings += await brokenLinks()
    if let held = await worker.heldResults() { findings.append(held) }
    if database.isEmpty, let held = await spool.problem(of: node) { findings.append(held) }
    local.problemList.withLock { $0.update(findings, of: node, at: .now) }
  }

  /// Reports it if `checkProblems` hangs. Runs until it is cancelled.
  package func watchChecks() async {
    let interval = Duration.seconds(5)
    await core.loop.repeating(every: interval) {
      local.problemList.withLock { $0.age(by: interval, of: node, at: .now) }
    }
  }

  private func failingJobs(announced: [Problem]) -> [Problem] {
    func isOwned(_ name: RunnerName) -> Bool { view.claim(of: name)?.owner == node.member }
    local.failingJobs.inherit(announced, at: .now, except: isOwned)
    return local.failingJobs.problems(at: .now, of: isOwned)
  }

  private var failingTasks: [Problem] {
    core.loop.taskFailures.lasting().map { failure in
      let cause = "cannot \(failure.purpose): \(failure.reason)"
      let remedy = "correct that cause; the node keeps trying"
      guard failure.isRetention else {
        return Problem(.housekeepingFailing, subject: node.rawValue, cause: cause, remedy: remedy)
      }
      return Problem(
        .retentionFailing, subject: local.store.asShared == nil ? node.rawValue : "database", cause: cause,
        remedy: "\(remedy), and the store grows meanwhile")
    }
  }

  private func unservedQueues(announced: Set<String>) async -> [Problem] {
    checksUntilSearch -= 1
    if checksUntilSearch < 0 {
      let (names, total) = await queues.runnersWithReadyJobs()
      (busyRunners, checksUntilSearch) = (names, total / Self.runnersPerCheck)
    }
    let known = announced.union(ownProblems.map(\.problem).subjectsByKind[.queueUnserved] ?? [])
    return await queues.unservedQueues(among: busyRunners, known: known) { [busyRunners] in
      await self.servedElsewhere(among: busyRunners)
    }
  }

  /// A leased job stays on its node when its runner moves, and a busy worker calls the new owner only afterwards.
  private func servedElsewhere(among runners: [RunnerName]) async -> Set<RunnerName> {
    let answers = await router.askAll(view.ownership.peers, within: .seconds(1)) {
      try await $0.call(Calls.workers, runners)
    }
    return Set(answers.values.joined().filter { $0.isConnected || !$0.running.isEmpty }.map(\.id.runner))
  }

  /// All nodes use one subject, so that an outage is one problem.
  private func databaseProblems() async -> [Problem] {
    guard let cause = await core.store.outage() else { return [] }
    let remedy = "repair the PostgreSQL server or the network to it; nodes reconnect by themselves"
    return [Problem(.databaseUnavailable, subject: "database", cause: cause, remedy: remedy)]
  }

  /// Returns the problems that every node finds by itself, however briefly they have lasted.
  package func commonProblems(among members: [Member]) async -> [Problem] {
    failed(members, except: await membership.replacedMembers()) + failingSchedules
  }

  private func failed(_ members: [Member], except replaced: Set<MemberName>) -> [Problem] {
    members.filter { $0.state == .failed && !replaced.contains($0.name) }.map { member in
      let wait = view.silentLeases.wait(for: member.nodeName).map { "; \($0)" } ?? ""
      return Problem(
        .nodeDown, subject: member.name.rawValue, cause: "it does not respond at \(member.profile.address)\(wait)",
        remedy: "start it, or remove it with `cluster forget`")
    }
  }

  /// A suspected peer is more likely to be down.
  private func brokenLinks() async -> [Problem] {
    var problems: [Problem] = []
    for report in await membership.faultReports.current where report.observer == node && report.fault.kind == .noLink {
      guard let peer = view.ownership.members[report.fault.peer], peer.state == .alive,
        await view.cluster?.isRestarting(peer.name, orWasWithin: .zero) == false
      else { continue }
      problems.append(
        Problem(
          .linkDown, subject: peer.name.rawValue,
          cause: "\(node) has \(report.fault); calls, stops and results between the two wait",
          remedy: "let TCP pass between \(node) and \(peer.profile.address)"))
    }
    return problems
  }

  private var failingSchedules: [Problem] {
    schedules.problems.map { name, cause in
      let runner = schedules[name]?.schedule.job.runner
      let lacksOwner = runner.flatMap(view.claim).map { !view.isPresent($0.owner) } ?? false
      return Problem(
        .scheduleFailing, subject: name.rawValue, runner: runner, cause: cause,
        remedy: lacksOwner
          ? "start a node that may own its runner, or wait for a peer to take over"
          : "correct the schedule or its runner, or pause the schedule")
    }
  }

  private var runProblems: [Problem] {
    let now = core.store.time.now.milliseconds / 1000
    return schedules.runNotes.all.filter { view.keepsRunNotes(of: $0.runner) }.compactMap { $0.problem(at: now) }
  }

  package func watchDisk(of directory: String) async { await hosting.health.watchDisk(of: directory) }

  package func spaceProblems() async -> [Problem] {
    await core.ownSpace().problems(isShared: local.store.asShared != nil)
  }

  /// This node's own faults, and the nodes and workers that fail the jobs of its queues.
  package var healthProblems: [Problem] {
    hosting.health.assumeIsolated { $0.problems } + local.execution.detours.assumeIsolated { $0.problems }
  }
}
