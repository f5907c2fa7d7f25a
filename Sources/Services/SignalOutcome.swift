import Cluster

/// What became of a signal for one copy, or for a whole node.
package struct SignalOutcome: Hashable, Sendable {
  package let node: NodeName
  package let replica: Int?
  /// The process that got the signal.
  package let pid: Int?
  /// Why none did.
  package let refusal: String?

  package init(node: NodeName, replica: Int? = nil, pid: Int? = nil, refusal: String?) {
    (self.node, self.replica, self.pid, self.refusal) = (node, replica, pid, refusal)
  }
}

extension SignalOutcome: WireValue {
  package func encode(into writer: inout WireWriter) { writer.add(each: node, replica, pid, refusal) }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    (node, replica, pid, refusal) = try reader.values()
  }
}
