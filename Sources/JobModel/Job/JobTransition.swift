/// A step in a job's life. `apply(to:)` is the only place that says which steps are legal; every store follows it.
///
/// Indirect, because a step is copied several times on its way to the store.
public indirect enum JobTransition: Hashable, Sendable {
  /// `created → queued`, at the end of the queue. `generation` is a number that grows when the queue changes owner; it
  /// becomes the upper bits of the job's position (`QueuePosition`).
  case enqueue(at: Timestamp, generation: UInt64 = 0)
  /// `queued → running`, one attempt more; by a remote worker if there is a lease. In a window, a first attempt
  /// counts only once its end is reported (`JobRecord.isInWindow`).
  case start(at: Timestamp, lease: JobLease? = nil, window: LeaseWindow? = nil)
  /// Still `running`; the child now exists.
  case spawned(ProcessIdentity, at: Timestamp)
  /// `running → queued`: its node or its remote worker was lost.
  case requeue(at: Timestamp, reason: String = "its node stopped while it ran")
  /// `running → queued`: its node or worker ended it in order to shut down. The attempt keeps its number and output,
  /// but does not count against `max_attempts`.
  case interrupt(at: Timestamp)
  /// `running → queued`: nothing has run, so the start does not count as an attempt.
  case putBack(at: Timestamp)
  /// `running → queued`: the attempt ended with this reason, and another one follows, not before an instant.
  case retryAfterBackoff(String, notBefore: Timestamp, at: Timestamp)
  /// Still `queued`, with its delay cancelled.
  case endDelay(at: Timestamp)
  /// Still `queued`, and waiting only for these of its dependencies. A member of a computed array gets its item.
  case narrowDependencies(to: [JobID], item: ListItem? = nil, at: Timestamp)
  /// A final state `→ queued`, at the end of the queue as by `enqueue`: a client requested another attempt. The job
  /// waits for all its dependencies again, since they may have been retried too.
  case retry(at: Timestamp, generation: UInt64 = 0)
  /// Any unfinished state `→ completed | failed | timeout`. `status` is a final one.
  case finish(JobStatus, JobResult, JobOutput?, at: Timestamp)

  /// Whether this step finishes the job.
  package var isEnd: Bool { if case .finish = self { true } else { false } }

  /// The record after this step.
  /// - Throws: `JobStoreError.wrongState` when the step is not legal from the record's status.
  public func apply(to record: JobRecord) throws(JobStoreError) -> JobRecord {
    var next = record.fields
    switch self {
    case .enqueue(let at, _) where record.status == .created:
      next.status = .queued
      next.updatedAt = at
    case .start(let at, let lease, let window) where record.status == .queued:
      if window != nil, record.attempt == 0 { next.interruptions = 1 }
      next.status = .running
      next.attempt += 1
      next.notBefore = nil
      next.startedAt = at
      next.lease = Rare(lease)
      next.updatedAt = at
    case .spawned(let process, let at) where record.status == .running:
      next.process = .some(process)
      next.updatedAt = at
    case .requeue(let at, _) where record.status == .running, .putBack(let at) where record.status == .running,
      .interrupt(let at) where record.status == .running:
      next.status = .queued
      if case .putBack = self { next.attempt -= 1 }
      if case .putBack = self, record.isInWindow { next.interruptions -= 1 }
      if case .interrupt = self, !record.isInWindow { next.interruptions += 1 }
      next.startedAt = nil
      next.process = .none
      next.lease = .none
      next.updatedAt = at
    case .retryAfterBackoff(_, let notBefore, let at) where record.status == .running:
      next.status = .queued
      if record.isInWindow { next.interruptions -= 1 }
      next.notBefore = notBefore
      next.startedAt = nil
      next.process = .none
      next.updatedAt = at
    case .endDelay(let at) where record.status == .queued:
      next.notBefore = nil
      next.updatedAt = at
    case .narrowDependencies(let unmet, let item, let at) where record.status == .queued:
      if let item { next.job = record.job.with(item: item) }
      next.unmetDependencies = .some(unmet)
      next.updatedAt = at
    case .retry(let at, _) where record.status.isFinal:
      if record.job.release != nil { next.job = record.job.with(release: nil) }
      next.status = .queued
      next.unmetDependencies = .none
      next.startedAt = nil
      next.completedAt = nil
      next.result = nil
      next.lease = .none
      next.updatedAt = at
    case .finish(let status, let result, _, let at) where !record.status.isFinal:
      precondition(status.isFinal, "finish was given a status that is not final")
      if record.isInWindow { next.interruptions -= 1 }
      next.status = status
      next.result = result
      next.completedAt = at
      next.unmetDependencies = .none
      next.process = .none
      next.updatedAt = at
    default:
      throw .wrongState(record.job.id, record.status)
    }
    return JobRecord(next)
  }
}
