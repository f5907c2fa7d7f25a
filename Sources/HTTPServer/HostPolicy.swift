import ExactText

/// The host names that a client may use to reach this server.
///
/// A browser sends the name of the page's own site even if that name now resolves to 127.0.0.1 (DNS rebinding), so by
/// default a loopback listener serves only loopback names.
struct HostPolicy: Sendable {
  /// The names served besides loopback names; `nil` for all. A name without a port matches any port.
  private let names: Set<HostAuthority>?

  /// - Parameter allowed: as `HTTPServerConfiguration.allowedHosts`.
  init(allowed: [String], isLoopbackListener: Bool) {
    let servesAll = allowed.contains("*") || (allowed.isEmpty && !isLoopbackListener)
    names = servesAll ? nil : Set(allowed.compactMap(HostAuthority.init))
  }

  /// Checks the host that a request is addressed to.
  /// - Parameter authority: empty when it names no host at all (RFC 9112 §3.2).
  /// - Returns: whether it is a loopback name.
  /// - Throws: `Refusal`: 403 for a name that is not served, 400 for a malformed one.
  func check(_ authority: String) throws(Refusal) -> Bool {
    let host = HostAuthority(authority)
    if host == nil, !authority.isEmpty { throw Refusal(400, "the host name is malformed") }
    // Loopback names are always safe, because a remote site cannot have one.
    if let host, host.isLoopback { return true }
    guard let names else { return false }
    guard let host, names.contains(host) || names.contains(host.withoutPort) else { throw .hostNotServed }
    return false
  }

  /// The authority in an absolute-form target (`http://name:port/path`), which overrides `Host` (RFC 9112 §3.2.2);
  /// nil for an origin-form target and for `*`.
  /// - Throws: `Refusal` (400) for a target that is none of the three.
  static func authority(inTarget target: String, method: HTTPMethod) throws(Refusal) -> String? {
    if target.utf8.first == .slash { return nil }
    if target.isExactly("*"), method == .options { return nil }
    for scheme in ["http://", "https://"]
    where target.utf8.prefix(scheme.utf8.count).lazy.map(\.asciiLowercased).elementsEqual(scheme.utf8) {
      let rest = target.utf8.dropFirst(scheme.utf8.count)
      let authority = String(decoding: rest.prefix { $0 != .slash && $0 != .questionMark }, as: UTF8.self)
      guard !authority.isEmpty else { break }
      return authority
    }
    throw Refusal(400, "the request target is neither a path nor an http URL")
  }
}
