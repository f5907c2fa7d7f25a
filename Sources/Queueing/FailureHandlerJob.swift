import ExactText
import JSON
import JobModel

// The job that the Python package submits beside a call with `on_final_failure`. If the call has completed, a worker
// would only return `null`, so the queue does that itself, and spends no lease, slot or rate.

extension Backlog.Ticket {
  /// Whether its record is worth reading for `handledCall`.
  var mayHandleFailure: Bool {
    executor == .task && timing.value?.onFailure == .run && id.rawValue.utf8.starts(with: "on-failure.".utf8)
  }
}

extension Job {
  private static let largestHandlerPayload = 4096

  /// The call whose failure this job handles; `nil` for any other job.
  var handledCall: JobID? {
    guard let after = options?.after, after.count == 1, payload.utf8.count <= Self.largestHandlerPayload,
      let fields = try? JSON.parse(Array(payload.utf8)),
      fields["on_failure_of"]?.stringValue?.isExactly(after[0].rawValue) == true
    else { return nil }
    return after[0]
  }
}
