import JobModel

/// A runner, or a copy of a service, that uses or wants a part of a node.
package struct SlotClaim: Hashable, Sendable {
  package let runner: RunnerName
  /// The runner's owner if its `workers` is `cluster`; otherwise `nil`.
  package let owner: NodeName?
  /// What each job declares; `nil` if nothing.
  package let size: ResourceAmounts?
  /// Identifies a service's copy, which is not expected to end and does not count as a job.
  package let copy: UInt64?

  package init(
    _ runner: RunnerName, clusterOwner owner: NodeName? = nil, size: ResourceAmounts? = nil, copy: UInt64? = nil
  ) {
    self.runner = runner
    self.owner = owner
    self.size = size?.isEmpty == false ? size : nil
    self.copy = copy
  }

  var milliCPUs: Int { size?.milliCPUs ?? 0 }
}

/// What one job or copy holds until it is released.
package struct Slot: Sendable {
  package let claim: SlotClaim
  /// `nil` if the claim has no size.
  package let resources: NodeResources?
}
