import JSONRPC

/// The form of a webhook's request bodies.
package enum WebhookFormat: String, Sendable, CaseIterable {
  case standard, slack

  /// Returns the body for a job event or an alert.
  func body(of data: JSON) -> [UInt8] {
    let wording = MessageWording(data)
    if self == .slack { return Self.slackBody(text: wording.text, link: wording.link) }
    let body: JSON = ["type": data["event"] ?? .null, "timestamp": data["at"] ?? .null, "data": data]
    return Array(body.text.utf8)
  }

  /// - Parameter link: gets an attachment, because Slack is told not to turn any of the text into links.
  static func slackBody(text: String, link: String? = nil) -> [UInt8] {
    var body: JSONObject = [
      "text": .string(ChatText.fitted(text, link: link)), "mrkdwn": false, "parse": "none", "unfurl_links": false,
      "unfurl_media": false,
    ]
    if let link {
      let attachment: JSON = ["title": "Open the dashboard", "title_link": .string(link), "fallback": .string(link)]
      body["attachments"] = .array([attachment])
    }
    return Array(JSON.object(body).text.utf8)
  }
}
