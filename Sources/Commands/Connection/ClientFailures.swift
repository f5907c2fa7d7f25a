import JSONRPC
import NodeSettings
import Supervisor
import SupervisorClient
import TLS
import Terminal

/// Translates client errors into messages for the user: what failed, where, and what to do.
extension CommandFailure {
  /// - Parameter endpoints: all that were tried.
  init(_ error: ClientError, calling method: String, endpoints: [String], hasKey: Bool) {
    switch error {
    case .cannotConnect(_, let reason):
      let place = endpoints.count == 1 ? "a node at \(endpoints[0])" : "any of \(endpoints.joined(separator: ", "))"
      let service = "unix:\(DataDirectory.standard(environment: [:], isRoot: true))/"
      let unit = endpoints.contains { $0.hasPrefix(service) } ? "`systemctl start hero-supervisor` or " : ""
      let hint =
        Self.startupStatus(at: endpoints)
        ?? "start one with \(unit)`hero-supervisor node`, or name another with --endpoint or HERO_ENDPOINTS"
      self.init(message: "cannot reach \(place): \(reason)", hints: [hint], status: .unreachable)
      isUnsent = true
    case .notSecured(_, let reason): self.init(message: "\(error)", hints: reason.hints, status: .unreachable)
    case .rpc(let code, let message, let data):
      self.init(code: code, message: message, data: data, hasKey: hasKey)
      if code == ErrorCode.notFound, method == "job.logs" {
        hints.append("for a service or schedule, use `hero-supervisor service logs` or `hero-supervisor schedule logs`")
      }
    // 502 and 504 mean that a proxy could not reach a node, or lost its connection.
    case .connectionLost, .timedOut, .httpStatus(_, status: 502, _), .httpStatus(_, status: 504, _):
      self.init(
        message: "\(method): \(error)",
        hints: [Self.unknownOutcome],
        status: .unreachable)
    case .httpStatus: self.init(message: "\(method): \(error)", status: .refused)
    case .invalidAnswer, .cancelled: self.init(message: "\(method): \(error)", status: .unreachable)
    }
  }

  /// Whether a node responded that a failover or an overload is in the way.
  var isTransient: Bool { code == ErrorCode.unreachable || code == ErrorCode.unavailable }

  /// Says what a local node waits for before it listens at one of these endpoints; `nil` if none is starting.
  static func startupStatus(at endpoints: [String]) -> String? {
    let directories = endpoints.filter { $0.hasPrefix("unix:") && $0.hasSuffix("/api.sock") }.map {
      String($0.trimmingPrefix("unix:").dropLast("/api.sock".count))
    }
    return directories.compactMap { StartupStatus(in: $0).read() }.first.map {
      "the node is starting: it \($0.printable())"
    }
  }

  /// Describes a node's JSON-RPC error in terms of the command line.
  private init(code: Int, message: String, data: JSON?, hasKey: Bool) {
    var text = "\(message) (\(code))"
    var hints: [String] = data?["outcome"] == "unknown" ? [Self.unknownOutcome] : []
    if Self.isUnknownToNode(code: code, data: data) { hints.append("the node may be older than this program") }
    switch code {
    case ErrorCode.invalidParams:
      guard let field = data?["field"]?.stringValue, let problem = MessageText.after(field: field, in: message) else {
        break
      }
      text = Self.argument(for: field) + problem
    case ErrorCode.unauthorized where hasKey: hints.append("pass another key with --secret-file or HERO_SECRET")
    case ErrorCode.unauthorized:
      text = "API key required. Set HERO_SECRET or use --secret-file."
      hints.append("the local node's admin.secret is used automatically only over its socket, unix:PATH")
    case ErrorCode.methodNotFound: hints.append("`hero-supervisor rpc rpc.discover` lists the methods of this node")
    case ErrorCode.unreachable: hints.append(Self.seeMembers)
    case ErrorCode.notFound:
      let hint = Self.lists.first { data?[$0.key] != nil }
      let isDefaultRunner = hint?.key == "runner" && data?["runner"] == "default"
      if let hint { hints.append(isDefaultRunner ? Self.createDefaultRunner : hint.value) }
    default: break
    }
    self.init(message: text, hints: hints, status: .refused, code: code)
    job = data?["job"]?.stringValue
    if code == ErrorCode.conflict, let other = data, other["deployment"] != nil, other["by"] != nil {
      runningDeployment =
        "deployment \(other[cell: "number"]) of runner \(other[cell: "runner"]) by \(other[cell: "by"])"
    }
  }

  /// Whether the node has refused a method or a parameter because it does not know the name.
  static func isUnknownToNode(code: Int, data: JSON?) -> Bool {
    code == ErrorCode.methodNotFound
      || code == ErrorCode.invalidParams && data?["cause"]?.stringValue == ErrorCode.unknownParameterCause
  }

  /// Describes an error that the command itself has found in a node's response.
  init(_ error: JSONRPCError) { self.init(code: error.code, message: error.message, data: error.data, hasKey: true) }

  /// Where to look for each kind of thing that was not found.
  private static var lists: KeyValuePairs<String, String> {
    [
      "key": "`hero-supervisor key list` shows the existing keys",
      "token": "`hero-supervisor cluster token list` shows the existing tokens",
      "job": "`hero-supervisor job list` shows the existing jobs",
      "artifact": "`hero-supervisor job artifacts ID --list` shows a job's artifacts",
      "schedule": "`hero-supervisor schedule list` shows the existing schedules",
      "service": "`hero-supervisor service list` shows the existing services",
      "template": "`hero-supervisor template list` shows the existing templates",
      "secret": "`hero-supervisor secret list` shows the existing secrets and their runners",
      "webhook": "`hero-supervisor webhook list` shows the webhooks of each node",
      "node": seeMembers,
      "runner": "`hero-supervisor runner list` shows the existing runners",
    ]
  }

  /// Returns the flag or argument that sets an API field, such as `--retry-on` for `params.job.retry_on[0]`.
  private static func argument(for field: String) -> String {
    let path = field.trimmingPrefix("params.").trimmingPrefix("job.")
    let name = String(path.prefix { $0 != "." && $0 != "[" })
    if path.hasPrefix("check.") { return "--" + String(path).replacing(".", with: "-").replacing("_", with: "-") }
    if path == "unique.for" { return "--unique-for" }
    if path.hasPrefix("params.") { return "--param \(path.trimmingPrefix("params."))" }
    if path.hasPrefix("env_vars.") { return "--env \(path.trimmingPrefix("env_vars."))" }
    return irregularArguments[name] ?? "--" + name.replacing("_seconds", with: "").replacing("_", with: "-")
  }

  private static let irregularArguments = [
    "env_vars": "--env", "scopes": "--scope", "runners": "--runner", "kinds": "--kind", "worker": "--name",
    "ran_on": "--node", "resources": "--resource", "max_resources": "--max-resource",
    "created_before": "--older-than", "created_from": "--since", "ended_from": "--ended-since",
    "caller_id": "--caller", "context_id": "--context",
    "job_id": "job id", "actor_id": "runner",
    "name": "name", "node": "node", "payload": "payload", "job": "job", "cursor": "cursor", "params": "arguments",
  ]

  /// The runner has the settings that `cluster init` gives it.
  static let createDefaultRunner =
    "`hero-supervisor runner register default --workers cluster` creates the default runner"

  private static let unknownOutcome =
    "outcome unknown: the node may have executed the call, or may still be executing it"
  private static let seeMembers = "`hero-supervisor cluster members` shows the nodes and their states"

  /// The failure for a response that violates the API contract.
  static func unexpected(_ method: String, _ answer: JSON) -> CommandFailure {
    .failed("\(method) returned an unexpected response: \(answer.text.prefix(200))")
  }
}
