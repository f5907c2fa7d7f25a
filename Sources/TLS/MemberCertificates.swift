import COpenSSL
import EventLoop

// Certificates that a cluster member issues to itself.

extension CertificateAuthority {
  private static let memberSeconds = 365 * 86_400
  private static let backdatingSeconds = 30 * 86_400
  /// How long before its expiry a member's certificate is renewed.
  private static let renewalSeconds: Int64 = 120 * 86_400
  /// Apple's systems reject a server certificate with a longer validity period.
  private static let longestSeconds: Int64 = 825 * 86_400

  /// The DNS name that only members' certificates have. By it, a joining node recognises a member at any address. With
  /// two labels, it matches no wildcard.
  static let memberHost = "hero-supervisor-member.invalid"

  static func isMemberHost(_ name: String) -> Bool { canonicalHost(name) == memberHost }

  /// The SHA-256 of the authority's certificate.
  package var fingerprint: [UInt8] { certificate.fingerprint }

  /// Issues a certificate for a member's name and `hosts`, followed by the authority's own for clients that pin it.
  ///
  /// It is backdated by up to 30 days, so that peers accept it even if this machine's clock is ahead.
  /// - Parameter previous: the certificate to renew. Its key and hosts are kept, so a renewal replaces only one file.
  package func issue(
    member name: String, hosts: [String], renewing previous: TLSIdentity? = nil
  ) throws(Refusal) -> (chain: [UInt8], key: [UInt8]) {
    let hosts = Set(hosts.map(canonicalHost)).union(previous?.hosts ?? []).subtracting([Self.memberHost]).sorted()
    let addresses = hosts.filter { (try? SocketAddress(host: $0, port: 0)) != nil }
    let names = [name] + hosts.filter { !addresses.contains($0) && $0 != name.lowercased() } + [Self.memberHost]
    let issued = try issue(
      name, for: .node(names: names, addresses: addresses), seconds: Self.memberSeconds, key: previous?.key,
      backdating: Self.backdatingSeconds)
    return (issued.certificate + certificatePEM, issued.key)
  }

  /// Returns when to renew a member's certificate, in seconds since 1970; `nil` if a new one would be no better.
  package func renewalTime(of identity: TLSIdentity, hosts: [String]) -> Int64? {
    guard identity.hosts.isSuperset(of: hosts.map(canonicalHost) + [Self.memberHost]),
      identity.notAfter - identity.notBefore <= Self.longestSeconds,
      identity.chain.contains(where: { $0.fingerprint == fingerprint })
    else { return 0 }
    return identity.notAfter < notAfter ? identity.notAfter - Self.renewalSeconds : nil
  }

  /// Whether a member can have this name: a host name that also fits a certificate's common name.
  package static func isMemberName(_ name: String) -> Bool {
    name.utf8.count <= 64 && !name.hasPrefix("*") && isHostName(name) && !isMemberHost(name)
  }

  /// Whether a certificate can name this host.
  package static func canName(_ host: String) -> Bool {
    isHostName(canonicalHost(host)) || (try? SocketAddress(host: host, port: 0)) != nil
  }
}

private func canonicalHost(_ host: String) -> String {
  (try? SocketAddress(host: host, port: 0))?.host ?? host.dropLast(host.hasSuffix(".") ? 1 : 0).lowercased()
}

extension Certificate {
  /// Whether a member has issued it to itself. It says nothing about the authority.
  var isOfMember: Bool {
    let flags = UInt32(X509_CHECK_FLAG_NEVER_CHECK_SUBJECT | X509_CHECK_FLAG_NO_WILDCARDS)
    return X509_check_host(raw, CertificateAuthority.memberHost, 0, flags, nil) == 1
  }
}

extension TLSIdentity {
  /// The DNS names and IP addresses among the subject alternative names.
  fileprivate var hosts: Set<String> {
    let index = X509_get_ext_by_NID(certificate.raw, NID_subject_alt_name, -1)
    guard index >= 0, let entry = X509_get_ext(certificate.raw, index) else { return [] }
    let text = String(decoding: bytesWritten { X509V3_EXT_print($0, entry, 0, 0) }, as: UTF8.self)
    return Set(
      text.split(separator: ", ").compactMap { name in
        ["DNS:", "IP Address:"].first { name.hasPrefix($0) }.map { canonicalHost(String(name.dropFirst($0.count))) }
      })
  }
}
