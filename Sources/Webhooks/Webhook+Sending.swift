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

  /// See `WebhookRequest.kind`. A configured webhook that hides a stored one has another receiver.
  var kind: String { "\(revision == nil ? "configured" : "stored") \(mail == nil ? format.rawValue : "mail")" }

  func request(for message: WebhookMessage) -> WebhookRequest {
    var seen = Set<String>()
    let recipients = mail?.recipients.filter { seen.insert($0).inserted } ?? []
    return WebhookRequest(webhook: name, kind: kind, id: message.id, body: message.body, recipients: recipients)
  }

  /// Makes one request from this node.
  func send(_ request: WebhookRequest, on loop: EventLoop) async -> WebhookResponse {
    if let obstacle { return WebhookResponse(error: obstacle) }
    let (hook, time) = (self, Timestamp.now.milliseconds / 1000)
    do throws(UVError) {
      return try await loop.onOwnThread(
        named: "webhook",
        { () -> WebhookResponse in
          guard let mail = hook.mail else { return hook.post(request, at: time) }
          return hook.submit(request, from: mail.sender)
        }, late: { (_: WebhookResponse) in })
    } catch {
      return WebhookResponse(error: error.message)
    }
  }

  /// Blocks until the HTTP server has responded.
  private func post(_ request: WebhookRequest, at time: Int64) -> WebhookResponse {
    var (error, retryAfter) = ([CChar](repeating: 0, count: 256), 0)
    let message = WebhookMessage(id: request.id, body: request.body)
    let headers = message.headers(signedBy: secrets, at: time) + ["User-Agent: \(userAgent)"]
    let status = hero_post(
      url, headers.joined(separator: "\n"), message.body, message.body.count, authorities, authorityText,
      allowsPrivate ? 1 : 0, &retryAfter, &error, error.count)
    return WebhookResponse(status: status, retryAfterSeconds: retryAfter, error: Webhooks.text(error))
  }

  /// Blocks until the mail server has responded.
  private func submit(_ request: WebhookRequest, from sender: String) -> WebhookResponse {
    // Only a private relay that takes no password may do without TLS.
    let needsTLS = url.contains("@") || url.hasPrefix("smtps:") || !allowsPrivate
    var error = [CChar](repeating: 0, count: 256)
    var replies = [hero_mail_reply](repeating: hero_mail_reply(), count: request.recipients.count + 1)
    let result = hero_mail(
      url, sender, request.recipients.joined(separator: "\n"), request.body, request.body.count, authorityText,
      allowsPrivate ? 1 : 0, needsTLS ? 1 : 0, request.isPatient ? 120 : 20, &replies, &error, error.count)
    let recipients = Array(zip(request.recipients, replies.dropFirst()))
    var refusals = recipients.filter { $0.1.isRefusal }.map { (status: $0.1.status, text: "\($0.0): \($0.1.line)") }
    if result != 0, refusals.isEmpty || refusals.count < recipients.count {
      let last = replies[0]
      refusals.insert(
        last.isRefusal ? (last.status, "the mail server replied: \(last.line)") : (0, Webhooks.text(error)), at: 0)
    }
    // The lowest status is permanent only if all are.
    return WebhookResponse(
      status: refusals.map { $0.status }.min() ?? 250, error: refusals.map { $0.text }.joined(separator: "; "),
      accepted: result == 0 ? recipients.filter { !$0.1.isRefusal }.map { $0.0 } : [])
  }
}

extension hero_mail_reply {
  fileprivate var isRefusal: Bool { status >= 400 }
  fileprivate var line: String {
    "\(status)" + withUnsafeBytes(of: text) { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) }
  }
}
