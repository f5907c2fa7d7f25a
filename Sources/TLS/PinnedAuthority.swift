import COpenSSL

// Trust in an authority of which only the fingerprint is known. The server sends the certificate itself in its chain.

extension Certificate {
  /// The SHA-256 of the DER encoding.
  var fingerprint: [UInt8] {
    var digest = [UInt8](repeating: 0, count: SHA256.digestBytes)
    precondition(X509_digest(raw, EVP_sha256(), &digest, nil) == 1, "SHA-256 failed")
    return digest
  }
}

extension TLSContext {
  /// The SSL_CTX_set_cert_verify_callback(3) callback. It trusts the chain's certificate with the pinned fingerprint, if
  /// there is one, and then runs the usual verification.
  static let verifyPinned: @convention(c) (OpaquePointer?, UnsafeMutableRawPointer?) -> Int32 = { verification, owner in
    let pinned = Unmanaged<TLSContext>.fromOpaque(owner!).takeUnretainedValue().pinnedAuthority
    let chain = X509_STORE_CTX_get0_untrusted(verification)
    for index in 0..<max(0, OPENSSL_sk_num(chain)) {
      let raw = OpaquePointer(OPENSSL_sk_value(chain, index))
      X509_up_ref(raw)
      if Certificate(owning: raw).fingerprint == pinned {
        X509_STORE_add_cert(X509_STORE_CTX_get0_store(verification), raw)
      }
    }
    return X509_verify_cert(verification) == 1 ? 1 : 0
  }

  /// Lets a pinning client accept a member that it has reached by another host, such as a load balancer's. The CA's other
  /// certificates do not qualify, because the client is about to send a token that yields the CA's key.
  /// - Parameter verification: has just failed a check.
  func excusesOtherHost(_ verification: OpaquePointer?) -> Bool {
    let mismatches = [X509_V_ERR_HOSTNAME_MISMATCH, X509_V_ERR_IP_ADDRESS_MISMATCH]
    guard pinnedAuthority != nil, mismatches.contains(X509_STORE_CTX_get_error(verification)),
      let raw = X509_STORE_CTX_get0_cert(verification)
    else { return false }
    X509_up_ref(raw)
    guard Certificate(owning: raw).isOfMember else { return false }
    X509_STORE_CTX_set_error(verification, X509_V_OK)
    return true
  }
}
