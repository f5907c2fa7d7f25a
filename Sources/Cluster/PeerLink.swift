import EventLoop
import Gossip
import TLS

/// An authenticated connection between two nodes that multiplexes calls in both directions.
actor PeerLink {
  nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  /// The other end.
  nonisolated let peer: Hello
  /// Whether this end made the connection.
  nonisolated let isDialler: Bool
  nonisolated var name: MemberName { peer.name }
  /// The highest protocol version that both ends support.
  nonisolated let version: UInt8

  /// Executes a peer's request, whose first byte is still its channel, and returns the answer.
  typealias Server = @Sendable (LinkChannel, [UInt8]) async throws -> [UInt8]

  enum End: Sendable {
    /// Either end closed it deliberately.
    case closed
    /// The connection broke, timed out or is no longer trusted.
    case lost(String, timedOut: Bool = false)
  }

  /// A request that waits for its answer.
  struct Call {
    let result: Promise<Result<[UInt8], ClusterError>>
    let deadline: Duration?
    /// The pieces received so far, if the answer is split.
    var answer: Assembly?
  }

  let stream: TLSStream
  /// The credential with which the peer authenticated.
  nonisolated let credential: LinkCredential
  private let limits: LinkLimits
  private var frames = FrameBuffer()
  private(set) var writer: FrameWriter
  private var isFlushScheduled = false
  private var isEmptyingOutbox = false

  private(set) var calls: [UInt64: Call] = [:]
  private var lastCallNumber: UInt64 = 0
  private var pings: [UInt64: Promise<Bool>] = [:]
  private(set) var inbound: InboundRequests
  private let server: Server

  private let onEnd: @Sendable (PeerLink, End) -> Void
  private(set) var hasEnded = false
  /// Whether the link refuses new calls. Each end sends `retire` after its last request; once both have, the link
  /// closes when the last call completes.
  private var isRetiring = false
  private var hasSentRetire = false
  private var peerIsRetiring = false
  /// The timeout for cleanup after the link ends, and the tasks that wait for that cleanup.
  private var closingTimer: Timer?
  private let closingWaiters: Waiters

  /// Serves both call deadlines and the detection of a silent peer.
  private let timer: Timer
  private var timerDeadline: Duration?
  private var liveness: LinkLiveness

  init(
    _ stream: TLSStream, peer: Hello, credential: LinkCredential, version: UInt8, isDialler: Bool,
    on loop: EventLoop, limits: LinkLimits, server: @escaping Server,
    onEnd: @escaping @Sendable (PeerLink, End) -> Void
  ) {
    self.stream = stream
    self.peer = peer
    self.version = version
    self.isDialler = isDialler
    self.credential = credential
    self.loop = loop
    self.limits = limits
    self.server = server
    self.onEnd = onEnd
    writer = FrameWriter(stream)
    inbound = InboundRequests(limits)
    closingWaiters = Waiters(on: loop)
    timer = Timer(on: loop)
    liveness = LinkLiveness(limits, at: MonotonicClock.now)
  }

  /// Whether the link accepts new calls.
  var isUsable: Bool { !hasEnded && !isRetiring }

  // MARK: Calls

  /// Sends a request and waits for its answer.
  /// - Parameter deadline: in `MonotonicClock` time; `nil` waits as long as the link stays open.
  func request(
    _ channel: LinkChannel, _ body: [UInt8], until deadline: Duration?
  ) async throws(ClusterError) -> [UInt8] {
    guard isUsable else { throw .unreachable(name, reason: "the link is closed") }
    guard body.count < Frame.maximumMessageBytes else {
      throw .callFailed(name, reason: "a call of \(body.count) bytes is too big for a link")
    }
    if Task.isCancelled { throw .cancelled }
    let call = nextCallNumber()
    let result = Promise<Result<[UInt8], ClusterError>>(on: loop)
    calls[call] = Call(result: result, deadline: deadline)
    send(.request(call), channel: channel, body)
    armTimer(deadline)
    armTimer()
    if let result = await result.valueUnlessCancelled() { return try result.get() }
    abandon(call, .cancelled)
    throw .cancelled
  }

  /// Fails a call locally and tells the peer to cancel it.
  private func abandon(_ call: UInt64, _ error: ClusterError) {
    guard calls[call] != nil else { return }
    // No cancel frame is needed if none of the request was sent: `remove` returns 0 then, and `nil` if all of it was.
    if writer.remove(.request(call)) != 0 { sendControl(.cancel, call: call) }
    finish(call, .failure(error))
  }

  private func finish(_ number: UInt64, _ result: Result<[UInt8], ClusterError>) {
    guard let call = calls.removeValue(forKey: number) else { return }
    call.result.resolve(result)
    progressRetirement()
  }

  /// Returns whether the peer responds to a ping. The ping queues behind everything already written to the stream.
  func ping(within time: Duration? = nil) async -> Bool {
    guard !hasEnded else { return false }
    let call = nextCallNumber()
    let pong = Promise<Bool>(on: loop)
    // Register before sending: a failed send ends the link, which must resolve this promise.
    pings[call] = pong
    sendControl(.ping, call: call)
    armTimer()
    return await pong.valueUnlessCancelled(atMost: time) ?? false
  }

  private func nextCallNumber() -> UInt64 {
    lastCallNumber += 1
    return lastCallNumber
  }

  // MARK: Receiving

  /// Begins to read; `rest` arrived with the handshake.
  func start(_ rest: [UInt8]) {
    guard !hasEnded else { return }
    // The read handler retains this link until the stream is closed.
    stream.startReading { event in
      self.assumeIsolated { link in
        switch event {
        case .bytes(let bytes): link.received(bytes)
        case .end: link.end(.lost("the connection was closed"))
        case .failed(let error): link.end(.lost(error.message))
        }
      }
    }
    rest.withUnsafeBytes { received($0) }
    armTimer()
  }

  private func received(_ bytes: UnsafeRawBufferPointer) {
    liveness.received(at: MonotonicClock.now)
    do throws(LinkFault) {
      try frames.feed(bytes) { (bytes) throws(LinkFault) in
        if !hasEnded { try handle(try Frame(bytes)) }
      }
    } catch {
      end(.lost(error.reason))
    }
  }

  private func handle(_ frame: Frame) throws(LinkFault) {
    switch frame.kind {
    case .request:
      try perform(inbound.arrived(frame.call, whole: frame.payload, backlog: queuedAnswerBytes), frame.call)
    case .requestStart:
      try perform(inbound.arrived(frame.call, start: frame.payload, backlog: queuedAnswerBytes), frame.call)
    case .requestPiece: try perform(inbound.arrived(frame.call, piece: frame.payload), frame.call)
    case .answer: finish(frame.call, .success(frame.payload))
    case .answerStart: if calls[frame.call] != nil { calls[frame.call]!.answer = try Assembly(frame.payload) }
    case .answerPiece: try appendAnswerPiece(frame.call, frame.payload)
    case .refusal: refused(frame.call, frame.payload.first.flatMap(Frame.Refusal.init(rawValue:)))
    case .cancel: cancelled(frame.call)
    case .ping: sendControl(.pong, call: frame.call)
    case .pong: pings.removeValue(forKey: frame.call)?.resolve(true)
    case .retire: peerRetired()
    case .goodbye: end(.closed)
    }
  }

  /// Appends a piece to a response, or ignores it if the call has already ended.
  private func appendAnswerPiece(_ call: UInt64, _ piece: [UInt8]) throws(LinkFault) {
    guard calls[call] != nil else { return }
    guard calls[call]!.answer != nil else { throw .missingStart }
    try calls[call]!.answer!.add(piece)
    if calls[call]!.answer!.missing == 0 { finish(call, .success(calls[call]!.answer!.bytes)) }
  }

  private func refused(_ call: UInt64, _ refusal: Frame.Refusal?) {
    // Do not send the rest of a refused request.
    if writer.remove(.request(call)) != nil { sendControl(.cancel, call: call) }
    switch refusal {
    case .overloaded: finish(call, .failure(.overloaded(name)))
    case .tooBig: finish(call, .failure(.callFailed(name, reason: "the response is too large for a peer link")))
    case .failed, nil: finish(call, .failure(.callFailed(name, reason: "the peer could not execute the call")))
    }
  }

  // MARK: Sending

  private func send(_ key: Outbox.Key, channel: LinkChannel? = nil, _ body: [UInt8]) {
    guard !hasEnded else { return }
    if writer.add(key, channel: channel, body) { scheduleFlush() } else { startEmptyingOutbox() }
  }

  private func startEmptyingOutbox() {
    guard !isEmptyingOutbox else { return }
    isEmptyingOutbox = true
    Task(executorPreference: loop) { await self.emptyOutbox() }
  }

  private func emptyOutbox() async {
    while !hasEnded && !writer.outbox.isEmpty {
      writer.fill()
      flush()
      progressRetirement()
      // Yield to the loop so that input is handled even if writes never have to wait.
      try? await loop.sleep(for: .zero)
      // A stream error needs no handling here: the read handler gets it too, and ends the link.
      if !hasEnded { do { try await stream.drained() } catch { break } }
    }
    isEmptyingOutbox = false
    progressClosing()
  }

  /// Sends a control frame ahead of everything in the outbox.
  private func sendControl(_ kind: Frame.Kind, call: UInt64, _ payload: [UInt8] = []) {
    guard !hasEnded else { return }
    guard writer.unsentBytes < limits.controlBytes else {
      return end(.lost("the peer stopped reading"))
    }
    writer.addControl(kind, call: call, payload)
    scheduleFlush()
  }

  private func scheduleFlush() {
    guard !isFlushScheduled else { return }
    isFlushScheduled = true
    loop.executeInNextTurn { self.assumeIsolated { $0.flush() } }
  }

  /// Writes the frames collected during this loop iteration.
  private func flush() {
    isFlushScheduled = false
    guard !writer.buffer.isEmpty, !hasEnded else { return }
    writer.flush()
    liveness.wrote(stream.writtenBytes, waiting: stream.queuedBytes, at: MonotonicClock.now)
    if stream.queuedBytes > 0 { armTimer() }
  }

  // MARK: Serving

  private var queuedAnswerBytes: Int { writer.outbox.answerBytes }

  private func perform(_ action: InboundRequests.Action, _ call: UInt64) throws(LinkFault) {
    switch action {
    case .wait: break
    case .refuse: sendControl(.refusal, call: call, [Frame.Refusal.overloaded.rawValue])
    case .serve(let message):
      guard let channel = message.first.flatMap(LinkChannel.init(rawValue:)) else {
        throw LinkFault(reason: "a request on an unknown channel")
      }
      inbound.started(call, Task(executorPreference: loop) { await self.carryOut(call, channel, message) })
    }
  }

  private func carryOut(_ call: UInt64, _ channel: LinkChannel, _ message: [UInt8]) async {
    let answer = try? await server(channel, message)
    guard inbound.finished(call, bytes: message.count) else { return progressClosing() }
    if let answer, answer.count <= Frame.maximumMessageBytes {
      send(.answer(call), answer)
    } else {
      sendControl(.refusal, call: call, [(answer == nil ? Frame.Refusal.failed : .tooBig).rawValue])
    }
    progressRetirement()
  }

  /// The peer no longer waits for an answer.
  private func cancelled(_ call: UInt64) {
    inbound.remove(call)?.cancel()
    _ = writer.remove(.answer(call))
    progressRetirement()
  }

  // MARK: Timeouts

  /// The timer's granularity: deadlines this close together are handled in one pass.
  private static let granularity = Duration.milliseconds(2)

  /// Makes the timer fire no later than `deadline`.
  private func armTimer(_ deadline: Duration?) {
    guard let deadline, !hasEnded, deadline < timerDeadline ?? .seconds(Int64.max / 2) else { return }
    timerDeadline = deadline
    timer.schedule(after: max(.zero, deadline - MonotonicClock.now)) { self.assumeIsolated { $0.timerFired() } }
  }

  /// Makes the timer fire in time for the next liveness check.
  private func armTimer() { armTimer(liveness.nextDeadline(isAwaited: isAwaited)) }

  /// Whether the peer owes an answer, a pong or its `retire` frame.
  private var isAwaited: Bool { !calls.isEmpty || !pings.isEmpty || awaitsRetirement }

  private func timerFired() {
    let now = MonotonicClock.now
    let lateness = now - (timerDeadline ?? now)
    timerDeadline = nil
    if lateness > limits.pauseTolerance {
      // This process was paused. Read the responses that arrived meanwhile before timing out any call.
      liveness.restart(at: now)
      return armTimer(now + .milliseconds(50))
    }
    liveness.wrote(stream.writtenBytes, waiting: stream.queuedBytes, at: now)
    switch liveness.check(at: now, isAwaited: isAwaited) {
    case .fine: break
    case .ping: sendControl(.ping, call: nextCallNumber())
    case .lost(let reason): return end(.lost(reason, timedOut: true))
    }
    var next: Duration?
    for (number, call) in calls {
      guard let deadline = call.deadline else { continue }
      if now >= deadline { abandon(number, .timedOut(name)) } else { next = min(next ?? deadline, deadline) }
    }
    armTimer(next.map { max($0, now + Self.granularity) })
    armTimer()
  }

  // MARK: Closing

  /// Starts a graceful close, because the link is replaced or no longer needed. It closes once both ends have retired
  /// it and the calls in flight have completed.
  func retire() {
    guard isUsable else { return }
    isRetiring = true
    progressRetirement()
    armTimer()
  }

  private func peerRetired() {
    peerIsRetiring = true
    retire()
    progressRetirement()
  }

  /// Whether this end is waiting for the peer's `retire` frame.
  private var awaitsRetirement: Bool { isRetiring && !peerIsRetiring }

  /// On a retiring link, sends `retire` after the last request, and closes once both ends are done.
  private func progressRetirement() {
    guard isRetiring, !hasEnded else { return }
    if !hasSentRetire && writer.outbox.requests == 0 {
      hasSentRetire = true
      sendControl(.retire, call: 0)
    }
    if hasSentRetire && peerIsRetiring && calls.isEmpty && inbound.isEmpty && writer.outbox.isEmpty {
      close(within: limits.stallTimeout)
    }
  }

  /// Sends `goodbye` and ends the link. Calls in flight fail.
  /// - Parameter time: how long to wait for the last bytes to be delivered.
  func close(within time: Duration) {
    if hasEnded { return limitClosing(to: time) }
    sendControl(.goodbye, call: 0)
    flush()
    end(.closed, closingWithin: time)
  }

  /// Ends the link immediately and fails all calls. Does nothing if it has already ended.
  /// - Parameter time: how long to wait for the last bytes to be delivered; `nil` discards them.
  func end(_ end: End, closingWithin time: Duration? = nil) {
    guard !hasEnded else { return }
    hasEnded = true
    timer.close()
    let (calls, pings, tasks) = (calls, pings, inbound.removeAll())
    (self.calls, self.pings, writer) = ([:], [:], FrameWriter(stream))
    for call in calls.values { call.result.resolve(.failure(.nodeLost(name))) }
    for ping in pings.values { ping.resolve(false) }
    for task in tasks { task.cancel() }
    closingTimer = Timer(on: loop)
    limitClosing(to: time ?? limits.closeTimeout)
    if time == nil { stream.close() } else { halfClose() }
    onEnd(self, end)
    progressClosing()
  }

  /// Half-closes the stream and waits for the peer to close. Closing a socket while data still arrives would discard
  /// its unsent bytes (RFC 2525, §2.17).
  private func halfClose() {
    stream.startReading { event in
      if case .bytes = event { return }
      self.assumeIsolated { link in
        link.stream.close()
        link.progressClosing()
      }
    }
    Task(executorPreference: loop) { [stream] in try? await stream.shutdownWrite() }
  }

  private func limitClosing(to time: Duration) {
    closingTimer?.schedule(after: time) { self.assumeIsolated { $0.endClosing() } }
  }

  /// Finishes closing an ended link once the stream is closed and the tasks that served the peer's requests have
  /// returned. If that takes too long, `closingTimer` finishes closing instead.
  private func progressClosing() {
    if closingTimer != nil && stream.isClosed && !isEmptyingOutbox && inbound.running == 0 { endClosing() }
  }

  private func endClosing() {
    stream.close()
    closingTimer.take()?.close()
    closingWaiters.resumeAll()
  }

  /// Waits until the link has released its resources on the loop. Call it only after the link has ended.
  func closed() async { await closingWaiters.wait(while: { closingTimer != nil }) }
}
