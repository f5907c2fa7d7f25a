import COpenSSL

/// A key shared out of band (RFC 8446, section 4.2.11).
public struct PreSharedKey: Sendable {
  /// The public name by which the server looks up the key.
  public let identity: [UInt8]
  /// The secret key material.
  public let key: [UInt8]

  /// Pairs a secret with its identity.
  /// - Parameters:
  ///   - identity: sent in plaintext, so it must reveal nothing about the key.
  ///   - key: uniformly random, of 32 bytes at least.
  public init(identity: [UInt8], key: [UInt8]) {
    self.identity = identity
    self.key = key
  }

  /// The only cipher suite for pre-shared keys, since each key is bound to one hash algorithm.
  static let suiteName = "TLS_AES_256_GCM_SHA384"
  /// The wire code of `suiteName` (RFC 8446, appendix B.4).
  private static let suite: [UInt8] = [0x13, 0x02]

  /// Wraps the key in an `SSL_SESSION`, which is how OpenSSL represents pre-shared keys.
  private func session(for ssl: OpaquePointer?) -> OpaquePointer? {
    guard let session = SSL_SESSION_new() else { return nil }
    let isMade =
      SSL_SESSION_set1_master_key(session, key, key.count) == 1
      && SSL_SESSION_set_cipher(session, SSL_CIPHER_find(ssl, Self.suite)) == 1
      && SSL_SESSION_set_protocol_version(session, TLS1_3_VERSION) == 1
    guard isMade else {
      SSL_SESSION_free(session)
      return nil
    }
    return session
  }

  /// The callback for SSL_CTX_set_psk_find_session_callback(3). An unknown identity fails the handshake, because the
  /// server has no certificate to fall back on.
  static let find: SSL_psk_find_session_cb_func = { ssl, identity, count, session in
    session!.pointee = nil
    guard let ssl, let context = TLSContext.of(ssl), let verification = PeerVerification.of(ssl) else { return 0 }
    let wanted = Array(UnsafeBufferPointer(start: identity, count: count))
    guard let key = context.keys.first(where: { $0.identity == wanted }) else { return 1 }
    session!.pointee = key.session(for: ssl)
    verification.keyIdentity = key.identity
    return session!.pointee == nil ? 0 : 1
  }

  /// The callback for SSL_CTX_set_psk_use_session_callback(3), which offers the client's key.
  static let use: SSL_psk_use_session_cb_func = { ssl, _, identity, count, session in
    guard let ssl, let context = TLSContext.of(ssl), let key = context.keys.first,
      let made = key.session(for: ssl), let verification = PeerVerification.of(ssl)
    else { return 0 }
    identity!.pointee = UnsafePointer(context.identity.baseAddress)
    count!.pointee = context.identity.count
    session!.pointee = made
    verification.keyIdentity = key.identity
    return 1
  }
}
