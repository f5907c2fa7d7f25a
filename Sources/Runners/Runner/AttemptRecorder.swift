import EventLoop
import Logging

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

  /// Marks a dequeued job as running.
  /// - Parameter lease: `nil` if this node executes it.
  func start(_ id: JobID, by lease: JobLease?, _ details: EndDetails?) async throws(NotExecuted) -> JobRecord {
    do {
      let record = try await store.transition(id, .start(at: .now, lease: lease), ending: details)
      measurements.started(record)
      return record
    } catch .unavailable(let reason, let milliseconds) {
      throw .waits(.store, reason: reason, pause: .milliseconds(milliseconds))
    } catch .wrongState(_, .running) {
      throw .runsElsewhere
    } catch {
      throw .gone
    }
  }

  /// Ends an attempt.
  /// - Parameter accepted: called once the store has queued the step. The store writes in order, so a start that
  ///   follows is committed with this end or after it.
  /// - Returns: the committed record; `nil` if the store refused the step.
  func end(
    _ record: JobRecord, by step: JobTransition, _ ending: EndDetails?, reason: String?,
    accepted: (@Sendable () -> Void)?
  ) async -> JobRecord? {
    let id = record.job.id
    do {
      let written = try await store.transition(id, step, ending: ending, accepted: accepted)
      if !step.isEnd { logRequeue(of: record, notBefore: written.notBefore, reason: reason ?? "") }
      return written
    } catch .fenced {
      logger.warning("another node has taken over a job", metadata: ["job": "\(id)"])
    } catch .wrongState(_, let status) where status.isFinal {
      // A client has stopped the job meanwhile.
    } catch {
      logger.log(
        level: step.isEnd && record.lease == nil ? .error : .warning, "cannot record a job's end",
        metadata: ["job": "\(id)", "error": "\(error)"])
    }
    return nil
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
