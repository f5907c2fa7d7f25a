import ExactText
import JSONRPC
import JobFiles
import JobModel

// Parses a stored webhook. No error quotes a credential.

extension StoredWebhook {
  /// Those besides `name`.
  package static let fields = [
    "url", "signing_secret", "format", "events", "runner", "caller_id", "allow_private", "ca", "from", "to",
  ]
  package static let defaultEvents = [
    "problem.opened", "problem.resolved", "schedule.missed", failedRuns, "deployment.failed",
  ]
  package static let eventNames =
    defaultEvents + [
      "deployment.succeeded", "schedule.failing", "node.failed", "job.completed", "job.failed", "job.timeout",
    ]

  /// - Parameter present: supplies the fields that `changes` omits. A null resets a field.
  init(_ changes: Params, over present: StoredWebhook? = nil) throws(JSONRPCError) {
    let name = try changes.string("name")
    guard StoredSecret.isName(name), name.utf8.count <= 64 else {
      throw changes.invalid("name", expected: #"1 to 64 ASCII letters, digits, "_", "." or "-""#)
    }
    let text = changes.object.keys.contains("url") ? changes.optional("url")?.stringValue : present?.url
    let url: WebhookURL
    do throws(WebhookURL.Invalid) { url = try WebhookURL(text ?? "") } catch {
      throw changes.invalid("url", expected: error.expected)
    }
    let foreign = url.isMail ? ["format", "signing_secret"] : ["from", "to"]
    for field in foreign where changes.optional(field) != nil {
      throw .invalidField(changes.field(field), url.isMail ? "does not apply to mail" : "needs an smtp or smtps URL")
    }
    var merged = JSONObject()
    if let present {
      let kept = present.settings.members + present.credentials.members
      for member in kept where !foreign.contains(member.key) { merged[member.key] = member.value }
    }
    for member in changes.object.members { merged[member.key] = member.value }
    let params = Params(merged, path: changes.path)
    var credentials: JSONObject = ["url": .string(text ?? "")]
    if let secret = try params.signingSecret() { credentials["signing_secret"] = .string(secret) }
    var settings = try params.webhookFilter()
    if url.isMail { try params.addAddresses(to: &settings) } else { try params.addFormat(to: &settings) }
    try params.addTrust(to: &settings)
    self.init(name: name, server: url.server, settings: settings, credentials: credentials)
  }
}

extension Params {
  fileprivate func signingSecret() throws(JSONRPCError) -> String? {
    guard let value = optional("signing_secret") else { return nil }
    let text = value.stringValue ?? ""
    let secrets = text.utf8.count <= 4096 ? StoredWebhook.lines(text) : []
    if secrets.contains(where: { $0.hasPrefix("env:") || $0.hasPrefix("file:") }) {
      throw invalid("signing_secret", expected: "the secret itself; only the CLI resolves env: and file:")
    }
    let sizes = KeyText.minimumBytes...256
    guard (1...4).contains(secrets.count), secrets.allSatisfy({ sizes.contains($0.utf8.count) }) else {
      throw invalid("signing_secret", expected: "1 to 4 lines of \(sizes.lowerBound) to \(sizes.upperBound) bytes")
    }
    return secrets.joined(separator: "\n")
  }

  fileprivate func webhookFilter() throws(JSONRPCError) -> JSONObject {
    let known = StoredWebhook.eventNames
    let given: [String]? = try list("events", count: 1...100, expected: "a list of \(known.joined(separator: ", "))") {
      element in known.first { JSON.string($0) == element }
    }
    let events = given ?? StoredWebhook.defaultEvents
    var settings: JSONObject = ["events": JSON(strings: known.filter { events.contains($0) })]
    if let runner: RunnerName = try optionalName("runner") { settings["runner"] = .string(runner.rawValue) }
    if let caller = try optionalString("caller_id") {
      guard caller.utf8.count <= 1024 else { throw invalid("caller_id", expected: "at most 1024 bytes") }
      settings["caller_id"] = .string(caller)
    }
    return settings
  }

  fileprivate func addFormat(to settings: inout JSONObject) throws(JSONRPCError) {
    let format = try optionalString("format") ?? "standard"
    guard ["standard", "slack"].containsExactly(format) else { throw invalid("format", expected: "standard or slack") }
    settings["format"] = .string(format)
  }

  fileprivate func addTrust(to settings: inout JSONObject) throws(JSONRPCError) {
    settings["allow_private"] = .bool(try bool("allow_private", default: false))
    guard let text = try optionalString("ca") else { return }
    let lines = text.utf8.count <= 16_384 ? StoredWebhook.lines(text) : []
    guard lines.containsExactly("-----BEGIN CERTIFICATE-----"), !text.utf8.contains(0),
      !lines.contains(where: { $0.hasSuffix("PRIVATE KEY-----") })
    else { throw invalid("ca", expected: "up to 16 KiB of certificates in PEM format, without a private key") }
    settings["ca"] = .string(text)
  }

  fileprivate func addAddresses(to settings: inout JSONObject) throws(JSONRPCError) {
    guard let given = optional("from"), let sender = Self.mailAddress(given) else {
      throw invalid("from", expected: "a mail address such as hero@example.com")
    }
    let expected = "a list of 1 to 20 mail addresses such as ops@example.com"
    guard let recipients = try list("to", count: 1...20, expected: expected, Self.mailAddress) else {
      throw invalid("to", expected: expected)
    }
    settings["from"] = .string(sender)
    settings["to"] = JSON(strings: recipients)
  }

  /// Accepts only what needs no quoting in a header or an SMTP command.
  private static func mailAddress(_ value: JSON) -> String? {
    guard let text = value.stringValue, text.utf8.count <= 254 else { return nil }
    let parts = text.split(separator: "@", omittingEmptySubsequences: false)
    let special = Array(#"()<>[]:;\,""#.utf8)
    let isPlain = text.utf8.allSatisfy { $0 > 0x20 && $0 < 0x7F && !special.contains($0) }
    return isPlain && parts.count == 2 && !parts.contains("") ? text : nil
  }
}
