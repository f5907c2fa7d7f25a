import JobModel
import JobStoreSupport

// An import must preserve the order of its jobs, so it uses its own transactions. A regular creation may first wait for
// a lookup on a reader connection, which can reorder concurrent creations.

extension SQLiteJobStore {
  /// Stores jobs exported from another store, in one transaction. Queued jobs enter the backlog in the given order.
  ///
  /// The caller must have exclusive use of the store.
  /// - Returns: the result that `create` would give for each job; `unavailable` for all if the transaction failed.
  public func importJobs(_ jobs: [ExportedJob]) async -> [Result<JobCreation, JobStoreError>] {
    precondition(records.isIdle, "an import began while other steps or reads were pending")
    guard !isClosed else { return jobs.map { _ in .failure(.closed) } }
    connections.beginUse()
    defer {
      finishedJobs.invalidate()
      waitingJobs.invalidate()
      connections.endUse()
    }
    let first = reservePositions(jobs.count)
    let (time, node) = (clock.read().time, options.node)
    do {
      return try await connections.writing {
        try Self.insertImported(jobs, firstOrder: first, at: time, node: node, in: $0)
      }
    } catch {
      return Array(repeating: .failure(.unavailable(error.storeReason)), count: jobs.count)
    }
  }

  private nonisolated static func insertImported(
    _ jobs: [ExportedJob], firstOrder: Int64, at time: Int64, node: NodeName, in database: Database
  ) throws -> [Result<JobCreation, JobStoreError>] {
    try database.transaction {
      try jobs.enumerated().map { number, job in
        let (record, id) = (job.record, job.record.job.id)
        if let present = try database.fetch(JobRow.select, [.text(id.rawValue)], JobRow.record).first {
          return present.job == record.job ? .success(.existed(present)) : .failure(.conflict(id))
        }
        var created = record
        created.position = record.status == .queued ? firstOrder + Int64(number) : nil
        // Without `job` the events go into the history only. In the log, webhooks would report old jobs again.
        var change = JobChange(id: id, exists: false, record: created, output: job.output)
        change.events = JobEvent.creation(of: created, at: node)
        var commit = Commit(at: time)
        commit.changes = [change]
        _ = try commit.apply(to: database)
        return .success(.created(created))
      }
    }
  }
}
