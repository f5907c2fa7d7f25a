import EventLoop

/// The proxies that are trusted to report a request's client address.
struct TrustedProxies: Sendable {
  /// Longer than any real proxy chain; it bounds the work that a malicious header can cause.
  private static let maximumHops = 32

  private let ranges: [AddressRange]

  init(_ ranges: [AddressRange]) { self.ranges = ranges }

  func contains(_ address: SocketAddress) -> Bool { ranges.contains { $0.contains(address) } }

  /// Returns the client of a request that a trusted proxy forwarded. Each proxy appends its peer's address to
  /// `X-Forwarded-For`, so the client is the rightmost untrusted entry; earlier entries may be forged.
  /// - Parameter proxy: the directly connected peer.
  /// - Returns: the client's address, with port 0 if none is given. If the entries end, are malformed or are too many
  ///   before an untrusted one is found, the address of the last trusted proxy that was reached.
  func client(of headers: HTTPHeaders, from proxy: SocketAddress) -> SocketAddress {
    var last = proxy
    var hops = 0
    for value in headers.values("x-forwarded-for").reversed() {
      for element in value.utf8.split(separator: UInt8(ascii: ","), omittingEmptySubsequences: false).reversed() {
        hops += 1
        guard hops <= Self.maximumHops, let address = Self.address(String(Substring(element))) else { return last }
        last = address
        if !contains(address) { return address }
      }
    }
    return last
  }

  /// An address, with or without a port, as proxies write it.
  private static func address(_ text: String) -> SocketAddress? {
    var bytes = text.utf8[...]
    while let first = bytes.first, first.isBlank { bytes = bytes.dropFirst() }
    while let last = bytes.last, last.isBlank { bytes = bytes.dropLast() }
    // A loose bound: the longest valid text is an IPv4-mapped IPv6 address in brackets with a port.
    guard bytes.count <= 64 else { return nil }
    if bytes.first == UInt8(ascii: "["), bytes.last == UInt8(ascii: "]") { bytes = bytes.dropFirst().dropLast() }
    let word = String(Substring(bytes))
    return (try? SocketAddress(host: word, port: 0)) ?? (try? SocketAddress(parsing: word))
  }
}
