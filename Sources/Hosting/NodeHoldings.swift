import Cluster

/// The work and the data that only one node has. With a shared store, that is only runners and running jobs.
package struct NodeHoldings: Hashable, Sendable {
  package var runners: Int
  /// The attempts that it executes, or has leased to workers and peers.
  package var running: Int
  package var queued: Int
  /// The job transfers that await a member's confirmation.
  package var inDoubt: Int
  package var finished: Int
  /// The undelivered webhook messages that its senders have read so far.
  package var webhooks: Int

  package init(
    runners: Int = 0, running: Int = 0, queued: Int = 0, inDoubt: Int = 0, finished: Int = 0, webhooks: Int = 0
  ) {
    (self.runners, self.running, self.queued) = (runners, running, queued)
    (self.inDoubt, self.finished, self.webhooks) = (inDoubt, finished, webhooks)
  }

  /// Whether nothing runs on the node or waits for it.
  package var isIdle: Bool { runners == 0 && running == 0 && queued == 0 }
}

extension NodeHoldings: WireValue {
  package func encode(into writer: inout WireWriter) {
    for count in [runners, running, queued, inDoubt, finished, webhooks] { writer.add(count) }
  }
  package init(from reader: inout WireReader) throws(MalformedWire) {
    (runners, running, queued, inDoubt, finished, webhooks) = try reader.values()
  }
}
