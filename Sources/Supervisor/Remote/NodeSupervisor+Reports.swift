import Cluster
import Distributed
import Gossip

extension NodeSupervisor {
  /// Reports an attempt with its `StartFault`, `FailureAdvice` or `MaskCounts`, unless this node is too old to take them.
  nonisolated func report(_ report: AttemptReport, of lease: WorkLease, next: WorkOrder? = nil, in view: ClusterView)
    async throws -> [LeasedJob]
  {
    if let fault = report.startFault, view.ownership.members[id.node]?.supports(.health) == true {
      try await reportUnstarted(lease, report, fault)
      return []
    }
    if let advice = report.advice, view.ownership.members[id.node]?.supports(.failureAdvice) != false {
      try await reportAdvised(lease, report, advice, report.masked)
      return []
    }
    guard let masked = report.masked, view.ownership.members[id.node]?.supports(.countedMasks) == true else {
      return try await reportWork(lease, report, next: next)
    }
    return try await reportMaskedWork(lease, report, masked, next: next)
  }
}
