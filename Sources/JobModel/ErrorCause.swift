import ExactText
import JSON

/// Tells apart the errors that share a JSON-RPC code. The raw value is the error's `data.cause`.
package enum ErrorCause: String, Sendable, CaseIterable {
  case executorNotAllowed = "executor_not_allowed"
  /// The job is not at fault: another job of an atomic submission was refused.
  case refusedWithOthers = "refused_with_others"
  /// The caller may not have so many jobs or bytes waiting.
  case callerLimit = "caller_limit"
  case queueConflict = "queue_conflict"
  case duplicateID = "duplicate_id"
  case duplicateKey = "duplicate_key"
  case leaseEnded = "lease_ended"
  case nodeStopping = "node_stopping"
  case nodeJoining = "node_joining"
  case ownerChanging = "owner_changing"
  /// A concurrent call uses the same job id or unique key.
  case contended
  /// The job's output has not been copied completely from another store.
  case incompleteOutput = "incomplete_output"
  /// The job has completed, but bytes of its result were dropped.
  case outputTruncated = "output_truncated"
  /// The job has completed, but a secret was replaced in its result.
  case outputMasked = "output_masked"
  /// The job has completed, but its output is not UTF-8, which a result cannot hold.
  case outputNotText = "output_not_text"

  /// Reads the cause of a JSON-RPC error object; `nil` if it has none of these.
  package init?(of error: JSON) {
    let stated = error["data"]?["cause"]?.stringValue
    let cause =
      if let stated { Self(exactly: stated) } else { MessageText.cause(ofRefusal: error["message"]?.stringValue ?? "") }
    guard let cause else { return nil }
    self = cause
  }
}

extension SupervisorError {
  /// `nil` if the error's code says it all. It follows from the value, so it is the same after a peer link.
  package var cause: ErrorCause? {
    switch self {
    case .executorNotAllowed: .executorNotAllowed
    case .queueConflict: .queueConflict
    case .store(.conflict): .duplicateID
    case .duplicate: .duplicateKey
    case .leaseOver: .leaseEnded
    case .stopping: .nodeStopping
    case .joining: .nodeJoining
    case .moving, .store(.fenced): .ownerChanging
    case .invalidJob(_, let reason), .store(.unavailable(let reason, _)): MessageText.cause(ofRefusal: reason)
    default: nil
    }
  }
}
