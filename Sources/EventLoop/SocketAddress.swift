import CLibUV
import Glibc

/// A numeric IPv4 or IPv6 address with a port, written `127.0.0.1:8082` or `[::1]:8082`.
public struct SocketAddress: Hashable, Sendable, CustomStringConvertible {
  private enum Storage: Hashable, Sendable {
    /// Address and port in network byte order.
    case v4(UInt32, UInt16)
    /// The high and low halves of the address and the port, in network byte order.
    case v6(UInt64, UInt64, UInt16, scope: UInt32)
  }
  private let storage: Storage

  private init(_ storage: Storage) { self.storage = storage }

  /// Creates an address from an IP literal, without a DNS lookup.
  /// - Parameters:
  ///   - host: a numeric address, without brackets.
  ///   - port: 0 lets the system choose.
  /// - Throws: `UVError.invalid` when it is not numeric.
  public init(host: String, port: UInt16) throws(UVError) {
    var v4 = sockaddr_in()
    if uv_ip4_addr(host, Int32(port), &v4) == 0 {
      storage = .v4(v4.sin_addr.s_addr, v4.sin_port)
      return
    }
    var v6 = sockaddr_in6()
    try UVError.check(uv_ip6_addr(host, Int32(port), &v6), "read the address \"\(host)\"")
    storage = Self.storage(v6)
  }

  /// Parses a numeric `HOST:PORT`; an IPv6 host needs brackets.
  /// - Throws: `UVError.invalid` if the text is malformed.
  public init(parsing text: String) throws(UVError) {
    let failure = UVError(code: UVError.invalid, operation: "read the address \"\(text)\"")
    guard let colon = text.lastIndex(of: ":") else { throw failure }
    let digits = text[text.index(after: colon)...]
    // The integer initializer alone would also accept a sign.
    guard digits.utf8.allSatisfy({ (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }), let port = UInt16(digits)
    else { throw failure }
    var host = text[..<colon]
    if host.first == "[" && host.last == "]" {
      host = host.dropFirst().dropLast()
    } else if host.contains(":") {
      throw failure
    }
    do { try self.init(host: String(host), port: port) } catch { throw failure }
  }

  init?(_ address: UnsafePointer<sockaddr>?) {
    guard let address else { return nil }
    let raw = UnsafeRawPointer(address)
    switch Int32(address.pointee.sa_family) {
    case AF_INET:
      let v4 = raw.loadUnaligned(as: sockaddr_in.self)
      storage = .v4(v4.sin_addr.s_addr, v4.sin_port)
    case AF_INET6: storage = Self.storage(raw.loadUnaligned(as: sockaddr_in6.self))
    default: return nil
    }
  }

  /// Gets the address from a getsockname(2)-style function, which fills it in and returns 0 on success.
  init?(_ name: (UnsafeMutablePointer<sockaddr>, UnsafeMutablePointer<Int32>) -> Int32) {
    var memory = sockaddr_storage()
    var size = Int32(MemoryLayout<sockaddr_storage>.size)
    let address = withUnsafeMutableBytes(of: &memory) { bytes -> SocketAddress? in
      let address = bytes.baseAddress!.assumingMemoryBound(to: sockaddr.self)
      return name(address, &size) == 0 ? SocketAddress(address) : nil
    }
    guard let address else { return nil }
    self = address
  }

  private static func storage(_ v6: sockaddr_in6) -> Storage {
    withUnsafeBytes(of: v6.sin6_addr) {
      .v6(
        $0.loadUnaligned(as: UInt64.self), $0.loadUnaligned(fromByteOffset: 8, as: UInt64.self), v6.sin6_port,
        scope: v6.sin6_scope_id)
    }
  }

  /// The port in host byte order.
  public var port: UInt16 {
    switch storage {
    case .v4(_, let port), .v6(_, _, let port, _): UInt16(bigEndian: port)
    }
  }

  /// The address without port and brackets.
  public var host: String {
    withSockaddr { address in
      var text = [CChar](repeating: 0, count: Int(INET6_ADDRSTRLEN) + 1)
      uv_ip_name(address, &text, text.count)
      return String(decoding: text.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
    }
  }

  /// The 4 or 16 bytes of the address, in network byte order.
  public var bytes: [UInt8] {
    switch storage {
    case .v4(let address, _): withUnsafeBytes(of: address) { Array($0) }
    case .v6(let high, let low, _, _):
      withUnsafeBytes(of: high) { Array($0) } + withUnsafeBytes(of: low) { Array($0) }
    }
  }

  /// Whether the address is in 127.0.0.0/8 or is ::1.
  public var isLoopback: Bool {
    switch storage {
    case .v4(let address, _): UInt32(bigEndian: address) >> 24 == 127
    case .v6(let high, let low, _, _): high == 0 && UInt64(bigEndian: low) == 1
    }
  }

  /// Whether the address is in 169.254.0.0/16 or fe80::/10, and so not routable.
  public var isLinkLocal: Bool {
    switch storage {
    case .v4(let address, _): UInt32(bigEndian: address) >> 16 == 0xA9FE
    case .v6(let high, _, _, _): UInt64(bigEndian: high) >> 54 == 0xFE80 >> 6
    }
  }

  /// The IPv4 form of an IPv4-mapped address such as `::ffff:10.0.0.1` (RFC 4291, §2.5.5.2); otherwise `self`.
  public var unmapped: SocketAddress {
    guard case .v6(0, let low, let port, _) = storage, UInt64(bigEndian: low) >> 32 == 0xFFFF else { return self }
    return SocketAddress(.v4(UInt32(truncatingIfNeeded: UInt64(bigEndian: low)).bigEndian, port))
  }

  /// Returns the form that a socket bound to `own` can send to: IPv4 becomes IPv4-mapped if `own` is IPv6.
  public func mapped(for own: SocketAddress) -> SocketAddress {
    guard case .v4(let address, let port) = storage, case .v6 = own.storage else { return self }
    return SocketAddress(.v6(0, (0xFFFF << 32 | UInt64(UInt32(bigEndian: address))).bigEndian, port, scope: 0))
  }

  public var description: String { family == AF_INET ? "\(host):\(port)" : "[\(host)]:\(port)" }

  /// AF_INET or AF_INET6.
  var family: sa_family_t {
    if case .v4 = storage { sa_family_t(AF_INET) } else { sa_family_t(AF_INET6) }
  }

  /// The size of the structure that `withSockaddr` passes.
  var sockaddrSize: socklen_t {
    socklen_t(family == AF_INET ? MemoryLayout<sockaddr_in>.size : MemoryLayout<sockaddr_in6>.size)
  }

  func withSockaddr<Result>(_ body: (UnsafePointer<sockaddr>) -> Result) -> Result {
    var memory = sockaddr_storage()
    return withUnsafeMutableBytes(of: &memory) { bytes in
      switch storage {
      case .v4(let address, let port):
        var v4 = sockaddr_in()
        v4.sin_family = sa_family_t(AF_INET)
        v4.sin_addr.s_addr = address
        v4.sin_port = port
        bytes.storeBytes(of: v4, as: sockaddr_in.self)
      case .v6(let high, let low, let port, let scope):
        var v6 = sockaddr_in6()
        v6.sin6_family = sa_family_t(AF_INET6)
        withUnsafeMutableBytes(of: &v6.sin6_addr) {
          $0.storeBytes(of: high, as: UInt64.self)
          $0.storeBytes(of: low, toByteOffset: 8, as: UInt64.self)
        }
        v6.sin6_port = port
        v6.sin6_scope_id = scope
        bytes.storeBytes(of: v6, as: sockaddr_in6.self)
      }
      return body(bytes.baseAddress!.assumingMemoryBound(to: sockaddr.self))
    }
  }

  /// Resolves a host name with getaddrinfo(3) on a dedicated thread (`NameLookups`). A numeric address needs no lookup,
  /// and concurrent callers for the same name share one.
  /// - Throws: libuv's `UV_EAI_…`, usually `EAI_NONAME` (no such host) or `EAI_AGAIN` (the name server does not
  ///   respond); `UVError.cancelled` as soon as the task is cancelled.
  public static func resolve(host: String, port: UInt16, on loop: EventLoop) async throws(UVError) -> [SocketAddress] {
    if let numeric = try? SocketAddress(host: host, port: port) { return [numeric] }
    var addresses = try await loop.lookups.addresses(of: host).map { $0.with(port: port) }
    // A hosts file may list only one loopback address, but localhost means both (RFC 6761, section 6.3).
    if host.lowercased() == "localhost" {
      let loopbacks = ["127.0.0.1", "::1"].compactMap { try? SocketAddress(host: $0, port: port) }
      for loopback in loopbacks where !addresses.contains(loopback) { addresses.append(loopback) }
    }
    return addresses
  }

  private func with(port: UInt16) -> SocketAddress {
    switch storage {
    case .v4(let address, _): SocketAddress(.v4(address, port.bigEndian))
    case .v6(let high, let low, _, let scope): SocketAddress(.v6(high, low, port.bigEndian, scope: scope))
    }
  }
}
