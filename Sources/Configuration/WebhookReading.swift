import Supervisor

/// A configured webhook, with its secret reference still unresolved.
struct WebhookReading {
  let name: String
  let url: String
  let secret: SecretReference
  let filter: EventFilter
  let allowsPrivate: Bool
  let authorities: String?
  let path: SettingPath

  private static let ends = [JobEvent.Kind.completed, .failed, .timeout]

  init?(_ entry: SettingReader) {
    var entry = entry
    defer { entry.finish() }
    let name = entry.required("name", .label(1...64))
    let url = entry.required("url", .webAddress)
    let secret = entry.required("secret", .secret)
    let events = entry.value(
      "events", .list(of: .word(Self.ends) { "job.\($0.rawValue)" }, atLeast: 1, what: "ends of jobs"),
      default: Self.ends)
    let runner: RunnerName? = entry.optional("runner", .name)
    var filter = EventFilter()
    filter.kinds = Set(events)
    filter.runners = runner.map { [$0] }
    filter.callerID = entry.optional("caller_id", .string())
    allowsPrivate = entry.value("allow_private", .bool, default: false)
    authorities = entry.optional("ca_file", .path)
    path = entry.path
    guard let name, let url, let secret else { return nil }
    (self.name, self.url, self.secret, self.filter) = (name, url, secret, filter)
  }
}

extension SettingKind<String> {
  /// The HTTP or HTTPS URL of a server to call.
  static let webAddress = simple(
    "an address such as \"https://example.com/hook\"", show: { .string($0) },
    parse: { node in
      node.asString.flatMap { text in
        let isWeb = ["http://", "https://"].contains { text.hasPrefix($0) && text.utf8.count > $0.utf8.count }
        return isWeb && text.utf8.allSatisfy { $0 > 0x20 && $0 < 0x7F } ? text : nil
      }
    })
}
