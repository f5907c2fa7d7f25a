import EventLoop
import Logging
import TLS

/// An HTTP/1.1 server on one event loop, over TCP and a unix socket.
///
/// ```swift
/// let server = HTTPServer(loop: loop, configuration: .init(), logger: logger) { request in .text("hello\n") }
/// let address = try await server.listen(on: SocketAddress(host: "127.0.0.1", port: 8082))
/// await server.shutdown(grace: .seconds(5))
/// ```
/// The server itself responds to OPTIONS and to requests that are malformed, too large, too slow or not allowed. All
/// others reach the handler, in order per connection. Await `shutdown` before stopping the loop.
public actor HTTPServer {
  /// The minimum time between warnings about an exhausted budget, in milliseconds.
  private static let warningInterval: UInt64 = 10_000
  /// How long a sweep, the periodic check of all connections' timeouts, may occupy the loop at a time.
  private static let sweepSlice = Duration.microseconds(500)
  /// How many steps of TLS handshakes may wait for their thread before the server stops accepting.
  private static let maxWaitingHandshakes = 16

  private let loop: EventLoop
  public nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let configuration: HTTPServerConfiguration
  private let timeouts: TimeoutsInMilliseconds
  private let logger: Logger
  private let handler: HTTPHandler

  private var listeners: [SocketListener] = []
  /// The context for new TLS connections.
  private var tls: TLSContext?
  private let handshakes: TLSHandshakes
  /// Computes the handshakes on one thread of the pool, which leaves the others to the store.
  nonisolated let handshakeWork: SerialWork
  private var connections: [ObjectIdentifier: any ServedConnection] = [:]
  /// Connections that stay open only to receive an error response.
  private var rejections: [ObjectIdentifier: HTTPConnection] = [:]
  /// The number of unix socket connections. They have their own limit, so that an operator can connect when TCP clients
  /// have exhausted theirs, and a local process cannot exhaust the node's descriptors.
  private var localConnections = 0
  private static let maxLocalConnections = 64
  /// Periodically checks the timeouts of all connections.
  private var sweeper: Timer?
  private var isSweeping = false
  /// The loop time until which no connection needs a sweep, as far as the current or the last sweep has found.
  private var restEnd: UInt64 = 0
  /// Whether sweeps are put off, because all connections are idle.
  private var isResting: Bool { restEnd > 0 && !isSweeping }
  /// The time until the next sweep; `nil` if none is scheduled.
  var nextSweep: Duration? { sweeper?.remaining }
  private var shutdownDeadline = UInt64.max
  private var isShutDown = false
  private var rejectedUserLogThrottle = LogThrottle()
  private let awaitingLastClose: Waiters
  /// The counters, without the traffic of connections that are still open.
  private var totals = HTTPServerStatistics()
  private let requestBudget: SharedBudget
  private let answerBudget: SharedBudget
  /// The refusal count at the last budget warning, and the earliest time of the next, in loop milliseconds.
  private var budgetWarning = (refusals: UInt64(0), next: UInt64(0))

  /// Creates a server that runs `handler` on `loop`. It accepts no connections until `listen` is called.
  public init(
    loop: EventLoop, configuration: HTTPServerConfiguration = .init(), logger: Logger,
    handler: @escaping HTTPHandler
  ) {
    self.loop = loop
    self.configuration = configuration
    timeouts = TimeoutsInMilliseconds(configuration)
    handshakeWork = SerialWork(on: loop)
    handshakes = TLSHandshakes(loop: loop, work: handshakeWork, configuration: configuration)
    awaitingLastClose = Waiters(on: loop)
    let (limit, unauthenticated) = (configuration.maxBufferedBytes, configuration.maxUnauthenticatedBytes)
    requestBudget = SharedBudget(limit: limit, unauthenticatedLimit: unauthenticated)
    answerBudget = SharedBudget(limit: limit, unauthenticatedLimit: unauthenticated)
    self.logger = logger
    self.handler = handler
  }

  /// Counters up to now; the cost grows with the number of open connections.
  public var statistics: HTTPServerStatistics {
    var sum = totals
    sum.open = connections.count
    sum.requestBudget = requestBudget.current
    sum.answerBudget = answerBudget.current
    sum.handshakeBudget = handshakes.bytes
    sum.handshakes = handshakes.counters
    for connection in connections.values {
      sum.add(connection.countersOnLoop)
      if connection is WebSocketConnection { sum.webSockets += 1 }
    }
    return sum
  }

  /// Starts to accept connections; may be called for several addresses.
  /// - Parameters:
  ///   - address: use port 0 to let the system choose a port.
  ///   - tls: makes the listener HTTPS-only. All HTTPS listeners share the most recently set context.
  /// - Returns: the bound address.
  public func listen(on address: SocketAddress, tls: TLSContext? = nil) throws(UVError) -> SocketAddress {
    if let tls { self.tls = tls }
    let isSecure = tls != nil
    let setup = setup(HostPolicy(allowed: configuration.allowedHosts, isLoopbackListener: address.isLoopback))
    let listener = try TCPListener.listen(on: loop, address: address) { [self] stream in
      assumeIsolated {
        if isSecure {
          $0.beginHandshake(stream, $0.tls, setup)
        } else if let peer = stream.peerAddress {
          $0.accept(stream, from: .address(peer), setup)
        } else {
          // The peer has already disconnected.
          stream.close()
        }
      }
    }
    listeners.append(listener)
    return listener.localAddress ?? address
  }

  /// Adds a listener with a TLS context that `use` does not replace.
  package func listen(on address: SocketAddress, withOwn tls: TLSContext) throws(UVError) -> SocketAddress {
    let setup = setup(HostPolicy(allowed: [], isLoopbackListener: address.isLoopback))
    let listener = try TCPListener.listen(on: loop, address: address) { [self] stream in
      assumeIsolated { $0.beginHandshake(stream, tls, setup) }
    }
    listeners.append(listener)
    return listener.localAddress ?? address
  }

  /// Starts accepting connections on a unix socket with mode 0600. They do not count toward `maxConnections`, so an
  /// operator can connect even when that limit is reached.
  /// - Parameters:
  ///   - path: the socket's path, of any length. A stale socket file is replaced.
  ///   - users: the user IDs to serve in addition to root; other users get 403.
  /// - Throws: as `LocalListener.listen`.
  public func listen(atSocket path: String, for users: Set<UInt32>) throws(UVError) {
    let setup = setup(HostPolicy(allowed: [], isLoopbackListener: true))
    let listener = try LocalListener.listen(on: loop, path: path) { [self] stream in
      assumeIsolated { $0.accept(stream, servedUsers: users, setup) }
    }
    listeners.append(listener)
  }

  private func setup(_ hosts: HostPolicy) -> ConnectionSetup {
    ConnectionSetup(
      loop: loop, configuration: configuration, hosts: hosts, requestBudget: requestBudget,
      answerBudget: answerBudget, logger: logger, handler: handler)
  }

  /// Leaves new connections in the backlogs of the current listeners, or accepts them again.
  package func setAccepting(_ accepts: Bool) {
    for listener in listeners { if accepts { listener.resume() } else { listener.pause() } }
  }

  /// Replaces the TLS context for new connections. Open connections keep theirs.
  public func use(_ tls: TLSContext) { self.tls = tls }

  /// Stops accepting, closes idle connections, waits for requests in flight, then resets the remaining connections.
  /// - Parameter grace: how long requests in flight may take.
  public func shutdown(grace: Duration) async {
    stopAccepting(until: loop.nowMilliseconds + grace.milliseconds)
    if !connections.isEmpty {
      startSweeping(everyMilliseconds: 10)
      await awaitingLastClose.wait(while: { !connections.isEmpty })
    }
    sweeper?.close()
    sweeper = nil
  }

  private func stopAccepting(until deadline: UInt64) {
    isShutDown = true
    for listener in listeners { listener.close() }
    listeners = []
    handshakes.closeAll()
    shutdownDeadline = deadline
    for connection in connections.values { connection.drainOnLoop() }
    for connection in rejections.values { connection.abortOnLoop() }
    sweep(connectionIDs[...], now: loop.nowMilliseconds)
  }

  private func accept(_ stream: LocalStream, servedUsers: Set<UInt32>, _ setup: ConnectionSetup) {
    let uid = stream.peerUID
    if uid == 0 || servedUsers.contains(uid) { return accept(stream, from: .user(uid: uid), setup) }
    logRejectedUser(uid)
    accept(stream, from: .user(uid: uid), setup, refusing: .userNotServed)
  }

  /// Logs a rejected user at most once a second, so that retries cannot flood the log.
  private func logRejectedUser(_ uid: UInt32) {
    guard rejectedUserLogThrottle.admit() != nil else { return }
    logger.warning("rejected a unix socket connection from another user", metadata: ["uid": "\(uid)"])
  }

  private func beginHandshake(_ stream: TCPStream, _ tls: TLSContext?, _ setup: ConnectionSetup) {
    let limit = configuration.maxConnections + configuration.maxRejections
    let openSockets = connections.count + rejections.count + handshakes.count
    guard let tls, !isShutDown, openSockets < limit else {
      handshakes.countOverload()
      return stream.reset()
    }
    if handshakeWork.count >= Self.maxWaitingHandshakes { acceptAfterHandshakes() }
    let peer = stream.peerAddress
    handshakes.begin(stream, tls) { [self] stream in
      guard let peer else { return stream.close() }
      assumeIsolated { $0.accept(stream, from: .address(peer), setup) }
    } failed: { [logger] error in
      logger.debug(
        "TLS handshake failed", metadata: ["peer": "\(peer?.description ?? "gone")", "reason": "\(error)"])
    }
  }

  /// Leaves new TCP clients in the listen backlog until the handshakes that wait now are computed. If they were
  /// accepted faster than that, a burst of them would evict each other from the handshake budget.
  private func acceptAfterHandshakes() {
    let listeners = listeners.filter { $0 is TCPListener }
    for listener in listeners { listener.pause() }
    Task(executorPreference: loop) { [handshakeWork] in
      await handshakeWork.run {}
      for listener in listeners { listener.resume() }
    }
  }

  private func accept(
    _ stream: any DuplexStream, from peer: HTTPPeer, _ setup: ConnectionSetup, refusing refusal: Refusal? = nil
  ) {
    totals.accepted += 1
    let refusal = refusal ?? (isFull(for: peer) ? .tooManyConnections : nil)
    guard !isShutDown, refusal == nil || rejections.count < configuration.maxRejections else { return stream.reset() }
    let connection = HTTPConnection(stream, from: peer, server: self, setup: setup)
    if refusal != nil {
      rejections[ObjectIdentifier(connection)] = connection
    } else {
      connections[ObjectIdentifier(connection)] = connection
      if case .user = peer { localConnections += 1 }
    }
    if connections.count + rejections.count == 1 { startSweeping(everyMilliseconds: timeouts.sweepInterval) }
    resumeSweeping()
    connection.assumeIsolated { $0.start(refusing: refusal) }
  }

  private func isFull(for peer: HTTPPeer) -> Bool {
    if case .user = peer { return localConnections >= Self.maxLocalConnections }
    return connections.count - localConnections >= configuration.maxConnections
  }

  /// Replaces an upgraded connection with its WebSocket.
  func replace(_ connection: HTTPConnection, _ counters: ConnectionCounters, by webSocket: WebSocketConnection) {
    connections[ObjectIdentifier(connection)] = nil
    connections[ObjectIdentifier(webSocket)] = webSocket
    totals.add(counters)
  }

  func remove(_ connection: any ServedConnection, _ counters: ConnectionCounters) {
    if connections.removeValue(forKey: ObjectIdentifier(connection)) == nil {
      rejections.removeValue(forKey: ObjectIdentifier(connection))
    } else if case .user = connection.peer {
      localConnections -= 1
    }
    totals.add(counters)
    guard connections.isEmpty else { return }
    if rejections.isEmpty { sweeper?.cancel() }
    awaitingLastClose.resumeAll()
  }

  func countRefusal(_ status: Int) {
    totals.refused[status, default: 0] += 1
  }

  /// - Parameter delay: the time until the first sweep, if that is longer than the interval.
  private func startSweeping(everyMilliseconds interval: UInt64, after delay: UInt64 = 0) {
    let sweeper = self.sweeper ?? Timer(on: loop)
    self.sweeper = sweeper
    sweeper.schedule(after: .milliseconds(max(interval, delay)), repeating: .milliseconds(interval)) { [self] in
      assumeIsolated { $0.sweepAfterPoll() }
    }
  }

  /// Returns to the regular interval of sweeps, because a connection is new or no longer rests.
  func resumeSweeping() {
    if isResting, !isShutDown { startSweeping(everyMilliseconds: timeouts.sweepInterval) }
    restEnd = 0
  }

  /// Starts a sweep after the loop's next poll for I/O. Input that arrived while this process was paused is thus read
  /// first, and its clients are not timed out.
  private func sweepAfterPoll() {
    guard !isSweeping else { return }
    isSweeping = true
    restEnd = .max
    let now = loop.nowMilliseconds
    loop.executeAfterPoll { self.assumeIsolated { $0.sweep($0.connectionIDs[...], now: now) } }
  }

  private var connectionIDs: [ObjectIdentifier] { Array(connections.keys) + rejections.keys }

  /// Applies the timeouts of these connections. Closing thousands takes long, so other work runs in between.
  private func sweep(_ ids: ArraySlice<ObjectIdentifier>, now: UInt64) {
    var rest = ids
    let sliceEnd = ContinuousClock.now + Self.sweepSlice
    while let id = rest.popFirst() {
      if now >= shutdownDeadline { connections[id]?.abortOnLoop() }
      if let end = (connections[id] ?? rejections[id])?.sweepOnLoop(now: now) { restEnd = min(restEnd, end) }
      // Read the clock only for every 16th connection.
      if rest.count.isMultiple(of: 16), ContinuousClock.now >= sliceEnd {
        return loop.executeInNextTurn { [self, rest] in assumeIsolated { $0.sweep(rest, now: now) } }
      }
    }
    isSweeping = false
    if restEnd > now, restEnd < .max, !isShutDown, !connections.isEmpty {
      startSweeping(everyMilliseconds: timeouts.sweepInterval, after: restEnd - now)
    }
    logBudgetRefusals(now: now)
  }

  /// Logs a rate-limited warning if a budget has denied reservations since the last one.
  private func logBudgetRefusals(now: UInt64) {
    let (requests, answers) = (requestBudget.current, answerBudget.current)
    let refusals = requests.refusals + answers.refusals
    guard refusals != budgetWarning.refusals, now >= budgetWarning.next else { return }
    logger.warning(
      "requests refused: the request or response buffer budget is exhausted",
      metadata: [
        "refused": "\(refusals - budgetWarning.refusals)", "limit_bytes": "\(requests.limit)",
        "request_bytes": "\(requests.authenticated + requests.unauthenticated)",
        "unauthenticated_request_bytes": "\(requests.unauthenticated)",
        "response_bytes": "\(answers.authenticated + answers.unauthenticated)",
        "unauthenticated_response_bytes": "\(answers.unauthenticated)",
        "connections": "\(connections.count)",
      ])
    budgetWarning = (refusals, now + Self.warningInterval)
  }
}

extension HTTPServerStatistics {
  fileprivate mutating func add(_ counters: ConnectionCounters) {
    requests += counters.requests
    bytesIn += counters.bytesIn
    bytesOut += counters.bytesOut
    abandoned += counters.abandoned
    cutOff += counters.cutOff
    unreadWebSockets += counters.unread
  }
}
