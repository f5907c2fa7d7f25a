import JobModel
import Wire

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

  package func resized(_ size: ResourceAmounts) -> SlotClaim {
    SlotClaim(runner, clusterOwner: owner, size: size, copy: copy)
  }

  /// The claim that keeps room for one job of any of these sizes.
  package func covering(_ sizes: [ResourceAmounts]) -> SlotClaim {
    var all = sizes.reduce(ResourceAmounts()) { $0.union($1) }
    // A job that declares no CPUs counts as one.
    if all.milliCPUs > 0, sizes.contains(where: { $0.milliCPUs == 0 }) {
      all[ResourceAmounts.cpus] = max(all.milliCPUs, ResourceAmounts.oneCPU)
    }
    return resized(all)
  }
}

extension SlotClaim: WireValue {
  package func encode(into writer: inout WireWriter) { writer.add(each: runner, owner, size, copy) }
  package init(from reader: inout WireReader) throws(MalformedWire) {
    (runner, owner, size, copy) = try reader.values()
  }
}

/// What one job or copy holds until it is released.
package struct Slot: Sendable {
  package let claim: SlotClaim
  /// `nil` if the claim has no size.
  package let resources: NodeResources?
  /// Identifies the slot once it has a named holder. A restart in place does not keep it.
  var assignment: UInt64?
}
