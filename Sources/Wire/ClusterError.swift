import Gossip

/// Why a call to another node failed.
public enum ClusterError: Error, Hashable, Sendable, CustomStringConvertible {
  /// There is no link to the node, and none could be made: nothing was sent, so the call may be made elsewhere.
  case unreachable(MemberName, reason: String)
  /// The link broke or the node died while the call was in flight, so its outcome is unknown.
  case nodeLost(MemberName)
  /// No response arrived before the caller's deadline.
  case timedOut(MemberName)
  /// The node has too many calls under way.
  case overloaded(MemberName)
  /// The response was invalid, the node could not execute the call, or a message was too large.
  case callFailed(MemberName, reason: String)
  /// The calling task was cancelled.
  case cancelled

  public var description: String {
    switch self {
    case .unreachable(_, let reason): reason
    case .nodeLost(let node):
      "the connection to \(node) was lost while the call was in flight; it may have been executed"
    case .timedOut(let node): "\(node) did not respond in time; the call may still be executed"
    case .overloaded(let node): "\(node) has too many calls in flight"
    case .callFailed(let node, let reason): "the call to \(node) failed: \(reason)"
    case .cancelled: "the call was cancelled"
    }
  }
}
