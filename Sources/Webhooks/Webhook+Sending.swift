import CCurl
import EventLoop
import JSONRPC
import Supervisor

extension Webhook {
  /// Whether a host is known to need `allowsPrivate` without a DNS lookup.
  package static func isPrivate(host: String) -> Bool { host == "localhost" || hero_is_private_address(host) != 0 }

  /// Returns the message for one job event or alert.
  func message(id: String, data: JSON) -> WebhookMessage {
    mail == nil ? WebhookMessage(id: id, body: format.body(of: data)) : message(id: id, Notice(about: data))
  }

  /// Returns a chat message or mail.
  func message(id: String, _ notice: Notice) -> WebhookMessage {
    WebhookMessage(
      id: id, body: mail?.message(notice, id: id) ?? WebhookFormat.slackBody(text: notice.text, link: notice.link))
  }

  func testMessage(from node: NodeName, at now: Timestamp) -> WebhookMessage {
    let id = "test:\(node):\(now.milliseconds)"
    if summaryInterval != nil { return message(id: id, Notice("Test of webhook \(name) from node \(node)")) }
    return message(
      id: id,
      data: [
        "event": "webhook.test", "at": .string("\(now)"), "webhook": .string(name), "node": .string(node.rawValue),
      ])
  }

  /// Makes one attempt. Returns why it failed, or `nil` on success.
  func send(_ message: WebhookMessage, on loop: EventLoop) async -> DeliveryFailure? {
    let (hook, time) = (self, Timestamp.now.milliseconds / 1000)
    do throws(UVError) {
      return try await loop.onOwnThread(
        named: "webhook", { () -> DeliveryFailure? in hook.transfer(message, at: time) },
        late: { (_: DeliveryFailure?) in })
    } catch {
      return DeliveryFailure(reason: error.message)
    }
  }

  /// Blocks until the server has responded.
  private func transfer(_ message: WebhookMessage, at time: Int64) -> DeliveryFailure? {
    var error = [CChar](repeating: 0, count: 256)
    if let mail {
      // Only a private relay that takes no password may do without TLS.
      let needsTLS = url.contains("@") || !allowsPrivate
      let status = hero_mail(
        url, mail.sender, mail.recipients.joined(separator: "\n"), message.body, message.body.count, authorityText,
        allowsPrivate ? 1 : 0, needsTLS ? 1 : 0, &error, error.count)
      return status == 0 ? nil : DeliveryFailure(reason: Webhooks.text(error))
    }
    var retryAfter = 0
    let headers = message.headers(signedBy: secrets, at: time) + ["User-Agent: \(userAgent)"]
    let status = hero_post(
      url, headers.joined(separator: "\n"), message.body, message.body.count, authorities, authorityText,
      allowsPrivate ? 1 : 0, &retryAfter, &error, error.count)
    // Status 0 means that the request failed without an HTTP status.
    if status == 0 { return DeliveryFailure(reason: Webhooks.text(error)) }
    return DeliveryFailure(status: status, retryAfterSeconds: retryAfter)
  }
}
