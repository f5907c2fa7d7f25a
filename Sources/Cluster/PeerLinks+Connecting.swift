import EventLoop
import Gossip

// Connections to peers: those that this node makes, and those that it accepts.

extension PeerLinks {
  /// An outgoing connection attempt.
  struct Dial {
    /// Its outcome. Several callers may wait for the same connection.
    let link: Promise<Result<PeerLink, LinkRefusal>>
    /// Set while TCP is connecting.
    var attempt: Task<Result<TCPStream, UVError>, Never>?
    /// Set once TCP has connected.
    var handshake: Handshake?
  }

  // MARK: Dialling

  /// Returns a usable link to the node at an address, connecting if necessary.
  /// - Parameters:
  ///   - name: the member that should be there; if there is a link to it already, that one is used.
  ///   - deadline: how long the caller waits. Others may wait longer for the same connection.
  func dial(
    _ address: MemberAddress, orUse name: MemberName? = nil, until deadline: Duration? = nil
  ) async -> Result<PeerLink, LinkRefusal> {
    if let link = name.flatMap({ link(to: $0) }) { return .success(link) }
    var result = await connection(to: address, until: deadline)
    // When both ends dial at the same time, the peer may have kept the other connection and retired this one.
    for _ in 0..<3 {
      guard case .success(let made) = result, await !made.isUsable else { break }
      if let link = link(to: made.name) {
        // That link may be to another node of the same name, at another address.
        let (theirs, mine) = (link.peer, made.peer)
        let isSame = theirs.instance == mine.instance || theirs.profile.address == mine.profile.address
        return isSame ? .success(link) : .failure(.nameTaken(by: theirs.profile.address))
      }
      result = await connection(to: address, until: deadline)
    }
    return result
  }

  /// Waits for the connection to an address that is being made, or makes one.
  private func connection(
    to address: MemberAddress, until deadline: Duration?
  ) async -> Result<PeerLink, LinkRefusal> {
    guard !isClosed else { return .failure(.closed) }
    guard !Task.isCancelled else { return .failure(.timedOut) }
    if dialling[address] == nil {
      dialling[address] = Dial(link: Promise(on: loop))
      begin { await $0.connect(address) }
    }
    let time = deadline.map { $0 - MonotonicClock.now }
    return await dialling[address]!.link.valueUnlessCancelled(atMost: time) ?? .failure(.timedOut)
  }

  private func connect(_ address: MemberAddress) async {
    let result = await link(at: address)
    if case .failure(let refusal) = result, refusal != .timedOut { tell(refusal, address.rawValue) }
    dialling.removeValue(forKey: address)!.link.resolve(result)
  }

  private func link(at address: MemberAddress) async -> Result<PeerLink, LinkRefusal> {
    guard let target = try? SocketAddress(parsing: address.rawValue) else {
      return .failure(.connection("\(address) is not a valid address"))
    }
    let attempt = Task(executorPreference: loop) { [loop] () -> Result<TCPStream, UVError> in
      do throws(UVError) { return .success(try await TCPStream.connect(to: target, on: loop)) } catch {
        return .failure(error)
      }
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

  // MARK: Listening

  func listen(on address: SocketAddress) throws(UVError) -> SocketAddress {
    let segment = address.isLoopback ? nil : limits.segmentBytes
    let listener = try TCPListener.listen(on: loop, address: address, segment: segment) { stream in
      self.assumeIsolated { $0.accepted(stream) }
    }
    self.listener = listener
    return listener.localAddress ?? address
  }

  func stopListening() {
    listener?.close()
    listener = nil
  }

  private func accepted(_ stream: TCPStream) {
    guard !isClosed else { return stream.reset() }
    let handshake = Handshake(stream, .listener, hello, security, on: loop)
    let from = stream.peerAddress?.description ?? "unknown"
    if pendingHandshakes.count >= limits.pendingHandshakes {
      pendingHandshakes.removeValue(forKey: pendingHandshakes.keys.min()!)!.assumeIsolated { $0.cancel() }
    }
    let number = takeNumber()
    pendingHandshakes[number] = handshake
    begin { links in
      let result = await links.shakeHands(handshake, isDialler: false)
      links.pendingHandshakes[number] = nil
      if case .failure(let refusal) = result { links.tell(refusal, from) }
    }
  }

  private func shakeHands(_ handshake: Handshake, isDialler: Bool) async -> Result<PeerLink, LinkRefusal> {
    switch await handshake.run(within: limits.handshakeTimeout) {
    case .failure(let refusal): return .failure(refusal)
    case .success(let outcome):
      // The ring may have changed meanwhile.
      if let refusal = security.refusal(of: outcome.credential, by: outcome.peer.name) ?? refusal(of: outcome.peer) {
        handshake.stream.close()
        return .failure(refusal)
      }
      return .success(adopt(handshake.stream, outcome, isDialler: isDialler))
    }
  }

  private func refusal(of peer: Hello) -> LinkRefusal? {
    if isClosed { return .closed }
    if peer.instance == hello.instance { return .isSelf }
    if peer.name == hello.name { return .sameName(peer) }
    let (theirs, ours) = (peer.profile.protocols, hello.profile.protocols)
    if !theirs.overlaps(ours) { return .protocolVersions(theirs: theirs, ours: ours) }
    return nil
  }

  /// Reports refusals that matter to an operator. Plain connection errors concern only the caller that dialled.
  private func tell(_ refusal: LinkRefusal, _ address: String) {
    switch refusal {
    case .connection, .notListening, .isSelf, .closed: return
    case .timedOut, .notOfThisCluster, .untrusted, .protocolVersions, .sameName, .nameTaken:
      onEvent(.refused(refusal, from: address))
    }
  }
}
