import EventLoop

/// A store whose jobs can be copied to and from another one without loss, while it is in use.
package protocol WholeJobStore: PagedOutputStore, FileStore, RatedStartStore {
  /// Reads the jobs after `position`, in the order of `ExportPart`. A page exceeds `maximumBytes` by at most one job.
  /// - Throws: `invalidCursor` for a position of another kind of store; `unavailable`.
  func wholeJobs(from position: ExportPosition, limit: Int, maximumBytes: Int) async throws(JobStoreError)
    -> WholeJobPage

  /// Stores the jobs whose ids are free, in one transaction. Queued ones enter the backlog in the given order, but no
  /// queue is told. Their histories stay out of the event log, where webhooks would report them again.
  /// - Returns: for each job, `nil` if it was stored, or else the job that has its id.
  func insert(_ jobs: [Newcomer]) async throws(JobStoreError) -> [JobRecord?]
}

/// A job from another store.
package struct Newcomer: Sendable {
  package let job: WholeJob
  /// If the job had to give up its id: that id, and the event to log under it when the job is stored.
  package var renaming: (formerID: JobID, event: JobEvent)?

  package init(_ job: WholeJob) { self.job = job.normalized }

  fileprivate var renamed: Newcomer {
    let events = JobEvent.renaming(job.record, at: job.lastNode)
    var copy = job
    copy.record = job.record.renamed
    copy.history += events.renamed.text()
    var newcomer = Newcomer(copy)
    newcomer.renaming = (job.record.job.id, events.original)
    return newcomer
  }
}

/// The outcome of `adopt` for one job.
package enum Adoption: Hashable, Sendable {
  case added
  /// The store already has the job.
  case present
  /// A different job has the id, so this one is kept under a derived id.
  case renamed(JobID)
  /// The store has the same job without this result, which is kept under a derived id.
  case otherResult(JobID)

  /// Returns the id under which the store has the job.
  package func id(of job: WholeJob) -> JobID {
    switch self {
    case .added, .present: job.record.job.id
    case .renamed(let id), .otherResult(let id): id
    }
  }
}

extension WholeJobStore {
  /// Stores jobs as `insert` does, and keeps duplicates by the `DuplicateRule`. It is safe to repeat.
  package func adopt(_ jobs: [WholeJob]) async throws(JobStoreError) -> [Adoption] {
    var outcomes = [Adoption](repeating: .added, count: jobs.count)
    var pending = jobs.enumerated().map { (index: $0, newcomer: Newcomer($1)) }
    while !pending.isEmpty {
      let tried = pending
      pending = []
      let presents = try await insert(tried.map(\.newcomer))
      let sets = try await completeArtifacts(of: tried.map(\.newcomer.job), storedAs: presents)
      for (((index, newcomer), present), stored) in zip(zip(tried, presents), sets) {
        let (record, set) = (newcomer.job.record, newcomer.job.artifacts)
        guard let present else { continue }
        if DuplicateRule.isRedundant(record, beside: present, artifacts: (set, stored)) {
          if newcomer.renaming == nil { outcomes[index] = .present }
          continue
        }
        let renamed = newcomer.renamed
        let id = renamed.job.record.job.id
        outcomes[index] = present.job == newcomer.job.record.job ? .otherResult(id) : .renamed(id)
        pending.append((index, renamed))
      }
    }
    return outcomes
  }

  /// Attaches the artifacts that stored jobs lack, also after an interrupted adoption, and returns each job's set.
  /// - Parameter presents: the job that already had each id.
  private func completeArtifacts(of jobs: [WholeJob], storedAs presents: [JobRecord?])
    async throws(JobStoreError) -> [String?]
  {
    let holders = zip(jobs, presents).map { $1 ?? $0.record }
    var sets = try await artifacts(of: holders)
    let lacking = jobs.indices.filter { index in
      let (record, holder) = (jobs[index].record, holders[index])
      return jobs[index].artifacts != nil && sets[index] == nil && holder.attempt == record.attempt
        && holder.job == record.job && holder.result == record.result
    }
    _ = try await lacking.concurrentMapUntilFailure(atOnce: 256) { (index) async throws(JobStoreError) in
      let record = jobs[index].record
      try await self.attach(artifacts: jobs[index].artifacts!, to: record.job.id, attempt: record.attempt)
    }
    for index in lacking { sets[index] = jobs[index].artifacts }
    return sets
  }
}
