/// A service and its copies on the nodes that responded.
package struct ServiceStatus: Sendable {
  package enum State: String, Sendable {
    /// Every copy is healthy and has the current revision.
    case running
    case starting
    case updating
    /// A change has stopped at a bad copy.
    case halted
    case failing
    /// No node may run it.
    case waiting
    case stopping
    case stopped
  }

  package let service: Service
  /// Sorted by node and replica.
  package let copies: [CopyReport]
  /// How many copies should run.
  package let desired: Int
  package let state: State
  /// Why it is halted, failing or waiting.
  package let reason: String?
  /// The live members whose copies are unknown.
  package let unreachable: [NodeName]

  /// How many copies are healthy and have the current revision.
  package var ready: Int { copies.count { $0.revisionID == service.current.id && $0.state == .healthy } }

  init(
    _ service: Service, copies: [CopyReport], sites: ServiceSites, isSettled: Bool, halt: RolloutHalt?,
    unreachable: [NodeName]
  ) {
    self.service = service
    self.copies = copies.sorted(by: CopyReport.isOrdered)
    self.unreachable = unreachable
    desired = sites.nodes.count * service.count
    let current = copies.filter { $0.revisionID == service.current.id }
    if let obstacle = sites.obstacle {
      (state, reason) = (.waiting, obstacle)
    } else if desired == 0 {
      (state, reason) = (copies.isEmpty ? .stopped : .stopping, nil)
    } else if !isSettled {
      (state, reason) = (halt == nil ? .updating : .halted, halt?.cause)
    } else if let bad = current.first(where: { $0.isFailing }) {
      (state, reason) = (.failing, RolloutHalt(at: bad).cause)
    } else if current.count < copies.count {
      (state, reason) = (.updating, nil)
    } else {
      let isComplete = copies.count == desired && copies.allSatisfy { $0.state == .healthy }
      (state, reason) = (isComplete ? .running : .starting, nil)
    }
  }
}
