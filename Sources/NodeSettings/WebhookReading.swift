import Catalog
import JobModel
import Webhooks

/// A configured webhook, with its references still unresolved.
struct WebhookReading {
  var options: Webhook
  let url: SecretReference
  /// `nil` only with the Slack format, whose receivers verify no signature.
  let secret: SecretReference?
  let path: SettingPath

  private static let finalEvents = [JobEvent.Kind.completed, .failed, .timeout]
  private static let jobEventNames = finalEvents.map { "job.\($0.rawValue)" }
  private static let eventNames = jobEventNames + Alert.Kind.allCases.map(\.rawValue) + [StoredWebhook.failedRuns]

  init?(_ entry: SettingReader) {
    var entry = entry
    defer { entry.finish() }
    let name = entry.required("name", .label(1...64))
    let url = entry.required("url", .secret)
    let format = entry.value("format", .word, default: WebhookFormat.standard)
    let secret = format == .slack ? entry.optional("secret", .secret) : entry.required("secret", .secret)
    let events = entry.value(
      "events", .list(of: .word(Self.eventNames) { $0 }, atLeast: 1, what: "events"),
      default: Self.jobEventNames)
    let runner: RunnerName? = entry.optional("runner", .name)
    // Empty placeholders let the remaining keys be validated; the entry is dropped below.
    options = Webhook(name: name ?? "", url: "")
    options.subscribe(to: events)
    options.format = format
    options.filter.runners = runner.map { [$0] }
    options.filter.callerID = entry.optional("caller_id", .string())
    entry.fill(&options.allowsPrivate, "allow_private", .bool)
    options.authorities = entry.optional("ca_file", .path)
    path = entry.path
    guard name != nil, let url, secret != nil || format == .slack else { return nil }
    self.secret = secret
    self.url = url
  }

  /// Warns of secrets from which a receiver's library would derive another key.
  func checkForm(of secrets: [Secret], _ findings: ConfigurationFindings) {
    guard secrets.contains(where: { Webhook.standardKey($0.reveal()) == nil }) else { return }
    findings.warning(
      "\(path + "secret")",
      "is not whsec_ followed by base64, so its text is the signing key; Standard Webhooks libraries will reject the "
        + "signatures unless they get it as raw bytes. Generate a secret with `echo whsec_$(openssl rand -base64 32)`")
  }

  static func isWebAddress(_ text: String) -> Bool {
    let isWeb = ["http://", "https://"].contains { text.hasPrefix($0) && text.utf8.count > $0.utf8.count }
    // Only printable ASCII without spaces.
    return isWeb && text.utf8.allSatisfy { $0 > 0x20 && $0 < 0x7F }
  }
}

extension SettingKind<String> {
  /// An HTTP or HTTPS URL.
  static let webAddress = string("a URL such as \"https://example.com\"") { WebhookReading.isWebAddress($0) }
}

extension HostPort {
  /// Whether a webhook's `SCHEME://HOST[:PORT]` is known to need `allow_private`.
  package static func isPrivate(server: String) -> Bool {
    guard let slash = server.lastIndex(of: "/") else { return false }
    let text = String(server[slash...].dropFirst())
    guard let address = HostPort(text) ?? HostPort("\(text):0") else { return false }
    return Webhook.isPrivate(host: address.host)
  }
}
