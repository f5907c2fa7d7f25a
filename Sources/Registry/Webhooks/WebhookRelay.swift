import Cluster
import EventLoop
import Gossip

/// One message for a webhook's receiver. The node that sends it adds its own URL, login and signature.
package struct WebhookRequest: Hashable, Sendable {
  package let webhook: String
  /// Tells apart webhooks that share a name but cannot carry each other's messages.
  package let kind: String
  package let id: String
  package let body: [UInt8]
  /// The addresses that still need a mail; empty for HTTP.
  package var recipients: [String]
  /// Whether to wait long for a mail server's greeting, instead of leaving the message to another node.
  package var isPatient = true

  package init(webhook: String, kind: String, id: String, body: [UInt8], recipients: [String]) {
    (self.webhook, self.kind, self.id, self.body, self.recipients) = (webhook, kind, id, body, recipients)
  }
}

/// What became of a `WebhookRequest`.
package struct WebhookResponse: Hashable, Sendable {
  /// The HTTP or SMTP status; 0 without one.
  package let status: Int
  package let retryAfterSeconds: Int
  package let error: String
  /// The addresses for which the mail server accepted the message.
  package let accepted: [String]

  package init(status: Int = 0, retryAfterSeconds: Int = 0, error: String = "", accepted: [String] = []) {
    (self.status, self.retryAfterSeconds, self.error, self.accepted) = (status, retryAfterSeconds, error, accepted)
  }
}

/// Contacts receivers from this node, on behalf of any member.
package protocol WebhookCarrier: AnyObject, Sendable {
  /// Makes one request. Returns `nil` if this node has no matching webhook in working order.
  func carry(_ request: WebhookRequest) async -> WebhookResponse?
  /// Sends a test message. Returns `nil` if this node lacks the webhook.
  func sendTest(to webhook: String) async -> WebhookResponse?
}

extension Calls {
  /// The webhooks of this node.
  static let webhooks = Call<Void, [WebhookStatus]>("$s10Supervisor04NodeA0C8webhooksSayAA13WebhookStatusVGyYaKFTE")
  static let carryWebhook = Call<WebhookRequest, WebhookResponse?>("webhooks.carry")
  static let testWebhook = Call<String, WebhookResponse?>("webhooks.test")
}

/// This node's webhooks, as peers call them. `Webhooks` installs both parts.
actor LocalWebhooks {
  private nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private var statuses: @Sendable () async -> [WebhookStatus] = { [] }
  private weak var carrier: (any WebhookCarrier)?

  init(on loop: EventLoop) { self.loop = loop }

  func use(_ statuses: @escaping @Sendable () async -> [WebhookStatus]) { self.statuses = statuses }
  func use(_ carrier: any WebhookCarrier) { self.carrier = carrier }

  nonisolated func serve(in calls: inout CallTable) {
    calls.serve(Calls.webhooks) { await self.statuses() }
    calls.serve(Calls.carryWebhook) { request in await self.carrier?.carry(request) }
    calls.serve(Calls.testWebhook) { name in await self.carrier?.sendTest(to: name) }
  }
}

/// Calls the webhooks of the members.
package struct WebhookRelay: Sendable {
  let router: Router
  let own: LocalWebhooks

  package var node: NodeName { router.node }
  private var ownership: Ownership { router.view.ownership }

  /// The other members, including those that are down and not replaced.
  package var members: [NodeName] { (ownership.peers + ownership.missing).sorted() }
  /// The live peers that can carry a message.
  package var carriers: [NodeName] { ownership.peers.sorted() }

  package func serve(by carrier: any WebhookCarrier) async { await own.use(carrier) }
  package func report(by statuses: @escaping @Sendable () async -> [WebhookStatus]) async { await own.use(statuses) }

  /// The webhooks of all nodes, sorted by name and node.
  /// - Returns: the statuses, and the nodes that did not respond.
  package func statuses() async -> (webhooks: [WebhookStatus], unreachable: [NodeName]) {
    let answers = await router.askMembers { try await $0.call(Calls.webhooks) }
    let webhooks = answers.values.joined().sorted { ($0.name, $0.node) < ($1.name, $1.node) }
    return (webhooks, answers.unreachable)
  }

  package func send(_ request: WebhookRequest, from peer: NodeName) async throws(SupervisorError) -> WebhookResponse? {
    // The peer limits the request's time, and link pings detect its death.
    try await router.ask(peer, within: nil, "webhook \(request.webhook)") {
      try await $0.call(Calls.carryWebhook, request)
    }
  }

  package func test(_ webhook: String, from member: NodeName) async throws(SupervisorError) -> WebhookResponse? {
    try await router.ask(member, within: nil, "webhook \(webhook)") { try await $0.call(Calls.testWebhook, webhook) }
  }
}

extension WebhookRequest: WireValue {
  package func encode(into writer: inout WireWriter) {
    for text in [webhook, kind, id] { writer.add(text) }
    writer.add(WireBytes(body))
    writer.add(recipients)
    writer.add(isPatient)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(
      webhook: try reader.value(), kind: try reader.value(), id: try reader.value(),
      body: try reader.value(WireBytes.self).bytes, recipients: try reader.value())
    isPatient = try reader.value()
  }
}

extension WebhookResponse: WireValue {
  package func encode(into writer: inout WireWriter) { writer.add(each: status, retryAfterSeconds, error, accepted) }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    (status, retryAfterSeconds, error, accepted) = try reader.values()
  }
}
