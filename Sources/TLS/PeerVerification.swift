import COpenSSL

/// Records how a peer authenticated: which pre-shared key it used, or why its certificate was rejected.
///
/// OpenSSL discards a rejected certificate, but an operator needs its names, so they are captured during verification.
final class PeerVerification {
  /// On a client, the name or address that the server's certificate must match; empty if none is checked.
  let wanted: String
  /// The first verification failure.
  private(set) var distrust: TLSError.Distrust?
  /// The identity of the pre-shared key offered or selected for this connection.
  var keyIdentity: [UInt8]?

  init(wanted: String) { self.wanted = wanted }

  /// Makes this object available to the callbacks of a connection, which must not outlive it.
  func attach(to ssl: OpaquePointer) {
    // Slot 0 is reserved for the application's data.
    SSL_set_ex_data(ssl, 0, Unmanaged.passUnretained(self).toOpaque())
  }

  static func of(_ ssl: OpaquePointer) -> PeerVerification? {
    SSL_get_ex_data(ssl, 0).map { Unmanaged<PeerVerification>.fromOpaque($0).takeUnretainedValue() }
  }

  /// The SSL_CTX_set_verify(3) callback. It records failures and keeps OpenSSL's verdict, except on CRL dates
  /// and on a member's address.
  static let callback: @convention(c) (Int32, OpaquePointer?) -> Int32 = { verdict, context in
    let verdict = RevocationLists.ignoreDates(verdict, context)
    guard verdict == 0, let ssl = X509_STORE_CTX_get_ex_data(context, SSL_get_ex_data_X509_STORE_CTX_idx())
    else { return verdict }
    if TLSContext.of(OpaquePointer(ssl))?.excusesOtherHost(context) == true { return 1 }
    PeerVerification.of(OpaquePointer(ssl))?.recordFailure(context)
    return verdict
  }

  private func recordFailure(_ context: OpaquePointer?) {
    guard distrust == nil else { return }
    let certificate = X509_STORE_CTX_get_current_cert(context).map { raw in
      X509_up_ref(raw)
      return Certificate(owning: raw)
    }
    distrust = TLSError.Distrust(X509_STORE_CTX_get_error(context), certificate, wanted: wanted)
  }
}

extension TLSError.Distrust {
  /// - Parameters:
  ///   - code: the result of X509_STORE_CTX_get_error(3).
  ///   - certificate: the certificate that failed verification.
  ///   - wanted: the expected name or address.
  init(_ code: Int32, _ certificate: Certificate?, wanted: String = "") {
    let names = certificate?.alternativeNames ?? ""
    self =
      switch code {
      case X509_V_ERR_HOSTNAME_MISMATCH, X509_V_ERR_IP_ADDRESS_MISMATCH: .wrongName(wanted: wanted, names: names)
      case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT, X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY,
        X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT, X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN,
        X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE, X509_V_ERR_CERT_UNTRUSTED:
        .unknownAuthority(issuer: certificate?.issuer ?? "")
      case X509_V_ERR_CERT_HAS_EXPIRED: .expired(names: names, notAfter: certificate?.notAfter ?? 0)
      case X509_V_ERR_CERT_NOT_YET_VALID: .notYetValid
      case X509_V_ERR_CERT_REVOKED: .revoked
      default: .other(String(cString: X509_verify_cert_error_string(Int(code))))
      }
  }
}
