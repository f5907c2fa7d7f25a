import EventLoop
import JobModel
import JobStoreSupport

// An atomic submission has a transaction of its own. It can therefore fail without failing other callers, and its
// thousands of rows are prepared off the loop.

extension SQLiteJobStore: AtomicJobStore {
  package func write(together writes: [JobWrite], isForOwners: Bool) async throws(JobStoreError) -> [JobRecord] {
    if !writes.isEmpty, space().isFull { throw .unavailable(lackOfSpace) }
    let (first, time) = (reservePositions(writes.count), clock.read().time)
    let (node, who) = (options.node, JobEvent.caller)
    let changes = try await transaction(locking: writes.map(\.job.id)) { database in
      var commit = Commit(at: time)
      let replacements = try writes.enumerated().map { index, write -> RecordReplacement in
        let (before, after, events) = try Self.effect(of: write, at: node, by: who, in: database)
        var record = after
        record.position = record.status == .queued ? (record.position ?? 0) | (first + Int64(index)) : nil
        commit.changes.append(
          JobChange(id: record.job.id, exists: before != nil, record: record, job: record.job, events: events))
        return RecordReplacement(before: before, after: record)
      }
      guard try commit.apply(to: database).isEmpty else { throw JobStoreError.contended }
      return replacements
    }
    return changes.compactMap(\.after)
  }

  /// Returns a job's record before and after a write. The new position has only its generation so far.
  private nonisolated static func effect(
    of write: JobWrite, at node: NodeName, by who: String, in database: Database
  ) throws -> (before: JobRecord?, after: JobRecord, events: [JobEvent]) {
    switch write {
    case .create(let record): return (nil, record, JobEvent.creation(of: record, at: node, by: who))
    case .enqueue(let job, let generation):
      let before = try database.fetch(JobRow.select, [.text(job.id.rawValue)], JobRow.record).first
      guard let before, before.job == job, before.status == .created else { throw JobStoreError.contended }
      var after = try JobTransition.enqueue(at: .now).apply(to: before)
      after.position = QueuePosition.first(of: generation)
      return (before, after, [JobEvent(.queued, at: after.updatedAt, node: node, who: who)])
    }
  }
}
