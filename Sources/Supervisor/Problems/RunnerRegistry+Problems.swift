import Cluster
import Distributed
import Gossip
import Synchronization

extension RunnerRegistry {
  /// The problems that this node reports.
  package nonisolated var ownProblems: [OpenProblem] { local.problemList.withLock { $0.open } }

  /// Collects the problems of all live members.
  package func problems() async -> (problems: [OpenProblem], unreachable: [NodeName]) {
    let answers = await router.askAll(view.ownership.present(with: .problemList), within: .seconds(2)) {
      try await $0.openProblems()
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
  package func checkProblems(besides others: [Problem]) async {
    let failed = failedMembers(except: await replacedMembers())
    var findings = await others + localJobs.unservedQueues() + failed + failingSchedules
    findings += await serviceKeeper.problems()
    findings += await databaseProblems()
    local.problemList.withLock { $0.update(findings, of: node, at: .now) }
  }

  /// All nodes use one subject, so that an outage is one problem.
  private func databaseProblems() async -> [Problem] {
    guard local.abilities.shared != nil, let cause = await localJobs.services.store.unavailability() else { return [] }
    let remedy = "repair the PostgreSQL server or the network to it; nodes reconnect by themselves"
    return [Problem(.databaseUnavailable, subject: "database", cause: cause, remedy: remedy)]
  }

  private func failedMembers(except replaced: Set<MemberName>) -> [Problem] {
    view.ownership.members.values.filter { $0.state == .failed && !replaced.contains($0.name) }.map { member in
      Problem(
        .nodeDown, subject: member.name.rawValue, cause: "it does not respond at \(member.profile.address)",
        remedy: "start it, or remove it with `cluster forget`")
    }
  }

  private var failingSchedules: [Problem] {
    schedules.problems.map { name, cause in
      Problem(
        .scheduleFailing, subject: name.rawValue, runner: schedules[name]?.schedule.job.runner, cause: cause,
        remedy: "correct the schedule or its runner, or pause the schedule")
    }
  }
}
