import JSONRPC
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
      self.init(
        message: "cannot reach \(place): \(reason)",
        hints: ["start one with `hero-supervisor node`, or name another with --endpoint or HERO_ENDPOINTS"],
        status: .unreachable)
    case .notSecured(_, let reason): self.init(message: "\(error)", hints: reason.hints, status: .unreachable)
    case .rpc(let code, let message, let data):
      self.init(refused: method, code: code, message: message, data: data, hasKey: hasKey)
    // 502 and 504 mean that a proxy could not reach a node, or lost its connection.
    case .connectionLost, .timedOut, .httpStatus(_, status: 502, _), .httpStatus(_, status: 504, _):
      self.init(
        message: "\(method): \(error)",
        hints: ["outcome unknown: the node may have executed the call, or may still be executing it"],
        status: .unreachable)
    case .httpStatus: self.init(message: "\(method): \(error)", status: .refused)
    case .invalidAnswer, .cancelled: self.init(message: "\(method): \(error)", status: .unreachable)
    }
  }

  /// Describes a node's JSON-RPC error, listing the fields of its `data` object as hints.
  init(refused method: String, code: Int, message: String, data: JSON?, hasKey: Bool) {
    var hints: [String] = []
    if case .object(let members)? = data {
      for member in members.members { hints.append("\(member.key): \(member.value.cell)") }
    }
    switch code {
    case ErrorCode.unauthorized where hasKey:
      hints.append("the key does not permit this call; pass another with --secret-file or HERO_SECRET")
    case ErrorCode.unauthorized:
      hints.append(
        "pass a key with --secret-file or HERO_SECRET; the local node's key is sent only to its socket, unix:PATH")
    case ErrorCode.methodNotFound: hints.append("`hero-supervisor rpc rpc.discover` lists the methods of this node")
    case ErrorCode.notFound where data?["key"] != nil:
      hints.append("`hero-supervisor key list` shows the existing keys")
    case ErrorCode.notFound where data?["job"] != nil:
      hints.append("`hero-supervisor job list` shows the existing jobs")
    case ErrorCode.notFound where data?["schedule"] != nil:
      hints.append("`hero-supervisor schedule list` shows the existing schedules")
    case ErrorCode.notFound where data?["node"] != nil, ErrorCode.unreachable: hints.append(Self.seeMembers)
    case ErrorCode.notFound: hints.append("`hero-supervisor runner list` shows the existing runners")
    default: break
    }
    self.init(message: "\(method) was refused: \(message) (\(code))", hints: hints, status: .refused, code: code)
  }

  private static let seeMembers = "`hero-supervisor cluster members` shows the nodes and their states"

  /// The failure for a response that violates the API contract.
  static func unexpected(_ method: String, _ answer: JSON) -> CommandFailure {
    .failed("\(method) answered something unexpected: \(answer.text.prefix(200))")
  }
}
