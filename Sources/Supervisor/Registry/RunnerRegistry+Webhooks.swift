import Cluster

// Collects webhook statuses from all nodes. The messages themselves are sent outside of this target.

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

extension RunnerRegistry {
  /// Installs the callback that reports this node's webhooks.
  public func provideWebhooks(by statuses: @escaping @Sendable () async -> [WebhookStatus]) async {
    await supervisor.whenLocal { $0.provideWebhooks(by: statuses) }
  }

  /// The webhooks of all nodes, sorted by name and node.
  /// - Returns: the statuses, and the nodes that did not respond.
  public func webhooks() async -> (webhooks: [WebhookStatus], unreachable: [NodeName]) {
    let answers = await router.askMembers { try await $0.webhooks() }
    let webhooks = answers.values.joined().sorted { ($0.name, $0.node) < ($1.name, $1.node) }
    return (webhooks, answers.unreachable)
  }

  /// The names of the webhooks that any reachable member serves. Each first applies the changes that it knows of.
  package func webhookNames() async -> Set<String> { Set(await webhooks().webhooks.map(\.name)) }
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
