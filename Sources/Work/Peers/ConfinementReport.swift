import Cluster
import Gossip

/// The state of a node's `jobs.confine: "auto"`. It is empty for a node with another setting.
package struct ConfinementReport: Sendable {
  package let node: NodeName
  /// Whether it has yet to start.
  package var isPending = false
  /// See `AutomaticConfinement` for these three. The directories are listed only while it is pending.
  package var obstacles: [String] = []
  package var unwritableDirectories: [String] = []
  package var olderProcesses: [String] = []
}

extension ConfinementReport {
  init(of node: NodeName, _ confinement: AutomaticConfinement?) {
    self.init(node: node)
    guard let confinement else { return }
    (isPending, obstacles, olderProcesses) = (confinement.isPending, confinement.obstacles, confinement.olderProcesses)
  }
}

extension ConfinementReport: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(each: node, isPending, obstacles, unwritableDirectories, olderProcesses)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    (node, isPending, obstacles, unwritableDirectories, olderProcesses) = try reader.values()
  }
}
