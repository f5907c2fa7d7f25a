import Cluster

/// The copy at which a rolling change stopped. It is replicated, so that the halt outlasts that copy and its node.
struct RolloutHalt: Equatable, Sendable {
  let revisionID: Int
  let node: NodeName
  let replica: Int
  let error: String

  init(revisionID: Int, node: NodeName, replica: Int, error: String) {
    (self.revisionID, self.node, self.replica) = (revisionID, node, replica)
    // Keeps the record far below its size limit.
    self.error = String(decoding: error.utf8.prefix(8192), as: UTF8.self)
  }

  init(at copy: CopyReport) {
    self.init(
      revisionID: copy.revisionID, node: copy.node, replica: copy.replica, error: copy.lastError ?? "it keeps exiting")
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
