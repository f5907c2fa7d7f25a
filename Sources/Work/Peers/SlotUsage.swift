import Cluster

/// How many jobs a node executes, and how many it could.
package struct SlotUsage: Sendable {
  package let node: NodeName
  package let used: Int
  /// `jobs.slots`, or else the node's CPUs, which cap only the jobs of cluster runners.
  package let cap: Int
  package let isCapConfigured: Bool
  /// The total concurrency of the other runners whose jobs the node executes.
  let localConcurrency: Int
  package let ownsClusterRunner: Bool

  package var total: Int { isCapConfigured ? cap : cap + localConcurrency }
}

extension SlotUsage: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(node)
    for count in [used, cap, localConcurrency] { writer.add(count) }
    for flag in [isCapConfigured, ownsClusterRunner] { writer.add(flag) }
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    node = try reader.value()
    (used, cap, localConcurrency) = (try reader.value(), try reader.value(), try reader.value())
    (isCapConfigured, ownsClusterRunner) = (try reader.value(), try reader.value())
    guard [used, cap, localConcurrency].allSatisfy((0...1 << 40).contains) else { throw MalformedWire("invalid slots") }
  }
}
