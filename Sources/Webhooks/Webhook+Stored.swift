import Supervisor

extension Webhook {
  /// Stands for a stored webhook whose record cannot be read, so that its messages wait.
  package init(unreadable name: String) {
    self.init(name: name, url: "unknown://")
    revision = 0
    isUnreadable = true
    obstacle = "this node cannot read the webhook's definition"
    filter.kinds = [.completed, .failed, .timeout]
  }

  /// - Parameter revision: differs after each change.
  package init(_ stored: StoredWebhook, revision: Int) {
    self.init(name: stored.name, url: stored.url ?? stored.server)
    self.revision = revision
    if stored.url == nil { obstacle = "this node cannot decrypt the URL; add its key to secrets.keys" }
    subscribe(to: stored.events)
    filter.runners = stored.runner.map { [$0] }
    filter.callerID = stored.callerID
    format = stored.format.flatMap(WebhookFormat.init(rawValue:)) ?? .standard
    secrets = stored.signingSecrets
    allowsPrivate = stored.allowsPrivate
    authorityText = stored.authorities
    mail = stored.sender.map { MailEnvelope(sender: $0, recipients: stored.recipients) }
  }
}
