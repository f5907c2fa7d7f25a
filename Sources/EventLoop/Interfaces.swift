import CLibUV
import Glibc

extension SocketAddress {
  /// Whether this is a wildcard address (0.0.0.0 or ::).
  public var isUnspecified: Bool { host == "0.0.0.0" || host == "::" }

  package var isIPv6: Bool { family == AF_INET6 }

  /// Whether this machine has routable addresses, and all are IPv6.
  package static var isMachineIPv6Only: Bool {
    let own = ofInterfaces.filter { !$0.isLinkLocal }
    return !own.isEmpty && own.allSatisfy(\.isIPv6)
  }

  /// Returns the address to advertise for a socket bound to this one.
  ///
  /// A specific address stays unchanged. A wildcard becomes the first interface address that is neither loopback nor
  /// link-local (netdevice(7)), or loopback if there is none. For `::` an IPv6 address is preferred, but an IPv4
  /// address will do, because such a socket also accepts IPv4 (ipv6(7), `IPV6_V6ONLY`).
  public func reachable(on loop: EventLoop) -> SocketAddress { advertised }

  /// The result of `reachable(on:)`, for callers without a loop.
  package var advertised: SocketAddress {
    guard isUnspecified else { return self }
    let own = Self.ofInterfaces.filter { !$0.isLinkLocal }
    let found = own.first { $0.family == family } ?? own.first { $0.family == AF_INET }
    let loopback = family == AF_INET ? "127.0.0.1" : "::1"
    return (try? SocketAddress(host: found?.host ?? loopback, port: port)) ?? self
  }

  /// Addresses of the interfaces that are up, the loopback left out.
  package static var ofInterfaces: [SocketAddress] {
    var list: UnsafeMutablePointer<uv_interface_address_t>?
    var count: Int32 = 0
    guard uv_interface_addresses(&list, &count) == 0, let list else { return [] }
    defer { uv_free_interface_addresses(list, count) }
    return UnsafeBufferPointer(start: list, count: Int(count)).filter { $0.is_internal == 0 }.compactMap { interface in
      var address = interface.address
      return withUnsafePointer(to: &address) {
        $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { SocketAddress($0) }
      }
    }
  }
}
