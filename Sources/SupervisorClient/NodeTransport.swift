import EventLoop
import Glibc
import Synchronization
import TLS

/// Sends HTTP requests with failover between endpoints, keeping a connection pool for each.
///
/// - A refused connection: the next endpoint is tried at once, since nothing was sent.
/// - A connection lost in flight, or an error that may be specific to this node, such as "unavailable": the next
///   endpoint is tried only if the request is idempotent (see `ClientError.allowsFailover`).
/// - An endpoint that is silent: an idempotent request is sent to the next one as well; the first answer counts.
/// - The endpoint that answered last is asked first the next time.
actor NodeTransport {
  struct Request {
    var method = "POST"
    /// The request path; `nil` uses the endpoint's own.
    var path: String?
    var body: [UInt8] = []
    /// The overall timeout, across all endpoints.
    var timeout: Duration?
    /// The idle timeout; `nil` for a request that waits for a job.
    var idleTimeout: Duration?
    /// The long-poll duration, during which silence is expected. It is included in `idleTimeout`.
    var wait = Duration.zero
    /// Whether to ask the node for signs of progress, which restart `idleTimeout`.
    var wantsProgress = false
    /// Whether the request is idempotent, so that two nodes may receive it.
    var isSafe = false
    /// The index of the endpoint to try first, instead of the preferred one.
    var first: Int?
    /// The index of the only endpoint to try.
    var only: Int?
    /// Lets the caller see which endpoint is being asked. If set, a request that was sent but got no response fails
    /// without trying the next endpoint, and the caller decides how to continue.
    var tracker: Tracker?
  }

  /// Exposes a request's current endpoint and progress to the task that monitors it.
  final class Tracker: Sendable {
    private let attempt = Mutex<(number: Int, progress: Progress)?>(nil)
    /// The index of the endpoint that was asked last.
    var current: Int? { attempt.withLock { $0?.number } }
    /// A progress counter that grows as bytes are sent to or received from that endpoint.
    var movedBytes: Int { get async { await attempt.withLock { $0?.progress }?.movedBytes ?? 0 } }
    fileprivate func move(to number: Int, _ progress: Progress) { attempt.withLock { $0 = (number, progress) } }
  }

  nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let endpoints: [Endpoint]
  private let secret, traceparent: String?
  private let limits: SupervisorClient.Limits
  /// The TLS context. If none was given, the default one is created on first use.
  private var tls: TLSContext?
  /// The idle connections to each endpoint.
  private var pool: [Endpoint: [HTTPClientConnection]] = [:]
  private var openConnections: [ObjectIdentifier: HTTPClientConnection] = [:]
  /// The index of the endpoint that requests try first.
  private var preferred = 0
  private var responders: Set<Endpoint> = []
  private var isClosed = false
  private let onNotice: @Sendable (ClientNotice) -> Void

  /// The release of a deployed program. A node keeps its tasks from the workers of an older one.
  private static let release = getenv("HERO_RELEASE").map { String(cString: $0) }.flatMap {
    (1...64).contains($0.utf8.count) && $0.allSatisfy(\.isHexDigit) ? $0 : nil
  }

  init(
    endpoints: [Endpoint], secret: String?, traceparent: String?, tls: TLSContext?, loop: EventLoop,
    limits: SupervisorClient.Limits, onNotice: @escaping @Sendable (ClientNotice) -> Void
  ) {
    precondition(!endpoints.isEmpty, "the list of endpoints is empty")
    self.endpoints = endpoints
    self.secret = secret
    self.traceparent = traceparent
    self.tls = tls
    self.loop = loop
    self.limits = limits
    self.onNotice = onNotice
  }

  /// Whether any endpoint has ever sent a response, even an error.
  var hasResponses: Bool { !responders.isEmpty }

  nonisolated var endpointCount: Int { endpoints.count }
  nonisolated func endpoint(_ number: Int) -> Endpoint { endpoints[number % endpoints.count] }

  /// Abandons the endpoint at which the tracked request is waiting: later requests start at the next one.
  /// - Returns: the abandoned endpoint; `nil` if the request has not been assigned one.
  func leave(_ tracker: Tracker) -> Endpoint? {
    guard let number = tracker.current else { return nil }
    preferred = (number + 1) % endpoints.count
    return endpoints[number]
  }

  /// Sends a request and returns the response as decoded by `read`.
  /// - Parameter read: decodes a response. The error that it throws determines whether the next endpoint is tried.
  func send<Answer: Sendable>(
    _ request: Request, reading read: @escaping @Sendable (HTTPAnswer, Endpoint) throws(ClientError) -> Answer
  ) async throws(ClientError) -> Answer {
    let first = request.only ?? request.first ?? preferred
    let order = (0..<(request.only == nil ? endpoints.count : 1)).map { (first + $0) % endpoints.count }
    let deadline = request.timeout.map { SuspendingClock.now + $0 }
    let result = await withTaskGroup(of: Event<Answer>.self) { group -> Result<Answer, ClientError> in
      defer { group.cancelAll() }
      // `latest` is the index in `order` of the endpoint asked last; -1 before the first.
      var (failures, latest, inFlight) = (Failures(), -1, 0)
      var (latestStartTime, hasReportedSilence) = (SuspendingClock.now, false)
      func reportSilence(hasNext: Bool) {
        guard !hasReportedSilence else { return }
        hasReportedSilence = true
        onNotice(
          .silent(
            endpoints[order[latest]], after: min(limits.hedgeDelay, limits.connectTimeout),
            next: hasNext ? endpoints[order[latest + 1]] : nil))
      }
      func askNext() {
        latest += 1
        inFlight += 1
        (latestStartTime, hasReportedSilence) = (.now, false)
        let (position, number, progress) = (latest, order[latest], Progress())
        request.tracker?.move(to: number, progress)
        group.addTask {
          do throws(ClientError) {
            let answer = try await self.send(request, until: deadline, to: self.endpoints[number], progress)
            return .ended(position, .success(try read(answer, self.endpoints[number])))
          } catch {
            return .ended(position, .failure(error))
          }
        }
        let expectsSilence = request.idleTimeout == nil
        let wait = request.wait
        group.addTask {
          await self.isSilent(progress, expectsSilence: expectsSilence, wait) ? .silent(position) : .responsive
        }
      }
      askNext()
      for await event in group {
        switch event {
        case .ended(let position, .success(let answer)):
          if request.only == nil { preferred = order[position] }
          return .success(answer)
        case .ended(let position, .failure(let error)):
          inFlight -= 1
          failures.add(error)
          if !error.allowsFailover(isSafe: request.isSafe) || error.isLoss && request.tracker != nil {
            // A caller with a tracker retries by itself, so make its next request start at the next endpoint.
            if request.tracker != nil, error.isEndpointDown {
              preferred = (order[position] + 1) % endpoints.count
            } else if error.isAnswer, request.only == nil {
              preferred = order[position]
            }
            return .failure(error)
          }
          let hasTime = deadline.map { SuspendingClock.now < $0 } ?? true
          if position == latest, latest + 1 < order.count, hasTime {
            // On an overloaded machine the connect timeout may arrive before the `silent` event.
            if case .cannotConnect = error, latestStartTime.duration(to: .now) >= limits.connectTimeout {
              reportSilence(hasNext: true)
            }
            askNext()
          }
          if inFlight == 0 { return .failure(failures.summary) }
        case .silent(let position):
          guard position == latest else { break }
          let hasNext = request.isSafe && latest + 1 < order.count
          reportSilence(hasNext: hasNext)
          if hasNext { askNext() }
        case .responsive: break
        }
      }
      return .failure(.cancelled)
    }
    return try result.get()
  }

  private enum Event<Answer: Sendable>: Sendable {
    /// The request to the endpoint at this position in the endpoint order has ended.
    case ended(Int, Result<Answer, ClientError>)
    /// The endpoint at this position in the endpoint order is silent (see `isSilent`).
    case silent(Int)
    /// The check for silence ended without finding any.
    case responsive
  }

  /// Holds the connection that carries a request to one endpoint, so that other tasks can see whether bytes move.
  fileprivate final class Progress: Sendable {
    private let connection = Mutex<HTTPClientConnection?>(nil)
    var isConnected: Bool { connection.withLock { $0 != nil } }
    func use(_ connection: HTTPClientConnection) { self.connection.withLock { $0 = connection } }
    var movedBytes: Int { get async { await connection.withLock(\.self)?.movedBytes ?? 0 } }
  }

  /// Returns `true` once no bytes have been transferred for `Limits.hedgeDelay`, or `false` if cancelled first.
  /// - Parameters:
  ///   - expectsSilence: whether the request waits for a job. It then counts as silent only if it has not connected.
  ///   - wait: the additional silence to allow for a long poll.
  private func isSilent(_ progress: Progress, expectsSilence: Bool, _ wait: Duration) async -> Bool {
    var (previousBytes, wasConnected) = (await progress.movedBytes, progress.isConnected)
    while (try? await loop.sleep(for: limits.hedgeDelay + (wasConnected ? wait : .zero))) != nil {
      if expectsSilence { return !progress.isConnected }
      let moved = await progress.movedBytes
      // A long poll starts only once connected, so a connection made during this sleep still gets its full `wait`.
      let mayWait = wait > .zero && !wasConnected && progress.isConnected
      if moved == previousBytes, !mayWait { return true }
      (previousBytes, wasConnected) = (moved, progress.isConnected)
    }
    return false
  }

  /// Why the endpoints that were asked have not answered.
  private struct Failures {
    private var connectFailures: [String] = []
    private var failure: ClientError?

    mutating func add(_ error: ClientError) {
      switch error {
      case .cannotConnect(let endpoint, let reason): connectFailures.append("\(endpoint): \(reason)")
      case .notSecured(let endpoint, let reason): connectFailures.append("\(endpoint): \(reason)")
      default: break
      }
      if Self.rank(error) >= failure.map(Self.rank) ?? 0 { failure = error }
    }

    /// How informative an error is. A node's response outranks a lost connection, which outranks a failure to connect
    /// because the call may have been executed.
    private static func rank(_ error: ClientError) -> Int {
      switch error {
      case .cannotConnect: 0
      case .notSecured: 1
      case .connectionLost, .timedOut: 2
      default: 3
      }
    }

    var summary: ClientError {
      if case .cannotConnect(let endpoint, let reason)? = failure, connectFailures.count > 1 {
        let others = connectFailures.dropLast().joined(separator: "; ")
        return .cannotConnect(endpoint: endpoint, reason: "\(reason) (tried before: \(others))")
      }
      return failure ?? .cancelled
    }
  }

  /// Cancels the requests in flight and closes all connections, so that they no longer keep the loop alive.
  func close() async {
    isClosed = true
    pool = [:]
    let connections = openConnections.values
    openConnections = [:]
    for connection in connections { await connection.close() }
  }

  private func send(
    _ request: Request, until deadline: SuspendingClock.Instant?, to endpoint: Endpoint, _ progress: Progress
  ) async throws(ClientError) -> HTTPAnswer {
    func timeLeft() -> Duration? { deadline.map { max(.zero, SuspendingClock.now.duration(to: $0)) } }
    let connection = try await connection(to: endpoint, within: timeLeft())
    progress.use(connection)
    let outcome = await connection.exchange(
      bytes(of: request, for: endpoint), timeout: timeLeft(), idleTimeout: request.idleTimeout)
    if await connection.isUsable, !isClosed {
      pool[endpoint, default: []].append(connection)
    } else {
      openConnections[ObjectIdentifier(connection)] = nil
      await connection.close()
    }
    switch outcome {
    case .success(let answer):
      if responders.insert(endpoint).inserted { limits.retries.onFirstResponse(endpoint) }
      return answer
    case .failure(.lost(let reason)): throw .connectionLost(endpoint: endpoint, reason: reason)
    case .failure(.notSecured(let reason)): throw .notSecured(endpoint: endpoint, reason: reason)
    case .failure(.malformed(let reason)): throw .invalidAnswer(endpoint: endpoint, reason: reason)
    case .failure(.timedOut): throw .timedOut(endpoint: endpoint, after: request.timeout ?? .zero)
    case .failure(.silent): throw .timedOut(endpoint: endpoint, after: request.idleTimeout ?? .zero)
    case .failure(.cancelled): throw .cancelled
    }
  }

  private func connection(
    to endpoint: Endpoint, within timeout: Duration?
  ) async throws(ClientError) -> HTTPClientConnection {
    while let idle = pool[endpoint]?.popLast() {
      if await idle.isUsable { return idle }
      openConnections[ObjectIdentifier(idle)] = nil
      await idle.close()
    }
    let time = min(timeout ?? limits.connectTimeout, limits.connectTimeout)
    let stream = try await connect(to: endpoint, within: time)
    guard !isClosed else {
      stream.close()
      throw .cancelled
    }
    let connection = HTTPClientConnection(stream, on: loop, maxAnswerBytes: limits.maxAnswerBytes)
    openConnections[ObjectIdentifier(connection)] = connection
    await connection.start()
    return connection
  }

  /// Why connecting failed.
  private enum ConnectFailure: Error {
    case transport(UVError)
    case tls(TLSError)
  }

  /// Resolves the host, tries its addresses in turn and performs any TLS handshake, all within `timeout`.
  private func connect(to endpoint: Endpoint, within timeout: Duration) async throws(ClientError) -> any DuplexStream {
    let loop = loop
    let tls = endpoint.isSecure ? try tlsContext(for: endpoint) : nil
    let attempt = Task(executorPreference: loop) { () -> Result<any DuplexStream, ConnectFailure> in
      var failure = ConnectFailure.transport(
        UVError(code: UVError.addressNotAvailable, operation: "connect to \(endpoint)"))
      do throws(UVError) {
        if let socket = endpoint.socket { return .success(try await LocalStream.connect(to: socket, on: loop)) }
        for address in try await SocketAddress.resolve(host: endpoint.host, port: endpoint.port, on: loop) {
          guard !Task.isCancelled else { break }
          do throws(ConnectFailure) {
            return .success(try await Self.connect(to: address, of: endpoint.name, tls, on: loop))
          } catch {
            // A failed handshake explains more than another address of the host at which nothing listens.
            if case .tls = failure { continue }
            if !Task.isCancelled { failure = error }
          }
        }
        return .failure(failure)
      } catch {
        return .failure(.transport(error))
      }
    }
    let timer = Timer(on: loop)
    timer.schedule(after: timeout) { attempt.cancel() }
    let outcome = await withTaskCancellationHandler {
      await attempt.value
    } onCancel: {
      attempt.cancel()
    }
    timer.close()
    switch outcome {
    case .success(let stream):
      if let local = stream as? LocalStream, let socket = endpoint.socket,
        let reason = SocketOwner.refusal(ofListener: local.peerUID, at: socket)
      {
        stream.close()
        throw .cannotConnect(endpoint: endpoint, reason: reason)
      }
      return stream
    case .failure(let failure):
      if Task.isCancelled { throw .cancelled }
      if attempt.isCancelled, case .transport = failure {
        throw .cannotConnect(endpoint: endpoint, reason: "no connection within \(timeout)")
      }
      switch failure {
      case .tls(let error): throw .notSecured(endpoint: endpoint, reason: error)
      case .transport(let error): throw .cannotConnect(endpoint: endpoint, reason: error.message)
      }
    }
  }

  private static func connect(
    to address: SocketAddress, of host: String, _ tls: TLSContext?, on loop: EventLoop
  ) async throws(ConnectFailure) -> any DuplexStream {
    let tcp: TCPStream
    do throws(UVError) { tcp = try await TCPStream.connect(to: address, on: loop) } catch { throw .transport(error) }
    guard let tls else { return tcp }
    let stream = TLSStream(connecting: tcp, to: host, tls)
    do throws(TLSError) { try await stream.handshake() } catch { throw .tls(error) }
    return stream
  }

  private func tlsContext(for endpoint: Endpoint) throws(ClientError) -> TLSContext {
    if let tls { return tls }
    do throws(InvalidPEM) {
      let tls = try TLSContext.client()
      self.tls = tls
      return tls
    } catch {
      throw .cannotConnect(endpoint: endpoint, reason: error.reason)
    }
  }

  private func bytes(of request: Request, for endpoint: Endpoint) -> [UInt8] {
    var head = "\(request.method) \(request.path ?? endpoint.path) HTTP/1.1\r\nHost: \(endpoint.authority)\r\n"
    if request.method == "POST" {
      head += "Content-Type: application/json\r\nContent-Length: \(request.body.count)\r\n"
    }
    if let secret { head += "Authorization: Bearer \(secret)\r\n" }
    if let traceparent { head += "traceparent: \(traceparent)\r\n" }
    if let release = Self.release { head += "Hero-Release: \(release)\r\n" }
    if request.wantsProgress { head += "Hero-Progress: 1\r\n" }
    head += "Accept: application/json\r\n\r\n"
    return Array(head.utf8) + request.body
  }
}
