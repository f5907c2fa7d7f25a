import ExactText
import Glibc

/// The host name or address, and optional port, from a `Host` header or request target.
///
/// Parsing is stricter than RFC 3986, section 3.2.2, so that two programs cannot read different hosts from one value. A
/// name consists of letters, digits, `-` and `_` between single dots, an IPv6 address needs brackets, and a port is a
/// number from 1 to 65535.
public struct HostAuthority: Hashable, Sendable {
  /// The lowercase name without a trailing dot, or a canonical IPv6 address without brackets.
  private let name: ExactText
  private var port: UInt16?
  /// Whether the host is a loopback name or address: `localhost`, 127.0.0.0/8, `[::1]`.
  let isLoopback: Bool

  /// Parses `host` or `host:port`. Returns `nil` if the text is empty or malformed.
  public init?(_ text: String) {
    let bytes = text.utf8
    // A loose bound: the longest valid text has 260 bytes (a name of 253, a trailing dot, a colon and five digits).
    guard bytes.count <= 262 else { return nil }
    let rest: Substring.UTF8View
    if bytes.first == UInt8(ascii: "[") {
      guard let end = bytes.firstIndex(of: UInt8(ascii: "]")) else { return nil }
      let host = bytes[bytes.index(after: bytes.startIndex)..<end]
      rest = bytes[bytes.index(after: end)...]
      guard let address = Self.ipv6(String(Substring(host))) else { return nil }
      name = ExactText(address)
      isLoopback = address.isExactly("::1")
    } else {
      let end = bytes.firstIndex(of: .colon) ?? bytes.endIndex
      rest = bytes[end...]
      guard let name = Self.name(bytes[..<end]) else { return nil }
      self.name = ExactText(name)
      isLoopback = name.isExactly("localhost") || Self.isIPv4Loopback(name)
    }
    guard let colon = rest.first else { return }
    guard colon == .colon, let number = Self.port(rest.dropFirst()) else { return nil }
    port = number
  }

  /// Whether the host is an IP address.
  var isAddress: Bool {
    var address = in_addr()
    return name.rawValue.utf8.contains(.colon) || inet_pton(AF_INET, name.rawValue, &address) == 1
  }

  var withoutPort: HostAuthority {
    var copy = self
    copy.port = nil
    return copy
  }

  private static func name(_ bytes: Substring.UTF8View) -> String? {
    let name = bytes.last == UInt8(ascii: ".") ? bytes.dropLast() : bytes
    guard (1...253).contains(name.count) else { return nil }
    let labels = name.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
    guard labels.allSatisfy({ (1...63).contains($0.count) && $0.allSatisfy(isNameCharacter) }) else { return nil }
    return String(decoding: name.lazy.map(\.asciiLowercased), as: UTF8.self)
  }

  private static func isNameCharacter(_ byte: UInt8) -> Bool {
    byte.isASCIILetter || byte.isASCIIDigit || byte == UInt8(ascii: "-") || byte == UInt8(ascii: "_")
  }

  private static func port(_ digits: Substring.UTF8View) -> UInt16? {
    guard digits.first != UInt8(ascii: "0"), digits.allSatisfy({ $0.isASCIIDigit }) else { return nil }
    return UInt16(Substring(digits))
  }

  /// Returns the canonical form of an IPv6 address. Rejects zones, and NUL bytes, at which inet_pton(3) would stop.
  private static func ipv6(_ text: String) -> String? {
    var address = in6_addr()
    guard !text.utf8.contains(0), inet_pton(AF_INET6, text, &address) == 1 else { return nil }
    var canonical = [CChar](repeating: 0, count: Int(INET6_ADDRSTRLEN))
    guard inet_ntop(AF_INET6, &address, &canonical, socklen_t(canonical.count)) != nil else { return nil }
    return String(decoding: canonical.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
  }

  /// Checks for 127.0.0.0/8. inet_pton(3) accepts only four decimal numbers without leading zeros.
  private static func isIPv4Loopback(_ name: String) -> Bool {
    var address = in_addr()
    return inet_pton(AF_INET, name, &address) == 1 && UInt32(bigEndian: address.s_addr) >> 24 == 127
  }
}
