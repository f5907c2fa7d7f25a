import Cluster

/// One node's copies of some services, and why it has not started others.
package struct NodeCopies: Sendable {
  package struct Delay: Hashable, Sendable {
    package let service: ServiceName
    let reason: String
    /// Whether it may last until an operator acts.
    let isLasting: Bool
  }

  package var copies: [CopyReport] = []
  package var delays: [Delay] = []
}

extension NodeCopies: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(copies)
    for copy in copies {
      writer.add(copy.pid)
      writer.add(copy.failures)
      writer.add(copy.healthySeconds)
      for flag in [copy.isShell, copy.isRecycling] { writer.add(flag) }
    }
    writer.add(delays)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    copies = try reader.value()
    for index in copies.indices {
      copies[index].pid = try reader.value(Int?.self)
      copies[index].failures = try reader.value()
      copies[index].healthySeconds = try reader.value()
      copies[index].isShell = try reader.value()
      copies[index].isRecycling = try reader.value()
    }
    delays = try reader.value()
  }
}

extension NodeCopies.Delay: WireValue {
  package func encode(into writer: inout WireWriter) { writer.add(each: service, reason, isLasting) }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    (service, reason, isLasting) = try reader.values()
  }
}
