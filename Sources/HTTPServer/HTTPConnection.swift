import EventLoop
import Logging

/// What all connections of a listener share; constant.
struct ConnectionSetup: Sendable {
  let loop: EventLoop
  let configuration: HTTPServerConfiguration
  let timeouts: TimeoutsInMilliseconds
  let hosts: HostPolicy
  let crossOrigin: CrossOrigin
  let trustedProxies: TrustedProxies
  /// Whether clients can be unauthenticated, which requires an `HTTPServerConfiguration.keyJudge`.
  let hasStrangers: Bool
  let requestBudget: SharedBudget
  let answerBudget: SharedBudget
  let logger: Logger
  let handler: HTTPHandler
}

/// One client's connection. It parses requests, passes them to the handler one at a time, and responds in order.
///
///     read handler ──parse──▶ queue (bounded) ──▶ serve() ──handler──▶ output ──▶ one write
///
/// The read handler runs on the loop, outside any task; `serve` is the connection's only task. Reading pauses when the
/// queue is full, and handling pauses while the peer does not read its responses, so memory use is bounded. Buffers
/// larger than a few KiB count against the server's budgets.
actor HTTPConnection {
  /// The size up to which responses are coalesced into one write. A larger body is written separately, without a copy.
  private static let joinedBytes = 16 * 1024

  nonisolated let setup: ConnectionSetup
  nonisolated var unownedExecutor: UnownedSerialExecutor { setup.loop.asUnownedSerialExecutor() }
  private let stream: any DuplexStream
  private let server: HTTPServer
  /// The directly connected client or proxy.
  nonisolated let peer: HTTPPeer
  private let isTrustedProxy: Bool
  private var task: Task<Void, Never>?

  private let parser: RequestParser
  private var head: RequestHead?
  /// The memory held by `head`.
  private var headBytes = 0
  private var admission: Admission
  /// The head that was admitted last.
  private var admitted: RequestHead?
  private var wantsContinue = false
  /// What could not be parsed because the queue was full; reading is stopped while it is not nil.
  private var unparsed: [UInt8]?
  private var stopsParsing = false
  /// Whether an upgrade is pending, in which case further bytes are left for the WebSocket.
  private var awaitsUpgrade = false
  private var discardedBytes = 0

  /// Whether the current or most recent request has a valid key; `nil` until first needed.
  private var showsKey: Bool?
  /// The reservation for buffered requests. `countsRequests` tells whether it is in use.
  private let requestShare: BudgetShare
  private var countsRequests = false
  /// The size of the request being handled.
  private var bytesInHand = 0
  /// The reservation for the current response, which the handler also uses.
  private let answerShare: BudgetShare

  private var queue = RequestQueue()
  /// Where `serve` waits for the next request.
  private let idleServer: Waiters
  private var isHandling = false
  /// Whether a streamed response is in progress.
  private var isSendingPieces = false

  private var output: [UInt8] = []
  private var isFlushScheduled = false

  private var peerEnded = false
  private var isDraining = false
  private var isLingering = false
  private var isClosed = false
  private var deadlines = ConnectionDeadlines()
  private(set) var counters = ConnectionCounters()

  init(_ stream: any DuplexStream, from peer: HTTPPeer, server: HTTPServer, setup: ConnectionSetup) {
    self.stream = stream
    self.server = server
    self.setup = setup
    self.peer = peer
    if case .address(let address) = peer {
      isTrustedProxy = setup.trustedProxies.contains(address)
    } else {
      isTrustedProxy = false
    }
    idleServer = Waiters(on: setup.loop)
    requestShare = BudgetShare(of: setup.requestBudget)
    answerShare = BudgetShare(of: setup.answerBudget, with: requestShare)
    admission = Admission(hosts: setup.hosts)
    parser = RequestParser(limits: setup.configuration, wantsOrigin: !setup.crossOrigin.isOff)
  }

  /// Starts reading and serving requests.
  /// - Parameter refusal: if set, the only response the client gets, for example when there are too many connections.
  func start(refusing refusal: Refusal? = nil) {
    if let refusal { refuse(refusal) } else { awaitNextRequest() }
    startReading()
    // Without the preference Swift 6.3 resumes every continuation on the global executor first, and only then here.
    task = Task(executorPreference: setup.loop) { [self] in await serve() }
  }

  /// Lets requests in flight be answered with `Connection: close`; an idle connection is closed at once.
  func drain() {
    isDraining = true
    if isIdle { close() }
  }

  /// Resets the connection, so that the peer cannot mistake a truncated response for a complete one.
  func abort() {
    guard !isClosed else { return }
    stream.reset()
    close()
  }

  /// Handles expired timeouts.
  func sweep(now: UInt64) {
    // While reading is paused, no read event reports a disconnect.
    if isHandling, !peerEnded, !isReading, stream.peerHasEnded { peerHasEnded() }
    // An incomplete TLS record causes no read event either, but it holds memory.
    if stream.undeliveredBytes > 0, !stopsParsing, !countRequests() { return refuse(forWantOf: heldBytes) }
    switch deadlines.expired(now: now, unwritten: stream.queuedBytes) {
    case nil: break
    case .idle, .lingering: close()
    case .head: refuse(Refusal(408, "the head of the request did not come in time"))
    case .body: refuse(Refusal(408, "the body of the request did not come in time"))
    case .halfClosed:
      counters.abandoned &+= 1
      abort()
    case .stalledWrite: abort()
    }
  }

  // MARK: reading

  /// Whether no request or response is in progress.
  private var isIdle: Bool {
    !isHandling && !isSendingPieces && queue.isEmpty && isBetweenRequests && !isLingering && output.isEmpty
      && stream.queuedBytes == 0
  }

  private var isBetweenRequests: Bool { parser.phase == .boundary && unparsed == nil }

  private var isReading: Bool { unparsed == nil && discardedBytes <= setup.configuration.maxDiscardedBytes }

  private func startReading() {
    stream.startReading { [self] event in assumeIsolated { $0.onRead(event) } }
  }

  private func onRead(_ event: ByteStream.ReadEvent) {
    switch event {
    case .bytes(let bytes):
      counters.bytesIn &+= UInt64(bytes.count)
      if stopsParsing { discard(bytes.count) } else { parse(bytes) }
    case .end:
      if isLingering { return close() }
      if !stopsParsing, parser.phase != .boundary { refuse(Refusal(400, "the request ended too early")) }
      peerHasEnded()
      idleServer.resumeAll()
    case .failed:
      close()
    }
  }

  private func peerHasEnded() {
    peerEnded = true
    if isHandling { limitHandler() }
  }

  /// Gives the handler only a short grace period: a peer that has half-closed is most likely gone.
  private func limitHandler() {
    deadlines.halfClosed(until: setup.loop.nowMilliseconds + setup.timeouts.halfCloseGrace)
  }

  private func parse(_ bytes: UnsafeRawBufferPointer) {
    var rest = bytes
    while true {
      let (consumed, step) = parser.parse(rest)
      rest = UnsafeRawBufferPointer(rebasing: rest[consumed...])
      switch step {
      case .needsMore:
        guard rest.isEmpty else { continue }
        guard countRequests() else { return refuse(forWantOf: heldBytes) }
        return armReadDeadline()
      case .head(let head):
        if head !== admitted {
          if let refusal = admission.refusal(of: head) { return refuse(refusal) }
          admitted = head.heldBytes <= setup.configuration.uncountedBytes ? head : nil
        }
        self.head = head
        headBytes = head.heldBytes
        showsKey = nil
        if case .length(let length) = head.framing, isTooLargeForStranger(Int(length)) {
          return refuse(forWantOf: Int(length))
        }
        if head.expectation == .continue, rest.isEmpty { promiseToContinue() }
      case .message:
        guard countRequests() else { return refuse(forWantOf: heldBytes) }
        enqueueRequest()
        if stopsParsing { return discard(rest.count) }
        if awaitsUpgrade { return pauseReading(rest) }
        if rest.isEmpty { return armReadDeadline() }
        if queue.isFull { return pauseReading(rest) }
      case .refused(let refusal):
        return refuse(refusal)
      }
    }
  }

  private func enqueueRequest() {
    guard let head else { return }
    self.head = nil
    wantsContinue = false
    deadlines.stopReading()
    let body = parser.takeBody()
    let bytes = headBytes + body.count
    headBytes = 0
    var framing = ResponseFraming(closes: !parser.keepsAlive, leavesBodyOut: head.method == .head)
    framing.isHTTP10 = head.isHTTP10
    if !setup.crossOrigin.isOff { framing.extraFields = setup.crossOrigin.fields(for: head.origin) }
    if head.method == .options {
      enqueue(.answer(setup.crossOrigin.answerToOptions(head.headers, origin: head.origin), framing))
    } else {
      let request = HTTPRequest(
        method: head.method, target: head.target, headers: head.headers, body: body, peer: peer,
        client: client(of: head), origin: origin(of: head), room: answerShare)
      if parser.offersUpgrade, let work = upgrade(request, framing) {
        enqueue(work, bytes)
      } else {
        enqueueJudged(request, framing, bytes)
      }
    }
    if framing.closes, !awaitsUpgrade { stopsParsing = true }
    // A request that was answered without the handler no longer holds memory.
    if countsRequests { _ = countRequests() }
  }

  /// Enqueues a request. A large one with no key in its headers first goes to the key judge, which may reject it.
  private func enqueueJudged(_ request: HTTPRequest, _ framing: ResponseFraming, _ bytes: Int) {
    guard request.body.count > setup.configuration.strangerRequestBytes, let judge = setup.configuration.keyJudge,
      !senderShowsKey()
    else { return enqueue(.request(request, framing, showsKey: showsKey ?? false), bytes) }
    switch judge.judge(request) {
    case .needsNoKey: enqueue(.request(request, framing, showsKey: false), bytes)
    case .refused(let response, let pause): enqueue(.answer(response, framing, after: pause))
    case .showsKey:
      showsKey = true
      guard countRequests(besides: bytes) else { return refuse(.noRoom) }
      enqueue(.request(request, framing, showsKey: true), bytes)
    }
  }

  /// Returns the upgrade, or its rejection, for a WebSocket request to a WebSocket path; `nil` for other requests.
  private func upgrade(_ request: HTTPRequest, _ framing: ResponseFraming) -> RequestQueue.Work? {
    guard let webSockets = setup.configuration.webSockets, WebSocketHandshake.isWanted(by: request.headers),
      let admission = webSockets(request)
    else { return nil }
    do throws(Refusal) {
      let handshake = try WebSocketHandshake(request, isHTTP10: framing.isHTTP10, admission, setup.crossOrigin)
      awaitsUpgrade = true
      return .upgrade(handshake)
    } catch {
      server.assumeIsolated { $0.noteRefusal(error.status) }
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
    queue.append(work, bytes: bytes)
    idleServer.resumeAll()
  }

  /// Queues a rejection as the connection's last response.
  private func refuse(_ refusal: Refusal) {
    guard !stopsParsing, !isClosed else { return }
    stopsParsing = true
    wantsContinue = false
    forgetUnread()
    deadlines.stopReading()
    server.assumeIsolated { $0.noteRefusal(refusal.status) }
    setup.logger.debug(
      "request refused",
      metadata: ["peer": "\(peer)", "status": "\(refusal.status)", "reason": "\(refusal.reason)"])
    enqueue(.answer(refusal.response(setup.configuration), ResponseFraming(closes: true)))
  }

  /// Drops input after the last request, up to a limit, so that the peer can finish sending and read the response.
  private func discard(_ count: Int) {
    discardedBytes += count
    guard discardedBytes > setup.configuration.maxDiscardedBytes else { return }
    if isLingering { close() } else { stream.stopReading() }
  }

  // MARK: budget

  /// Updates the budget reservation for buffered requests.
  /// - Parameter more: bytes of a request that is neither in the parser nor in the queue.
  /// - Returns: whether they fit; if not, the previous reservation remains.
  private func countRequests(besides more: Int = 0) -> Bool {
    let held = heldBytes + more
    guard held > setup.configuration.uncountedBytes else {
      guard countsRequests else { return true }
      countsRequests = false
      return requestShare.hold(0)
    }
    countsRequests = true
    // A handler may have found a key that the server does not know of.
    return requestShare.hold(held, isKnown: senderShowsKey() || isHandling && answerShare.isKnown)
  }

  private var heldBytes: Int {
    headBytes + parser.heldBytes + (unparsed?.count ?? 0) + queue.bytes + bytesInHand + stream.undeliveredBytes
  }

  private func senderShowsKey() -> Bool {
    guard let judge = setup.configuration.keyJudge else { return true }
    if let showsKey { return showsKey }
    guard let head else { return false }
    let shows = judge.showsKey(head.headers)
    showsKey = shows
    return shows
  }

  /// Whether the sender is unauthenticated and `bytes` exceeds the entire budget for such clients.
  private func isTooLargeForStranger(_ bytes: Int) -> Bool {
    bytes > setup.configuration.maxStrangerBytes && !senderShowsKey()
  }

  private func refuse(forWantOf bytes: Int) {
    refuse(isTooLargeForStranger(bytes) ? .tooLargeForStranger(setup.configuration.maxStrangerBytes) : .noRoom)
  }

  /// Replaces the handler's reservation with one for the finished response.
  /// - Returns: whether it fits the budget.
  private func countAnswer(_ bytes: Int, _ request: HTTPRequest) -> Bool {
    let counted = bytes > setup.configuration.uncountedBytes ? bytes : 0
    if answerShare.hold(counted) { return true }
    // The request may carry a valid key even though its path requires none.
    guard setup.configuration.keyJudge?.showsKey(request.headers) == true else { return false }
    return answerShare.hold(counted, isKnown: true)
  }

  private func answerForWantOfRoom() -> HTTPResponse {
    server.assumeIsolated { $0.noteRefusal(Refusal.noRoom.status) }
    return Refusal.noRoom.response(setup.configuration)
  }

  /// Discards partial and unparsed input and releases its reservation.
  private func forgetUnread() {
    head = nil
    headBytes = 0
    unparsed = nil
    parser.discard()
    _ = countRequests()
  }

  // MARK: backpressure

  private func pauseReading(_ rest: UnsafeRawBufferPointer) {
    unparsed = Array(rest)
    deadlines.stopReading()
    stream.stopReading()
    if !countRequests() { refuse(forWantOf: heldBytes) }
  }

  private func resumeReading() {
    guard let bytes = unparsed, queue.hasRoom, !awaitsUpgrade else { return }
    unparsed = nil
    bytes.withUnsafeBytes { parse($0) }
    guard unparsed == nil, !isClosed else { return }
    startReading()
  }

  // MARK: serving

  private func serve() async {
    // Release the response reservation on every exit path.
    defer { _ = answerShare.hold(0) }
    while let entry = await next() {
      var (response, framing) = await answer(entry)
      guard !isClosed else { return }
      if isDraining || response.rest != nil && framing.isHTTP10 { framing.closes = true }
      append(response, framing)
      if let rest = response.rest {
        await send(rest, after: response.body.count, framing)
        guard !isClosed else { return }
      }
      if framing.closes { return await finish() }
      if queue.isEmpty { flush() } else { scheduleFlush() }
      if stream.queuedBytes > 0 { await awaitPeer() }
      _ = answerShare.hold(0)
      if unparsed != nil { resumeReading() }
      if queue.isEmpty { awaitNextRequest() }
    }
    if !isClosed { await finish() }
  }

  @inline(__always)
  private func answer(_ entry: RequestQueue.Entry) async -> (HTTPResponse, ResponseFraming) {
    switch entry.work {
    case .answer(let response, let framing, let pause):
      if pause > .zero { try? await setup.loop.sleep(for: pause) }
      return (response, framing)
    case .upgrade(let handshake):
      leave(to: handshake)
      return (.empty(101), ResponseFraming(closes: true))
    case .request(let request, let framing, let showsKey):
      counters.requests &+= 1
      isHandling = true
      bytesInHand = entry.bytes
      // Reserving zero bytes cannot fail.
      _ = answerShare.hold(0, isKnown: showsKey || !setup.hasStrangers)
      if peerEnded { limitHandler() }
      let response = await setup.handler(request)
      isHandling = false
      bytesInHand = 0
      if countsRequests { _ = countRequests() }
      if peerEnded { deadlines.halfClosed(until: .max) }
      // A streamed response keeps its handler's reservation.
      let hasRoom =
        response.rest != nil || countAnswer(framing.sendsBody(of: response) ? response.body.count : 0, request)
      return (hasRoom ? response : answerForWantOfRoom(), framing)
    }
  }

  /// The next request in order; nil when there will be none.
  @inline(__always)
  private func next() async -> RequestQueue.Entry? {
    while queue.isEmpty {
      if isClosed || peerEnded || stopsParsing || (isDraining && isBetweenRequests) { return nil }
      if wantsContinue {
        wantsContinue = false
        writeContinue()
        armReadDeadline()
      }
      await idleServer.wait(while: { queue.isEmpty && !isClosed && !peerEnded })
    }
    return queue.removeFirst()
  }

  private func awaitNextRequest() {
    if isBetweenRequests { deadlines.idle(until: setup.loop.nowMilliseconds + setup.timeouts.idle) }
  }

  private func armReadDeadline() {
    let now = setup.loop.nowMilliseconds
    switch parser.phase {
    case .boundary: if queue.isEmpty, !isHandling, !isSendingPieces { deadlines.idle(until: now + setup.timeouts.idle) }
    case .head: deadlines.readingHead(now: now, timeout: setup.timeouts.header)
    case .body, .trailers:
      if wantsContinue {
        // The client is waiting for a 100 (Continue) that must follow a pending response, so its timeout starts only
        // once that is sent (RFC 9110, section 10.1.1). A client that sends its body anyway needs no 100.
        if parser.bodyCount == 0 { return deadlines.stopReading() }
        wantsContinue = false
      }
      let isLarge = parser.bodyCount > setup.configuration.strangerRequestBytes
      deadlines.readingBody(
        now: now, bytes: parser.bodyCount, timeout: setup.timeouts.body,
        rate: isLarge && !senderShowsKey() ? setup.timeouts.strangerBytesPerSecond : setup.timeouts.bytesPerSecond)
    }
  }

  // MARK: writing

  private func append(_ response: HTTPResponse, _ framing: ResponseFraming) {
    output.append(headOf: response, framing)
    guard framing.sendsBody(of: response) else { return }
    if response.rest != nil { return append(piece: response.body, framing) }
    if response.body.count <= Self.joinedBytes {
      output.append(contentsOf: response.body)
    } else {
      flush()
      write(response.body)
    }
  }

  private func append(piece: [UInt8], _ framing: ResponseFraming) {
    // An empty chunk would terminate the body.
    guard !piece.isEmpty else { return }
    if !framing.isHTTP10 { output.appendChunkSize(piece.count) }
    flush()
    write(piece)
    if !framing.isHTTP10 { output.append("\r\n") }
  }

  /// Streams the rest of a response, producing each chunk once the previous one has drained. The largest chunk's size
  /// stays reserved until the end, so that other connections cannot take that budget mid-response.
  /// - Parameter first: the size of the chunk already written, which the handler reserved.
  private func send(_ rest: HTTPResponse.Rest, after first: Int, _ framing: ResponseFraming) async {
    isSendingPieces = true
    defer { isSendingPieces = false }
    // The handler may have reserved less than that, or nothing.
    var counted = min(first, answerShare.bytes)
    do {
      while true {
        await awaitPeer()
        guard !isClosed else { return }
        guard let piece = try await rest.next() else { break }
        guard !isClosed else { return }
        if piece.count > counted {
          guard answerShare.take(piece.count - counted) else { throw Refusal.noRoom }
          counted = piece.count
        }
        append(piece: piece, framing)
        flush()
      }
      append(piece: rest.end, framing)
      if !framing.isHTTP10 { output.append("0\r\n\r\n") }
    } catch {
      guard !isClosed else { return }
      counters.cutOff &+= 1
      // Budget exhaustion is logged at debug level, because `warnOfRefusals` reports it in aggregate.
      let refusal = error as? Refusal
      setup.logger.log(
        level: refusal == nil ? .warning : .debug, "an answer was cut off after its beginning",
        metadata: ["peer": "\(peer)", "reason": "\(refusal?.reason ?? "\(error)")"])
      abort()
    }
  }

  private func flush() {
    guard !output.isEmpty, !isClosed else { return }
    write(output)
    // Reuse the buffer, unless that would keep a large allocation for the life of the connection.
    if output.capacity > setup.configuration.uncountedBytes {
      output = []
    } else {
      output.removeAll(keepingCapacity: true)
    }
  }

  private func write(_ bytes: [UInt8]) {
    counters.bytesOut &+= UInt64(bytes.count)
    stream.write(bytes)
  }

  /// Coalesces responses to pipelined requests by flushing after the work that is ready on the loop.
  private func scheduleFlush() {
    if output.count >= Self.joinedBytes { return flush() }
    guard !isFlushScheduled, !output.isEmpty else { return }
    isFlushScheduled = true
    setup.loop.execute { [self] in
      assumeIsolated {
        $0.isFlushScheduled = false
        $0.flush()
      }
    }
  }

  /// Sends 100 (Continue) now, or after the pending responses.
  private func promiseToContinue() {
    if queue.isEmpty, !isHandling, !isSendingPieces, output.isEmpty { writeContinue() } else { wantsContinue = true }
  }

  private func writeContinue() {
    write(Array("HTTP/1.1 100 Continue\r\n\r\n".utf8))
  }

  /// Waits for the write queue to drain completely, since a partly written buffer is not freed.
  private func awaitPeer() async {
    // Small pipelined responses add up when coalesced. Count them, and drop a peer that does not read them if the
    // budget is exhausted.
    let queued = stream.queuedBytes
    if queued > max(answerShare.bytes, setup.configuration.uncountedBytes), !answerShare.hold(queued) { return abort() }
    armWriteDeadline()
    do { try await stream.drained(to: 0) } catch { close() }
    deadlines.written()
  }

  private func armWriteDeadline() {
    deadlines.writing(
      now: setup.loop.nowMilliseconds, unwritten: stream.queuedBytes, timeout: setup.timeouts.idle,
      rate: setup.timeouts.bytesPerSecond)
  }

  // MARK: closing

  /// Transfers the stream to a WebSocket, along with any bytes read after the upgrade request.
  private func leave(to handshake: WebSocketHandshake) {
    guard !isClosed else { return }
    guard !peerEnded else { return close() }
    flush()
    write(handshake.response)
    let rest = unparsed ?? []
    isClosed = true
    forgetUnread()
    let webSocket = WebSocketConnection(
      stream, from: peer, server: server, setup: setup, showsKey: handshake.admission.showsKey)
    server.assumeIsolated { [counters] in $0.replace(self, counters, by: webSocket) }
    webSocket.assumeIsolated { [isDraining] in
      $0.start(handshake.admission.session, rest)
      if isDraining { $0.drain() }
    }
  }

  /// Ends after the last answer: half closes, then waits a little for the peer to do the same. Closing at once would
  /// send a reset if the peer is still sending, and a reset may overtake the answer (RFC 9112 §9.6).
  private func finish() async {
    stopsParsing = true
    forgetUnread()
    deadlines.stopReading()
    flush()
    if peerEnded, stream.queuedBytes == 0 { return close() }
    armWriteDeadline()
    do { try await stream.shutdownWrite() } catch { return close() }
    deadlines.written()
    guard !isClosed, !peerEnded else { return close() }
    isLingering = true
    deadlines.lingering(until: setup.loop.nowMilliseconds + setup.timeouts.linger)
    startReading()
  }

  private func close() {
    guard !isClosed else { return }
    isClosed = true
    stream.close()
    task?.cancel()
    queue = RequestQueue()
    output = []
    forgetUnread()
    idleServer.resumeAll()
    server.assumeIsolated { [counters] in $0.remove(.http(self), counters) }
  }
}
