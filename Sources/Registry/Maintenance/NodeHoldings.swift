import Cluster

/// The work and the data that only one node has. With a shared store, that is only runners and running jobs.
package struct NodeHoldings: Hashable, Sendable {
  package var runners = 0
  /// The attempts that it executes, or has leased to workers and peers.
  package var running = 0
  package var queued = 0
  /// The job transfers that await a member's confirmation.
  package var inDoubt = 0
  package var finished = 0
  /// The undelivered webhook messages that its senders have read so far.
  package var webhooks = 0

  /// Whether nothing runs on the node or waits for it.
  package var isIdle: Bool { runners == 0 && running == 0 && queued == 0 }
}

extension NodeHoldings: WireValue {
  package func encode(into writer: inout WireWriter) {
    for count in [runners, running, queued, inDoubt, finished, webhooks] { writer.add(count) }
  }
  package init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(
      runners: try reader.value(), running: try reader.value(), queued: try reader.value(), inDoubt: try reader.value(),
      finished: try reader.value(), webhooks: try reader.value())
  }
}
