import ExactText
import Gossip
import JSONRPC
import JobFiles
import JobModel
import TLS

/// A webhook that all nodes serve. Its record is a JSON object with the server, the settings and the sealed credentials.
package struct StoredWebhook: Sendable {
  package let name: String
  /// The scheme, host and port of the URL.
  package let server: String
  /// The validated fields that are no secret.
  let settings: JSONObject
  /// `url` and `signing_secret`; empty if this node cannot decrypt them.
  let credentials: JSONObject
  /// The credentials that `apply` is about to change.
  var changedCredentials: [String] = []

  /// Selects `job.failed` and `job.timeout` for the jobs of schedules only.
  package static let failedRuns = "schedule.run_failed"

  /// `nil` if this node cannot decrypt it.
  package var url: String? { credentials["url"]?.stringValue }
  package var signingSecrets: [String] { Self.lines(credentials["signing_secret"]?.stringValue ?? "") }
  package var format: String? { settings["format"]?.stringValue }
  package var events: [String] { settings["events"]?.strings ?? [] }
  package var runner: RunnerName? { settings["runner"]?.stringValue.map { RunnerName(trusted: $0) } }
  package var callerID: String? { settings["caller_id"]?.stringValue }
  package var allowsPrivate: Bool { settings["allow_private"]?.boolValue ?? false }
  /// The CA certificates in PEM format that replace the system's.
  package var authorities: String? { settings["ca"]?.stringValue }
  /// Set only for mail.
  package var sender: String? { settings["from"]?.stringValue }
  package var recipients: [String] { settings["to"]?.strings ?? [] }

  static func lines(_ text: String) -> [String] { text.split(whereSeparator: \.isNewline).map { String($0) } }
}

extension StoredWebhook {
  init?(_ record: Record, keys: [[UInt8]]) {
    guard !record.isRemoved, let json = try? JSON.parse(record.body), let server = json["server"]?.stringValue,
      let settings = json["settings"]?.objectValue, let text = json["sealed"]?.stringValue
    else { return nil }
    let name = record.name.rawValue
    let plain = Base64.decode(text).flatMap { Self.cipher(keys, name)?.open($0) } ?? []
    self.init(name: name, server: server, settings: settings, credentials: (try? JSON.parse(plain))?.objectValue ?? [:])
  }

  /// Encrypts with the first key; returns `nil` if there is none.
  func body(keys: [[UInt8]]) -> [UInt8]? {
    guard let sealed = Self.cipher(keys, name)?.seal(JSON.object(credentials).serialized()) else { return nil }
    let json: JSON = [
      "server": .string(server), "settings": .object(settings), "sealed": .string(Base64.encode(sealed)),
    ]
    return json.serialized()
  }

  private static func cipher(_ keys: [[UInt8]], _ name: String) -> Keyring? {
    try? Keyring(keys: keys, cluster: "\0webhook \(name)")
  }
}

extension StoredWebhook: Definition {
  var key: ExactText { ExactText(name) }
  var runners: [RunnerName] { [] }

  /// The fields with the credentials hidden, and the CA as a fingerprint.
  package var definition: JSON {
    var object = settings
    object["server"] = .string(server)
    if let authorities { object["ca"] = .string("sha256:\(SHA256.digest(Array(authorities.utf8)).hexadecimal)") }
    for field in credentials.keys { object[field] = .string(changedCredentials.contains(field) ? "*** (new)" : "***") }
    return .object(object)
  }

  /// Its entry in `config.export`.
  var exported: JSONObject {
    var entry = JSONObject(members: [("name", .string(name)), ("server", .string(server))] + settings.members)
    if !signingSecrets.isEmpty { entry["signing_secret"] = true }
    return entry
  }

  /// Like `definition`, and marks the credentials that `successor` replaces.
  package func definition(replacedBy successor: StoredWebhook) -> JSONObject {
    var object = definition.objectValue ?? [:]
    for (field, value) in credentials.members where successor.credentials[field] != value {
      object[field] = "*** (old)"
    }
    return object
  }
}
