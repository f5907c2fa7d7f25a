import EventLoop
import JobModel
import Logging

/// Logs and measures the ends of jobs, and ends the jobs that never reach a runner.
package final class JobEndRecorder: Sendable {
  private let node: NodeName
  private let store: any FullJobStore
  private let dependencies: JobDependencies
  private let measurements: JobMeasurements
  private let logger: Logger
  private let onEnd: @Sendable (JobRecord, EndCause?) -> Void

  /// - Parameter onEnd: called on the loop for each committed end.
  package init(
    node: NodeName, store: any FullJobStore, dependencies: JobDependencies, measurements: JobMeasurements,
    logger: Logger,
    onEnd: @escaping @Sendable (JobRecord, EndCause?) -> Void
  ) {
    self.onEnd = onEnd
    self.node = node
    self.store = store
    self.dependencies = dependencies
    self.measurements = measurements
    self.logger = logger
  }

  /// Fails a job that no runner executes. A job that has already ended stays as it is.
  /// - Returns: the store's error if it has refused the step.
  @discardableResult
  package func fail(_ id: JobID, _ reason: String, _ cause: EndCause) async -> JobStoreError? {
    await end(id, by: .finish(.failed, .error(reason), nil, at: .now), reason, cause)
  }

  /// Completes a job that no runner needs to execute.
  func complete(_ id: JobID, with result: String) async {
    await end(id, by: .finish(.completed, .success(result), nil, at: .now), nil, nil)
  }

  /// Completes a job that its `Branch` keeps from running. That says nothing about its runner, so it is not measured.
  /// - Parameter reason: `nil` for an unused member of an array.
  func skip(_ id: JobID, reason: String?) async {
    let ending = EndDetails(reason: reason.map { MessageText.skipPrefix + $0 } ?? MessageText.unusedMember)
    let step = JobTransition.finish(.completed, .success(""), nil, at: .now)
    guard let record = try? await store.transition(id, step, ending: ending) else { return }
    if let reason { logger.info("job skipped", metadata: ["job": "\(id)", "reason": "\(reason)"]) }
    await dependencies.noteEnded(record)
  }

  /// Ends a closing job. Its error names the first unsuccessful step, which cannot have failed because of another.
  func closeRun(_ ticket: Backlog.Ticket, unsuccessful: Set<JobID>, isStopped: Bool) async {
    let id = ticket.id
    guard let some = unsuccessful.min() else { return await complete(id, with: "") }
    var record: JobRecord?
    // If the run's commits were lost, its steps are missing too, and a repeated firing reuses all their ids.
    do throws(JobStoreError) { record = try await store.record(id) } catch .notFound { return } catch {}
    if record?.position ?? .min > ticket.position { return }
    let first = record?.job.steps?.first { unsuccessful.contains($0) } ?? some
    let reason = MessageText.failedRun(step: first, others: unsuccessful.count - 1)
    await fail(id, isStopped ? "stopped" : reason, isStopped ? .stopped : .dependency)
  }

  @discardableResult
  private func end(_ id: JobID, by step: JobTransition, _ reason: String?, _ cause: EndCause?) async -> JobStoreError? {
    let record: JobRecord
    do { record = try await store.transition(id, step, ending: EndDetails(cause)) } catch { return error }
    logEnd(of: record, cause, reason: reason)
    await dependencies.noteEnded(record)
    return nil
  }

  /// Fails many jobs that no runner executes. The writes are concurrent, so that the store can share commits.
  /// - Returns: `JobStoreError.unavailable` if some are left for that reason. Other refusals mean that a job has ended, is
  ///   gone or belongs to another node.
  @discardableResult
  package func fail(_ ids: [JobID], _ reason: String, _ cause: EndCause) async -> JobStoreError? {
    let errors: [JobStoreError?] = await ids.concurrentMap(atOnce: 256) { await self.fail($0, reason, cause) }
    for error in errors { if case .unavailable? = error { return error } }
    return nil
  }

  /// Logs and measures a job's end. A success without an exit status, such as that of `echo`, is logged at `debug`.
  /// - Parameters:
  ///   - record: the committed record.
  ///   - exitStatus: what its process passed to exit(3); `nil` when there was none or a signal ended it.
  ///   - reason: why it did not complete, in the node's words: never what the job wrote.
  package func logEnd(of record: JobRecord, _ cause: EndCause?, exitStatus: Int64? = nil, reason: String? = nil) {
    measurements.ended(record)
    onEnd(record, cause)
    let isRoutine = record.status == .completed && exitStatus == nil
    logger.log(level: isRoutine ? .debug : .info, "job ended", metadata: fields(of: record, exitStatus, reason))
  }

  private func fields(of record: JobRecord, _ exitStatus: Int64?, _ reason: String?) -> Logger.Metadata {
    var fields = Logger.Metadata(minimumCapacity: 9)
    fields["job"] = .string(record.job.id.rawValue)
    fields["runner"] = .string(record.job.runner.rawValue)
    fields["outcome"] = .string(record.status.rawValue)
    fields["attempt"] = .stringConvertible(record.attempt)
    fields["node"] = .string((record.startedAt.flatMap { _ in record.lease?.peer?.node } ?? node).rawValue)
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
