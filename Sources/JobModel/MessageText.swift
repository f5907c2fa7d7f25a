import ExactText

/// The only place that reads meaning from the wording of our own messages.
///
/// That is needed for the responses and rows of versions before 0.3.0, and for released types that have room for
/// nothing but text: `JobResult.error`, `JobStoreError.unavailable` and `SupervisorError.invalidJob`.
package enum MessageText {
  // MARK: Errors

  package static let refusedWithOthers = "was not created, because another job of this all-or-nothing call was refused"
  package static let callerLimit = "may wait per caller_id"
  package static let callerBytesSetting = "(jobs.max_waiting_bytes_per_caller)"
  static let contended = "a concurrent call uses the same job id or unique key"
  static let incompleteOutput =
    "the job's output has not been copied completely; if an import or decommissioning was interrupted, repeat it"

  static func cause(ofRefusal text: String) -> ErrorCause? {
    let ends: KeyValuePairs<String, ErrorCause> = [
      refusedWithOthers: .refusedWithOthers, callerLimit: .callerLimit, callerBytesSetting: .callerLimit,
      contended: .contended, incompleteOutput: .incompleteOutput,
    ]
    return ends.first { text.hasSuffix($0.key) }?.value
  }

  /// Returns what the message of an invalid parameter says after its `data.field`, including the separator.
  package static func after(field: String, in message: String) -> Substring? {
    let rest = message.trimmingPrefix("Invalid params: ")
    return rest.firstRange(of: field).map { rest[$0.upperBound...] }
  }

  // MARK: Endings

  /// What follows the id of the dependency in the error of a job that waited for it.
  package static let failedDependency = "after which it was to run, did not complete"
  /// What precedes the name of a remote worker in the reason of a `started` event.
  static let workerPrefix = "by worker "

  static func worker(in reason: String) -> WorkerName? {
    guard reason.begins(workerPrefix) else { return nil }
    return WorkerName(trusted: String(decoding: reason.utf8.dropFirst(workerPrefix.utf8.count), as: UTF8.self))
  }

  /// Infers the cause of an event that has none recorded.
  static func cause(of kind: JobEvent.Kind, reason: String) -> EndCause? {
    switch kind {
    case .timeout: .timeout
    case .failed, .retrying: cause(ofJobError: reason)
    case .requeued where cause(ofJobError: reason) == .lost: .lost
    default: nil
    }
  }

  /// Infers a cause from a job's error. A worker may have chosen the same words, so prefer `JobEvent.cause`.
  package static func cause(ofJobError error: String) -> EndCause {
    if error.begins("exit status ") { return .exit }
    if error.begins("killed by ") { return .signal }
    if error.begins("timed out ") { return .timeout }
    if error.isExactly("stopped") { return .stopped }
    if error.isExactly("the node was stopped") || error.isExactly("the worker was stopped") { return .interrupted }
    if error.begins("its node ") || error.begins("its worker "), error.contains(" while it ran") { return .lost }
    if error.begins("job "), error.hasSuffix(failedDependency) { return .dependency }
    if error.begins("it was not started in time") { return .expired }
    return error.begins("its runner ") ? .runnerRemoved : .error
  }
}

extension String {
  fileprivate func begins(_ prefix: String) -> Bool { utf8.starts(with: prefix.utf8) }
}
