import Cluster
import Gossip

/// Finds the members that are down, and the broken links to the others.
struct MemberProblems: NodeComponent, ProblemDetector {
  let core: NodeCore
  let membership: Membership

  func problems(in check: ProblemCheck) async -> [Problem] {
    await failed(among: Array(view.ownership.members.values)) + brokenLinks() + membership.ownership.problems()
  }

  func failed(among members: [Member]) async -> [Problem] {
    let replaced = await membership.replacedMembers()
    return members.filter { $0.state == .failed && !replaced.contains($0.name) }.map { member in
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
}
