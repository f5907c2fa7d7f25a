import Cluster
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
  static let carryWebhook = Call<WebhookRequest, WebhookResponse?>("webhooks.carry")
  static let testWebhook = Call<String, WebhookResponse?>("webhooks.test")
}

/// Calls the `WebhookCarrier`s of the members.
package struct WebhookRelay: Sendable {
  let router: Router
  let providers: NodeProviders

  package var node: NodeName { router.node }
  private var ownership: Ownership { router.view.ownership }

  /// The other members, including those that are down and not replaced.
  package var members: [NodeName] { (ownership.peers + ownership.missing).sorted() }
  /// The live peers that can carry a message.
  package var carriers: [NodeName] { ownership.peers.sorted() }

  package func serve(by carrier: any WebhookCarrier) async { await providers.provideCarrier(carrier) }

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

extension RunnerRegistry {
  package nonisolated var webhookRelay: WebhookRelay { WebhookRelay(router: router, providers: providers) }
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
