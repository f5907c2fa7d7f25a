import EventLoop
import Gossip
import TLS

/// Dials and accepts connections, and turns those that pass the handshake into links.
actor LinkConnector {
  nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }

  enum Event: Sendable {
    /// A new link, to be started with the bytes that arrived with the handshake.
    case established(PeerLink, rest: [UInt8])
    case ended(PeerLink, PeerLink.End)
    case lifeline(TLSStream, Hello)
    case refused(LinkRefusal, from: String)
  }

  /// An outgoing connection attempt.
  struct Dial {
    /// Its outcome. Several callers may wait for the same connection.
    let link: Promise<Result<PeerLink, LinkRefusal>>
    /// Set while TCP is connecting.
    var attempt: Task<Result<TCPStream, UVError>, Never>?
    /// Set once TCP has connected.
    var handshake: Handshake?
  }

  private var hello: Hello
  private var security: LinkSecurity
  private let limits: LinkLimits
  private let tasks: BackgroundTasks
  private let server: PeerLink.Server
  private let onEvent: @Sendable (Event) -> Void
  private var listener: TCPListener?
  /// Inbound handshakes, keyed by arrival order.
  private(set) var pendingHandshakes: [UInt64: Handshake] = [:]
  private var lastHandshakeNumber: UInt64 = 0
  private(set) var dialling: [MemberAddress: Dial] = [:]
  private(set) var isClosed = false

  init(
    _ hello: Hello, _ security: LinkSecurity, on loop: EventLoop, limits: LinkLimits, tasks: BackgroundTasks,
    server: @escaping PeerLink.Server, onEvent: @escaping @Sendable (Event) -> Void
  ) {
    self.hello = hello
    self.security = security
    self.loop = loop
    self.limits = limits
    self.tasks = tasks
    self.server = server
    self.onEvent = onEvent
  }

  func use(_ hello: Hello) { self.hello = hello }
  func use(_ security: LinkSecurity) { self.security = security }

  /// Stops listening and aborts all connection attempts and handshakes.
  func close() {
    isClosed = true
    stopListening()
    for dial in dialling.values {
      dial.attempt?.cancel()
      dial.handshake?.assumeIsolated { $0.cancel() }
    }
    for handshake in pendingHandshakes.values { handshake.assumeIsolated { $0.cancel() } }
  }

  // MARK: Dialling

  /// Connects to an address, or joins an attempt that is already in progress.
  func connection(
    to address: MemberAddress, until deadline: Duration?
  ) async -> Result<PeerLink, LinkRefusal> {
    guard !isClosed else { return .failure(.closed) }
    guard !Task.isCancelled else { return .failure(.timedOut) }
    if dialling[address] == nil {
      dialling[address] = Dial(link: Promise(on: loop))
      tasks.start { await self.connect(address) }
    }
    let timeLeft = deadline.map { $0 - MonotonicClock.now }
    return await dialling[address]!.link.valueUnlessCancelled(atMost: timeLeft) ?? .failure(.timedOut)
  }

  private func connect(_ address: MemberAddress) async {
    let result = await link(at: address)
    if case .failure(let refusal) = result, refusal != .timedOut { report(refusal, address.rawValue) }
    dialling.removeValue(forKey: address)!.link.resolve(result)
  }

  private func link(at address: MemberAddress) async -> Result<PeerLink, LinkRefusal> {
    guard let target = try? SocketAddress(parsing: address.rawValue) else {
      return .failure(.connection("\(address) is not a valid address"))
    }
    let attempt = Task(executorPreference: loop) { [loop] in
      await Result.of { () throws(UVError) in try await TCPStream.connect(to: target, on: loop) }
    }
    dialling[address]!.attempt = attempt
    if isClosed { attempt.cancel() }
    let timer = Timer(on: loop)
    timer.schedule(after: limits.handshakeTimeout) { attempt.cancel() }
    let outcome = await attempt.value
    timer.close()
    dialling[address]!.attempt = nil
    switch outcome {
    case .failure where attempt.isCancelled: return .failure(isClosed ? .closed : .timedOut)
    case .failure(let error):
      return .failure(error.code == UVError.connectionRefused ? .notListening : .connection(error.message))
    case .success(let stream):
      guard !isClosed else {
        stream.close()
        return .failure(.closed)
      }
      let handshake = Handshake(stream, .dialler, hello, security, on: loop)
      dialling[address]!.handshake = handshake
      return await shakeHands(handshake, isDialler: true)
    }
  }

  /// Tries once to open a lifeline, which then arrives as an event.
  func dialLifeline(to address: MemberAddress) async {
    guard let target = try? SocketAddress(parsing: address.rawValue),
      !isClosed
    else { return }
    var own = hello
    own.isLifeline = true
    // The handshake stays inside, since a timeout that crosses the connection would drop its stream.
    await loop.withTimeout(limits.handshakeTimeout) { [own, loop, security] in
      guard let stream = try? await TCPStream.connect(to: target, on: loop) else { return }
      _ = await self.shakeHands(Handshake(stream, .dialler, own, security, on: loop), isDialler: true, isLifeline: true)
    }
  }

  // MARK: Listening

  func listen(on address: SocketAddress) throws(UVError) -> SocketAddress {
    let segment = address.isLoopback ? nil : limits.segmentBytes
    let listener = try TCPListener.listen(on: loop, address: address, segment: segment) { stream in
      self.assumeIsolated { $0.accepted(stream) }
    }
    self.listener = listener
    return listener.localAddress ?? address
  }

  func stopListening() { listener.take()?.close() }

  private func accepted(_ stream: TCPStream) {
    guard !isClosed else { return stream.reset() }
    let handshake = Handshake(stream, .listener, hello, security, on: loop)
    let from = stream.peerAddress?.description ?? "unknown"
    if pendingHandshakes.count >= limits.pendingHandshakes {
      pendingHandshakes.removeValue(forKey: pendingHandshakes.keys.min()!)!.assumeIsolated { $0.cancel() }
    }
    lastHandshakeNumber += 1
    pendingHandshakes[lastHandshakeNumber] = handshake
    tasks.start { [lastHandshakeNumber] in await self.authenticate(handshake, number: lastHandshakeNumber, from: from) }
  }

  private func authenticate(_ handshake: Handshake, number: UInt64, from address: String) async {
    let result = await shakeHands(handshake, isDialler: false)
    pendingHandshakes[number] = nil
    if case .failure(let refusal) = result { report(refusal, address) }
  }

  /// - Returns: `closed` for a lifeline, which is no link.
  private func shakeHands(_ handshake: Handshake, isDialler: Bool, isLifeline: Bool = false) async -> Result<
    PeerLink, LinkRefusal
  > {
    switch await handshake.run(within: limits.handshakeTimeout) {
    case .failure(let refusal): return .failure(refusal)
    case .success(let outcome):
      let isLifeline = isLifeline || outcome.peer.isLifeline
      // Check the credential again: the keyring may have changed during the handshake.
      if let refusal = security.refusal(of: outcome.credential, by: outcome.peer.name) ?? refusal(of: outcome.peer) {
        if isLifeline { handshake.stream.reset() } else { handshake.stream.close() }
        return .failure(refusal)
      }
      if isLifeline {
        onEvent(.lifeline(handshake.stream, outcome.peer))
        return .failure(.closed)
      }
      let version = min(outcome.peer.profile.protocols.upperBound, hello.profile.protocols.upperBound)
      let link = PeerLink(
        handshake.stream, peer: outcome.peer, credential: outcome.credential, version: version, isDialler: isDialler,
        on: loop, limits: limits, server: server, onEnd: { [onEvent] in onEvent(.ended($0, $1)) })
      onEvent(.established(link, rest: outcome.rest))
      return .success(link)
    }
  }

  private func refusal(of peer: Hello) -> LinkRefusal? {
    if isClosed { return .closed }
    if peer.instance == hello.instance { return .isSelf }
    if peer.name == hello.name { return .sameName(peer) }
    return hello.versionRefusal(of: peer)
  }

  /// Reports refusals that matter to an operator. Plain connection errors concern only the caller that dialled.
  private func report(_ refusal: LinkRefusal, _ address: String) {
    switch refusal {
    case .connection, .notListening, .isSelf, .closed: return
    case .timedOut, .notOfThisCluster, .untrusted, .protocolVersions, .sameName, .nameTaken:
      onEvent(.refused(refusal, from: address))
    }
  }
}
