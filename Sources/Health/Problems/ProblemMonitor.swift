import Cluster
import EventLoop
import Gossip
import Logging
import Synchronization

/// This node's list of problems, which peers can read before its checks begin.
package final class ReportedProblems: Sendable {
  fileprivate let list = Mutex(ProblemList())

  package init() {}

  package func serve(in calls: inout CallTable) { calls.serve(Calls.openProblems) { self.list.withLock { $0.open } } }
}

/// Runs this node's detectors, saves what they find, and collects the problems of the cluster.
package actor ProblemMonitor: NodeActor {
  package nonisolated let core: NodeCore
  private nonisolated let router: Router
  private nonisolated let reported: ReportedProblems
  private nonisolated let members: MemberProblems
  private nonisolated let schedules: ScheduleProblems
  package nonisolated let stoppedRunners: StoppedRunners
  private let detectors: [any ProblemDetector]
  /// This node's runners whose saved problems the list has taken over.
  private var adopted: Set<RunnerName> = []

  /// - Parameter parts: the parts of the node that find problems themselves.
  package init(
    _ core: NodeCore, _ router: Router, _ reported: ReportedProblems, _ membership: Membership,
    _ schedules: ScheduleDirectory, _ reasons: WaitReasons, _ leases: LocalLeases, _ spool: ResultSpool,
    parts: [any ProblemDetector]
  ) {
    (self.core, self.router, self.reported) = (core, router, reported)
    members = MemberProblems(core: core, membership: membership)
    self.schedules = ScheduleProblems(core: core, schedules: schedules)
    stoppedRunners = StoppedRunners(core)
    detectors =
      parts + [
        UnservedQueues(core, router, reasons, leases), members, self.schedules, StoreProblems(core: core),
        JobProblems(core: core), StuckJobs(core), UnavailableRunners(core, router), stoppedRunners,
        BlockedRunners(core, reasons), SpooledResults(spool: spool, core: core),
      ]
  }

  /// The problems that this node reports.
  package nonisolated var own: [OpenProblem] { reported.list.withLock { $0.open } }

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

  /// Returns the problems that every node finds by itself, however briefly they have lasted.
  package func commonProblems(among all: [Member]) async -> [Problem] {
    await members.failed(among: all) + schedules.failingSchedules
  }

  /// Checks every second, until it is cancelled.
  /// - Parameters:
  ///   - others: the detectors of the modules above.
  ///   - announced: returns the problems that webhooks know as open.
  package func run(
    with others: [any ProblemDetector], savingTo storage: ProblemStorage, announced: @escaping @Sendable () -> [Problem]
  ) async {
    reported.list.withLock { $0.remember(storage.own) }
    let loop = core.loop
    // A disk that hangs must stop neither the checks nor the report that they hang.
    async let watching: Void = loop.repeating(every: Self.watchInterval) {
      reported.list.withLock { $0.age(by: Self.watchInterval, of: node, at: .now) }
    }
    async let saving: Void = keepSaving(to: storage)
    await loop.repeating(every: .seconds(1)) { await check(with: others, storage, announced: announced()) }
    _ = await (watching, saving)
  }

  private static let watchInterval = Duration.seconds(5)

  private nonisolated func isOwned(_ name: RunnerName) -> Bool { view.claim(of: name)?.owner == node.member }

  private func check(with others: [any ProblemDetector], _ storage: ProblemStorage, announced: [Problem]) async {
    let saved = storage.ofRunners.filter { isOwned($0.key) }
    let carried = reported.list.withLock { [adopted] list in
      for (name, problems) in saved where !adopted.contains(name) { list.remember(problems) }
      return list.awaited + list.open.map(\.problem).filter { $0.kind == .queueUnserved }
    }
    adopted = Set(saved.keys)
    let check = ProblemCheck(outage: await core.store.outage(), known: announced + storage.openOfRunners + carried)
    var findings: [Problem] = []
    for detector in others + detectors { findings += await detector.problems(in: check) }
    reported.list.withLock { $0.update(findings, announced: announced, of: node, at: .now) }
  }

  private func keepSaving(to storage: ProblemStorage) async {
    var storage = storage
    await core.loop.repeating(every: .seconds(1)) {
      let (problems, recorded) = (reported.list.withLock { $0.saved }, storage.ofRunners.keys)
      var ofRunners = Dictionary(grouping: problems) { $0.problem.runner.flatMap { isOwned($0) ? $0 : nil } }
      let own = ofRunners.removeValue(forKey: nil) ?? []
      for name in recorded where ofRunners[name] == nil && (isOwned(name) || view.isRemoved(name)) {
        ofRunners[name] = []
      }
      // A record that the list has not taken over yet must stay as it is.
      let pending = Set(recorded.filter { isOwned($0) && !adopted.contains($0) })
      let changes = ofRunners.compactMap { name, list in name.flatMap { pending.contains($0) ? nil : ($0, list) } }
      do {
        try await storage.save(own: own)
        if await core.store.outage() == nil {
          try await storage.save(ofRunners: Dictionary(uniqueKeysWithValues: changes))
        }
      } catch {
        // What keeps the node from writing is among its problems.
        core.logger.debug("cannot save the problems, trying again", metadata: ["reason": "\(error)"])
      }
    }
  }
}
