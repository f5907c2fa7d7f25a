import Gossip
import Supervisor

extension AttentionItem {
  /// The members that are absent or drained, and the faults between them.
  /// - Parameter silent: the live members that did not respond to this call.
  static func items(of members: [ClusterMember], _ status: ClusterStatus, silent: [NodeName], leases: SilentLeases)
    -> [AttentionItem]
  {
    let links = status.pathFaults.map { report in
      let (from, to) = report.ends
      return AttentionItem(
        kind: "link_down", subject: to.rawValue, text: "\(from) cannot reach \(to)", detail: report.fault.reason,
        see: .node(to.rawValue))
    }
    let faulty = Set(status.pathFaults.map(\.fault.peer))
    return members.flatMap { member in
      var found: [AttentionItem] = []
      func add(_ kind: String, _ text: String, _ detail: String, since: Timestamp? = nil, isCritical: Bool = false) {
        let name = member.name.rawValue
        found.append(
          AttentionItem(
            kind: kind, subject: name, text: "\(name) \(text)", detail: detail, since: since, isCritical: isCritical,
            see: .node(name)))
      }
      var jobs =
        status.sharedStore == nil ? "Its jobs are unavailable until it returns." : "Other nodes take over its jobs."
      if let wait = leases.wait(for: member.name) { jobs = "Other nodes take over its queues, but \(wait)." }
      if member.state == "failed" {
        add(Problem.Kind.nodeDown.rawValue, "is down", jobs, since: member.since, isCritical: true)
      } else if member.state == "suspect" || member.state == "alive" && silent.contains(member.name) {
        add("node_unresponsive", "is not responding", "It may have failed.")
      }
      // A node that shuts down drains itself first.
      if member.isDraining, member.state == "left" {
        add("node_stopped", "is stopped", "Start it, or remove it with `cluster forget`.", since: member.since)
      } else if member.isDraining {
        add("node_drained", "is drained", "It accepts no runners until you undo the drain.")
      }
      if !member.problems.isEmpty, !faulty.contains(member.name.member) {
        add("link_down", "is cut off", member.problems.joined(separator: "; "))
      }
      return found
    } + links
  }

  /// What the responding node knows about itself.
  /// - Parameter reported: the problems that are listed anyway.
  /// - Parameter isLast: whether all its peers were stopped or removed on purpose.
  static func items(of status: ClusterStatus, besides reported: [OpenProblem], isLast: Bool) -> [AttentionItem] {
    let node = status.node.rawValue
    var found: [AttentionItem] = []
    if let reason = status.unreadiness {
      found.append(
        AttentionItem(
          kind: "node_not_ready", subject: node, text: "\(node) is not ready", detail: reason, isCritical: true))
    }
    if let reason = status.joinFailure, !isLast, !reported.contains(where: { $0.problem.kind == .nodeAlone }) {
      found.append(
        AttentionItem(
          kind: Problem.Kind.nodeAlone.rawValue, subject: node, text: "\(node) has no peers", detail: reason))
    }
    if status.jobsToTransfer > 0 {
      found.append(
        AttentionItem(
          kind: "jobs_in_transfer", subject: node, text: "\(count(status.jobsToTransfer, "job")) awaiting transfer",
          detail: "from \(node)"))
    }
    return found
  }
}

extension ReportedFault {
  /// Traffic from the member `from` does not reach the member `to`.
  var ends: (from: NodeName, to: NodeName) {
    fault.kind == .noUDPTo ? (observer, fault.peer.nodeName) : (fault.peer.nodeName, observer)
  }
}
