import EventLoop
import Gossip
import TLS

/// What a request on a link is for.
public enum LinkChannel: UInt8, Sendable {
  /// A distributed call.
  case invocation = 1
  /// A push or push-pull of membership state.
  case pushPull = 2
}

/// An authenticated connection between two nodes that multiplexes calls in both directions.
///
/// This file handles outgoing calls and closing. Incoming requests are in `PeerLink+Serving.swift`, framing in
/// `PeerLink+Frames.swift` and timeouts in `PeerLink+Clock.swift`.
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

  typealias Server = @Sendable (LinkChannel, [UInt8]) async throws -> [UInt8]

  enum End: Sendable {
    /// Either end closed it deliberately.
    case closed
    /// It broke, or became useless.
    case lost(String)
  }

  /// A request that waits for its answer.
  struct Call {
    let result: Promise<Result<[UInt8], ClusterError>>
    let deadline: Duration?
    var answer: Assembly?
  }

  let stream: TLSStream
  /// The credential with which the peer authenticated.
  nonisolated let credential: LinkCredential
  let limits: LinkLimits
  var frames = FrameBuffer()
  var outbox = Outbox()
  /// Frames that go out together at the end of this turn of the loop.
  var outgoing: [UInt8] = []
  var isFlushScheduled = false
  var isPumping = false {
    didSet { progressClosing() }
  }
  /// Bytes given to the connection so far.
  var written: Int { stream.writtenBytes }

  var calls: [UInt64: Call] = [:]
  private var lastCall: UInt64 = 0
  var pings: [UInt64: Promise<Bool>] = [:]

  /// The tasks of the peer's requests that are executing and have not been cancelled.
  var serving: [UInt64: Task<Void, Never>] = [:]
  var arriving: [UInt64: Arriving] = [:]
  /// The number of executing requests, including cancelled ones, and the total size of all accepted requests.
  var running = 0 {
    didSet { progressClosing() }
  }
  var requestBytes = 0
  let server: Server

  private let onEnd: @Sendable (PeerLink, End) -> Void
  private(set) var hasEnded = false
  /// Whether the link refuses new calls. Each end sends `retire` after its last request; once both have, the link
  /// closes when the last call completes.
  private var isRetiring = false
  private var hasSentRetire = false
  private var peerIsRetiring = false
  /// The timeout for cleanup after the link ends, and the tasks that wait for that cleanup.
  private var closing: Timer?
  private let closingWaiters: Waiters

  let timer: Timer
  var timerDeadline: Duration?
  var liveness: LinkLiveness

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
    closingWaiters = Waiters(on: loop)
    timer = Timer(on: loop)
    liveness = LinkLiveness(limits, at: MonotonicClock.now)
  }

  /// Whether calls may be made on it.
  var isUsable: Bool { !hasEnded && !isRetiring }

  // MARK: Calls

  /// Sends a request and waits for its answer.
  /// - Parameter deadline: in `MonotonicClock` time; `nil` waits as long as the link stays open.
  func request(
    _ channel: LinkChannel, _ body: [UInt8], until deadline: Duration?
  ) async throws(ClusterError) -> [UInt8] {
    guard isUsable else { throw .unreachable(name, reason: "the link is closed") }
    guard body.count < Frame.maximumMessageBytes else {
      throw .invalidAnswer(name, reason: "a call of \(body.count) bytes is too big for a link")
    }
    if Task.isCancelled { throw .cancelled }
    let call = takeNumber()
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
  func abandon(_ call: UInt64, _ error: ClusterError) {
    guard calls[call] != nil else { return }
    // No cancel frame is needed if none of the request was sent.
    if outbox.remove(.request(call)) != 0 { post(.cancel, call: call) }
    finish(call, .failure(error))
  }

  func finish(_ number: UInt64, _ result: Result<[UInt8], ClusterError>) {
    guard let call = calls.removeValue(forKey: number) else { return }
    call.result.resolve(result)
    progressRetirement()
  }

  /// Returns whether the peer responds to a ping. The ping queues behind everything already written to the stream.
  func ping(within time: Duration? = nil) async -> Bool {
    guard !hasEnded else { return false }
    let call = takeNumber()
    let pong = Promise<Bool>(on: loop)
    // Register before sending: a failed send ends the link, which must resolve this promise.
    pings[call] = pong
    post(.ping, call: call)
    armTimer()
    return await pong.valueUnlessCancelled(atMost: time) ?? false
  }

  func takeNumber() -> UInt64 {
    lastCall += 1
    return lastCall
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

  func peerRetired() {
    peerIsRetiring = true
    retire()
    progressRetirement()
  }

  /// Whether this end is waiting for the peer's `retire` frame.
  var awaitsRetirement: Bool { isRetiring && !peerIsRetiring }

  func progressRetirement() {
    guard isRetiring, !hasEnded else { return }
    if !hasSentRetire && outbox.requests == 0 {
      hasSentRetire = true
      post(.retire, call: 0)
    }
    if hasSentRetire && peerIsRetiring && calls.isEmpty && serving.isEmpty && arriving.isEmpty && outbox.isEmpty {
      close(within: limits.stallTimeout)
    }
  }

  /// Sends `goodbye` and ends the link. Calls in flight fail.
  /// - Parameter time: how long to wait for the last bytes to be delivered.
  func close(within time: Duration) {
    if hasEnded { return limitClosing(to: time) }
    post(.goodbye, call: 0)
    flush()
    end(.closed, closingWithin: time)
  }

  /// Ends the link immediately and fails all calls. Does nothing if it has already ended.
  func end(_ end: End) { self.end(end, closingWithin: nil) }

  private func end(_ end: End, closingWithin time: Duration?) {
    guard !hasEnded else { return }
    hasEnded = true
    timer.close()
    let (calls, pings, tasks) = (calls, pings, serving)
    (self.calls, self.pings, serving, arriving, outbox, outgoing) = ([:], [:], [:], [:], Outbox(), [])
    for call in calls.values { call.result.resolve(.failure(.nodeLost(name))) }
    for ping in pings.values { ping.resolve(false) }
    for task in tasks.values { task.cancel() }
    closing = Timer(on: loop)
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
    closing?.schedule(after: time) { self.assumeIsolated { $0.endClosing() } }
  }

  /// Finishes closing once the stream is closed and all cancelled requests have returned. The `closing` timer bounds
  /// both waits.
  private func progressClosing() {
    if closing != nil && stream.isClosed && !isPumping && running == 0 { endClosing() }
  }

  private func endClosing() {
    stream.close()
    closing?.close()
    closing = nil
    closingWaiters.resumeAll()
  }

  /// Waits until the link has released its resources on the loop. Call it only after the link has ended.
  func closed() async { await closingWaiters.wait(while: { closing != nil }) }
}
