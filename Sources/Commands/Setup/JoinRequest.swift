import EventLoop
import JSONRPC
import NodeSettings
import Supervisor
import SupervisorAPI
import SupervisorClient
import TLS
import Terminal

/// A new node's calls of `cluster.join`. They go only to a server whose certificate the token's CA has signed.
struct JoinRequest {
  private static let method = "cluster.join"
  private static let portTimeout = Duration.seconds(3)
  /// A member that has just started needs a moment to find its peers.
  private static let retryPauses = [Duration](repeating: .milliseconds(500), count: 24)
  private static let newToken = "run `hero-supervisor cluster token create` on a member for a new token"

  private let loop: EventLoop
  private let client: SupervisorClient
  private let params: JSONObject

  /// - Parameter named: the endpoints that replace those of the token.
  init(_ token: JoinToken, endpoints named: [String], for plan: NodePlan, on loop: EventLoop) throws {
    let endpoints = try (named.isEmpty ? token.addresses : named).map { text in
      guard let endpoint = try? Endpoint(parsing: text.contains("://") ? text : "https://\(text)"), endpoint.isSecure
      else { throw CommandFailure.usage("--endpoint: expected HOST:PORT or https://HOST:PORT, got \(quoted(text))") }
      return endpoint
    }
    self.loop = loop
    client = SupervisorClient(
      endpoints: endpoints, tls: .client(pinning: token.fingerprint), loop: loop, limits: .withoutPatience)
    params = [
      "token_secret": .string(token.secret), "node": .string(plan.node.nodeName.rawValue),
      "claim": .string("\(hostName() ?? "") \(plan.node.apiHost) \(plan.node.dataDirectory)"),
    ]
  }

  /// Checks the token, the name and the way to the cluster port, without changing anything.
  /// - Returns: as `source`, the address of this machine from which a member was reached.
  func check() async throws(CommandFailure) -> (
    usesPostgres: Bool, memberCount: Int, members: [NodeIsolation], source: SocketAddress?
  ) {
    let answer = try await call(isDryRun: true, address: nil)
    for name in answer["pinned_services"]?.strings ?? [] {
      let text =
        "service \(name) is pinned to the name of this node, and will start here without the former machine's files; "
        + "restore them before you start the node, or join with another --name"
      StandardStreams.error("warning: \(text.printable())\n")
    }
    var reasons: [String] = []
    for seed in Self.seeds(in: answer) {
      let (source, problem) = await connect(to: seed)
      guard let reason = problem else {
        return (
          answer["store"] == "postgres", Int(answer["members"]?.intValue ?? Int64(Self.seeds(in: answer).count)),
          [NodeIsolation](json: answer["isolation"]), source
        )
      }
      reasons.append("\(seed): \(reason)")
    }
    throw CommandFailure(
      message: "cannot reach the cluster port of any member: \(reasons.joined(separator: "; "))",
      hints: ["open that port for TCP and UDP, or correct cluster.advertise on the member"], status: .unreachable)
  }

  /// Reserves the name and the address, and fetches the credentials.
  func send(advertising host: HostPort) async throws(CommandFailure) -> (ClusterCredentials, seeds: [String]) {
    let lookup = Task(executorPreference: loop) { [loop] () -> String? in
      guard host.port != 0 else { return nil }
      return try? await SocketAddress.resolve(host: host.host, port: host.port, on: loop).first?.advertised.description
    }
    let address = await lookup.value
    let answer = try await call(isDryRun: false, address: address)
    do throws(ClusterCredentials.Invalid) {
      return (try ClusterCredentials(answer["cluster"] ?? .null), Self.seeds(in: answer))
    } catch {
      throw .failed("cannot use the cluster's credentials: \(error)")
    }
  }

  private static func seeds(in answer: JSON) -> [String] { answer["seeds"]?.elements.map(\.cell) ?? [] }

  private func call(isDryRun: Bool, address: String?) async throws(CommandFailure) -> JSON {
    var params = params
    if isDryRun { params["dry_run"] = true }
    if let address { params["address"] = .string(address) }
    var pauses = Self.retryPauses
    while true {
      do throws(ClientError) { return try await client.call(Self.method, .object(params)) } catch {
        guard case .rpc(ErrorCode.unavailable, _, _) = error, let pause = pauses.popLast() else {
          throw Self.failure(error)
        }
        try? await Task.sleep(for: pause)
      }
    }
  }

  private func connect(to seed: String) async -> (source: SocketAddress?, problem: String?) {
    let attempt = Task(executorPreference: loop) { [loop] () -> (source: SocketAddress?, problem: String?) in
      do throws(UVError) {
        let stream = try await TCPStream.connect(to: SocketAddress(parsing: seed), on: loop)
        defer { stream.close() }
        return (stream.localAddress, nil)
      } catch {
        return (nil, Task.isCancelled ? "timed out" : error.message)
      }
    }
    let deadline = Task {
      try await Task.sleep(for: Self.portTimeout)
      attempt.cancel()
    }
    defer { deadline.cancel() }
    return await attempt.value
  }

  private static func failure(_ error: ClientError) -> CommandFailure {
    switch error {
    case .cannotConnect:
      return CommandFailure(
        message: "\(error)",
        hints: ["check that the member runs and its port is open, or name another member with --endpoint"],
        status: .unreachable)
    case .notSecured(let endpoint, .untrusted(.unknownAuthority)), .notSecured(let endpoint, .notTLS):
      return CommandFailure(
        message: "\(endpoint) does not belong to the token's cluster; the token was not sent", hints: [newToken],
        status: .unreachable)
    case .notSecured(_, .untrusted(.wrongName)):
      return CommandFailure(
        message: "\(error); the token was not sent",
        hints: ["a load balancer must pass TCP through to the members"], status: .unreachable)
    case .notSecured: return CommandFailure(message: "\(error)", status: .unreachable)
    case .rpc(ErrorCode.unauthorized, let message, let data):
      return CommandFailure(message: data?["reason"]?.stringValue ?? message, hints: [newToken], status: .refused)
    case .rpc(ErrorCode.conflict, let message, let data) where data?["address"]?.stringValue != nil:
      return CommandFailure(
        message: message, hints: ["pass --advertise with an address and port that only this node has"], status: .refused
      )
    case .rpc(ErrorCode.conflict, let message, let data):
      let isGone = data?["state"] == "failed" || data?["state"] == "left"
      let forget = isGone ? ", or remove that member with `hero-supervisor cluster forget`" : ""
      return CommandFailure(message: message, hints: ["choose another with --name\(forget)"], status: .refused)
    default: return CommandFailure(error, calling: method, endpoints: [], hasKey: true)
    }
  }
}
