import EventLoop
import Glibc
import JSONRPC
import NodeSettings
import SupervisorClient
import Synchronization
import Terminal

/// The command line's connection to a node: a `SupervisorClient` on its own event loop, with errors translated into
/// `CommandFailure`. It lives until the program exits.
struct NodeConnection: Sendable {
  let loop: EventLoop
  let client: SupervisorClient
  /// A client for auxiliary calls; it prints no warnings, which would duplicate those of `client`.
  private let quietClient: SupervisorClient
  private let endpoints: [Endpoint]
  private let hasKey: Bool
  private let patience: Patience
  /// Whether all calls wait for the database, as long polls do.
  var waitsForDatabase = false
  /// For how long a command that follows logs or events waits for a failover. It waits for the database without a
  /// limit, like `job wait`.
  private static let followerPatience = Duration.seconds(30)
  private static let retryWarningThrottle = Mutex(LogThrottle(interval: followerPatience))

  /// Why calls are repeated during an outage.
  private enum Patience { case none, byDefault, requested }

  /// Prepares the connection; nothing is sent before the first call.
  /// - Parameter waitsForRateLimit: whether a call waits briefly for the key's rate limit.
  /// - Parameter repeatsCalls: `false` for a command that repeats its calls by itself, whatever the user's patience is.
  /// - Parameter reportsOutages: whether the command is there to diagnose an outage, and so waits only on request.
  static func open(
    _ options: ClientOptions, waitsForRateLimit: Bool = true, repeatsCalls: Bool = true, reportsOutages: Bool = false
  ) throws(CommandFailure) -> NodeConnection {
    var environment = processEnvironment()
    let profile = try options.selectProfile(&environment) ?? options.ownNode(environment)
    var options = options
    if let profile { options.endpoint = profile.endpoints }
    var endpoints: [Endpoint] = []
    for text in options.endpoints(environment) {
      do throws(EndpointError) { endpoints.append(try Endpoint(parsing: text)) } catch { throw .usage("\(error)") }
    }
    let directory = DataDirectory.standard(environment: environment)
    let isNodeVerified = endpoints.allSatisfy { endpoint in
      endpoint.socket.map { sharesOwnerWithKey($0, in: directory) } ?? false
    }
    let secret = try options.secret(environment, isNodeVerified: isNodeVerified, profile: profile)
    let tls = try options.tls(environment, endpoints, profile: profile)
    let loop: EventLoop
    do throws(UVError) { loop = try EventLoop(name: "hero-client") } catch {
      throw .failed("cannot create an event loop: \(error.message)")
    }
    loop.start()
    let trace = environment["TRACEPARENT"]
    var (limits, quietLimits) = (SupervisorClient.Limits(), SupervisorClient.Limits.withoutPatience)
    if waitsForRateLimit {
      limits.failsOverSingleJobs = true
      limits.pauseAfterRefusal = { pauseForRateLimit(after: $0) }
      // The command's own call goes before concurrent auxiliary ones.
      quietLimits.pauseAfterRefusal = { pauseForRateLimit(after: $0).map { $0 + .milliseconds(100) } }
    }
    let requested = try options.patienceTime(environment)
    limits.patience = repeatsCalls ? requested ?? (reportsOutages ? .zero : limits.patience) : .zero
    let patience: Patience = limits.patience == .zero ? .none : requested == nil ? .byDefault : .requested
    limits.retries.areRequested = patience == .requested
    let duration = patience == .byDefault ? " for up to \(limits.patience.components.seconds) s (--patience)" : ""
    limits.retries.onRetry = { warnOfRetry(after: "\($0)", duration) }
    if patience == .byDefault {
      let known = KnownEndpoints(environment: environment)
      limits.retries.isNodeKnown = { [endpoints] in endpoints.contains(where: known.contains) }
      limits.retries.onFirstResponse = { known.insert($0) }
    }
    let quietClient = SupervisorClient(
      endpoints: endpoints, secret: secret?.reveal(), tls: tls, loop: loop, limits: quietLimits, traceparent: trace)
    let client = SupervisorClient(
      endpoints: endpoints, secret: secret?.reveal(), tls: tls, loop: loop, limits: limits, traceparent: trace
    ) { notice in
      let start = StandardStreams.errorIsTerminal ? "\r\(ProgressLine.wipe)" : ""
      StandardStreams.error(Array("\(start)warning: \("\(notice)".printable())\n".utf8))
    }
    return NodeConnection(
      loop: loop, client: client, quietClient: quietClient, endpoints: endpoints, hasKey: secret != nil,
      patience: patience)
  }

  /// Whether the socket's directory has the same owner as `admin.secret` in `dataDirectory`.
  ///
  /// Root can read any `admin.secret`, and must not send one to a socket on which a different user may be listening.
  private static func sharesOwnerWithKey(_ socket: String, in dataDirectory: String) -> Bool {
    var key = stat()
    return stat(AdminSecretFile.path(in: dataDirectory), &key) == 0
      && key.st_uid == SocketOwner.owner(ofDirectoryOf: socket)
  }

  /// A connection to the same endpoints that does not print the client's warnings, for auxiliary calls such as polling.
  var silent: NodeConnection {
    NodeConnection(
      loop: loop, client: quietClient, quietClient: quietClient, endpoints: endpoints, hasKey: hasKey,
      patience: patience)
  }

  /// Calls a method; several calls may be under way. Without a timeout it waits as long as it takes.
  func call(_ method: String, _ params: JSON, timeout: Duration? = nil) async throws(CommandFailure) -> JSON {
    let answer = try await answer(to: method, params, timeout: timeout)
    if MethodSets.checkingIDs.contains(method) { MissingMembers(answer).warnOfUncheckedIDs() }
    return answer.result
  }

  /// Like `call`, but also returns the members missing from a cluster-wide response.
  func answer(
    to method: String, _ params: JSON, timeout: Duration? = nil
  ) async throws(CommandFailure) -> SupervisorClient.Answer {
    let isLongPoll = ["job.logs", "events.list"].contains(method) && params["wait_seconds"]?.isNull == false
    // A node that restarts in place cuts off the calls that wait, and keeps new connections waiting.
    var repeats = isLongPoll || ["stop_runner", "stop_all", "node.drain"].contains(method) ? 5 : 0
    var failingSince: ContinuousClock.Instant?
    while true {
      do throws(ClientError) { return try await client.answer(to: method, params, timeout: timeout) } catch {
        if case .connectionLost = error, repeats > 0 {
          repeats -= 1
          continue
        }
        let failure = failure(error, calling: method)
        let isUnavailable = failure.code == ErrorCode.unavailable
        failingSince = isUnavailable ? nil : failingSince ?? .now
        let outage = failingSince?.duration(to: .now) ?? .zero
        let waits = isLongPoll && failure.isTransient || waitsForDatabase && isUnavailable
        guard waits, timeout == nil, outage < Self.followerPatience else { throw failure }
        if client !== quietClient { Self.warnOfRetry(after: failure.message) }
        try? await Task.sleep(for: .milliseconds(500))
      }
    }
  }

  /// Calls `job.run` or `job.result`. Output that the node has changed is returned as the job's `success`, with the
  /// number of secrets that were `masked`. A command prints it, and restores from the log what it can.
  func result(of method: String, _ params: JSON) async throws(CommandFailure) -> JSON {
    do throws(ClientError) {
      let answer = try await client.answer(to: method, params)
      if MethodSets.checkingIDs.contains(method) { MissingMembers(answer).warnOfUncheckedIDs() }
      return answer.result
    } catch {
      guard case .rpc(ErrorCode.responseTooBig, _, let data?) = error, let output = data["output"] else {
        throw failure(error, calling: method)
      }
      return ["success": output, "masked": data["masked"] ?? .null]
    }
  }

  /// Warns once for an outage, although each followed stream meets it.
  private static func warnOfRetry(after failure: String, _ duration: String = "") {
    guard retryWarningThrottle.withLock({ $0.admit() }) != nil else { return }
    StandardStreams.error("warning: \(failure.printable()); retrying\(duration)\n")
  }

  /// Returns the `status` field of a job.
  func status(ofJob id: String, timeout: Duration? = nil) async throws(CommandFailure) -> String? {
    try await call("job.status", ["job_id": .string(id)], timeout: timeout)["status"]?.cell
  }

  /// Returns the result of `job.get`.
  func details(ofJob id: String) async throws(CommandFailure) -> JSON {
    try await call("job.get", ["job_id": .string(id)])
  }

  /// Translates a client error into a message for the user.
  func failure(_ error: ClientError, calling method: String) -> CommandFailure {
    var failure = CommandFailure(error, calling: method, endpoints: endpoints.map { "\($0)" }, hasKey: hasKey)
    // A script that waits must be able to tell an outage from a refusal.
    let isRepeated = MethodSets.repeatable.contains(method) || ["job.run", "template.run"].contains(method)
    let hasWaited = patience == .byDefault && client !== quietClient && isRepeated && !error.isLastingRefusal
    if patience == .requested && error.isTransient || hasWaited && failure.isTransient {
      failure.status = .unreachable
      if MethodSets.repeatable.contains(method) {
        failure.hints.append("the outage has outlasted --patience or HERO_PATIENCE")
      }
    }
    return failure
  }

  /// Runs `handler` on the loop when `signal` arrives, instead of terminating. An ignored signal, such as SIGHUP under
  /// nohup(1), stays ignored.
  func onSignal(_ signal: Int32, _ handler: @escaping @Sendable () -> Void) async {
    var action = sigaction()
    sigaction(signal, nil, &action)
    guard unsafeBitCast(action.__sigaction_handler.sa_handler, to: Int.self) != Self.ignoreHandler else { return }
    await withCheckedContinuation { continuation in
      loop.execute { [loop] in
        // The loop retains the source until exit. If creating it fails, the signal keeps its default action.
        _ = try? SignalSource(signal, on: loop, handler)
        continuation.resume()
      }
    }
  }

  /// The value of `SIG_IGN` (signal(7)), which C defines as the number 1 cast to a function pointer.
  private static let ignoreHandler = 1
}

extension ClientOptions {
  /// Opens a connection and makes one call.
  func call(_ method: String, _ params: JSON) async throws(CommandFailure) -> JSON {
    try await NodeConnection.open(self).call(method, params)
  }

  /// Makes one call and prints `confirmation`, or the result with `--json`.
  func perform(_ method: String, _ params: JSON, confirmation: String, on node: NodeConnection? = nil)
    async throws(CommandFailure)
  {
    let result = if let node { try await node.call(method, params) } else { try await call(method, params) }
    StandardStreams.out(json ? result.pretty() : "\(confirmation)\n")
  }

  /// Calls a method whose only parameter is `name`, and prints `done` (such as "revoked") and the name.
  func change(_ name: String, by method: String, _ done: String, on node: NodeConnection? = nil) async throws {
    try await perform(method, ["name": .string(name)], confirmation: "\(done) \(name)", on: node)
  }

  /// Prints a job's id on its own line, or as a JSON string with `--json`.
  func print(id: JSON) {
    if json { StandardStreams.out(json: id) } else { StandardStreams.out(name: id.cell) }
  }
}
