import COpenSSL

/// The credentials, trust and protocol settings that an endpoint's connections share.
///
/// It allows TLS 1.2 and 1.3 with forward-secret AEAD suites only, and no renegotiation, compression or early data.
///
/// A context is immutable. To rotate certificates, create a new one; existing connections keep the old one.
public final class TLSContext: @unchecked Sendable {
  // @unchecked: an SSL_CTX, which is set up in `init`, and which any thread may make connections from afterwards
  // (openssl-threads(7)).

  let raw: OpaquePointer
  /// The application protocols in ALPN wire format (RFC 7301). OpenSSL receives pointers into this buffer.
  private let protocols: UnsafeMutableBufferPointer<UInt8>
  let isServer: Bool
  /// Whether this is for peer links, which authenticate mutually and verify no host name during the handshake.
  let isForPeers: Bool
  /// The pre-shared keys used instead of certificates. A client has at most one.
  let keys: [PreSharedKey]
  /// The identity of a client's pre-shared key, at a stable address for OpenSSL.
  let identity: UnsafeMutableBufferPointer<UInt8>
  /// The fingerprint of the only authority that a pinning client trusts.
  private(set) var pinnedAuthority: [UInt8]?

  /// How long a client can resume a session without a full handshake.
  private static let ticketSeconds = 7200

  /// Creates a server context that presents a certificate.
  /// - Parameters:
  ///   - clients: if set, every client must present a certificate from one of these authorities.
  ///   - protocols: the supported ALPN protocols. A client that uses ALPN must offer one of them.
  /// - Throws: `InvalidPEM` if the certificate is too weak or unusable for TLS.
  public static func server(
    _ identity: TLSIdentity, clients: TrustedAuthorities? = nil, protocols: [String] = ["http/1.1"]
  ) throws(InvalidPEM) -> TLSContext {
    let context = TLSContext(isServer: true, protocols)
    try context.use(identity)
    // OpenSSL needs a session id context to resume sessions with client certificates. A constant is enough: each
    // `TLSContext` has its own ticket keys, so it resumes only sessions that it issued.
    SSL_CTX_set_session_id_context(context.raw, "hero", 4)
    SSL_CTX_set_timeout(context.raw, ticketSeconds)
    guard let clients else { return context }
    clients.install(in: context.raw)
    for authority in clients.authorities { SSL_CTX_add_client_CA(context.raw, authority.raw) }
    SSL_CTX_set_verify(
      context.raw, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, PeerVerification.callback)
    return context
  }

  /// Creates a client context that verifies the server's certificate.
  /// - Parameters:
  ///   - servers: the trusted authorities; `nil` uses the system's (`SSL_CERT_FILE`, `SSL_CERT_DIR` or OpenSSL's
  ///     default paths).
  ///   - identity: the client certificate, presented if the server requests one.
  public static func client(
    servers: TrustedAuthorities? = nil, identity: TLSIdentity? = nil, protocols: [String] = ["http/1.1"]
  ) throws(InvalidPEM) -> TLSContext {
    let context = TLSContext(isServer: false, protocols)
    if let identity { try context.use(identity) }
    if let servers { servers.install(in: context.raw) } else { SSL_CTX_set_default_verify_paths(context.raw) }
    return context
  }

  /// Creates a client context that trusts only the authority with this SHA-256, which must be in the server's chain.
  /// The server's certificate must name the host, or be a member's.
  package static func client(pinning fingerprint: [UInt8]) -> TLSContext {
    let context = TLSContext(isServer: false, ["http/1.1"])
    context.pinnedAuthority = fingerprint
    SSL_CTX_set_cert_verify_callback(context.raw, verifyPinned, Unmanaged.passUnretained(context).toOpaque())
    return context
  }

  /// Creates a TLS 1.3 server context that accepts any of these pre-shared keys. It has no certificate.
  public static func server(keys: [PreSharedKey], protocols: [String]) -> TLSContext {
    let context = TLSContext(isServer: true, protocols, keys: keys)
    SSL_CTX_set_psk_find_session_callback(context.raw, PreSharedKey.find)
    return context
  }

  /// Creates a TLS 1.3 client context that authenticates both ends with a pre-shared key.
  public static func client(key: PreSharedKey, protocols: [String]) -> TLSContext {
    // A server without the key could present a certificate instead; the empty trust store rejects it.
    let context = TLSContext(isServer: false, protocols, keys: [key])
    SSL_CTX_set_psk_use_session_callback(context.raw, PreSharedKey.use)
    return context
  }

  /// Creates a mutual TLS 1.3 server context that trusts certificates from `peers`. The caller must check the peer's
  /// name. Resumption is disabled, so that a revocation applies to every new connection.
  public static func server(
    _ identity: TLSIdentity, peers: TrustedAuthorities, protocols: [String]
  ) throws(InvalidPEM) -> TLSContext {
    let context = TLSContext(isServer: true, protocols, isForPeers: true)
    try context.use(identity)
    peers.install(in: context.raw)
    SSL_CTX_set_verify(context.raw, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, PeerVerification.callback)
    return context
  }

  /// Creates the client counterpart of `server(_:peers:protocols:)`. The caller must check the peer's name.
  public static func client(
    _ identity: TLSIdentity, peers: TrustedAuthorities, protocols: [String]
  ) throws(InvalidPEM) -> TLSContext {
    let context = TLSContext(isServer: false, protocols, isForPeers: true)
    try context.use(identity)
    peers.install(in: context.raw)
    return context
  }

  /// The context of a connection, for OpenSSL's callbacks.
  static func of(_ ssl: OpaquePointer) -> TLSContext? {
    SSL_CTX_get_ex_data(SSL_get_SSL_CTX(ssl), 0).map { Unmanaged<TLSContext>.fromOpaque($0).takeUnretainedValue() }
  }

  private init(isServer: Bool, _ protocols: [String], keys: [PreSharedKey] = [], isForPeers: Bool = false) {
    guard let raw = SSL_CTX_new(isServer ? TLS_server_method() : TLS_client_method()) else {
      preconditionFailure("OpenSSL is out of memory")
    }
    self.raw = raw
    self.isServer = isServer
    self.isForPeers = isForPeers || !keys.isEmpty
    let names = protocols.flatMap { [UInt8($0.utf8.count)] + Array($0.utf8) }
    self.protocols = .allocate(capacity: names.count)
    _ = self.protocols.initialize(from: names)
    self.keys = keys
    let identity = isServer ? [] : keys.first?.identity ?? []
    self.identity = .allocate(capacity: identity.count)
    _ = self.identity.initialize(from: identity)
    // Set these explicitly, so that nothing depends on the system's openssl.cnf.
    let minimumVersion = self.isForPeers ? TLS1_3_VERSION : TLS1_2_VERSION
    let suites = keys.isEmpty ? Self.tls13CipherSuites : PreSharedKey.suiteName
    let isReady =
      hero_ssl_set_versions(raw, minimumVersion, TLS1_3_VERSION) == 1
      && SSL_CTX_set_cipher_list(raw, Self.tls12CipherSuites) == 1 && SSL_CTX_set_ciphersuites(raw, suites) == 1
      && hero_ssl_set_groups(raw, "X25519:P-256:P-384") == 1
    precondition(isReady, "OpenSSL lacks a required TLS feature: \(OpenSSLErrors.take().text)")
    // Level 2 requires 112 bits of security, such as RSA keys of 2048 bits.
    SSL_CTX_set_security_level(raw, 2)
    hero_ssl_harden(raw)
    // Idle connections free their record buffers, except peer links, which are few and busy.
    if !self.isForPeers { hero_ssl_release_buffers(raw) }
    SSL_CTX_set_ex_data(raw, 0, Unmanaged.passUnretained(self).toOpaque())
    if isServer {
      hero_ssl_keep_no_sessions(raw)
      if self.isForPeers { SSL_CTX_set_num_tickets(raw, 0) }
      SSL_CTX_set_max_early_data(raw, 0)
      SSL_CTX_set_alpn_select_cb(raw, Self.selectProtocol, Unmanaged.passUnretained(self).toOpaque())
    } else {
      SSL_CTX_set_verify(raw, SSL_VERIFY_PEER, PeerVerification.callback)
      SSL_CTX_set_alpn_protos(raw, self.protocols.baseAddress, UInt32(names.count))
    }
  }

  deinit {
    SSL_CTX_free(raw)
    protocols.deallocate()
    identity.deallocate()
  }

  private static let tls12CipherSuites =
    "ECDHE-ECDSA-AES128-GCM-SHA256:ECDHE-RSA-AES128-GCM-SHA256:ECDHE-ECDSA-AES256-GCM-SHA384:"
    + "ECDHE-RSA-AES256-GCM-SHA384:ECDHE-ECDSA-CHACHA20-POLY1305:ECDHE-RSA-CHACHA20-POLY1305"
  private static let tls13CipherSuites = "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256"

  private func use(_ identity: TLSIdentity) throws(InvalidPEM) {
    let chain = identity.intermediates()
    defer { withExtendedLifetime(chain) {} }
    OpenSSLErrors.clear()
    guard SSL_CTX_use_cert_and_key(raw, identity.certificate.raw, identity.key.raw, chain.raw, 1) == 1 else {
      // Such as an RSA key of 1024 bits.
      throw InvalidPEM(part: .certificate, reason: "it is too weak or unsuitable for TLS: \(OpenSSLErrors.take().text)")
    }
  }

  /// Selects the server's first protocol that the client offers, or fails the handshake (RFC 7301, section 3.2).
  private static let selectProtocol: SSL_CTX_alpn_select_cb_func = { _, selected, length, offered, count, argument in
    let own = Unmanaged<TLSContext>.fromOpaque(argument!).takeUnretainedValue().protocols
    var choice: UnsafeMutablePointer<UInt8>?
    let outcome = SSL_select_next_proto(
      &choice, length, own.baseAddress, UInt32(own.count), offered, count)
    guard outcome == OPENSSL_NPN_NEGOTIATED else { return SSL_TLSEXT_ERR_ALERT_FATAL }
    selected!.pointee = UnsafePointer(choice)
    return SSL_TLSEXT_ERR_OK
  }
}
