import JSONRPC
import Supervisor

/// What a call does to existing jobs, with the fields that only this kind of call has.
struct ChangeRequest: Sendable {
  enum Kind {
    case stop, retry, delete

    /// The states that a filter may name.
    var statuses: [JobStatus] {
      switch self {
      case .stop: [.created, .queued, .running]
      case .retry: [.completed, .failed, .timeout]
      case .delete: [.created, .completed, .failed, .timeout]
      }
    }
  }

  /// For a retry.
  let timeout: Double?
  /// Whether a stop includes `always` steps.
  let force: Bool

  init(_ kind: Kind, _ params: Params) throws(JSONRPCError) {
    timeout = kind == .retry ? try params.retryTimeout() : nil
    force = kind == .stop ? try params.bool("force", default: false) : false
  }

  static func fields(of kind: Kind) -> [String] { kind == .stop ? ["force"] : kind == .retry ? ["timeout"] : [] }
}
