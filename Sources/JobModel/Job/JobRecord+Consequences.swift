// Tells a fault from its consequences. Lists have no histories, so these properties read the record's error, which for a
// job that has not started is always in the node's words.

extension JobRecord {
  private var errorBeforeStart: String? {
    guard status == .failed, startedAt == nil, case .error(let text)? = result else { return nil }
    return text
  }

  /// The dependency or, for a run, the step because of which this job failed.
  package var failedDependency: JobID? {
    errorBeforeStart.flatMap { MessageText.dependency(in: $0, among: job.options?.after ?? []) }
  }

  /// Whether someone stopped the job, before its start or while it ran.
  package var wasStopped: Bool {
    guard status == .failed, case .error(let text)? = result else { return false }
    return MessageText.cause(ofJobError: text) == .stopped
  }

  /// Whether the job ended without a start, because it was stopped or a dependency failed.
  package var isNotRun: Bool {
    guard let error = errorBeforeStart, job.steps == nil else { return false }
    let cause = MessageText.cause(ofJobError: error)
    return cause == .dependency || cause == .stopped && attempt == 0
  }
}
