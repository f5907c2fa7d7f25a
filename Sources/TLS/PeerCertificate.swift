import COpenSSL
import Glibc

/// The certificate and intermediates that the peer of a connection presented.
public final class PeerCertificate: Sendable {
  private let leaf: Certificate
  private let chain: Owned

  /// Returns `nil` if the peer presented no certificate.
  init?(of ssl: OpaquePointer) {
    guard let raw = SSL_get1_peer_certificate(ssl) else { return nil }
    leaf = Certificate(owning: raw)
    chain = Owned(hero_peer_chain(ssl)) { hero_free_chain($0) }
  }

  /// The subject alternative names, such as `DNS:node-1.example, IP Address:10.0.0.1`; empty if there are none.
  public var names: String { leaf.alternativeNames }

  /// Returns whether a subject alternative name equals this DNS name, ignoring case (RFC 6125). Wildcards and the
  /// subject do not count.
  public func isFor(_ name: String) -> Bool { leaf.isFor(name) }

  /// Returns `.expired` if the certificate has expired by `date`, in seconds since 1970; otherwise `nil`.
  public func expiry(at date: Int64) -> TLSError.Distrust? {
    leaf.notAfter < date ? .expired(names: names, notAfter: leaf.notAfter) : nil
  }

  /// Verifies the certificate again, since it may have expired or been revoked after the handshake.
  /// - Returns: the reason it is not trusted, or `nil` if it is.
  public func distrust(by authorities: TrustedAuthorities) -> TLSError.Distrust? {
    let verdict = authorities.verdict(on: leaf, through: chain)
    return verdict == X509_V_OK ? nil : TLSError.Distrust(verdict, leaf)
  }
}
