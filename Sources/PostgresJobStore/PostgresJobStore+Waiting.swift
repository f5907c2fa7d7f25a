import EventLoop
import JobStoreSupport
import Supervisor

// Waiting for a job's end. A local step wakes its waiters on commit, and another node's step wakes them through NOTIFY
// (`PostgresJobStore+Control.swift`). A periodic poll covers lost notifications and databases without NOTIFY.

extension PostgresJobStore {
  public func finished(_ id: JobID) async throws(JobStoreError) -> JobRecord {
    if isClosed { throw .closed }
    return try await ends.wait(for: id) { end in
      Task(executorPreference: loop) { await self.look(for: end, of: id) }
    }
  }

  /// Resolves a new wait at once if the job has already ended or does not exist.
  private func look(for end: Promise<JobEnds.End>, of id: JobID) async {
    do throws(JobStoreError) {
      if let found = JobEnds.end(id, found: try await find(id)) { end.resolve(found) }
    } catch {
      // Keep waiting during an outage; the store checks again when it reconnects.
      hasUnseenWaits = true
    }
  }

  /// Wakes the waiters of any of these jobs that have ended or been deleted.
  func compare(_ ids: [JobID]) async {
    await withDiscardingTaskGroup { group in
      for id in ids where ends.count(of: id) > 0 { group.addTask { await self.compare(id) } }
    }
  }

  private func compare(_ id: JobID) async {
    do throws(JobStoreError) {
      if let end = JobEnds.end(id, found: try await find(id)) { ends.tell(id, end) }
    } catch {
      // Keep waiting during an outage.
    }
  }

  /// Checks all awaited jobs against the database, in batches.
  func compareAll() async {
    let ids = Array(ends.jobs)
    guard !ids.isEmpty else { return }
    var next = ids.startIndex
    while next < ids.endIndex {
      let part = ids[next..<min(next + 1000, ids.endIndex)]
      next = part.endIndex
      let query = Statement(
        name: "unfinished", sql: "SELECT id FROM hero_jobs WHERE id = ANY($1) AND status IN (0, 1, 2)",
        parameters: [.texts(part.map(\.rawValue))])
      guard let rows = try? await ask([query])[0].rows else { return }
      let unfinished = Set(rows.map { JobID(trusted: $0.text(0)!) })
      await compare(part.filter { !unfinished.contains($0) })
    }
  }
}
