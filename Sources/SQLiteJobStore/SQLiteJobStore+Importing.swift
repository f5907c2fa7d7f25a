import JobModel
import JobStoreSupport

// An import must preserve the order of its jobs, so it uses its own transactions. A regular creation may first wait for
// a lookup on a reader connection, which can reorder concurrent creations.

extension SQLiteJobStore: WholeJobStore {
  package func insert(_ jobs: [Newcomer]) async throws(JobStoreError) -> [JobRecord?] {
    let (first, time) = (reservePositions(jobs.count), clock.read().time)
    let changes = try await transaction(locking: Array(Set(jobs.map(\.job.record.job.id)))) { database in
      try jobs.enumerated().map { try Self.store($1, position: first + Int64($0), at: time, in: database) }
    }
    return changes.map(\.before)
  }

  private nonisolated static func store(
    _ newcomer: Newcomer, position: Int64, at time: Int64, in database: Database
  ) throws -> RecordReplacement {
    let (whole, job) = (newcomer.job, newcomer.job.record.job)
    if let present = try database.fetch(JobRow.select, [.text(job.id.rawValue)], JobRow.record).first {
      return RecordReplacement(before: present, after: present)
    }
    var record = whole.record
    record.position = record.status == .queued ? position : nil
    var change = JobChange(id: job.id, exists: false, record: record, output: whole.output)
    change.transferredHistory = whole.history
    var commit = Commit(at: time)
    commit.changes = [change]
    commit.rows = whole.pieces.map { .piece($0.piece, of: job.id, attempt: $0.attempt) }
    _ = try commit.apply(to: database)
    if let (formerID, event) = newcomer.renaming {
      try database.run(
        JobRow.insertEvents,
        [
          .integer(event.at.milliseconds), .text(formerID.rawValue), .text(job.runner.rawValue), .bytes(job.callerID),
          .text(event.text()), .text(job.options?.trace?.text),
        ])
    }
    return RecordReplacement(before: nil, after: record)
  }
}
