import EventLoop
import Logging

/// One WebSocket client's connection. It answers pings, pings a silent client, and performs the closing handshake.
///
///     read handler ──frames──▶ messages (bounded) ──▶ next()          send() ──▶ one message at a time ──▶ stream
///
/// Reading pauses while too many messages are queued, and a message is written only once the previous one has drained,
/// so memory use is bounded whatever the peer does. Buffers larger than a few KiB count against the server's budgets.
///
/// ```swift
/// while let message = await connection.next() {
///   await connection.send(message.bytes)
///   await connection.finish(message)
/// }
/// ```
public actor WebSocketConnection {
  /// The limit on pong bytes queued for a peer that pings but does not read.
  private static let maxUnreadPongBytes = 16 * 1024

  private enum State {
    case open
    /// The close frame has been written; nothing may follow it.
    case closing
    case closed
  }

  private let setup: ConnectionSetup
  public nonisolated var unownedExecutor: UnownedSerialExecutor { setup.loop.asUnownedSerialExecutor() }
  private let stream: any DuplexStream
  private let server: HTTPServer
  nonisolated let peer: HTTPPeer
  private var task: Task<Void, Never>?
  private var state = State.open
  private var isDraining = false
  /// The close payload to send once the earlier messages are handled. It is set when receiving ends.
  private var farewell: [UInt8]?
  private var peerEnded = false

  private let codec = FrameCodec()
  private var assembler: MessageAssembler
  private var messages = MessageQueue()
  private var isReading = false
  private let requestShare: BudgetShare
  /// The reservation for queued output that is not counted elsewhere.
  private let unreadShare: BudgetShare

  private let receivers: Waiters
  private let senders: Waiters
  private var isSending = false
  private var unreadPongBytes = 0

  private var deadlines = ConnectionDeadlines()
  private var lastHeard: UInt64
  private var isPinged = false
  private(set) var counters = ConnectionCounters()

  init(_ stream: any DuplexStream, from peer: HTTPPeer, server: HTTPServer, setup: ConnectionSetup, showsKey: Bool) {
    self.stream = stream
    self.peer = peer
    self.server = server
    self.setup = setup
    assembler = MessageAssembler(limit: setup.configuration.maxRequestBytes)
    requestShare = BudgetShare(of: setup.requestBudget)
    unreadShare = BudgetShare(of: setup.answerBudget, with: requestShare)
    // Nothing is reserved yet, so this cannot exceed the budget.
    if showsKey || !setup.hasStrangers { unreadShare.showKey() }
    receivers = Waiters(on: setup.loop)
    senders = Waiters(on: setup.loop)
    lastHeard = setup.loop.nowMilliseconds
  }

  /// Starts reading and runs the session.
  /// - Parameter first: the bytes already read after the upgrade request.
  func start(_ session: @escaping WebSocketAdmission.Session, _ first: [UInt8]) {
    task = Task(executorPreference: setup.loop) { [self] in
      await session(self)
      await close(.normalClosure)
    }
    if !first.isEmpty { first.withUnsafeBytes { read($0) } }
    resumeReading()
  }

  // MARK: Receiving

  /// The next message; `nil` when there will be none. One task at a time may wait for it.
  ///
  /// Its bytes are counted until `finish` is called with it.
  public func next() async -> WebSocketMessage? {
    await receivers.wait(while: { state == .open && (messages.isEmpty || isDraining) })
    guard state == .open, let (bytes, isText) = messages.take() else { return nil }
    _ = countRequests()
    resumeReading()
    let room = BudgetShare(of: setup.answerBudget, with: requestShare)
    if requestShare.isKnown { room.showKey() }
    return WebSocketMessage(bytes: bytes, isText: isText, room: room)
  }

  /// Marks a message as handled and releases its bytes from the budget. Call it once for each message from `next`.
  public func finish(_ message: WebSocketMessage) {
    messages.finish(bytes: message.bytes.count)
    guard state == .open else { return }
    _ = countRequests()
    closeIfIdle()
  }

  /// Returns whether the message must carry a key, because it is large and the client is not yet authenticated.
  public func needsKey(_ message: WebSocketMessage) -> Bool {
    message.bytes.count > setup.configuration.strangerRequestBytes && !requestShare.isKnown
  }

  private func onRead(_ event: ByteStream.ReadEvent) {
    switch event {
    case .bytes(let bytes):
      counters.bytesIn &+= UInt64(bytes.count)
      noteLife()
      // While closing, keep reading only to detect the end of the stream and to let the peer reach our close frame.
      if state == .open, farewell == nil { read(bytes) }
    case .end:
      peerEnded = true
      guard state == .open else { return end() }
      if farewell == nil { endReceiving(Self.payload(.protocolError, "the connection ended without a close frame")) }
    case .failed: end()
    }
  }

  private func noteLife() {
    lastHeard = setup.loop.nowMilliseconds
    isPinged = false
  }

  private func read(_ bytes: UnsafeRawBufferPointer) {
    do throws(WebSocketFailure) {
      try codec.read(bytes) { part throws(WebSocketFailure) in
        if let event = try assembler.take(part) { handle(event) }
        return state == .open && farewell == nil
      }
    } catch {
      note(error)
      return endReceiving(Self.payload(error.code, error.reason))
    }
    guard state == .open, farewell == nil else { return }
    guard countRequests() else { return fail(wantOfRoom) }
    armReadDeadline()
    if messages.isFull { pauseReading() }
  }

  private func handle(_ event: MessageAssembler.Event) {
    switch event {
    case .message(let bytes, let isText):
      counters.requests &+= 1
      // The next message has a time of its own, also when it begins within the same read.
      deadlines.stopReading()
      messages.append((bytes, isText))
      receivers.resumeAll()
    case .ping(let payload): answerPing(payload)
    case .pong: break
    case .close(let code):
      endReceiving(code.map { Self.payload($0, "") } ?? [])
    }
  }

  /// Stops accepting messages. Those already received get up to `halfCloseGrace` to be handled; then the connection
  /// closes with this payload.
  private func endReceiving(_ farewell: [UInt8]) {
    self.farewell = farewell
    assembler = MessageAssembler(limit: 0)
    deadlines.stopReading()
    deadlines.halfClosed(until: setup.loop.nowMilliseconds + setup.timeouts.halfCloseGrace)
    closeIfIdle()
  }

  private func pauseReading() {
    deadlines.stopReading()
    isReading = false
    stream.stopReading()
  }

  private func resumeReading() {
    guard !isReading, state == .open, !peerEnded, messages.hasRoom else { return }
    isReading = true
    // Time spent with reading paused does not count as silence.
    noteLife()
    armReadDeadline()
    stream.startReading { [self] event in assumeIsolated { $0.onRead(event) } }
  }

  /// Applies the request body timeout to a partly received message.
  private func armReadDeadline() {
    guard let bytes = assembler.bytesOfMessage else { return deadlines.stopReading() }
    let isStrangers = bytes > setup.configuration.strangerRequestBytes && !requestShare.isKnown
    deadlines.readingBody(
      now: setup.loop.nowMilliseconds, bytes: bytes, timeout: setup.timeouts.body,
      rate: isStrangers ? setup.timeouts.strangerBytesPerSecond : setup.timeouts.bytesPerSecond)
  }

  // MARK: Budget

  /// Updates the reservation for buffered messages and returns whether they fit the budget.
  private func countRequests() -> Bool {
    let held = (assembler.bytesOfMessage ?? 0) + messages.heldBytes + stream.undeliveredBytes
    return requestShare.hold(held > setup.configuration.uncountedBytes ? held : 0)
  }

  private var wantOfRoom: WebSocketFailure {
    let limit = setup.configuration.maxStrangerBytes
    if !requestShare.isKnown, assembler.bytesOfMessage ?? 0 > limit - setup.configuration.strangerRequestBytes {
      return WebSocketFailure(.messageTooBig, "a message of this size needs a key when the connection is opened")
    }
    return WebSocketFailure(.tryAgainLater, "the server holds as many bytes as it may")
  }

  // MARK: Sending

  /// Sends a message once the previous one has drained.
  /// - Parameters:
  ///   - message: the payload, which must be UTF-8 for text.
  ///   - isText: whether to send a text message rather than a binary one.
  ///   - rest: the remainder of the message, to be streamed as fragments.
  ///   - room: the budget share in which the message is already reserved.
  /// - Returns: whether the whole message was written to the socket; if not, the connection is closing or closed.
  @discardableResult
  public func send(
    _ message: [UInt8], isText: Bool = true, rest: HTTPResponse.Rest? = nil, room: BudgetShare? = nil
  ) async -> Bool {
    await senders.wait(while: { isSending && state == .open })
    guard state == .open else { return false }
    isSending = true
    defer {
      isSending = false
      senders.resumeAll()
      closeIfIdle()
    }
    write(codec.frame(isText ? .text : .binary, message, isFinal: rest == nil))
    guard await awaitPeer(room) else { return false }
    if let rest { return await send(rest, behind: message.count, room) }
    return true
  }

  /// Streams fragments, producing each once the previous one has drained. The largest size stays reserved to the end.
  private func send(_ rest: HTTPResponse.Rest, behind first: Int, _ room: BudgetShare?) async -> Bool {
    var counted = min(first, room?.bytes ?? 0)
    do {
      while let piece = try await rest.next() {
        guard state == .open else { return false }
        if let room, piece.count > counted {
          guard room.take(piece.count - counted) else {
            throw WebSocketFailure(.tryAgainLater, "there is no more room")
          }
          counted = piece.count
        }
        write(codec.frame(.continuation, piece, isFinal: false))
        guard await awaitPeer(room) else { return false }
      }
      guard state == .open else { return false }
      write(codec.frame(.continuation, rest.end))
      return await awaitPeer(room)
    } catch {
      counters.cutOff &+= 1
      fail(error as? WebSocketFailure ?? WebSocketFailure(.internalError, "the rest of a message could not be made"))
      return false
    }
  }

  /// Waits for the write queue to drain completely, since a partly written buffer is not freed.
  private func awaitPeer(_ room: BudgetShare?) async -> Bool {
    let queued = stream.queuedBytes
    if queued == 0 { return state == .open }
    if queued > max(room?.bytes ?? 0, setup.configuration.uncountedBytes), !unreadShare.hold(queued) {
      cutOff("the client reads too slowly, and the server holds as many bytes as it may")
      return false
    }
    deadlines.writing(
      now: setup.loop.nowMilliseconds, unwritten: queued, timeout: setup.timeouts.unread,
      rate: setup.timeouts.bytesPerSecond)
    do { try await stream.drained(to: 0) } catch { end() }
    _ = unreadShare.hold(0)
    guard state == .open else { return false }
    deadlines.written()
    return true
  }

  private func write(_ bytes: [UInt8]) {
    counters.bytesOut &+= UInt64(bytes.count)
    stream.write(bytes)
  }

  private func answerPing(_ payload: [UInt8]) {
    if stream.queuedBytes == 0 { unreadPongBytes = 0 }
    unreadPongBytes += payload.count + 2
    guard unreadPongBytes <= Self.maxUnreadPongBytes else { return cutOff("the client pings, and does not read") }
    write(codec.frame(.pong, payload))
  }

  // MARK: Time

  /// Handles expired timeouts and pings a silent client.
  func sweep(now: UInt64) {
    switch deadlines.expired(now: now, unwritten: stream.queuedBytes) {
    case .stalledWrite: if state == .open { return cutOff("the client does not read") } else { return abort() }
    case .body: return fail(WebSocketFailure(.policyViolation, "the message did not come in time"))
    case .lingering: return end()
    case .halfClosed:
      counters.abandoned &+= UInt64(messages.countInHand)
      return beginClosing(farewell ?? [])
    case nil, .idle, .head: break
    }
    guard state == .open, farewell == nil else { return }
    // Silence means nothing while reading is paused; only a disconnect can be detected.
    guard isReading else {
      if stream.peerHasEnded { end() }
      return
    }
    // The peer may be busy reading queued output, which has its own deadline.
    if stream.queuedBytes > 0 { return noteLife() }
    let silence = now - min(now, lastHeard)
    if silence >= 2 * setup.timeouts.ping {
      abort()
    } else if silence >= setup.timeouts.ping, !isPinged {
      isPinged = true
      write(codec.frame(.ping, []))
    }
  }

  // MARK: Closing

  /// Stops delivering messages and closes once those being handled are finished.
  func drain() {
    isDraining = true
    closeIfIdle()
  }

  private func closeIfIdle() {
    guard messages.countInHand == 0, !isSending else { return }
    if let farewell, messages.isEmpty {
      beginClosing(farewell)
    } else if isDraining {
      close(.goingAway, "the server stops")
    }
  }

  /// Resets the connection.
  func abort() {
    guard state != .closed else { return }
    stream.reset()
    end()
  }

  /// Sends a close frame after any queued output, then closes the connection. Idempotent.
  /// - Parameter reason: at most 123 bytes of it are sent.
  public func close(_ code: WebSocketCloseCode, _ reason: String = "") {
    beginClosing(Self.payload(code, reason))
  }

  /// Encodes the payload of a close frame (RFC 6455, section 5.5.1).
  private static func payload(_ code: WebSocketCloseCode, _ reason: String) -> [UInt8] {
    [UInt8(code.rawValue >> 8), UInt8(code.rawValue & 0xFF)] + reason.shortened(toBytes: 123).utf8
  }

  private func fail(_ failure: WebSocketFailure) {
    guard state == .open else { return }
    note(failure)
    close(failure.code, failure.reason)
  }

  private func note(_ failure: WebSocketFailure) {
    setup.logger.debug(
      "a WebSocket connection failed",
      metadata: ["peer": "\(peer)", "code": "\(failure.code.rawValue)", "reason": "\(failure.reason)"])
  }

  /// Disconnects a client that does not read. It has `idleTimeout` to resume reading and receive the reason.
  private func cutOff(_ reason: String) {
    guard state == .open else { return }
    counters.unread &+= 1
    fail(WebSocketFailure(.policyViolation, reason))
  }

  private func beginClosing(_ payload: [UInt8]) {
    guard state == .open else { return }
    state = .closing
    write(codec.frame(.close, payload))
    forget()
    Task(executorPreference: setup.loop) { [self] in await finishClosing() }
  }

  /// Cancels the session, wakes all waiters and discards unhandled messages.
  private func forget() {
    messages.forgetWaiting()
    assembler = MessageAssembler(limit: 0)
    deadlines.stopReading()
    deadlines.halfClosed(until: .max)
    _ = requestShare.hold(0)
    task?.cancel()
    receivers.resumeAll()
    senders.resumeAll()
  }

  /// The server closes first (RFC 6455, section 7.1.1), and reads on so that no reset overtakes the close frame.
  private func finishClosing() async {
    if !isReading, !peerEnded {
      isReading = true
      stream.startReading { [self] event in assumeIsolated { $0.onRead(event) } }
    }
    deadlines.writing(
      now: setup.loop.nowMilliseconds, unwritten: stream.queuedBytes, timeout: setup.timeouts.idle,
      rate: setup.timeouts.bytesPerSecond)
    do { try await stream.shutdownWrite() } catch { return end() }
    if peerEnded { return end() }
    deadlines.written()
    deadlines.lingering(until: setup.loop.nowMilliseconds + setup.timeouts.linger)
  }

  private func end() {
    guard state != .closed else { return }
    if state == .open { counters.abandoned &+= UInt64(messages.countInHand) }
    state = .closed
    stream.close()
    forget()
    server.assumeIsolated { [counters] in $0.remove(.webSocket(self), counters) }
  }
}
