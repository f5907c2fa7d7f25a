import Cluster
import Gossip

/// What a node executes, and for how long it has been running.
package struct NodeActivity: Sendable {
  package let slots: SlotUsage
  /// The running jobs that only their runner's concurrency limits.
  let uncappedJobs: Int
  package let uptimeMilliseconds: Int
  package var resources: ResourceLoad?

  /// How many jobs the node executes when it is saturated. The unused concurrency of local runners is no room for the
  /// jobs of a cluster runner.
  package func limit(hasClusterRunner: Bool) -> Int {
    slots.isCapConfigured || hasClusterRunner ? slots.cap + uncappedJobs : max(slots.localConcurrency, slots.used)
  }
}

extension NodeActivity: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(slots)
    writer.add(uncappedJobs)
    writer.add(Optional(uptimeMilliseconds))
    writer.add(resources)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    slots = try reader.value()
    uncappedJobs = try reader.value()
    uptimeMilliseconds = try reader.value(Int?.self) ?? -1
    resources = try reader.value(ResourceLoad?.self)
    guard (0...slots.used).contains(uncappedJobs), uptimeMilliseconds >= 0 else {
      throw MalformedWire("invalid activity")
    }
  }
}
