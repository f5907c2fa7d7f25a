import EventLoop
import Logging

/// The end of an attempt, between its verdict and its commit.
struct DecidedEnd: Sendable {
  /// The job as the attempt started it.
  let record: JobRecord
  let report: AttemptReport
  let cause: EndCause?
  var step: JobStep
  /// Whether the job returns to this backlog.
  var returns = false
  var reason: String?
}

/// Writes the starts and ends of attempts to the store, and counts and logs them.
final class AttemptRecorder: Sendable {
  private let store: any FullJobStore
  private let measurements: JobMeasurements
  private let logger: Logger

  init(store: any FullJobStore, measurements: JobMeasurements, logger: Logger) {
    self.store = store
    self.measurements = measurements
    self.logger = logger
  }

  /// Marks dequeued jobs as running.
  func start(_ steps: [JobStep]) async -> [Result<JobRecord, NotExecuted>] {
    await store.transition(all: steps, accepted: nil).map { result in
      switch result {
      case .success(let record):
        measurements.started(record)
        return .success(record)
      case .failure(.unavailable(let reason, let milliseconds)):
        return .failure(.waits(.store, reason: reason, pause: .milliseconds(milliseconds)))
      case .failure(.wrongState(_, .running)): return .failure(.runsElsewhere)
      case .failure: return .failure(.gone)
      }
    }
  }

  /// Ends attempts.
  /// - Parameter accepted: called once the store has queued the step at an index. The store writes in order, so a start
  ///   that follows is committed with this end or after it.
  /// - Returns: the committed records; `nil` where the store refused the step.
  func end(_ ends: [DecidedEnd], accepted: @escaping @Sendable (Int) -> Void) async -> [JobRecord?] {
    zip(ends, await store.transition(all: ends.map(\.step), accepted: accepted)).map { end, result in
      let (id, isFinal) = (end.step.id, end.step.transition.isEnd)
      switch result {
      case .success(let written):
        // The jobs behind a slow one return as a matter of routine.
        if !isFinal, !end.record.isInWindow || end.report.end != .released {
          logRequeue(of: end.record, notBefore: written.notBefore, reason: end.reason ?? "")
        }
        return written
      case .failure(.fenced): logger.warning("another node has taken over a job", metadata: ["job": "\(id)"])
      // A client has stopped the job meanwhile.
      case .failure(.wrongState(_, let status)) where status.isFinal: break
      case .failure(let error):
        logger.log(
          level: isFinal && end.record.lease == nil ? .error : .warning, "cannot record a job's end",
          metadata: ["job": "\(id)", "error": "\(error)"])
      }
      return nil
    }
  }

  private func logRequeue(of record: JobRecord, notBefore: Timestamp?, reason: String) {
    var fields: Logger.Metadata = [
      "job": "\(record.job.id)", "runner": "\(record.job.runner)", "attempt": "\(record.attempt)",
      "reason": "\(reason)",
    ]
    if let lease = record.lease {
      fields[lease.role] = "\(lease.worker)"
      logger.info("a leased job was requeued", metadata: fields)
    } else if let notBefore {
      fields["not_before"] = "\(notBefore)"
      logger.info("job failed and will be retried", metadata: fields)
    }
  }
}
