import ExactText

/// The only place that reads meaning from the wording of our own messages.
///
/// That is needed for the rows of versions before 0.3.0, and for types that have room for
/// nothing but text: `JobResult`, `JobStoreError.unavailable` and `SupervisorError.invalidJob`.
package enum MessageText {
  // MARK: Errors

  package static let refusedWithOthers = "was not created, because another job of this all-or-nothing call was refused"
  package static let callerLimit = "may wait per caller_id"
  package static let callerBytesSetting = "(jobs.max_waiting_bytes_per_caller)"
  package static let keyRateSetting = "auth.max_calls_per_second"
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

  /// Whether the `data.reason` of an error says that the key's rate limit has refused the call.
  package static func isKeyRateLimit(_ reason: String) -> Bool { reason.hasSuffix("(\(keyRateSetting))") }

  /// Returns what the message of an invalid parameter says after its `data.field`, including the separator.
  package static func after(field: String, in message: String) -> Substring? {
    let rest = message.trimmingPrefix("Invalid params: ")
    return rest.firstRange(of: field).map { rest[$0.upperBound...] }
  }

  // MARK: Results

  private static let noticePrefix = "[output too large for a result: "

  /// The result of a job whose standard output is too large for any response, and is therefore only in its log.
  /// - Parameter end: the last lines of the output.
  package static func resultNotice(bytes: Int, end: String) -> String {
    "\(noticePrefix)\(bytes) bytes; read it with job.logs]\n\(end)"
  }

  /// Whether a result looks like a notice. A job may also have printed one itself.
  package static func isResultNotice(_ text: String) -> Bool { text.begins(noticePrefix) }

  /// Removes the line `[output cut: N bytes …]`; returns `nil` if there is none.
  package static func removingCutMarker(from bytes: [UInt8]) -> (bytes: [UInt8], missing: Int64)? {
    let start = Array("\n[output cut: ".utf8)
    let newline = UInt8(ascii: "\n")
    for index in bytes.indices.reversed() where bytes[index] == newline && bytes[index...].starts(with: start) {
      let rest = bytes[(index + start.count)...]
      let digits = String(decoding: rest.prefix { $0 != UInt8(ascii: " ") }, as: UTF8.self)
      guard let count = Int64(digits), let end = rest.firstIndex(of: newline) else { continue }
      return (bytes: Array(bytes[..<index]) + bytes[(end + 1)...], missing: count)
    }
    return nil
  }

  // MARK: Waits

  /// Returns a reason in `JobDetails.waiting` with what to do about it; `nil` if the wait is likely to end by itself.
  package static func warning(forWaiting reason: String) -> String? {
    // These include their remedy.
    if isUnplaceable(reason) || reason.begins("the store was imported with --paused") { return reason }
    return remedy(forWaiting: reason).map { "\(reason); \($0)" }
  }

  private static func remedy(forWaiting reason: String) -> String? {
    if reason.begins("no worker is connected") || reason.begins("no connected worker") { return "start a worker" }
    if reason.begins("waiting for capacity: no node with slots") {
      return "start such a node, or end the job with `job stop`"
    }
    if reason.begins("waiting for job ") && reason.contains("which does not exist") { return "submit that job" }
    if reason.begins("the runners of queue ") { return "give them the same resources" }
    guard reason.begins("runner ") else { return nil }
    if reason.hasSuffix(" is paused") { return "resume the runner" }
    if reason.hasSuffix(" is stopped") { return "start the runner" }
    return "add a node that qualifies, or lower the runner's requirements"
  }

  // MARK: Jobs that no node can run

  /// How a reason begins that blames a job's own resources or labels, and how it begins once the job is named.
  private static let unplaceableOpenings: KeyValuePairs<String, String> = [
    "a job needs ": "it needs ", "a job requires ": "it requires ", "a job's ": "its ",
  ]
  private static let unplaceableName = (before: "job \"", after: "\" cannot run: ")

  /// Whether a reason for waiting blames a job's own resources or labels.
  package static func isUnplaceable(_ reason: String) -> Bool { unplaceableOpenings.contains { reason.begins($0.key) } }

  /// Names the job in such a reason. A problem has no other place for the id on its way between nodes.
  package static func naming(_ job: JobID, in reason: String) -> String {
    guard let (old, new) = unplaceableOpenings.first(where: { reason.begins($0.key) }) else { return reason }
    let rest = String(decoding: reason.utf8.dropFirst(old.utf8.count), as: UTF8.self)
    return "\(unplaceableName.before)\(job)\(unplaceableName.after)\(new)\(rest)"
  }

  /// Splits a result of `naming`; `nil` for any other text.
  package static func unplaceableJob(in cause: String) -> (id: String, reason: String)? {
    guard cause.begins(unplaceableName.before) else { return nil }
    let rest = Array(cause.utf8.dropFirst(unplaceableName.before.utf8.count))
    // The id may contain the separator too.
    guard let end = rest.indices.last(where: { rest[$0...].starts(with: unplaceableName.after.utf8) }) else {
      return nil
    }
    let reason = rest[end...].dropFirst(unplaceableName.after.utf8.count)
    return (String(decoding: rest[..<end], as: UTF8.self), String(decoding: reason, as: UTF8.self))
  }

  // MARK: Endings

  /// What follows the id of the dependency in the error of a job that waited for it.
  package static let failedDependency = "after which it was to run, did not complete"
  /// The reason in the history of a job with `JobRecord.isUnused`.
  package static let unusedMember = "unused"
  /// What precedes the cause of any other skip.
  package static let skipPrefix = "skipped: "
  /// What precedes the name of a remote worker in the reason of a `started` event.
  static let workerPrefix = "by worker "
  private static let releasePrefix = "release "

  /// The reason of a start with a runner's release.
  /// - Parameter owner: the node that has leased the job to another.
  package static func start(release id: String, leasedFrom owner: NodeName?) -> String {
    releasePrefix + id + (owner.map { "; leased from node \($0)" } ?? "")
  }

  static func release(in reason: String) -> String? {
    reason.begins(releasePrefix) ? String(reason.dropFirst(releasePrefix.count).prefix { $0 != ";" }) : nil
  }

  /// The error of a run, given its first unsuccessful step and the number of the others.
  package static func failedRun(step: JobID, others: Int) -> String {
    "step \(step)\(others > 0 ? " and \(others) more" : "") did not complete"
  }

  /// Returns the job that the error of a run or of a dependent job blames.
  static func dependency(in error: String, among ids: [JobID]) -> JobID? {
    let words = error.fields(separatedBy: " ", keepingEmpty: true).dropFirst()
    var names: [String] = []
    if cause(ofJobError: error) == .dependency {
      names = [String(decoding: error.utf8.dropFirst(4).dropLast(failedDependency.utf8.count + 2), as: UTF8.self)]
    } else if error.begins("step ") {
      // Without and with "and N more".
      names = [3, 6].map { words.dropLast($0).joined(separator: " ") }
    }
    return names.map { JobID(trusted: $0) }.first { ids.contains($0) }
  }

  static func worker(in reason: String) -> WorkerName? {
    guard reason.begins(workerPrefix) else { return nil }
    return WorkerName(trusted: String(decoding: reason.utf8.dropFirst(workerPrefix.utf8.count), as: UTF8.self))
  }

  /// Whether an event ends a skipped job, or an unused member of an array.
  package static func isSkip(_ event: JobEvent) -> Bool { event.kind == .completed && event.reason.begins(skipPrefix) }
  package static func isUnused(_ event: JobEvent) -> Bool {
    event.kind == .completed && event.reason.isExactly(unusedMember)
  }

  /// Infers the cause of an event that has none recorded.
  static func cause(of kind: JobEvent.Kind, reason: String) -> EndCause? {
    switch kind {
    case .timeout: .timeout
    case .failed where cause(ofJobError: reason) == .timeout: .error
    case .failed, .retrying: cause(ofJobError: reason)
    case .requeued where cause(ofJobError: reason) == .lost: .lost
    default: nil
    }
  }

  /// Infers a cause from a job's error. A worker may have chosen the same words, so prefer `JobEvent.cause`.
  package static func cause(ofJobError error: String) -> EndCause {
    if error.begins("exit status ") { return .exit }
    if error.begins("killed by ") { return .signal }
    if error.begins("timed out") { return .timeout }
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
