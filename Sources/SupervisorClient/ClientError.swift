import JSONRPC
import TLS

/// Why a call has no result. The description is a sentence for a terminal.
public enum ClientError: Error, Hashable, Sendable, CustomStringConvertible {
  /// No node was reached, so nothing was done. `endpoint` is the last one tried; `reason` lists the others.
  case cannotConnect(endpoint: Endpoint, reason: String)
  /// The TLS handshake failed, so nothing was done.
  case notSecured(endpoint: Endpoint, reason: TLSError)
  /// The node may have received the call, and may have carried it out.
  case connectionLost(endpoint: Endpoint, reason: String)
  /// The server is not a node, or it rejected the request at the HTTP level.
  case httpStatus(endpoint: Endpoint, status: Int, reason: String)
  /// The node's own error (JSON-RPC 2.0 §5.1).
  case rpc(code: Int, message: String, data: JSON?)
  /// The response is not valid JSON-RPC 2.0.
  case invalidAnswer(endpoint: Endpoint, reason: String)
  /// No answer within the time that the caller gave; the node may still carry the call out.
  case timedOut(endpoint: Endpoint, after: Duration)
  /// The caller's task was cancelled.
  case cancelled

  public var description: String {
    switch self {
    case .cannotConnect(let endpoint, let reason): "cannot reach a node at \(endpoint): \(reason)"
    case .notSecured(let endpoint, let reason): "cannot make a secure connection to \(endpoint): \(reason)"
    case .connectionLost(let endpoint, let reason):
      "the connection to \(endpoint) was lost before the response arrived: \(reason)"
    case .httpStatus(let endpoint, let status, let reason):
      "\(endpoint) returned HTTP status \(status)\(reason.isEmpty ? "" : ": " + reason)"
    case .rpc(let code, let message, _): "\(message) (code \(code))"
    case .invalidAnswer(let endpoint, let reason): "\(endpoint) sent an invalid response: \(reason)"
    case .timedOut(let endpoint, let duration): "no response from \(endpoint) within \(duration)"
    case .cancelled: "the call was cancelled"
    }
  }
}

extension ClientError {
  /// Whether the next endpoint may be tried after this.
  /// - Parameter isSafe: whether the request is idempotent.
  func allowsFailover(isSafe: Bool) -> Bool {
    switch self {
    case .cannotConnect, .notSecured: true
    case .connectionLost, .timedOut: isSafe
    // The node did not forward the call, so a retry is always safe.
    case .rpc(code: ErrorCode.unreachable, _, let data) where data?["outcome"] == "not_done": true
    // The node cannot reach the owner, or is temporarily unavailable.
    case .rpc(code: ErrorCode.unreachable, _, _), .rpc(code: ErrorCode.unavailable, _, _): isSafe
    // That node has too many connections, or a proxy has no node behind it, or lost it (RFC 9110, section 15.6).
    case .httpStatus(_, status: 502...504, _): isSafe
    default: false
    }
  }

  /// Whether the connection ended during the TLS handshake, as when a load balancer has no node, or gives up on one.
  var isDroppedHandshake: Bool {
    switch self {
    case .notSecured(_, .truncated), .notSecured(_, .transport): true
    default: false
    }
  }

  /// Whether the same request may succeed later at the same endpoints.
  func mayPass(isSafe: Bool) -> Bool {
    if case .notSecured = self { isDroppedHandshake } else { allowsFailover(isSafe: isSafe) }
  }

  /// Whether the request was sent but no node responded. A proxy reports this as 502 or 504.
  var isLoss: Bool {
    switch self {
    case .connectionLost, .timedOut, .httpStatus(_, status: 502, _), .httpStatus(_, status: 504, _): true
    default: false
    }
  }

  /// Whether the endpoint is lost or unavailable, so that the next request should start elsewhere.
  var isEndpointDown: Bool {
    switch self {
    case .rpc(code: ErrorCode.unavailable, _, _), .httpStatus(_, status: 503, _): true
    default: isLoss
    }
  }

  /// Whether the endpoint responded, with a JSON-RPC error or with an HTTP status other than 502 and 504 (`isLoss`).
  var isAnswer: Bool {
    switch self {
    case .rpc, .httpStatus: !isLoss
    default: false
    }
  }
}
