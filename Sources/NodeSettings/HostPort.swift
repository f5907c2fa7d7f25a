import EventLoop
import Glibc

/// An address as the configuration writes it: `127.0.0.1:8082`, `[::1]:8082`, `node-2.example:7946`.
package struct HostPort: Hashable, Sendable, CustomStringConvertible {
  /// A name or a numeric address, IPv6 without its brackets.
  package let host: String
  /// The port number; in a listen address, 0 means any free port.
  package let port: UInt16

  package init(host: String, port: UInt16) { (self.host, self.port) = (host, port) }

  /// The default API address, where the command line also looks for the local node.
  package static let defaultAPI = HostPort(host: "127.0.0.1", port: 8082)
}

extension HostPort {
  /// Parses `HOST:PORT`; `nil` when the host or the port is missing or malformed.
  init?(_ text: String) {
    guard let colon = text.lastIndex(of: ":") else { return nil }
    let digits = text[text.index(after: colon)...]
    guard !digits.isEmpty, digits.utf8.allSatisfy({ (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }),
      let port = UInt16(digits)
    else {
      return nil
    }
    var host = text[..<colon]
    if host.hasPrefix("["), host.hasSuffix("]") {
      host = host.dropFirst().dropLast()
      guard Self.isIPv6(String(host)) else { return nil }
    } else {
      guard !host.isEmpty, host.utf8.allSatisfy(isPortableNameByte) else { return nil }
    }
    self.init(host: String(host), port: port)
  }

  package var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }

  /// Whether only this machine can reach it.
  package var isLoopback: Bool {
    if host == "localhost" || host == "::1" { return true }
    return host.hasPrefix("127.") && Self.isIPv4(host)
  }

  /// The numeric socket address, obtained without a DNS lookup.
  /// - Throws: for a name other than `localhost`.
  package var socketAddress: SocketAddress {
    get throws(UVError) { try SocketAddress(host: host == "localhost" ? "127.0.0.1" : host, port: port) }
  }

  /// Whether a node can listen on it without asking a name server.
  var isNumericOrLocalhost: Bool { host == "localhost" || Self.isIPv4(host) || Self.isIPv6(host) }

  private static func isIPv4(_ host: String) -> Bool {
    var address = in_addr()
    return inet_pton(AF_INET, host, &address) == 1
  }

  private static func isIPv6(_ host: String) -> Bool {
    var address = in6_addr()
    return inet_pton(AF_INET6, host, &address) == 1
  }
}

/// Whether a byte is an ASCII letter or digit, `.`, `-` or `_`: POSIX's portable filename character set.
package func isPortableNameByte(_ byte: UInt8) -> Bool {
  let character = Character(UnicodeScalar(byte))
  return character.isASCII && (character.isLetter || character.isNumber || ".-_".contains(character))
}
