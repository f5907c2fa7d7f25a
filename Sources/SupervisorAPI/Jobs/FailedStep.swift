import JSONRPC
import Supervisor

/// The job whose own failure made a run or a dependent job fail.
package struct FailedStep: Sendable {
  package let record: JobRecord
  private let history: [JobEvent]

  /// Each link of a chain of dependencies costs a lookup. A run names its step directly.
  private static let maximumLinks = 32

  /// Returns `nil` if `job` failed by itself, or if the step is out of reach or has been retried since.
  package static func behind(_ job: JobRecord, lookUp: @Sendable (JobID) async -> JobDetails?) async -> FailedStep? {
    var next = job.failedDependency
    for _ in 0..<maximumLinks {
      guard let id = next, let found = await lookUp(id), case .error? = found.record.result else { return nil }
      next = found.record.failedDependency
      if next == nil { return FailedStep(record: found.record, history: found.history) }
    }
    return nil
  }

  /// The attempt that failed; `nil` if the step ended while it waited.
  package var attempt: JobAttempt? { record.startedAt == nil ? nil : history.attempts.last }

  package var json: JSON {
    var object: JSONObject = ["id": .string(record.job.id.rawValue), "status": .string(record.status.rawValue)]
    if let end = history.lastTransition {
      if let cause = end.cause { object["cause"] = .string(cause.rawValue) }
      object["reason"] = .string(end.reason)
    }
    if let attempt {
      object["node"] = .string(attempt.node.rawValue)
      if let worker = attempt.worker { object["worker"] = .string(worker.rawValue) }
    }
    if attempt != nil { object["item"] = record.job.branch?.item.map { .string($0.rawValue) } }
    object["error_lines"] = .array(record.errorLines(10).map(JSON.string))
    return .object(object)
  }
}

extension JobRecord {
  /// The last lines of the job's error, as plain text.
  package func errorLines(_ count: Int) -> [String] {
    guard case .error(let error)? = result else { return [] }
    return ErrorSummary.lastLines(count, of: error, maximumBytes: 200)
  }
}
