import EventLoop
import JSONRPC
import JobFiles
import TLS

/// A JSON-RPC 2.0 client of Hero Supervisor that fails over between the nodes of a cluster.
///
/// ```swift
/// let client = try SupervisorClient(["127.0.0.1:8082"], key: key)
/// print(try await client.run(.init("echo hello")).get())
/// await client.close()
/// ```
/// Calls may be made from any task, several at a time: each takes a connection of its own. With a loop of your own,
/// `close` must be awaited before that is stopped.
public actor SupervisorClient {
  /// The client's timeouts and size limit.
  public struct Limits: Sendable {
    /// The maximum size of a response body, in bytes.
    public var maxAnswerBytes = 64 * 1024 * 1024
    /// The timeout for resolving and connecting, after which the next endpoint is tried. Longer than `hedgeDelay`, so
    /// that the caller gets the notice `ClientNotice.silent` before the connection attempt fails.
    public var connectTimeout: Duration = .seconds(6)
    /// How long an endpoint may be silent before an idempotent call is also sent to the next one. Longer than the three
    /// seconds that nodes need to find a runner's new owner.
    public var hedgeDelay: Duration = .seconds(5)
    /// The idle timeout of calls that do not wait for a job, doubled for non-idempotent ones. Longer than the ten
    /// seconds that nodes wait for each other.
    public var idleTimeout: Duration = .seconds(15)
    /// The interval between status checks while waiting for a job.
    public var waitCheck: Duration = .seconds(10)
    /// The shorter interval after a status check that no node answered. A wait leaves a silent node only once another
    /// node answers, and that other node may only have been slow.
    public var recheck: Duration = .seconds(2)
    /// The timeout of a status check, after which the node counts as silent.
    public var checkTime: Duration = .milliseconds(1500)
    /// Returns after how long to repeat a call that a node has refused unread; `nil` to fail. It is asked up to five times.
    package var pauseAfterRefusal: @Sendable (ClientError) -> Duration? = { _ in nil }
    /// For how long a call without a timeout is repeated during an outage, where that is safe; zero never repeats it.
    /// It applies once a node has responded to this client, so a wrong address fails immediately.
    public var patience: Duration = .seconds(60)
    package var retries = Retries()
    /// Whether the outage that `jobs.submit` reports for its only job fails the call, so that it tries other endpoints.
    package var failsOverSingleJobs = false

    /// Creates the default limits.
    public init() {}

    /// For a caller that repeats its calls by itself.
    package static var withoutPatience: Limits {
      var limits = Limits()
      limits.patience = .zero
      return limits
    }
  }

  nonisolated let loop: EventLoop
  public nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  let transport: NodeTransport
  nonisolated let limits: Limits
  nonisolated let onNotice: @Sendable (ClientNotice) -> Void
  private var lastID: Int64 = 0
  /// The result of the first `fileLimits()`.
  var knownFileLimits: FileLimits?
  /// From when to when each method has been failing, so that a caller's own retries do not multiply the patience.
  var outages: [String: ClosedRange<ContinuousClock.Instant>] = [:]

  /// Creates a client. Connections are opened on demand.
  /// - Parameters:
  ///   - endpoints: tried in order, starting with the one that responded last.
  ///   - secret: a key, sent as `Authorization: Bearer`.
  ///     Control characters in it (the newline at the end of a file) are left out: no key has them.
  ///   - tls: the trusted CAs and client certificate for `https://` endpoints; `nil` trusts the system's CAs.
  ///   - loop: a running loop, whose thread does the work.
  ///   - traceparent: the W3C trace context that submitted jobs continue. An invalid one is ignored, as that standard asks.
  ///   - onNotice: called on the loop when a node is silent or lost and the client keeps trying.
  /// - Precondition: `endpoints` is not empty.
  public init(
    endpoints: [Endpoint], secret: String? = nil, tls: TLSContext? = nil, loop: EventLoop, limits: Limits = Limits(),
    traceparent: String? = nil, onNotice: @escaping @Sendable (ClientNotice) -> Void = { _ in }
  ) {
    self.loop = loop
    self.limits = limits
    self.onNotice = onNotice
    let secret = secret.map { String(decoding: $0.utf8.filter { $0 >= 32 && $0 != 127 }, as: UTF8.self) }
    let trace = traceparent.flatMap { $0.utf8.count <= 512 && $0.utf8.allSatisfy({ $0 > 32 && $0 < 127 }) ? $0 : nil }
    transport = NodeTransport(
      endpoints: endpoints, secret: secret, traceparent: trace, tls: tls, loop: loop, limits: limits, onNotice: onNotice
    )
  }

  /// A call's result, with the members whose data it lacks.
  public struct Answer: Hashable, Sendable {
    /// The `result` member of the JSON-RPC response.
    public let result: JSON
    /// The names of the unreachable members whose data is missing from a cluster-wide result (`Hero-Unreachable`).
    /// Empty if the result is complete.
    public let unreachable: [String]
  }

  /// Calls a method and returns its result.
  ///
  /// If connecting or the TLS handshake fails, the client tries the next endpoint at once. Only idempotent methods
  /// (`MethodSets`) also fail over when the connection is lost in flight, the node cannot reach the owner or is
  /// unavailable (JSON-RPC -32005, -32009, HTTP 503), or a proxy fails (502, 504). They also go to the next endpoint
  /// after `Limits.hedgeDelay` of silence; the first response wins. Each endpoint is tried once, or up to three times
  /// if a connection ends during the TLS handshake. Without a `timeout`, all that is repeated for `Limits.patience`.
  ///
  /// `job.run` and `job.result` wait as long as their job takes, even if nodes are lost (`JobWait`), and have no idle
  /// timeout. In a long poll such as `events.list`, the `wait_seconds` parameter extends the idle timeout by that much.
  /// - Parameters:
  ///   - params: an array or an object; `.null` sends none.
  ///   - timeout: the limit from sending to the complete response. With `nil`, only `Limits.idleTimeout` applies, and
  ///     calls that wait for jobs have no limit.
  public func call(
    _ method: String, _ params: JSON = .null, timeout: Duration? = nil
  ) async throws(ClientError) -> JSON {
    try await answer(to: method, params, timeout: timeout).result
  }

  /// Like `call`, but also returns the unreachable members.
  public func answer(
    to method: String, _ params: JSON = .null, timeout: Duration? = nil
  ) async throws(ClientError) -> Answer {
    if limits.patience > .zero, timeout == nil { return try await patientAnswer(to: method, params) }
    return try await answerOnce(to: method, params, timeout: timeout)
  }

  func answerOnce(to method: String, _ params: JSON, timeout: Duration?) async throws(ClientError) -> Answer {
    if let (job, secret) = JobWait.subject(of: method, params) {
      return try await answer(waitingFor: job, method, params, secret: secret, timeout: timeout)
    }
    return try await plainAnswer(to: method, params, timeout: timeout)
  }

  /// Calls a method with the failover that `MethodSets` allows, without following a job.
  /// - Parameter change: adjusts the request before it is sent.
  func plainAnswer(
    to method: String, _ params: JSON, timeout: Duration?, _ change: (inout NodeTransport.Request) -> Void = { _ in }
  ) async throws(ClientError) -> Answer {
    let id = nextID()
    var request = request(envelope(method, params, id: id), [method], timeout)
    if let seconds = params.callFields["wait_seconds"]?.doubleValue, seconds > 0, let idleTimeout = request.idleTimeout
    {
      request.wait = .seconds(min(seconds, 3600))
      request.idleTimeout = idleTimeout + request.wait
    }
    change(&request)
    let isSingleJob =
      limits.failsOverSingleJobs && method == "jobs.submit" && params["atomic"]?.boolValue == nil
      && params["jobs"]?.arrayValue?.count == 1
    for tries in 1...5 {
      do throws(ClientError) { return try await send(request, id: id, isSingleJob: isSingleJob) } catch {
        let pause = error.isDroppedHandshake && tries < 3 ? .milliseconds(100) : limits.pauseAfterRefusal(error)
        guard let pause, (try? await loop.sleep(for: pause)) != nil else { throw error }
      }
    }
    return try await send(request, id: id, isSingleJob: isSingleJob)
  }

  private func send(_ request: NodeTransport.Request, id: Int64, isSingleJob: Bool) async throws(ClientError) -> Answer
  {
    try await transport.send(request) { (answer, endpoint) throws(ClientError) in
      let json = try RPCAnswer.json(answer, from: endpoint)
      let result = try RPCAnswer.outcome(json, id: id, status: answer.status, from: endpoint).get()
      if isSingleJob, let outage = Self.refusals(among: result).first(where: { $0.allowsFailover(isSafe: true) }) {
        throw outage
      }
      let names = answer.unreachable.split(separator: ",").map { $0.trimming { $0 == " " || $0 == "\t" } }
      return Answer(result: result, unreachable: names.filter { !$0.isEmpty })
    }
  }

  /// Calls a method without asking for its result (JSON-RPC 2.0 §4.1); returns once the node has taken it.
  public func notify(_ method: String, _ params: JSON = .null, timeout: Duration? = nil) async throws(ClientError) {
    let request = request(envelope(method, params, id: nil), [method], timeout)
    try await transport.send(request) { (answer, endpoint) throws(ClientError) in
      guard !(200..<300).contains(answer.status) else { return }
      throw RPCAnswer.status(answer, endpoint)
    }
  }

  /// Calls several methods in one request (JSON-RPC 2.0 §6); it goes to another endpoint as a whole or not at all.
  /// - Returns: an outcome for each call, in the order of the calls.
  /// - Throws: an error that affects the whole request.
  public func batch(
    _ calls: [(method: String, params: JSON)], timeout: Duration? = nil
  ) async throws(ClientError) -> [Result<JSON, ClientError>] {
    guard !calls.isEmpty else { return [] }
    let ids = calls.map { _ in nextID() }
    let envelopes = zip(calls, ids).map { envelope($0.method, $0.params, id: $1) }
    let request = request(.array(envelopes), calls.map(\.method), timeout)
    return try await transport.send(request) { (answer, endpoint) throws(ClientError) in
      try RPCAnswer.outcomes(answer, ids: ids, from: endpoint)
    }
  }

  /// Fetches a page of the node, such as `/health`, `/ready` or `/metrics`.
  public func get(
    _ path: String, timeout: Duration? = nil
  ) async throws(ClientError) -> (status: Int, body: [UInt8]) {
    let request = NodeTransport.Request(
      method: "GET", path: path, timeout: timeout, idleTimeout: limits.idleTimeout, isSafe: true)
    return try await transport.send(request) { (answer, _) in (answer.status, answer.body) }
  }

  /// Closes all connections; calls under way end with an error.
  public func close() async {
    await transport.close()
  }

  private func request(_ body: JSON, _ methods: [String], _ timeout: Duration?) -> NodeTransport.Request {
    let isSafe = methods.allSatisfy(MethodSets.repeatable.contains)
    // A timeout leaves the outcome of a non-idempotent call unknown, so allow it more time.
    let idleTimeout =
      !methods.allSatisfy(MethodSets.prompt.contains) ? nil : isSafe ? limits.idleTimeout : limits.idleTimeout * 2
    var request = NodeTransport.Request(
      body: body.serialized(), timeout: timeout, idleTimeout: idleTimeout, isSafe: isSafe)
    request.wantsProgress = methods.contains(where: MethodSets.bulk.contains)
    return request
  }

  private func nextID() -> Int64 {
    lastID += 1
    return lastID
  }

  private func envelope(_ method: String, _ params: JSON, id: Int64?) -> JSON {
    var members: [(key: String, value: JSON)] = [("jsonrpc", "2.0")]
    if let id { members.append(("id", .int(id))) }
    members.append(("method", .string(method)))
    if !params.isNull { members.append(("params", params)) }
    return .object(JSONObject(members: members))
  }
}

extension Substring {
  /// Removes the leading and trailing characters that match the predicate.
  fileprivate func trimming(_ isTrimmed: (Character) -> Bool) -> String {
    let rest = drop(while: isTrimmed)
    return rest.lastIndex { !isTrimmed($0) }.map { String(rest[...$0]) } ?? ""
  }
}
