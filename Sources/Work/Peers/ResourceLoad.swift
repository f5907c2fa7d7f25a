import Cluster

/// A node's resources, and how much of them its jobs and services have declared.
package struct ResourceLoad: Sendable {
  package let total: ResourceAmounts
  package let used: ResourceAmounts
  package let enforcesMemory: Bool
  /// See `Allocator.spare`.
  package let spare: ResourceAmounts
}

extension ResourceLoad: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(total)
    writer.add(used)
    writer.add(enforcesMemory)
    writer.add(spare)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    total = try reader.value()
    used = try reader.value()
    enforcesMemory = try reader.value()
    spare = try reader.value()
  }
}
