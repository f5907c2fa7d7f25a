import ExactText
import Glibc
import TLS

/// The validated addresses of a webhook that sends mail.
struct MailEnvelope: Sendable {
  let sender: String
  let recipients: [String]

  /// Returns an RFC 5322 message. The subject and text are encoded, so they cannot add a header or end the message.
  func message(_ notice: Notice, id: String) -> [UInt8] {
    let digest = SHA256.digest(Array("\(id) \(recipients)".utf8)).hexadecimal.prefix(32)
    let domain = sender.drop { $0 != "@" }
    let lines = [
      "From: \(sender)", "To: \(recipients.joined(separator: ",\r\n "))", "Subject: \(Self.header(notice.subject))",
      "Date: \(Self.date())", "Message-ID: <\(digest)\(domain)>", "Auto-Submitted: auto-generated", "MIME-Version: 1.0",
      "Content-Type: text/plain; charset=utf-8", "Content-Transfer-Encoding: base64", "",
      Self.body(notice.text), "",
    ]
    return Array(lines.joined(separator: "\r\n").utf8)
  }

  private static func date() -> String {
    var (now, parts) = (time(nil), tm())
    gmtime_r(&now, &parts)
    var buffer = [CChar](repeating: 0, count: 64)
    _ = strftime(&buffer, buffer.count, "%a, %d %b %Y %H:%M:%S +0000", &parts)
    return Webhooks.text(buffer)
  }

  /// Uses the encoded words of RFC 2047, unless the text is plain.
  private static func header(_ text: String) -> String {
    let isPlain = text.utf8.allSatisfy { $0 >= 0x20 && $0 < 0x7F && $0 != UInt8(ascii: "?") }
    if isPlain, text.utf8.count <= 900 { return text }
    var words: [[UInt8]] = [[]]
    for scalar in text.unicodeScalars {
      if words[words.count - 1].count > 35 { words.append([]) }
      words[words.count - 1] += Array((scalar.value < 0x20 ? " " : String(scalar)).utf8)
    }
    return words.map { "=?utf-8?B?\(Base64.encode($0))?=" }.joined(separator: "\r\n ")
  }

  /// RFC 2045, section 6.8: the text has CRLF line endings, and 57 bytes fill a line of 76 characters.
  private static func body(_ text: String) -> String {
    let bytes: [UInt8] = "\(text)\n".utf8.flatMap { $0 == 0x0A ? [0x0D, 0x0A] : [$0] }
    return stride(from: 0, to: bytes.count, by: 57).map { Base64.encode(bytes[$0...].prefix(57)) }
      .joined(separator: "\r\n")
  }
}
