import COpenSSL
import Supervisor
import SupervisorAPI
import TLS

/// The configuration of an HTTP endpoint that is notified when jobs end.
public struct Webhook: Sendable {
  /// The name under which the webhook's log position is saved.
  public let name: String
  /// The HTTP or HTTPS URL to which messages are posted.
  public package(set) var url: String
  /// The signing secrets. Each adds a signature, which allows rotation.
  public var secrets: [String] = []
  /// Selects the events to deliver.
  public var filter = EventFilter()
  /// The alerts to deliver besides the job events.
  package var alerts: Set<Alert.Kind> = []
  package var format = WebhookFormat.standard
  /// Whether the URL may resolve to a non-public address.
  public var allowsPrivate = false
  /// The path of a CA file for verifying the server; `nil` uses the system's CAs.
  public var authorities: String?
  /// The value of the `User-Agent` header.
  package var userAgent = "hero-supervisor"
  /// Returns whether the `RestoreHold` is in force.
  package var isHeld: @Sendable () -> Bool = { false }
  /// Returns the dashboard's URL, for links in messages.
  package var dashboard: @Sendable () async -> String? = { nil }
  /// Looks for a job on all nodes.
  package var findJob: @Sendable (JobID, JobScope) async -> JobDetails? = { _, _ in nil }
  /// Returns a schedule's failures in a row, if they are a problem.
  package var lastingFailure: @Sendable (ScheduleName) -> FailureStreak? = { _ in nil }

  /// The kinds of `filter` that are delivered only for the jobs of schedules.
  var scheduledOnly: Set<JobEvent.Kind> = []

  // Only stored webhooks have these.
  var revision: Int?
  /// CA certificates in PEM format, in place of `authorities`.
  var authorityText: String?
  var mail: MailEnvelope?
  /// Why this node cannot send. Its messages go through peers, or wait.
  var obstacle: String?
  /// Whether even the filter and the format are unknown, so that no message can be composed.
  var isUnreadable = false

  /// How often people are told about a continuing flood of jobs; `nil` if every event is delivered by itself.
  var summaryInterval: Duration? { mail != nil ? .seconds(60) : format == .slack ? .seconds(10) : nil }
  package var isForPeople: Bool { summaryInterval != nil }

  /// Creates a webhook with the default options. The caller has validated `name` and `url`.
  public init(name: String, url: String) {
    self.name = name
    self.url = url
  }

  /// Selects job events and alerts by name.
  package mutating func subscribe(to events: [String]) {
    let kinds = Set([JobEvent.Kind.completed, .failed, .timeout].filter { events.contains("job.\($0.rawValue)") })
    if events.contains(StoredWebhook.failedRuns) {
      scheduledOnly = Set<JobEvent.Kind>([.failed, .timeout]).subtracting(kinds)
    }
    filter.kinds = kinds.union(scheduledOnly)
    alerts = Set(events.compactMap(Alert.Kind.init(rawValue:)))
  }

  func wants(_ logged: LoggedEvent) -> Bool {
    filter.matches(logged) && !MessageText.isUnused(logged.event)
      && (!scheduledOnly.contains(logged.event.kind) || Schedule.firing(of: logged.job) != nil)
  }

  func isSameRevision(as other: Webhook) -> Bool {
    name == other.name && revision == other.revision && obstacle == other.obstacle
  }

  /// Decodes a secret in the standard form, `whsec_` followed by base64 with or without padding. Returns `nil` for any
  /// other text, whose bytes are then the key.
  package static func standardKey(_ secret: String) -> [UInt8]? {
    guard secret.utf8.starts(with: "whsec_".utf8) else { return nil }
    var encoded = Array(secret.utf8.dropFirst(6))
    while encoded.last == UInt8(ascii: "=") { encoded.removeLast() }
    let padding = (4 - encoded.count % 4) % 4
    encoded += repeatElement(UInt8(ascii: "="), count: padding)
    var key = [UInt8](repeating: 0, count: encoded.count / 4 * 3 + 3)
    let count = EVP_DecodeBlock(&key, encoded, Int32(encoded.count))
    guard count > 0, padding < 3 else { return nil }
    // OpenSSL counts one zero byte for each "=" of padding.
    return Array(key.prefix(Int(count) - padding))
  }

  /// The URL's scheme, host and port. User info, path and query are omitted because they may contain secrets.
  var server: String {
    let scheme = url.utf8.prefix { $0 != UInt8(ascii: ":") }
    let authority = url.utf8.dropFirst(scheme.count + 3).prefix { !"/?#".utf8.contains($0) }
    let host = authority.split(separator: UInt8(ascii: "@"), omittingEmptySubsequences: false).last ?? authority
    return "\(Substring(scheme))://\(Substring(host))"
  }
}

/// A message in the format of Standard Webhooks 1.0 (https://www.standardwebhooks.com), which libraries in many
/// languages can verify.
struct WebhookMessage: Sendable {
  /// Stays the same across retries, so that receivers can deduplicate.
  let id: String
  let body: [UInt8]

  /// - Parameter time: seconds since 1970.
  func headers(signedBy secrets: [String], at time: Int64) -> [String] {
    let signatures = secrets.map { "v1,\(signature(by: Webhook.standardKey($0) ?? Array($0.utf8), at: time))" }
    return [
      "Content-Type: application/json", "webhook-id: \(id)", "webhook-timestamp: \(time)",
      // Disables libcurl's `Expect: 100-continue`.
      "Expect:",
    ] + (secrets.isEmpty ? [] : ["webhook-signature: \(signatures.joined(separator: " "))"])
  }

  private func signature(by key: [UInt8], at time: Int64) -> String {
    let signed = Array("\(id).\(time).".utf8) + body
    var digest = [UInt8](repeating: 0, count: Int(EVP_MAX_MD_SIZE))
    var count: UInt32 = 0
    let digestPointer = HMAC(EVP_sha256(), key, Int32(key.count), signed, signed.count, &digest, &count)
    precondition(digestPointer != nil, "HMAC-SHA-256 failed")
    return Base64.encode(digest[..<Int(count)])
  }
}
