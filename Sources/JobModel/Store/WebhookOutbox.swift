import Wire

/// A webhook message that has not been delivered yet.
package struct PendingWebhook: Hashable, Sendable {
  /// The webhook's name in the configuration.
  package let webhook: String
  /// The node that logged the event. It is part of the message's id.
  package let node: NodeName
  package let event: LoggedEvent

  package init(webhook: String, node: NodeName, event: LoggedEvent) {
    self.webhook = webhook
    self.node = node
    self.event = event
  }
}

extension PendingWebhook: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(webhook)
    writer.add(node)
    writer.add(event)
  }
  package init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(webhook: try reader.value(), node: try reader.value(), event: try reader.value())
  }
}

/// A store that keeps undelivered messages whose events are not in its own log, such as those of a former member.
package protocol WebhookOutbox: Sendable {
  /// Stores messages durably, except those that are already there.
  func addToOutbox(_ messages: [PendingWebhook]) async throws(JobStoreError)

  /// Returns messages in the order of their keys, which start at 1 and are never reused.
  /// - Parameter webhook: `nil` for all.
  func outbox(of webhook: String?, after key: Int64, limit: Int) async throws(JobStoreError)
    -> [(key: Int64, message: PendingWebhook)]

  func removeFromOutbox(_ keys: [Int64]) async throws(JobStoreError)
}

/// A node's webhook senders, as a decommissioning needs them.
package protocol WebhookHandover: Sendable {
  typealias Receiver = @Sendable ([PendingWebhook]) async throws(SupervisorError) -> Void

  /// The number of undelivered messages that the senders have read so far.
  var pendingCount: Int { get async }

  /// Passes a batch of each webhook's undelivered messages to `receiver`, and stops sending those that it accepts.
  /// - Returns: whether none is left.
  func handOver(to receiver: Receiver) async throws(SupervisorError) -> Bool

  /// Stores a peer's messages durably, and delivers them.
  /// - Returns: `false` if their webhook is not configured on this node.
  func adopt(_ messages: [PendingWebhook]) async throws(JobStoreError) -> Bool
}
