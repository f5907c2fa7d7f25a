import Cluster

/// One copy of a service across a restart in place.
package struct KeptReplica: Sendable {
  /// The definition that the node last applied, except that `current` is the copy's revision.
  let service: Service
  let number: Int
  /// Whether the node may run a `one` service.
  let hasPermit: Bool
  let isExclusive: Bool
  let isStopping: Bool
  /// Whether a rolling change is replacing it.
  let hasSuccessor: Bool
  let slot: Slot?
  package let copy: KeptCopy
}

extension KeptReplica: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(each: service.name, WireBytes(service.body))
    writer.add(each: number, hasPermit, isExclusive, isStopping, hasSuccessor, slot, copy)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    let (name, body): (ServiceName, WireBytes) = try reader.values()
    guard let parsed = Service(name: name, body: body.bytes) else {
      throw MalformedWire("service \(name) is unreadable")
    }
    service = parsed
    (number, hasPermit, isExclusive, isStopping, hasSuccessor, slot, copy) = try reader.values()
  }
}
