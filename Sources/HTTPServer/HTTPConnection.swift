import EventLoop
import Logging

/// One client's connection. It parses requests, passes them to the handler one at a time, and responds in order.
///
///     read handler ──▶ RequestReader ──▶ serve() ──handler──▶ ResponseWriter ──▶ one write
///
/// The read handler runs on the loop, outside any task; `serve` is the connection's only task. Reading pauses when the
/// queue of parsed requests (`RequestQueue`) is full, and handling pauses while the peer does not read its responses,
/// so memory use is bounded. Buffers larger than a few KiB count against the server's memory budgets (`ByteBudget`).
actor HTTPConnection: ServedConnection {
  private enum State {
    case open
    /// The server is shutting down, so the next response is the last.
    case draining
    /// The last response is sent, and the peer has a moment to close its half.
    case lingering
    /// The stream is closed, or belongs to a WebSocket.
    case closed
  }

  nonisolated let setup: ConnectionSetup
  // Stored, because every hop reads it.
  nonisolated let unownedExecutor: UnownedSerialExecutor
  private let server: HTTPServer
  /// The directly connected client or proxy.
  nonisolated let peer: HTTPPeer
  private let transport: Transport
  private let reader: RequestReader
  private let writer: ResponseWriter
  /// Where `serve` waits for the next request.
  private let requestWaiters: Waiters
  private var task: Task<Void, Never>?

  private var state = State.open
  /// Whether the peer has closed its sending half, which it may do in any state. Some of its input may be unread.
  private var hasHungUp: Bool { transport.hangUp.hasHappened }
  /// Whether the peer has hung up and all of its input is read.
  private var peerEnded = false
  private var isFlushScheduled = false
  /// Whether a deferred flush has left unsent bytes or found the server draining, which `next` must handle.
  private var needsDrainCheck = false
  /// Whether the server was told that it need not sweep this connection (`rest`).
  private var isResting = false

  init(_ stream: any DuplexStream, from peer: HTTPPeer, server: HTTPServer, setup: ConnectionSetup) {
    self.server = server
    self.setup = setup
    unownedExecutor = setup.loop.asUnownedSerialExecutor()
    self.peer = peer
    requestWaiters = Waiters(on: setup.loop)
    let transport = Transport(stream, setup: setup)
    let requestShare = BudgetShare(of: setup.requestBudget)
    let writer = ResponseWriter(transport, share: BudgetShare(of: setup.answerBudget, with: requestShare), setup: setup)
    reader = RequestReader(
      transport, from: peer, writer: writer, share: requestShare, setup: setup, consumer: requestWaiters,
      onRefusal: { status in server.assumeIsolated { $0.countRefusal(status) } })
    self.transport = transport
    self.writer = writer
  }

  var counters: ConnectionCounters { transport.counters }

  /// Starts reading and serving requests.
  /// - Parameter refusal: if set, the only response the client gets, for example when there are too many connections.
  func start(refusing refusal: Refusal? = nil) {
    if let refusal { reader.refuse(refusal) } else { armIdleTimeoutIfBetweenRequests() }
    startReading()
    // Without the executor preference, Swift 6.3 resumes every continuation on the global executor first, and only then
    // moves the task to the loop.
    task = Task(executorPreference: setup.loop) { [self] in await serve() }
  }

  /// Lets requests in flight be answered with `Connection: close`; an idle connection is closed at once.
  func drain() {
    if state == .open { state = .draining }
    if isIdle { close() }
  }

  /// Resets the connection, so that the peer cannot mistake a truncated response for a complete one.
  func abort() {
    guard state != .closed else { return }
    transport.stream.reset()
    close()
  }

  /// Handles expired timeouts.
  func sweep(now: UInt64) {
    // While reading is paused, no read event reports a disconnect.
    if writer.isHandling, !hasHungUp, !reader.isReading, transport.stream.peerHasEnded { noteHangUp() }
    // An incomplete TLS record causes no read event either, but it holds memory.
    if transport.stream.undeliveredBytes > 0, !reader.isStopped, !reader.reserveOrRefuse() { return }
    switch transport.expiredTimeout(now: now) {
    case nil: break
    case .idle, .lingering: close()
    case .head: reader.refuse(Refusal(408, "timed out reading the request head"))
    case .body: reader.refuse(Refusal(408, "timed out reading the request body"))
    case .halfClosed:
      transport.counters.abandoned &+= 1
      abort()
    case .stalledWrite: abort()
    }
  }

  /// Between requests only the idle timeout can expire. TLS is excluded: an incomplete record causes no read event.
  func rest() -> UInt64 {
    guard isIdle, transport.stream is ByteStream, let deadline = transport.idleDeadline else { return 0 }
    isResting = true
    return deadline
  }

  // MARK: reading

  /// Whether no request or response is in progress.
  private var isIdle: Bool {
    writer.isIdle && !reader.hasWork && reader.isBetweenRequests && state != .lingering && writer.isFlushed
      && transport.stream.queuedBytes == 0
  }

  private func startReading() {
    transport.stream.startReading { [self] event in assumeIsolated { $0.onRead(event) } }
  }

  private func onRead(_ event: ByteStream.ReadEvent) {
    if exchange(&isResting, with: false) { server.assumeIsolated { $0.resumeSweeping() } }
    switch event {
    case .bytes(let bytes):
      transport.counters.bytesIn &+= UInt64(bytes.count)
      reader.read(bytes)
      if state == .lingering, !reader.isReading { close() }
    case .end:
      if state == .lingering { return close() }
      reader.endOfStream()
      peerEnded = true
      if !hasHungUp { noteHangUp() }
      requestWaiters.resumeAll()
    case .failed:
      close()
    }
  }

  private func noteHangUp() {
    transport.hangUp.note()
    if writer.isHandling { transport.armHalfCloseTimeout() }
  }

  // MARK: serving

  private func serve() async {
    // Release the response reservation on every exit path.
    defer { _ = writer.share.hold(0) }
    while var entry = await next() {
      if case .unjudged(let request, let framing) = entry.work {
        entry = await judge(request, framing, entry.bytes)
        guard state != .closed else {
          writer.endPhase()
          return reader.releaseFreedBytes()
        }
      }
      var (response, framing) = await answer(entry)
      guard state != .closed else { return }
      if state == .draining || response.rest != nil && framing.isHTTP10 { framing.closes = true }
      framing.hasStreamedLength = response.streamedLength != nil
      if writer.isPadding { writer.append(afterPadding: response, framing) } else { writer.append(response, framing) }
      if let rest = response.rest {
        await send(rest, after: response.body.count, framing)
        guard state != .closed else { return }
      }
      if framing.closes { return await finish() }
      if reader.hasWork || mayWaitForOthers(response) { scheduleFlush() } else { writer.flush() }
      if transport.stream.queuedBytes > 0 { await awaitDrain() }
      _ = writer.share.hold(0)
      if reader.resume() { startReading() }
      if !reader.hasWork { armIdleTimeoutIfBetweenRequests() }
    }
    if state != .closed { await finish() }
  }

  /// Lets the key judge decide on a large request. Returns the request or its refusal, which does not retain the body.
  private func judge(_ request: HTTPRequest, _ framing: ResponseFraming, _ bytes: Int) async -> RequestQueue.Entry {
    // The body stays reserved during the wait, even if the connection closes.
    writer.beginHandling(requestBytes: bytes, hasValidKey: false)
    reader.setAwaitsKey(true)
    let judgement = await setup.configuration.keyJudge?.judge(request) ?? .needsNoKey
    reader.setAwaitsKey(false)
    transport.clearHalfCloseTimeout()
    switch judgement {
    case .needsNoKey: return .init(work: .request(request, framing, hasValidKey: false), bytes: bytes)
    case .hasValidKey:
      writer.share.markAuthenticated()
      return .init(work: .request(request, framing, hasValidKey: true), bytes: bytes)
    case .refused(let response, let delay):
      writer.endPhase()
      reader.releaseFreedBytes()
      return .init(work: .answer(response, framing, after: delay), bytes: 0)
    }
  }

  @inline(__always)
  private func answer(_ entry: RequestQueue.Entry) async -> (HTTPResponse, ResponseFraming) {
    switch entry.work {
    case .answer(let response, let framing, let delay):
      if delay > .zero { try? await setup.loop.sleep(for: delay) }
      return (response, framing)
    case .unjudged: preconditionFailure("a large request has bypassed the key judge")
    case .upgrade where reader.isStopped:
      // The bytes after the request exceeded the budget and were dropped, so the WebSocket would lack its beginning.
      return (Refusal.budgetExhausted.response(setup.configuration), ResponseFraming(closes: true))
    case .upgrade(let handshake):
      upgrade(with: handshake)
      // A placeholder that is never sent: `upgrade` has left this connection in the state `closed`.
      return (.empty(101), ResponseFraming(closes: true))
    case .request(let request, let framing, let hasValidKey):
      transport.counters.requests &+= 1
      writer.beginHandling(requestBytes: entry.bytes, hasValidKey: hasValidKey)
      if hasHungUp { transport.armHalfCloseTimeout() }
      let padding = beginPadding(request, framing)
      let response = await setup.handler(request)
      _ = padding?.cancel()
      writer.endPhase()
      reader.releaseFreedBytes()
      if hasHungUp { transport.clearHalfCloseTimeout() }
      // A complete response replaces what the handler reserved with its own size. A streamed response, whose size is
      // unknown, keeps the handler's reservation, which `send` enlarges as needed.
      let fits =
        response.rest != nil || writer.reserve(framing.sendsBody(of: response) ? response.body.count : 0, for: request)
      return (fits ? response : budgetExhaustedResponse(), framing)
    }
  }

  /// Less than the five seconds of silence after which clients try another node.
  private static var paddingInterval: Duration { .seconds(3) }

  /// Sends spaces ahead of a slow JSON response, if the request asks for signs of progress.
  private func beginPadding(_ request: HTTPRequest, _ framing: ResponseFraming) -> DelayedTask? {
    guard let isWorking = setup.configuration.makesProgress, request.method == .post, !framing.isHTTP10,
      request.headers["hero-progress"] != nil
    else { return nil }
    return DelayedTask(after: Self.paddingInterval, on: setup.loop) { [loop = setup.loop] in
      repeat {
        if await isWorking() { await self.pad(framing) }
      } while (try? await loop.sleep(for: Self.paddingInterval)) != nil
    }
  }

  private func pad(_ framing: ResponseFraming) {
    if !Task.isCancelled, state != .closed, transport.stream.queuedBytes == 0 { writer.pad(framing) }
  }

  /// Whether a response waits for those that are being built for other connections. Writes in a row wake the clients
  /// less often, and the kernel's code does not evict the handlers' from the caches. A response that counts against the
  /// budget does not wait.
  private func mayWaitForOthers(_ response: HTTPResponse) -> Bool {
    setup.loop.hasReadyWork && response.rest == nil && response.body.count <= setup.configuration.uncountedBytes
  }

  /// The next request in order; nil when there will be none.
  @inline(__always)
  private func next() async -> RequestQueue.Entry? {
    while !reader.hasWork {
      if exchange(&needsDrainCheck, with: false), state != .closed, transport.stream.queuedBytes > 0 {
        if reader.isBetweenRequests { transport.clearReadTimeout() }
        await awaitDrain()
        _ = writer.share.hold(0)
        if !reader.hasWork { armIdleTimeoutIfBetweenRequests() }
        continue
      }
      if state == .closed || peerEnded || reader.isStopped || (state == .draining && reader.isBetweenRequests) {
        return nil
      }
      reader.sendDeferredContinue()
      await requestWaiters.wait(while: { !reader.hasWork && state != .closed && !peerEnded && !needsDrainCheck })
    }
    return reader.takeWork()
  }

  private func armIdleTimeoutIfBetweenRequests() {
    if reader.isBetweenRequests { transport.armIdleTimeout() }
  }

  private func budgetExhaustedResponse() -> HTTPResponse {
    server.assumeIsolated { $0.countRefusal(Refusal.budgetExhausted.status) }
    return Refusal.budgetExhausted.response(setup.configuration)
  }

  // MARK: writing

  /// Streams the rest of a response, producing each chunk once the previous one has drained. The largest chunk's size
  /// stays reserved until the end, so that other connections cannot take that budget mid-response.
  /// - Parameter first: the size of the first chunk, which is already written.
  private func send(_ rest: HTTPResponse.Rest, after first: Int, _ framing: ResponseFraming) async {
    writer.beginStreaming()
    defer { writer.endPhase() }
    // The handler may have reserved less than the size of the first chunk; count only what it did reserve.
    var reservedBytes = min(first, writer.share.bytes)
    do {
      while true {
        await awaitDrain()
        guard state != .closed else { return }
        guard let chunk = try await rest.next() else { break }
        guard state != .closed else { return }
        if chunk.count > reservedBytes {
          guard writer.share.take(chunk.count - reservedBytes) else { throw Refusal.budgetExhausted }
          reservedBytes = chunk.count
        }
        writer.append(chunk: chunk, framing)
        writer.flush()
      }
      writer.append(lastChunk: rest.end, framing)
    } catch {
      guard state != .closed else { return }
      transport.counters.cutOff &+= 1
      // Budget exhaustion is logged at debug level, because `logBudgetRefusals` reports it in aggregate.
      let refusal = error as? Refusal
      setup.logger.log(
        level: refusal == nil ? .warning : .debug, "a streamed response was aborted",
        metadata: ["peer": "\(peer)", "reason": "\(refusal?.reason ?? "\(error)")"])
      abort()
    }
  }

  /// Flushes after the work that is ready on the loop, which also coalesces responses to pipelined requests.
  private func scheduleFlush() {
    if writer.isFull { return writer.flush() }
    guard !isFlushScheduled, !writer.isFlushed else { return }
    isFlushScheduled = true
    setup.loop.execute { [self] in
      assumeIsolated {
        $0.isFlushScheduled = false
        $0.writer.flush()
        // `serve` may be waiting for a request by now, and has to see to unsent bytes and to a shutdown.
        $0.needsDrainCheck = $0.transport.stream.queuedBytes > 0 || $0.state == .draining
        if $0.needsDrainCheck { $0.requestWaiters.resumeAll() }
      }
    }
  }

  /// Waits until the write queue is empty. A low-water mark would not bound memory, because a response's buffer is
  /// freed only when its last byte is written.
  private func awaitDrain() async {
    guard writer.reserveQueuedBytes() else { return abort() }
    transport.armWriteTimeout(setup.timeouts.idle)
    do { try await transport.stream.drained(to: 0) } catch { close() }
    transport.clearWriteTimeout()
  }

  // MARK: closing

  /// Transfers the stream to a WebSocket, along with any bytes read after the upgrade request.
  private func upgrade(with handshake: WebSocketHandshake) {
    guard state != .closed else { return }
    guard !hasHungUp else { return close() }
    writer.flush()
    transport.write(handshake.response)
    let rest = reader.unparsed ?? []
    let isDraining = state == .draining
    state = .closed
    reader.stop()
    let webSocket = WebSocketConnection(
      transport.stream, from: peer, server: server, setup: setup, hasValidKey: handshake.admission.hasValidKey)
    server.assumeIsolated { [counters] in $0.replace(self, counters, by: webSocket) }
    webSocket.assumeIsolated {
      $0.start(handshake.admission.session, rest)
      if isDraining { $0.drain() }
    }
  }

  /// Ends after the last answer: half closes, then waits a little for the peer to do the same. Closing at once would
  /// send a reset if the peer is still sending, and a reset may overtake the answer (RFC 9112 §9.6).
  private func finish() async {
    reader.stop()
    writer.flush()
    if peerEnded, transport.stream.queuedBytes == 0 { return close() }
    transport.armWriteTimeout(setup.timeouts.idle)
    do { try await transport.stream.shutdownWrite() } catch { return close() }
    transport.clearWriteTimeout()
    guard state != .closed, !peerEnded else { return close() }
    state = .lingering
    transport.armLingerTimeout()
    startReading()
  }

  private func close() {
    guard state != .closed else { return }
    state = .closed
    transport.stream.close()
    task?.cancel()
    writer.discard()
    reader.close()
    requestWaiters.resumeAll()
    server.assumeIsolated { [counters] in $0.remove(self, counters) }
  }
}
