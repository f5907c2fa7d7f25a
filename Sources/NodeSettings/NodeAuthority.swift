import EventLoop
import TLS

// A node with `cluster.tls.ca_key` issues its own certificate.

extension ClusterTLSFiles {
  /// Reads the CA with its key, and this node's certificate. Blocking.
  /// - Precondition: `caKey` is set.
  package func loadAuthority() throws(TLSFileFailure) -> (authority: CertificateAuthority, identity: TLSIdentity) {
    var files = TLSFileReader(section: "cluster.tls")
    let identity = files.identity(
      files.read(certificate, "certificate", as: .certificate), files.read(privateKey, "private_key", as: .key))
    guard let identity, let authority = readAuthority(&files) else { throw files.failure! }
    return (authority, identity)
  }

  /// Returns `nil` without `caKey`, or after recording a problem.
  func readAuthority(_ files: inout TLSFileReader) -> CertificateAuthority? {
    guard let caKey, let pem = files.read(ca, "ca", as: .certificate), let key = files.read(caKey, "ca_key", as: .key)
    else { return nil }
    return files.recordingErrors { () throws(InvalidPEM) in try CertificateAuthority(certificate: pem, key: key) }
  }
}

extension ClusterConfiguration {
  /// Advertises the address from which a member was reached, unless the operator has chosen one. If it is the default
  /// anyway, nothing is fixed, so that the node follows a change of its address.
  package mutating func useSource(_ source: SocketAddress) {
    guard advertise == nil, let listener = try? listen.socketAddress, listener.isUnspecified, listen.port != 0,
      !source.isLoopback, !source.isLinkLocal, source.host != listener.advertised.host,
      listen.host.contains(":") || !source.host.contains(":")
    else { return }
    advertise = HostPort(host: source.host, port: listen.port)
  }
}

extension NodeConfiguration {
  /// The host at which other machines reach the API. For a wildcard listener it is the host that peers use.
  package var apiHost: String {
    guard let listener = try? api.listen.socketAddress, listener.isUnspecified else { return api.listen.host }
    if let advertised = cluster.advertise { return advertised.host }
    if let peers = try? cluster.listen.socketAddress, !peers.isUnspecified { return peers.host }
    return listener.advertised.host
  }

  /// The hosts that this node's certificate must name.
  package var certifiedHosts: [String] {
    let allowed = api.server.allowedHosts.compactMap { (HostPort($0) ?? HostPort("\($0):0"))?.host }
    return [apiHost] + (cluster.advertise.map { [$0.host] } ?? []) + allowed
  }

  /// The API's address for other machines, if it listens on `port`.
  package func apiAddress(port: UInt16) -> HostPort { HostPort(host: apiHost, port: port) }
}
