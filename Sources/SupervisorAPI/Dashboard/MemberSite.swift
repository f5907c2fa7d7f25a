import Supervisor

/// The API address of a cluster member, in the form that browsers use.
public struct MemberSite: Hashable, Sendable {
  /// `name:port`
  let host: String
  /// Whether the API uses TLS.
  let isSecure: Bool

  /// Parses a member's API address.
  /// - Parameter address: the advertised address, `host:port` or `https://host:port`.
  /// - Returns: `nil` if a Content Security Policy (section 2.3.1) cannot express the address, as with IPv6.
  init?(_ address: String) {
    let secure = "https://"
    isSecure = address.utf8.starts(with: secure.utf8)
    host = isSecure ? String(Substring(address.utf8.dropFirst(secure.utf8.count))) : address
    let parts = host.utf8.split(separator: UInt8(ascii: ":"), omittingEmptySubsequences: false)
    // A host name consists of ASCII letters, digits, "-" and ".". In ASCII, 97 is "a", 48 "0", 45 "-" and 46 ".".
    let isName = parts[0].allSatisfy { ($0 | 0x20) &- 97 < 26 || $0 &- 48 < 10 || $0 == 45 || $0 == 46 }
    guard parts.count == 2, !parts[0].isEmpty, isName, UInt16(Substring(parts[1])) != nil else { return nil }
  }

  /// The `connect-src` entry that lets a page open a WebSocket to this member.
  var webSocketSource: String { "\(isSecure ? "wss" : "ws")://\(host)" }

  /// Returns the sites of all known members, whatever their state. A dashboard that was loaded from one of them may
  /// fail over to any other.
  /// - Precondition: runs on the node's event loop.
  public static func all(in registry: RunnerRegistry) -> [MemberSite] {
    registry.membership.apiAddresses.compactMap(MemberSite.init)
  }
}
