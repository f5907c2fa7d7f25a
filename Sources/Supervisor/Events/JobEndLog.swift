import Logging

// Logs one line for each finished job, which tells an operator its outcome and the reason.

extension RunnerContext {
  /// Logs and measures a job's end. A success without an exit status, such as that of `echo`, is logged at `debug`.
  /// - Parameters:
  ///   - record: the committed record.
  ///   - exitStatus: what its process passed to exit(3); `nil` when there was none or a signal ended it.
  ///   - reason: why it did not complete, in the node's words: never what the job wrote.
  func logEnd(of record: JobRecord, exitStatus: Int64? = nil, reason: String? = nil) {
    measurements.ended(record)
    let isRoutine = record.status == .completed && exitStatus == nil
    logger.log(level: isRoutine ? .debug : .info, "job ended", metadata: fields(of: record, exitStatus, reason))
  }

  private func fields(of record: JobRecord, _ exitStatus: Int64?, _ reason: String?) -> Logger.Metadata {
    var fields = Logger.Metadata(minimumCapacity: 9)
    fields["job"] = .string(record.job.id.rawValue)
    fields["runner"] = .string(record.job.runner.rawValue)
    fields["outcome"] = .string(record.status.rawValue)
    fields["attempt"] = .stringConvertible(record.attempt)
    fields["node"] = .string(node.rawValue)
    if let start = record.startedAt, let end = record.completedAt {
      let milliseconds = max(0, end.milliseconds - start.milliseconds)
      fields["seconds"] = .stringConvertible(Double(milliseconds) / 1000)
    }
    if let trace = record.job.options?.trace { fields["trace"] = "\(trace.id)" }
    if let exitStatus { fields["exit_status"] = .stringConvertible(exitStatus) }
    if let reason { fields["reason"] = "\(reason)" }
    return fields
  }
}
