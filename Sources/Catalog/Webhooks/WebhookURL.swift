/// The URL of a stored webhook. Only `server` may be shown.
struct WebhookURL {
  struct Invalid: Error { let expected: String }

  /// The scheme, host and port.
  let server: String
  var isMail: Bool { server.hasPrefix("smtp") }

  private static let maximumBytes = 2048

  init(_ text: String) throws(Invalid) {
    guard let scheme = ["https://", "http://", "smtp://", "smtps://"].first(where: { text.utf8.starts(with: $0.utf8) })
    else {
      throw Invalid(expected: "a URL that begins with https://, http://, smtp:// or smtps://")
    }
    guard text.utf8.count <= Self.maximumBytes, text.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7F }) else {
      throw Invalid(expected: "a URL of at most \(Self.maximumBytes) ASCII characters without spaces")
    }
    let rest = text.dropFirst(scheme.count)
    let authority = rest.prefix { !"/?#".contains($0) }
    let parts = authority.split(separator: "@", omittingEmptySubsequences: false)
    // After an unescaped "/" in a password, its beginning would be shown as the port.
    let isAmbiguous = scheme.hasPrefix("smtp") && rest.dropFirst(authority.count).contains("@")
    guard parts.count <= 2, !isAmbiguous, let host = parts.last, Self.isHostAndPort(host) else {
      throw Invalid(
        expected: "\(scheme)[USER:PASSWORD@]HOST[:PORT], with the user and password percent-encoded (%40 for @)")
    }
    server = "\(scheme)\(host)"
  }

  private static func isHostAndPort(_ text: Substring) -> Bool {
    var host = text
    if let colon = text.lastIndex(of: ":"), text.last != "]" {
      guard let port = UInt16(text[colon...].dropFirst()), port > 0 else { return false }
      host = text[..<colon]
    }
    if host.first == "[" { return host.count > 2 && host.last == "]" }
    return !host.isEmpty && host.allSatisfy { $0.isLetter || $0.isNumber || "-._".contains($0) }
  }
}
