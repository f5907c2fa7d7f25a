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
      "Content-Type: text/plain; charset=utf-8", "Content-Transfer-Encoding: quoted-printable", "",
      Self.quotedPrintable(notice.text), "",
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

  private static func quotedPrintable(_ text: String) -> String {
    var lines: [String] = []
    for bytes in Array(text.utf8).split(separator: 0x0A, omittingEmptySubsequences: false) {
      var line = ""
      for (index, byte) in bytes.enumerated() {
        if line.utf8.count > 72 {
          lines.append(line + "=")
          line = ""
        }
        let isVisible = (0x21..<0x7F).contains(byte) && byte != UInt8(ascii: "=")
        let isInnerSpace = byte == 0x20 && index + 1 < bytes.count
        line += isVisible || isInnerSpace ? String(Unicode.Scalar(byte)) : "=\([byte].hexadecimal.uppercased())"
      }
      lines.append(line)
    }
    return lines.joined(separator: "\r\n")
  }
}
