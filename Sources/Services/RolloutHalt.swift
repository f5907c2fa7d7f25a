import Cluster

/// The copy at which a rolling change stopped. It is replicated, so that the halt outlasts that copy and its node.
struct RolloutHalt: Equatable, Sendable {
  let revisionID: Int
  let node: NodeName
  let replica: Int
  let error: String

  init(at copy: CopyReport) {
    (revisionID, node, replica) = (copy.revisionID, copy.node, copy.replica)
    // Keeps the record far below its size limit.
    error = String(decoding: (copy.lastError ?? "it keeps exiting").utf8.prefix(8192), as: UTF8.self)
  }

  var cause: String { "copy \(replica) on \(node): \(error)" }
}

extension RolloutHalt: WireValue {
  func encode(into writer: inout WireWriter) {
    writer.add(revisionID)
    writer.add(node)
    writer.add(replica)
    writer.add(error)
  }

  init(from reader: inout WireReader) throws(MalformedWire) {
    revisionID = try reader.value()
    node = try reader.value()
    replica = try reader.value()
    error = try reader.value()
  }
}
