import EventLoop
import JobStoreSupport
import Supervisor

// Waiting for a job's end without polling: a step of this node wakes its waiters when it is committed, one of another
// node by NOTIFY (`PostgresJobStore+Control.swift`). Now and then all waits are compared with the database, in case that a
// notification was lost, or that the database has none.

extension PostgresJobStore {
  public func finished(_ id: JobID) async throws(JobStoreError) -> JobRecord {
    if isClosed { throw .closed }
    return try await ends.wait(for: id) { end in
      Task(executorPreference: loop) { await self.look(for: end, of: id) }
    }
  }

  /// What the database says when the wait begins.
  private func look(for end: Promise<JobEnds.End>, of id: JobID) async {
    do throws(JobStoreError) {
      if let found = JobEnds.end(id, found: try await find(id)) { end.resolve(found) }
    } catch {
      // While the database is away, the wait goes on; the store looks again when it is back.
      hasUnseenWaits = true
    }
  }

  /// Wakes those of these jobs that have ended, or are gone.
  func compare(_ ids: [JobID]) async {
    await withDiscardingTaskGroup { group in
      for id in ids where ends.count(of: id) > 0 { group.addTask { await self.compare(id) } }
    }
  }

  private func compare(_ id: JobID) async {
    do throws(JobStoreError) {
      if let end = JobEnds.end(id, found: try await find(id)) { ends.tell(id, end) }
    } catch {
      // While the database is away, waits go on.
    }
  }

  /// Compares all waits, some at a time.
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
