import EventLoop
import Logging

/// The receiving half of an `HTTPConnection`: it turns bytes into a bounded queue of requests and rejections.
///
/// It pauses the stream while the queue is full, reserves the memory of buffered requests, and arms the read timeouts.
final class RequestReader {
  private enum State {
    case parsing
    /// The queue is full, and reading is paused.
    case paused(unparsed: [UInt8])
    /// An upgrade is queued. Reading is paused, and further bytes belong to the WebSocket.
    case upgrading(unparsed: [UInt8])
    /// No further request will be served, and input is dropped.
    case stopped(discardedBytes: Int)
  }

  private let transport: Transport
  private let writer: ResponseWriter
  private let setup: ConnectionSetup
  private let peer: HTTPPeer
  private let user: PeerUser
  private let isTrustedProxy: Bool
  /// Where the connection's task waits for queued work.
  private let consumer: Waiters
  private let onRefusal: (_ status: Int) -> Void

  private var state = State.parsing
  private var queue = RequestQueue()
  private let parser: RequestParser
  /// The head of the request whose body is being read, and the memory that it holds.
  private var current: (head: RequestHead, bytes: Int)?
  private var admission: Admission
  /// The last head that passed `admission`. The parser returns the same object for a repeated head, which then skips
  /// the check. `nil` after a head too large to retain outside the budget.
  private var admitted: RequestHead?
  /// Whether the client waits for a 100 (Continue) that must follow the pending responses.
  private var wantsContinue = false

  /// Whether the current or most recent request has a valid key; `nil` until first needed.
  private var hasValidKey: Bool?
  /// The reservation for buffered requests. `hasReservation` tells whether it is in use.
  private let requestShare: BudgetShare
  private var hasReservation = false
  private var awaitsKey = false

  /// - Parameters:
  ///   - consumer: resumed once work is queued, after the loop's current poll.
  ///   - onRefusal: called for each request that the server itself rejects.
  init(
    _ transport: Transport, from peer: HTTPPeer, writer: ResponseWriter, share: BudgetShare, setup: ConnectionSetup,
    consumer: Waiters, onRefusal: @escaping (_ status: Int) -> Void
  ) {
    self.transport = transport
    self.peer = peer
    user = PeerUser(peer, on: transport.stream)
    self.writer = writer
    self.setup = setup
    self.consumer = consumer
    self.onRefusal = onRefusal
    requestShare = share
    isTrustedProxy = if case .address(let address) = peer { setup.trustedProxies.contains(address) } else { false }
    admission = Admission(hosts: setup.hosts)
    parser = RequestParser(limits: setup.configuration, wantsOrigin: !setup.crossOrigin.isOff)
  }

  var hasWork: Bool { !queue.isEmpty }
  var isStopped: Bool { if case .stopped = state { true } else { false } }
  var isBetweenRequests: Bool { parser.phase == .boundary && unparsed == nil }

  /// Whether further input is wanted, to be parsed or dropped.
  var isReading: Bool {
    switch state {
    case .parsing: true
    case .paused, .upgrading: false
    case .stopped(let discardedBytes): discardedBytes <= setup.configuration.maxDiscardedBytes
    }
  }

  /// The input that was left over when reading paused; `nil` if it is not paused.
  var unparsed: [UInt8]? {
    switch state {
    case .paused(let bytes), .upgrading(let bytes): bytes
    case .parsing, .stopped: nil
    }
  }

  /// - Precondition: `hasWork`.
  func takeWork() -> RequestQueue.Entry { queue.removeFirst() }

  // MARK: Parsing

  /// Parses input, or drops it once the connection accepts no further requests. Input is dropped up to
  /// `maxDiscardedBytes`, so that the peer can finish sending and read the response.
  func read(_ bytes: UnsafeRawBufferPointer) {
    guard case .stopped(let discardedBytes) = state else {
      // The previous read may have ended with the request that filled the queue.
      return queue.isFull || awaitsKey ? pause(as: .paused(unparsed: Array(bytes))) : parse(bytes)
    }
    state = .stopped(discardedBytes: discardedBytes + bytes.count)
    if !isReading { transport.stream.stopReading() }
  }

  /// Rejects a request that the end of the stream has truncated.
  func endOfStream() {
    if parser.phase != .boundary { refuse(Refusal(400, "the request ended too early")) }
  }

  private func parse(_ bytes: UnsafeRawBufferPointer) {
    var rest = bytes
    while true {
      let (consumed, step) = parser.parse(rest)
      rest = UnsafeRawBufferPointer(rebasing: rest[consumed...])
      switch step {
      case .needsMore:
        guard rest.isEmpty else { continue }
        guard reserveOrRefuse() else { return }
        return armReadDeadline()
      case .head(let head):
        if head !== admitted {
          if let refusal = admission.refusal(of: head) { return refuse(refusal) }
          admitted = head.heldBytes <= setup.configuration.uncountedBytes ? head : nil
        }
        current = (head, head.heldBytes)
        hasValidKey = nil
        if case .length(let length) = head.framing, exceedsUnauthenticatedBudget(Int(length)) {
          return refuse(overBudget: Int(length))
        }
        if head.expectation == .continue, rest.isEmpty { sendOrDeferContinue() }
      case .message:
        guard reserveOrRefuse() else { return }
        enqueueRequest()
        if isStopped { return read(rest) }
        if case .upgrading = state { return pause(as: .upgrading(unparsed: Array(rest))) }
        if rest.isEmpty { return armReadDeadline() }
        if queue.isFull { return pause(as: .paused(unparsed: Array(rest))) }
      case .refused(let refusal):
        return refuse(refusal)
      }
    }
  }

  private func enqueueRequest() {
    guard let (head, headBytes) = current else { return }
    current = nil
    wantsContinue = false
    transport.clearReadTimeout()
    let body = parser.takeBody()
    let bytes = headBytes + body.count
    var framing = ResponseFraming(closes: !parser.keepsAlive, omitsBody: head.method == .head, isHTTP10: head.isHTTP10)
    if !setup.crossOrigin.isOff { framing.extraFields = setup.crossOrigin.fields(for: head.origin) }
    if head.method == .options {
      enqueue(.answer(setup.crossOrigin.answerToOptions(head.headers, origin: head.origin), framing))
    } else {
      let request = HTTPRequest(
        method: head.method, target: head.target, headers: head.headers, body: body, peer: peer,
        client: client(of: head), origin: origin(of: head), capacity: writer.share, hangUp: transport.hangUp,
        user: user)
      if parser.offersUpgrade, let work = upgrade(request, framing) {
        enqueue(work, bytes)
      } else if needsJudge(request) {
        enqueue(.unjudged(request, framing), bytes)
      } else {
        enqueue(.request(request, framing, hasValidKey: hasValidKey ?? false), bytes)
      }
    }
    if framing.closes, case .parsing = state { state = .stopped(discardedBytes: 0) }
    // A request that was answered without the handler no longer holds memory.
    releaseFreedBytes()
  }

  /// Whether a request is large and has no key in its headers, so that the key judge must see it first.
  private func needsJudge(_ request: HTTPRequest) -> Bool {
    request.body.count > setup.configuration.unauthenticatedRequestBytes && !isAuthenticated()
  }

  /// Returns the upgrade, or its rejection, for a WebSocket request to a WebSocket path; `nil` for other requests.
  private func upgrade(_ request: HTTPRequest, _ framing: ResponseFraming) -> RequestQueue.Work? {
    guard let webSockets = setup.configuration.webSockets, WebSocketHandshake.isWanted(by: request.headers),
      let admission = webSockets(request)
    else { return nil }
    do throws(Refusal) {
      let handshake = try WebSocketHandshake(request, isHTTP10: framing.isHTTP10, admission, setup.crossOrigin)
      state = .upgrading(unparsed: [])
      return .upgrade(handshake)
    } catch {
      onRefusal(error.status)
      return .answer(error.response(setup.configuration), framing)
    }
  }

  private func client(of head: RequestHead) -> HTTPPeer {
    guard case .address(let address) = peer, isTrustedProxy, head.proxyField != nil else { return peer }
    return .address(setup.trustedProxies.client(of: head.headers, from: address))
  }

  private func origin(of head: RequestHead) -> RequestOrigin {
    if let field = head.proxyField { return .proxy(field: field) }
    // An HTTP/1.0 client today is most likely a proxy with default settings, such as nginx.
    return admission.isForLoopback && peer.isLoopback && !head.isHTTP10 ? .thisMachine : .elsewhere
  }

  private func enqueue(_ work: RequestQueue.Work, _ bytes: Int = 0) {
    // Serve only once all connections of this poll are read. Handlers that run in a row find the processor's caches
    // and branch predictors warm, whereas a system call between them evicts much of that.
    if queue.isEmpty, !consumer.isEmpty { setup.loop.executeInNextTurn { [consumer] in consumer.resumeAll() } }
    queue.append(work, bytes: bytes)
  }

  // MARK: Pausing and stopping

  /// Pauses reading while a request is searched for its key. Later requests would otherwise count as unauthenticated.
  func setAwaitsKey(_ awaitsKey: Bool) { self.awaitsKey = awaitsKey }

  /// Queues a rejection as the connection's last response.
  func refuse(_ refusal: Refusal) {
    guard !isStopped else { return }
    stop()
    onRefusal(refusal.status)
    setup.logger.debug(
      "request refused",
      metadata: ["peer": "\(peer)", "status": "\(refusal.status)", "reason": "\(refusal.reason)"])
    enqueue(.answer(refusal.response(setup.configuration), ResponseFraming(closes: true)))
  }

  /// Accepts no further requests, discards partial and unparsed input, and releases its reservation.
  func stop() {
    if !isStopped { state = .stopped(discardedBytes: 0) }
    current = nil
    wantsContinue = false
    parser.discard()
    _ = updateReservation()
    transport.clearReadTimeout()
  }

  /// Stops, and also drops the queued work.
  func close() {
    queue = RequestQueue()
    stop()
  }

  private func pause(as paused: State) {
    state = paused
    transport.clearReadTimeout()
    // After a refusal, input is read and dropped.
    if reserveOrRefuse() { transport.stream.stopReading() }
  }

  /// Parses the input that was left over when the queue filled up, if the queue has capacity again.
  /// - Returns: whether the pause has ended, in which case the caller must restart the stream.
  func resume() -> Bool {
    guard case .paused(let bytes) = state, queue.hasCapacity else { return false }
    state = .parsing
    bytes.withUnsafeBytes { parse($0) }
    return unparsed == nil
  }

  // MARK: Budget

  /// Reserves the memory of all buffered requests, or queues a rejection and returns `false` if they do not fit.
  func reserveOrRefuse() -> Bool {
    if updateReservation() { return true }
    refuse(overBudget: heldBytes)
    return false
  }

  /// Shrinks the reservation after a request has left memory.
  func releaseFreedBytes() {
    if hasReservation { _ = updateReservation() }
  }

  /// Updates the budget reservation for buffered requests.
  /// - Returns: whether they fit; if not, the previous reservation remains.
  private func updateReservation() -> Bool {
    let held = heldBytes
    guard held > setup.configuration.uncountedBytes else {
      guard hasReservation else { return true }
      hasReservation = false
      return requestShare.hold(0)
    }
    hasReservation = true
    // The handler may have authenticated the client by a key in the body, which the header check does not see.
    return requestShare.hold(held, hasValidKey: isAuthenticated() || writer.isHandling && writer.share.hasValidKey)
  }

  private var heldBytes: Int {
    let inHandler = if case .handling(let requestBytes) = writer.phase { requestBytes } else { 0 }
    let incomplete = (current?.bytes ?? 0) + parser.heldBytes + (unparsed?.count ?? 0)
    return transport.stream.undeliveredBytes + incomplete + queue.bytes + inHandler
  }

  private func isAuthenticated() -> Bool {
    guard let judge = setup.configuration.keyJudge else { return true }
    if let hasValidKey { return hasValidKey }
    guard let head = current?.head else { return false }
    let isValid = judge.hasValidKey(head.headers)
    hasValidKey = isValid
    return isValid
  }

  /// Whether the sender is unauthenticated and `bytes` exceeds the entire budget for such clients.
  private func exceedsUnauthenticatedBudget(_ bytes: Int) -> Bool {
    bytes > setup.configuration.maxUnauthenticatedBytes && !isAuthenticated()
  }

  private func refuse(overBudget bytes: Int) {
    refuse(
      exceedsUnauthenticatedBudget(bytes)
        ? .tooLargeWithoutKey(setup.configuration.maxUnauthenticatedBytes) : .budgetExhausted
    )
  }

  // MARK: Waiting for the client

  /// Sends 100 (Continue) now, or after the pending responses.
  private func sendOrDeferContinue() {
    if queue.isEmpty, writer.isIdle { writer.writeContinue() } else { wantsContinue = true }
  }

  /// Sends a 100 (Continue) that had to wait for earlier responses, if there is one.
  func sendDeferredContinue() {
    guard wantsContinue else { return }
    wantsContinue = false
    writer.writeContinue()
    armReadDeadline()
  }

  private func armReadDeadline() {
    switch parser.phase {
    case .boundary: if queue.isEmpty, writer.isIdle { transport.armIdleTimeout() }
    case .head: transport.armHeadTimeout()
    case .body, .trailers:
      if wantsContinue {
        // The client is waiting for a 100 (Continue) that must follow a pending response, so its timeout starts only
        // once that is sent (RFC 9110, section 10.1.1). A client that sends its body anyway needs no 100.
        if parser.bodyCount == 0 { return transport.clearReadTimeout() }
        wantsContinue = false
      }
      transport.armBodyTimeout(received: parser.bodyCount, isAuthenticated: isAuthenticated())
    }
  }
}
