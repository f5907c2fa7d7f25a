import JSONRPC

/// The form of a webhook's request bodies.
package enum WebhookFormat: String, Sendable, CaseIterable {
  case standard, slack

  /// Returns the body for a job event or an alert.
  func body(of data: JSON) -> [UInt8] {
    let body: JSON =
      switch self {
      case .standard: ["type": data["event"] ?? .null, "timestamp": data["at"] ?? .null, "data": data]
      case .slack:
        [
          "text": .string(Self.escaped(Self.summary(of: data))), "mrkdwn": false, "parse": "none",
          "unfurl_links": false, "unfurl_media": false,
        ]
      }
    return Array(body.text.utf8)
  }

  private static func summary(of data: JSON) -> String {
    func field(_ key: String) -> String { data[key]?.stringValue ?? "" }
    let ending = field("status") == "timeout" ? "timed out" : field("status")
    let headline =
      switch Alert.Kind(rawValue: field("event")) {
      case .scheduleMissed: "Schedule \(field("schedule")) missed its run at \(field("scheduled_at"))"
      case .scheduleFailing: "Schedule \(field("schedule")) cannot create jobs"
      case .nodeFailed: "Node \(field("node")) failed (reported by \(field("reported_by")))"
      case nil: "Job \(field("job")) \(ending) (runner \(field("runner")), node \(field("node")))"
      }
    return field("reason").isEmpty ? headline : "\(headline): \(field("reason"))"
  }

  /// Escapes Slack's links and mentions. A zero-width space breaks up `@name` and `[label](url)`, which compatible
  /// services interpret.
  private static func escaped(_ text: String) -> String {
    var result = ""
    var previous: Unicode.Scalar = " "
    for scalar in text.unicodeScalars {
      if previous == "@" && scalar.properties.isAlphabetic || previous == "]" && scalar == "(" { result += "\u{200B}" }
      switch scalar {
      case "&": result += "&amp;"
      case "<": result += "&lt;"
      case ">": result += "&gt;"
      default: result.unicodeScalars.append(scalar)
      }
      previous = scalar
    }
    return result
  }
}
