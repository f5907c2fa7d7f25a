import JSONRPC

/// The text of a chat message or mail.
struct Notice {
  let subject: String
  let text: String
  private(set) var link: String?

  /// How many messages a summary quotes.
  static let maximumLines = 10

  init(_ line: String) { (subject, text) = (line, line) }

  init(about data: JSON) {
    let wording = MessageWording(data)
    (subject, text) = (wording.headline, wording.text)
  }

  /// Summarizes `count` messages, of which it quotes `examples`.
  init(summary headline: String, examples: [JSON], count: Int, remarks: [String] = [], link: String?) {
    var lines = [headline] + examples.map { "- \(MessageWording($0).line)" }
    if count > examples.count { lines.append("and \(count - examples.count) more") }
    lines += remarks.prefix(Self.maximumLines)
    if let link { lines.append(link) }
    (subject, text) = (headline, lines.joined(separator: "\n"))
    self.link = link
  }
}
