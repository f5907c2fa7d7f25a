import ExactText

/// Something that only one job may hold in the whole cluster.
package enum ExclusiveName: Hashable, Sendable {
  case id(JobID)
  case key(RunnerName, ExactText)
}

/// The unique key that a job needs in order to be created, started or retried.
package struct KeyClaim: Hashable, Sendable {
  package let job: JobID
  package let runner: RunnerName
  package let key: UniqueKey

  /// The claim on which the current task's write depends. A store that several nodes write checks it again in the
  /// write's transaction, and throws `JobStoreError.contended` if another job has taken the key.
  @TaskLocal package static var current: KeyClaim?

  package init(job: JobID, runner: RunnerName, key: UniqueKey) {
    self.job = job
    self.runner = runner
    self.key = key
  }

  /// Returns `nil` for a job without a unique key.
  /// - Parameter isNew: whether the job is being created. Only then does the key's time window apply.
  package init?(_ job: Job, isNew: Bool) {
    guard let key = job.options?.unique else { return nil }
    self.init(job: job.id, runner: job.runner, key: isNew ? key : UniqueKey(key: key.key, states: key.states))
  }

  package var name: ExclusiveName { .key(runner, key.key) }

  /// Whether this record is another job that holds the key.
  package func isHeld(by record: JobRecord, at now: Timestamp) -> Bool {
    guard record.job.id != job, record.job.runner == runner, record.job.options?.unique?.key == key.key else {
      return false
    }
    return key.states.contains(record.status) || key.seconds > 0 && record.createdAt > now + .seconds(-key.seconds)
  }
}

/// The id, the unique key or both that one job needs.
package struct NameClaim: Hashable, Sendable {
  package let id: JobID?
  package let key: KeyClaim?

  package init(id: JobID? = nil, key: KeyClaim? = nil) {
    self.id = id
    self.key = key
  }

  /// The claim of a job that is being created.
  package init(_ job: Job) { self.init(id: job.id, key: KeyClaim(job, isNew: true)) }

  package var names: [ExclusiveName] {
    guard let id else { return key.map { [$0.name] } ?? [] }
    return key.map { [.id(id), $0.name] } ?? [.id(id)]
  }
}

/// What stands in the way of a `NameClaim` at one node.
package enum NameObstacle: Hashable, Sendable {
  /// The node stores a job with the id.
  case job
  /// This job holds the key.
  case keyHolder(JobID)
  /// A job with the id or key is being written or transferred, so the caller must ask again.
  case busy
}

/// An embedded store that can take part in keeping ids and unique keys exclusive across a cluster.
package protocol JobNameStore: EmbeddedJobStore {
  /// Looks all claims up in one snapshot of the committed jobs.
  /// - Returns: the obstacles, by the index of their claim.
  func obstacles(to claims: [NameClaim]) async throws(JobStoreError) -> [Int: NameObstacle]

  /// Lists a page of all ids and unique keys, those of the most recently stored jobs first.
  /// - Parameter cursor: the `next` of the previous page; `Int64.max` for the first.
  func names(before cursor: Int64, limit: Int) async throws(JobStoreError) -> (names: [ExclusiveName], next: Int64?)

  /// Lists the unique keys of the unfinished jobs.
  func activeKeys() async throws(JobStoreError) -> [ExclusiveName]

  /// Lists the queued jobs that a transfer offers next: the oldest ones or, before them, any of a higher priority.
  func nextToMove(of runner: RunnerName, limit: Int, except: Set<JobID>) async throws(JobStoreError) -> [JobID]

  /// Frees the id of a job that is not running, and logs that, in one transaction.
  /// - Parameter renamed: the job under its new id, which keeps its state, history and output; `nil` deletes it.
  /// - Throws: `contended` if the job has changed since `record` was read, or the new id is taken.
  func surrenderID(of record: JobRecord, becoming renamed: Job?) async throws(JobStoreError)

  /// Appends an event to the node's log, without changing any job.
  func append(_ event: JobEvent, about job: Job) async throws(JobStoreError)
}
