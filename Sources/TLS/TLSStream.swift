import COpenSSL
import EventLoop
import Synchronization

/// A TLS connection over a `TCPStream`. OpenSSL works in memory, and the loop does the I/O. After the handshake, it
/// reads and writes like a `TCPStream`.
///
/// Memory is bounded in the same way: while reading is paused it keeps at most one read's worth of input, and output
/// waits in the TCP write queue (`drained`).
public final class TLSStream: DuplexStream, @unchecked Sendable {
  // @unchecked: accessed on the loop's thread only; the TCP stream's entry points check that. The exception is
  // `handshakeStep`, during which the loop leaves `ssl`, `ciphertext` and `verification` alone.

  private let tcp: TCPStream
  /// Retained because OpenSSL's callbacks use it.
  private let context: TLSContext
  private let ssl: OpaquePointer
  private let ciphertext = CiphertextBuffers()
  private let verification: PeerVerification

  /// Gets the outcome of the handshake; `nil` before and after it.
  private var onHandshake: ((TLSError?) -> Void)?
  /// Where the handshake is computed; `nil` for the loop.
  private var handshakeWork: SerialWork?
  /// Whether a step of the handshake is with `handshakeWork`.
  private var isComputing = false
  /// Set on closing, so that a step that still waits for its thread is skipped.
  private let isAbandoned = Atomic(false)
  private var handler: ((ByteStream.ReadEvent) -> Void)?
  private var isReading = false
  /// The handshake is done, and nothing has failed.
  private var isOpen = false
  /// Whether the peer has sent close_notify.
  private var peerEnded = false
  /// Whether `close` or `reset` was called.
  public private(set) var isClosed = false
  /// The error that ended the connection, if any.
  public private(set) var failure: TLSError?
  /// Whether OpenSSL may be holding an incomplete record.
  private var holdsPartialRecord = false
  /// The bytes of protocol replies, such as key updates, sent since the write queue was last empty.
  private var unreadReplyBytes = 0

  /// A peer that triggers more replies than this without reading is disconnected, to bound the write queue.
  private static let maxUnreadReplyBytes = 65_536

  /// The maximum plaintext size of a record (RFC 8446, section 5.1).
  private static let recordBytes = 16_384
  /// The memory that OpenSSL needs for a handshake: a record buffer per direction, a message buffer, and its state.
  public static let handshakeBytes = 3 * recordBytes

  /// Wraps an accepted connection as the server. Call `handshake` next.
  public convenience init(accepting tcp: TCPStream, _ context: TLSContext) {
    precondition(context.isServer, "a server stream was given a client context")
    self.init(tcp, context, expectedHost: "")
    SSL_set_accept_state(ssl)
  }

  /// Wraps a connection as the client. Call `handshake` next.
  /// - Parameter host: the name (sent as SNI) or the numeric address that the server's certificate must have.
  public convenience init(connecting tcp: TCPStream, to host: String, _ context: TLSContext) {
    precondition(!context.isServer, "a client stream was given a server context")
    let name = host.last == "." ? String(host.dropLast()) : host
    self.init(tcp, context, expectedHost: name)
    SSL_set_connect_state(ssl)
    // Drop an IPv6 zone (the `%eth0` of `fe80::1%eth0`), which addresses in certificates never have. A host that is not
    // a numeric address, or that OpenSSL does not accept as one, is verified as a DNS name.
    let address = String(decoding: name.utf8.prefix { $0 != UInt8(ascii: "%") }, as: UTF8.self)
    if (try? SocketAddress(host: name, port: 0)) == nil
      || X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), address) != 1
    {
      SSL_set_hostflags(ssl, UInt32(X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS))
      SSL_set1_host(ssl, name)
      _ = hero_ssl_set_server_name(ssl, name)
    }
  }

  /// Wraps a connection as the client of a peer link. With certificates, the caller must check the server's name.
  public convenience init(connecting tcp: TCPStream, _ context: TLSContext) {
    precondition(!context.isServer && context.isForPeers, "the context is not a client context for peer links")
    self.init(tcp, context, expectedHost: "")
    SSL_set_connect_state(ssl)
  }

  /// - Parameter expectedHost: the host to name in a certificate mismatch error; empty if no host is verified.
  private init(_ tcp: TCPStream, _ context: TLSContext, expectedHost: String) {
    guard let ssl = SSL_new(context.raw) else { preconditionFailure("OpenSSL is out of memory") }
    self.tcp = tcp
    self.context = context
    self.ssl = ssl
    verification = PeerVerification(wanted: expectedHost)
    let bio = ciphertext.makeBIO()
    SSL_set_bio(ssl, bio, bio)
    verification.attach(to: ssl)
  }

  deinit { SSL_free(ssl) }

  // MARK: Handshake

  /// Begins the handshake. Nothing is delivered before it is done, and nothing may be written.
  /// - Parameters:
  ///   - work: computes the replies to the peer's messages off the loop, since each can take milliseconds.
  ///   - done: receives `nil` on success, or the error; called once, unless the stream is deallocated. After an error
  ///     the caller must close the TCP connection.
  public func handshake(on work: SerialWork? = nil, _ done: @escaping (TLSError?) -> Void) {
    precondition(onHandshake == nil && !isOpen, "the handshake was already started")
    onHandshake = done
    handshakeWork = work
    tcp.startReading { [self] in received($0) }
    // A server waits for the client's first bytes, because OpenSSL allocates about 40 KiB on the first step.
    if !context.isServer { proceed(after: handshakeStep()) }
  }

  private func advanceHandshake(with bytes: UnsafeRawBufferPointer) {
    guard let handshakeWork else { return ciphertext.lend(bytes) { proceed(after: handshakeStep()) } }
    ciphertext.keep(bytes)
    tcp.stopReading()
    isComputing = true
    Task(executorPreference: tcp.loop) { [self] in
      let step = await handshakeWork.run { self.isAbandoned.load(ordering: .relaxed) ? nil : self.handshakeStep() }
      isComputing = false
      guard let step, onHandshake != nil else { return }
      tcp.startReading { [self] in received($0) }
      proceed(after: step)
    }
  }

  /// Lets OpenSSL process the input so far. May run on any thread.
  /// - Returns: whether the handshake is complete.
  private func handshakeStep() -> Result<Bool, TLSError> {
    OpenSSLErrors.clear()
    let result = SSL_do_handshake(ssl)
    if result == 1 || SSL_get_error(ssl, result) == SSL_ERROR_WANT_READ { return .success(result == 1) }
    return .failure(TLSError(.take(), verification))
  }

  private func proceed(after step: Result<Bool, TLSError>) {
    flush()
    switch step {
    case .failure(let error): fail(error)
    case .success(false): break
    case .success(true):
      isOpen = true
      tcp.stopReading()
      let wasReadRequested = isReading
      endHandshake(nil)
      // Honor a `startReading` call made during the handshake.
      if wasReadRequested { tcp.loop.execute { self.resumeReading() } }
    }
  }

  private func endHandshake(_ error: TLSError?) {
    let done = onHandshake
    onHandshake = nil
    done?(error)
  }

  /// The identity of the pre-shared key that authenticated the connection; `nil` if certificates did.
  public var keyIdentity: [UInt8]? { isResumed ? verification.keyIdentity : nil }

  /// The peer's certificate; `nil` before the handshake completes, after a failure, or if it presented none.
  public var peerCertificate: PeerCertificate? { isOpen ? PeerCertificate(of: ssl) : nil }

  /// A value that only the two ends of this connection share (RFC 9266); `nil` before the handshake completes.
  package var channelBinding: [UInt8]? {
    let (label, count) = ("EXPORTER-Channel-Binding", 32)
    var bytes = [UInt8](repeating: 0, count: count)
    guard isOpen, SSL_export_keying_material(ssl, &bytes, count, label, label.utf8.count, nil, 0, 0) == 1 else {
      return nil
    }
    return bytes
  }

  /// Whether the session of an earlier connection was resumed. OpenSSL also counts a pre-shared key as resumption.
  public var isResumed: Bool { SSL_session_reused(ssl) == 1 }

  // MARK: Reading

  private func received(_ event: ByteStream.ReadEvent) {
    switch event {
    case .bytes(let bytes) where onHandshake != nil: advanceHandshake(with: bytes)
    case .bytes(let bytes): ciphertext.lend(bytes) { decrypt() }
    case .end: if !peerEnded { fail(.truncated) }
    case .failed(let error): fail(.transport(error))
    }
  }

  public func startReading(_ handler: @escaping (ByteStream.ReadEvent) -> Void) {
    tcp.loop.preconditionCurrent()
    guard !isClosed else { return }
    self.handler = handler
    guard !isReading else { return }
    isReading = true
    guard isOpen else { return }
    // Deliver buffered input first, but never synchronously.
    if ciphertext.isEmpty { resumeReading() } else { tcp.loop.execute { self.resumeReading() } }
  }

  private func resumeReading() {
    if !ciphertext.isEmpty { decrypt() }
    guard isReading, isOpen, !peerEnded, !isClosed else { return }
    tcp.startReading { [self] in received($0) }
  }

  public func stopReading() {
    isReading = false
    // A handshake in progress must keep reading.
    if onHandshake == nil { tcp.stopReading() }
  }

  /// Decrypts and delivers the available input until the reader pauses.
  private func decrypt() {
    // The work buffer can hold a whole record (RFC 8446, section 5.1).
    let buffer = tcp.loop.workBuffer
    while isReading, isOpen, !peerEnded, !isClosed {
      var count = 0
      OpenSSLErrors.clear()
      let result = SSL_read_ex(ssl, buffer.baseAddress, buffer.count, &count)
      if result == 1 {
        handler?(.bytes(UnsafeRawBufferPointer(rebasing: buffer[..<count])))
        // Skip a read that would find nothing: OpenSSL consumes exactly one whole record at a time.
        if ciphertext.isEmpty && SSL_pending(ssl) == 0 {
          holdsPartialRecord = false
          return flushReplies()
        }
        continue
      }
      switch SSL_get_error(ssl, result) {
      case SSL_ERROR_WANT_READ:
        holdsPartialRecord = true
        return flushReplies()
      case SSL_ERROR_ZERO_RETURN:
        peerEnded = true
        stopReading()
        flushReplies()
        handler?(.end)
      default: fail(TLSError(.take(), verification))
      }
    }
  }

  /// Sends the protocol replies that OpenSSL generated while reading.
  private func flushReplies() {
    guard !isClosed else { return }
    if queuedBytes == 0 { unreadReplyBytes = 0 }
    unreadReplyBytes += flush()
    if unreadReplyBytes > Self.maxUnreadReplyBytes {
      fail(.violation(reason: "it sends TLS requests without reading the replies"))
    }
  }

  /// The memory held for unread input. A partial record counts in full, as OpenSSL allocates a full-size buffer.
  public var undeliveredBytes: Int { isClosed ? 0 : ciphertext.keptBytes + (holdsPartialRecord ? Self.recordBytes : 0) }

  // MARK: Writing

  public var queuedBytes: Int { tcp.queuedBytes }
  /// The total ciphertext bytes passed to the TCP stream, comparable with `queuedBytes`.
  public private(set) var writtenBytes = 0
  public var peerAddress: SocketAddress? { tcp.peerAddress }
  public var peerHasEnded: Bool { tcp.peerHasEnded }
  /// The local address; `nil` once the stream is closed.
  public var localAddress: SocketAddress? { tcp.localAddress }

  public func write(_ bytes: [UInt8]) {
    tcp.loop.preconditionCurrent()
    guard isOpen, !isClosed, !bytes.isEmpty else { return }
    ciphertext.reserve(for: bytes.count)
    OpenSSLErrors.clear()
    var count = 0
    // The BIO accepts any amount, so this either writes everything or fails for good.
    guard SSL_write_ex(ssl, bytes, bytes.count, &count) == 1 else {
      let error = TLSError(.take(), verification)
      // Report later: the caller of `write` does not expect a reentrant callback.
      return tcp.loop.execute { self.fail(error) }
    }
    flush()
  }

  /// Writes OpenSSL's pending output to the TCP stream.
  /// - Returns: the number of bytes written.
  @discardableResult
  private func flush() -> Int {
    let count = ciphertext.send { tcp.write($0) }
    writtenBytes += count
    return count
  }

  public func drained() async throws(UVError) {
    try await tcp.drained()
    if let failure { throw failure.asStreamError }
  }

  public func drained(to limit: Int) async throws(UVError) {
    try await tcp.drained(to: limit)
    if let failure { throw failure.asStreamError }
  }

  /// Sends close_notify, then ends the sending half of the connection.
  public func shutdownWrite() async throws(UVError) {
    tcp.loop.preconditionCurrent()
    if let failure { throw failure.asStreamError }
    sendCloseNotify()
    try await tcp.shutdownWrite()
  }

  private func sendCloseNotify() {
    guard isOpen, !isClosed else { return }
    OpenSSLErrors.clear()
    SSL_shutdown(ssl)
    _ = OpenSSLErrors.take()
    flush()
  }

  // MARK: Ending

  private func fail(_ error: TLSError) {
    guard failure == nil, !isClosed else { return }
    failure = error
    isOpen = false
    // Send the alert that tells the peer why. A write can fail during a step, whose output is not to be touched.
    if !isComputing { flush() }
    isReading = false
    tcp.stopReading()
    if onHandshake != nil { endHandshake(error) } else { handler?(.failed(error.asStreamError)) }
  }

  public func reset() {
    guard !isClosed else { return }
    end()
    tcp.reset()
  }

  /// See `ByteStream.endHidesError`.
  package func endHidesError() -> Bool { tcp.endHidesError() }

  /// See `TCPStream.setResetsOnClose`.
  package func setResetsOnClose(_ resets: Bool) { tcp.setResetsOnClose(resets) }

  /// Attempts to send close_notify, then closes the connection. Queued bytes are discarded.
  public func close() {
    guard !isClosed else { return }
    sendCloseNotify()
    end()
    tcp.close()
  }

  private func end() {
    isClosed = true
    isAbandoned.store(true, ordering: .relaxed)
    isReading = false
    handler = nil
    endHandshake(.closed)
  }
}

extension TLSStream {
  /// Performs the handshake, and closes the stream if it fails.
  /// - Throws: the handshake's error, or `.closed` if the task is cancelled.
  public func handshake() async throws(TLSError) {
    let outcome = Promise<TLSError?>(on: tcp.loop)
    handshake { outcome.resolve($0) }
    let error: TLSError? = if let result = await outcome.valueUnlessCancelled() { result } else { .closed }
    if let error {
      close()
      throw error
    }
  }
}
