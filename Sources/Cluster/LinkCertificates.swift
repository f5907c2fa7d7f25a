import TLS

/// A node's certificate and trusted authorities, for peer links that use mutual TLS.
///
/// Immutable; reloading the files creates a new instance.
public final class LinkCertificates: Sendable {
  let listener: TLSContext
  let dialler: TLSContext
  let authorities: TrustedAuthorities

  /// Builds the TLS contexts for accepting and dialling links.
  /// - Parameters:
  ///   - identity: this node's certificate and key. Peers check that the certificate names the node.
  ///   - authorities: the cluster's certificate authorities.
  /// - Throws: `InvalidPEM` if TLS cannot use the certificate.
  public init(_ identity: TLSIdentity, authorities: TrustedAuthorities) throws(InvalidPEM) {
    self.authorities = authorities
    listener = try .server(identity, peers: authorities, protocols: LinkSecurity.protocols)
    dialler = try .client(identity, peers: authorities, protocols: LinkSecurity.protocols)
  }
}

/// The credential with which a peer authenticated.
enum LinkCredential: Sendable {
  /// A cluster key, given by its pre-shared key identity.
  case key([UInt8])
  /// `keys` identifies the cluster keys that both ends have; it is `nil` until the peer's `KeyProof` arrives.
  case certificate(PeerCertificate, keys: [[UInt8]]?)

  /// Returns an error message if the certificate has expired at `date` (seconds since 1970). Keys never expire.
  func expiry(at date: Int64) -> String? {
    guard case .certificate(let certificate, _) = self else { return nil }
    return certificate.expiry(at: date).map { TLSError.untrusted($0).description }
  }
}
