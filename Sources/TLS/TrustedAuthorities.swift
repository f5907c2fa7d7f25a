import COpenSSL
import Glibc

/// A trust store: certificate authorities and their revocation lists.
public final class TrustedAuthorities: Sendable {
  let authorities: [Certificate]
  let revocations: RevocationLists?

  /// Loads a trust store from PEM data.
  /// - Parameters:
  ///   - pem: one or more CA certificates.
  ///   - revocations: their revocation lists. If given, each certificate is checked against its issuer's list, and
  ///     rejected if the issuer has none.
  public convenience init(pem: [UInt8], revocations: [UInt8]? = nil) throws(InvalidPEM) {
    let authorities = try Certificate.all(in: pem, .authorities)
    var lists: RevocationLists?
    if let revocations { lists = try RevocationLists(pem: revocations) }
    self.init(authorities, lists)
  }

  private init(_ authorities: [Certificate], _ revocations: RevocationLists?) {
    self.authorities = authorities
    self.revocations = revocations
  }

  /// Returns a copy with different revocation lists.
  public func with(_ revocations: RevocationLists?) -> TrustedAuthorities {
    TrustedAuthorities(authorities, revocations)
  }

  /// Returns why this trust store would reject `identity`, ignoring dates, or `nil` if it would accept it. A revoked
  /// certificate also yields `nil`, because revocation is not a configuration error.
  public func refusal(of identity: TLSIdentity) -> String? {
    let verdict = verdict(on: identity.certificate, through: identity.intermediates(), atAnyTime: true)
    if verdict == X509_V_OK || verdict == X509_V_ERR_CERT_REVOKED { return nil }
    return String(cString: X509_verify_cert_error_string(Int(verdict)))
  }

  /// Like `refusal(of:)`, for a cluster member, which is both a TLS server and a TLS client.
  package func refusal(ofPeer identity: TLSIdentity) -> String? {
    if let reason = refusal(of: identity) { return reason }
    for (purpose, name) in [(X509_PURPOSE_SSL_SERVER, "serverAuth"), (X509_PURPOSE_SSL_CLIENT, "clientAuth")] {
      let result = verdict(on: identity.certificate, through: identity.intermediates(), atAnyTime: true, for: purpose)
      if result == X509_V_ERR_INVALID_PURPOSE {
        return "it or its CA does not allow \(name); issue it with the extended key usages serverAuth and clientAuth"
      }
    }
    return nil
  }

  /// When the last of the CAs expires, in seconds since 1970.
  package var notAfter: Int64 { authorities.map(\.notAfter).max() ?? 0 }

  /// Whether any certificate could pass verification: there is a CA, or a self-signed certificate.
  package var hasTrustAnchor: Bool { authorities.contains { $0.isAuthority || $0.subject == $0.issuer } }

  /// Verifies `leaf`, using the intermediates in `chain`.
  /// - Returns: `X509_V_OK` or the verification error (X509_STORE_CTX_get_error(3)).
  func verdict(on leaf: Certificate, through chain: Owned, atAnyTime: Bool = false, for purpose: Int32? = nil) -> Int32
  {
    let store = Owned(X509_STORE_new()) { X509_STORE_free($0) }
    install(inStore: store.raw)
    if atAnyTime { X509_STORE_set_flags(store.raw, UInt(X509_V_FLAG_NO_CHECK_TIME)) }
    let context = Owned(X509_STORE_CTX_new()) { X509_STORE_CTX_free($0) }
    defer { OpenSSLErrors.clear() }
    return withExtendedLifetime((store, leaf, chain)) {
      guard X509_STORE_CTX_init(context.raw, store.raw, leaf.raw, chain.raw) == 1 else { return X509_V_ERR_OUT_OF_MEM }
      if let purpose { X509_STORE_CTX_set_purpose(context.raw, purpose) }
      X509_STORE_CTX_set_verify_cb(context.raw) { RevocationLists.ignoreDates($0, $1) }
      return X509_verify_cert(context.raw) == 1 ? X509_V_OK : X509_STORE_CTX_get_error(context.raw)
    }
  }

  /// Adds the authorities and revocation lists to the certificate store of an `SSL_CTX`.
  func install(in context: OpaquePointer) {
    install(inStore: SSL_CTX_get_cert_store(context))
  }

  private func install(inStore store: OpaquePointer?) {
    for authority in authorities { X509_STORE_add_cert(store, authority.raw) }
    // OpenSSL otherwise ends a chain only at a root, so an intermediate CA without its root would verify nothing.
    let subjects = Set(authorities.map(\.subject))
    if authorities.contains(where: { $0.isAuthority && !subjects.contains($0.issuer) }) {
      X509_STORE_set_flags(store, UInt(X509_V_FLAG_PARTIAL_CHAIN))
    }
    guard let revocations else { return }
    for list in revocations.lists { X509_STORE_add_crl(store, list.raw) }
    X509_STORE_set_flags(store, UInt(X509_V_FLAG_CRL_CHECK))
  }
}
