import Cluster

/// One node's delivery statistics for a webhook, an endpoint that is notified when jobs end.
public struct WebhookStatus: Hashable, Sendable {
  /// The webhook's name in the configuration.
  public let name: String
  /// The node that sends the messages.
  public let node: NodeName
  /// The scheme and the host of the webhook's URL. The rest of the URL is left out, because it may contain a secret.
  public let server: String
  /// Counts since the node started: delivered messages, failed delivery attempts and abandoned messages.
  public let delivered, failures, givenUp: Int
  /// The number of messages awaiting delivery.
  public let waiting: Int
  /// Why the latest attempt failed; `nil` after a successful delivery.
  public let problem: String?

  /// Creates a snapshot of a webhook's counters.
  public init(
    name: String, node: NodeName, server: String, delivered: Int, failures: Int, givenUp: Int, waiting: Int,
    problem: String?
  ) {
    self.name = name
    self.node = node
    self.server = server
    self.delivered = delivered
    self.failures = failures
    self.givenUp = givenUp
    self.waiting = waiting
    self.problem = problem
  }
}

extension WebhookStatus: WireValue {
  public func encode(into writer: inout WireWriter) {
    writer.add(name)
    writer.add(node)
    writer.add(server)
    for count in [delivered, failures, givenUp, waiting] { writer.add(count) }
    writer.add(problem)
  }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(
      name: try reader.value(), node: try reader.value(), server: try reader.value(), delivered: try reader.value(),
      failures: try reader.value(), givenUp: try reader.value(), waiting: try reader.value(),
      problem: try reader.value())
  }
}
