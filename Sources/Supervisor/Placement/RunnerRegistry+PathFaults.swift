import Cluster
import Distributed
import Gossip

// Network faults between live members. Each node reports its own observations to the peers that it can call, so an
// operator can see all faults on any node.

/// A network fault between two members, with the member that reported it.
public struct ReportedFault: Sendable {
  /// The member that detected the fault.
  public let observer: NodeName
  /// The affected peer and the kind of traffic that fails.
  public let fault: PathFault
}

extension RunnerRegistry {
  /// How long a peer's report stays valid. The peer repeats it at a shorter interval while the fault lasts.
  private static var validity: Duration { PathFaults.validity }

  /// Reports this node's faults to its peers. Called when they change, and periodically while they last.
  func tellPeers(_ faults: [PathFault]) {
    faultReports[node] = FaultReport(faults: faults, at: .now)
    let node = self.node
    chore { _ = await self.askAll(await self.ownership.peers) { try await $0.noteFaults(faults, of: node) } }
  }

  /// Records a peer's fault report.
  func noteFaults(_ faults: [PathFault], of observer: NodeName) {
    guard ownership.members[observer.member] != nil else { return }
    faultReports[observer] = faults.isEmpty ? nil : FaultReport(faults: faults, at: .now)
  }

  /// The current faults between live members, sorted by observer.
  var pathFaults: [ReportedFault] {
    faultReports.sorted { $0.key < $1.key }.flatMap { observer, report -> [ReportedFault] in
      guard view.isPresent(observer.member),
        observer == node || report.at.duration(to: .now) < Self.validity
      else { return [] }
      return report.faults.filter { view.isPresent($0.peer) }.map { ReportedFault(observer: observer, fault: $0) }
    }
  }

  /// Returns a short description of each fault that affects a member.
  func problems(of member: MemberName, _ faults: [ReportedFault]) -> [String] {
    faults.filter { $0.fault.peer == member }.map { report in
      let isMine = report.observer == node
      return switch report.fault.kind {
      case .noLink: isMine ? "no link" : "no link from \(report.observer)"
      case .noUDPFrom: isMine ? "no UDP" : "no UDP to \(report.observer)"
      case .noUDPTo: isMine ? "no UDP to it" : "no UDP from \(report.observer)"
      }
    }
  }

  /// A one-sentence connectivity warning for operators about a node that is otherwise serving; `nil` if there is none.
  public var remark: String? {
    get async {
      if let reason = await cluster?.reasonForBeingAlone {
        return "alone: this node was told to join others, and none lets it: \(reason)"
      }
      if let remark = await isolationRemark { return remark }
      let mine = pathFaults.filter { $0.observer == node }.map(\.fault.description)
      return mine.isEmpty ? nil : "not everything arrives between members: \(mine.joined(separator: "; "))"
    }
  }
}

/// One member's latest report of its path faults.
struct FaultReport: Sendable {
  let faults: [PathFault]
  let at: ContinuousClock.Instant
}
