import Gossip
import Registry

/// The problems that all members reported at one time, and which members could report.
struct ProblemSurvey: Sendable {
  let problems: [(open: OpenProblem, witnesses: [MemberName])]
  private(set) var standings: [MemberName: AlertDuty.Standing]
}

extension ProblemSurvey {
  /// Calls every member.
  /// - Parameter witnesses: the nodes that the stored notices name, which may no longer be members.
  init(by node: MemberName, of members: [Member], witnesses: [MemberName], _ registry: RunnerRegistry) async {
    let (open, silent) = await registry.problems.ofCluster()
    problems = open.map { ($0, registry.problems.witnesses(of: $0)) }
    standings = [node: .responding(run: 0)]
    for member in members {
      let absence: AlertDuty.Standing = member.state == .left ? .stopped : .down
      standings[member.name] = member.isPresent ? .responding(run: member.profile.startedAt) : absence
    }
    for name in silent { standings[name.member] = .silent }
    for name in await registry.membership.replacedMembers() { standings[name] = .removed }
    for name in witnesses where standings[name] == nil {
      if await registry.membership.isForgotten(name) { standings[name] = .removed }
    }
  }
}
