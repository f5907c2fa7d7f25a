import EventLoop
import Gossip
import TLS

/// Runs the handshake on a new connection, with a timeout.
///
/// TLS authenticates both ends by a cluster key or certificate (`LinkSecurity`). Then each sends its hello, the dialler
/// first. The listener sends its own only after verifying the dialler's identity. With certificates, each answers
/// the other's hello with a `KeyProof`.
actor Handshake {
  nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }

  enum Role: Sendable { case dialler, listener }

  struct Outcome: Sendable {
    let peer: Hello
    let credential: LinkCredential
    /// Frame bytes that arrived in the same read as the hello.
    let rest: [UInt8]
  }

  nonisolated let stream: TLSStream
  private let tcp: TCPStream
  private let role: Role
  private let hello: Hello
  private let security: LinkSecurity
  private var buffer: [UInt8] = []
  private var isLifeline: Bool
  /// Set between the peer's hello and its key proof.
  private var unproven: (peer: Hello, certificate: PeerCertificate, proof: KeyProof)?
  private let result: Promise<Result<Outcome, LinkRefusal>>

  init(_ tcp: TCPStream, _ role: Role, _ hello: Hello, _ security: LinkSecurity, on loop: EventLoop) {
    self.tcp = tcp
    self.role = role
    self.hello = hello
    self.security = security
    isLifeline = hello.isLifeline
    self.loop = loop
    stream = role == .dialler ? security.dialling(tcp) : security.listening(tcp)
    result = Promise(on: loop)
  }

  /// - Returns: the outcome. On success the caller owns the stream, with reading stopped; on failure it is closed.
  func run(within limit: Duration) async -> Result<Outcome, LinkRefusal> {
    if let result = result.current { return result }
    stream.handshake { error in self.assumeIsolated { $0.tlsHandshakeEnded(error) } }
    let start = MonotonicClock.now
    if let result = await result.valueUnlessCancelled(atMost: limit) { return result }
    // If this process was paused meanwhile, do not report a timeout of the peer.
    let wasPaused = MonotonicClock.now - start > limit + LinkLimits().pauseTolerance
    let refusal = wasPaused ? LinkRefusal.connection("this node was paused during the handshake") : .timedOut
    end(.failure(refusal))
    return .failure(refusal)
  }

  /// Aborts the handshake, because the node is stopping or too many handshakes are pending.
  func cancel() { end(.failure(.closed)) }

  private func tlsHandshakeEnded(_ error: TLSError?) {
    if let error { return end(.failure(security.refusal(after: error))) }
    if role == .dialler { stream.write(hello.framed) }
    stream.startReading { event in
      self.assumeIsolated { me in
        switch event {
        case .bytes(let bytes): me.received(bytes)
        case .end: me.end(.failure(.connection("the peer closed it")))
        // In TLS 1.3 a dialler's handshake ends before the listener has judged its certificate: a refusal comes here.
        case .failed(let error):
          let isRefused = me.stream.failure?.isRefusedCertificate ?? false
          me.end(.failure(isRefused ? .untrusted(error.message) : .connection(error.message)))
        }
      }
    }
  }

  private func received(_ bytes: UnsafeRawBufferPointer) {
    buffer += bytes
    guard unproven == nil else { return checkProof() }
    do throws(MalformedWire) {
      // Bytes after the hello stay in the buffer; they belong to frames.
      guard result.current == nil, let peer = try Hello.take(from: &buffer) else { return }
      isLifeline = isLifeline || peer.isLifeline
      guard let credential = security.credential(of: stream) else { return end(.failure(.notOfThisCluster)) }
      if let refusal = security.refusal(of: credential, by: peer.name) { return end(.failure(refusal)) }
      if role == .listener { stream.write(hello.framed) }
      guard case .certificate(let certificate, _) = credential else {
        return end(.success(Outcome(peer: peer, credential: credential, rest: buffer)))
      }
      guard let binding = stream.channelBinding else { return end(.failure(.connection("the peer closed it"))) }
      let proof = KeyProof(keyring: security.keyring, channelBinding: binding)
      stream.write(proof.framed(by: role))
      // A peer of another version may need this proof before it reports the versions, and may never send its own.
      if let refusal = hello.versionRefusal(of: peer) { return end(.failure(refusal)) }
      unproven = (peer, certificate, proof)
      checkProof()
    } catch {
      end(.failure(.notOfThisCluster))
    }
  }

  private func checkProof() {
    guard let (peer, certificate, proof) = unproven,
      let shared = proof.take(from: &buffer, by: role == .dialler ? .listener : .dialler)
    else { return }
    guard !shared.isEmpty else { return end(.failure(.notOfThisCluster)) }
    let credential = LinkCredential.certificate(certificate, keys: shared.map { security.identities[$0] })
    end(.success(Outcome(peer: peer, credential: credential, rest: buffer)))
  }

  private func end(_ result: Result<Outcome, LinkRefusal>) {
    guard self.result.resolve(result) else { return }
    if case .failure = result {
      // The other end may take the lifeline for established.
      if isLifeline { stream.reset() }
      stream.close()
      // A failed TLS handshake does not close the TCP connection by itself.
      tcp.close()
    } else {
      stream.stopReading()
    }
  }
}
