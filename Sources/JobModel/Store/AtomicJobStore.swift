/// One job's part of an atomic submission.
package enum JobWrite: Sendable {
  /// Stores a new job, as `JobStore.create` does.
  case create(JobRecord)
  /// Queues a created job, as `JobTransition.enqueue` does.
  case enqueue(Job, generation: UInt64)

  package var job: Job {
    switch self {
    case .create(let record): record.job
    case .enqueue(let job, _): job
    }
  }

  /// The unique key that must be free for this write.
  package var keyClaim: KeyClaim? {
    switch self {
    case .create(let record): KeyClaim(record.job, isNew: true)
    case .enqueue(let job, _): job.takesKeyAtStart ? KeyClaim(job, isNew: false) : nil
    }
  }
}

/// A store that can create and queue many jobs in one transaction.
package protocol AtomicJobStore: JobStore {
  /// Applies all writes or none. Jobs are queued in the given order. No two writes may name the same job.
  /// - Parameter isForOwners: whether other nodes may own the runners, and must be notified (shared stores only).
  /// - Returns: the stored record of each write.
  /// - Throws: `contended` if a write does not apply to the store's present state; `unavailable`.
  func write(together writes: [JobWrite], isForOwners: Bool) async throws(JobStoreError) -> [JobRecord]
}

extension JobStoreError {
  /// Nothing was written, because a concurrent call has changed what the caller had checked.
  package static var contended: JobStoreError {
    .unavailable(MessageText.contended, retryAfterMilliseconds: 100)
  }
}
