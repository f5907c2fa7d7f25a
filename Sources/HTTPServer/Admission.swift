/// Decides from a request's head (its request line and headers), before the body arrives, whether it is served.
struct Admission: Sendable {
  private let hosts: HostPolicy
  /// Caches the last accepted `Host` value, since a client usually repeats it.
  private var knownHost: (bytes: ArraySlice<UInt8>, isLoopback: Bool)?
  /// Whether the last checked request has a loopback name in `Host` and, if its target is a URL, in that too.
  private(set) var isForLoopback = false

  init(hosts: HostPolicy) {
    self.hosts = hosts
  }

  /// Returns the reason to reject the request, or `nil` to serve it.
  mutating func refusal(of head: RequestHead) -> Refusal? {
    do throws(Refusal) {
      isForLoopback = false
      if let range = head.host { isForLoopback = try checkHost(head.headers.block[range]) }
      if let authority = try HostPolicy.authority(inTarget: head.target, method: head.method) {
        isForLoopback = try hosts.check(authority) && isForLoopback
      }
    } catch {
      guard Self.isProbeByAddress(head) else { return error }
    }
    if case .other = head.method { return .methodNotAllowed }
    if head.expectation == .unknown { return Refusal(417, "the only supported expectation is 100-continue") }
    return nil
  }

  /// Whether this is a health check addressed to an IP address. Orchestrators probe addresses that nobody can list in
  /// advance, and DNS rebinding needs a name.
  private static func isProbeByAddress(_ head: RequestHead) -> Bool {
    let path = head.target.utf8.prefix { $0 != .questionMark }
    guard head.method == .get || head.method == .head, let range = head.host,
      path.elementsEqual("/health".utf8) || path.elementsEqual("/ready".utf8)
    else { return false }
    return HostAuthority(String(decoding: head.headers.block[range], as: UTF8.self))?.isAddress ?? false
  }

  /// Checks that the host is served, and returns whether it is a loopback name.
  private mutating func checkHost(_ host: ArraySlice<UInt8>) throws(Refusal) -> Bool {
    if let knownHost, host == knownHost.bytes { return knownHost.isLoopback }
    let isLoopback = try hosts.check(String(decoding: host, as: UTF8.self))
    knownHost = (Array(host)[...], isLoopback)
    return isLoopback
  }
}
