import Cluster
import EventLoop
import Gossip

/// A network fault between two members, with the member that reported it.
public struct ReportedFault: Sendable {
  /// The member that detected the fault.
  public let observer: NodeName
  /// The affected peer and the kind of traffic that fails.
  public let fault: PathFault
}

/// Network faults between live members. Each node reports its own observations to the peers that it can call, so an
/// operator can see all faults on any node.
package actor FaultReports: NodeActor {
  package nonisolated let core: NodeCore
  /// The latest report of each member, and which of its processes made it. A later one would never withdraw it.
  private(set) var reports: [NodeName: (faults: [PathFault], at: ContinuousClock.Instant, process: UInt64?)] = [:]

  package init(_ core: NodeCore) {
    self.core = core
  }

  /// Reports this node's faults to its peers. Called when they change, and periodically while they last.
  package func publish(_ faults: [PathFault]) {
    reports[node] = (faults, .now, nil)
    core.tasks.start { [peers, view, node] in
      await peers.notify(view.ownership.peers) { try await $0.call(Calls.noteFaults, (faults, of: node)) }
    }
  }

  /// Records a peer's report, and drops those of members that the cluster has forgotten.
  func record(_ faults: [PathFault], of observer: NodeName) {
    let members = view.ownership.members
    reports[observer] = faults.isEmpty ? nil : (faults, .now, process(of: observer))
    reports = reports.filter { $0.key == node || members[$0.key.member] != nil }
  }

  private func process(of member: NodeName) -> UInt64? { view.ownership.members[member.member]?.profile.startedAt }

  /// The current faults between live members, sorted by observer.
  package var current: [ReportedFault] {
    reports.sorted { $0.key < $1.key }.flatMap { observer, report -> [ReportedFault] in
      guard view.isPresent(observer.member),
        observer == node
          || report.at.duration(to: .now) < PathFaults.validity && report.process == process(of: observer)
      else { return [] }
      return report.faults.filter { view.isPresent($0.peer) }.map { ReportedFault(observer: observer, fault: $0) }
    }
  }

  /// Returns a short description of each fault that affects a member.
  package nonisolated func problems(of member: MemberName, _ faults: [ReportedFault]) -> [String] {
    faults.filter { $0.fault.peer == member }.map { report in
      let isMine = report.observer == node
      return switch report.fault.kind {
      case .noLink: isMine ? "no link" : "no link from \(report.observer)"
      case .noUDPFrom: isMine ? "no UDP" : "no UDP to \(report.observer)"
      case .noUDPTo: isMine ? "no UDP to it" : "no UDP from \(report.observer)"
      }
    }
  }
}
