import EventLoop
import JobModel
import JobStoreSupport

// Lookups of single committed records: from `RecordTable` if possible, otherwise in batches from a reader connection.

extension SQLiteJobStore {
  public func record(_ id: JobID) async throws(JobStoreError) -> JobRecord {
    guard !isClosed else { throw .closed }
    if let record = records.cached(id) { return record }
    guard let record = try await load(id) else { throw .notFound(id) }
    return record
  }

  public func summaries(_ ids: [JobID]) async -> [JobSummary?] {
    guard !ids.isEmpty else { return [] }
    // All are requested before any is awaited, so that those which are not in memory are read together.
    return await withCheckedContinuation { continuation in
      var summaries = [JobSummary?](repeating: nil, count: ids.count)
      var pending = ids.count
      for (index, id) in ids.enumerated() {
        records.whenLoaded(id) { loaded in
          if case .success(let record?) = loaded { summaries[index] = JobSummary(record) }
          pending -= 1
          if pending == 0 { continuation.resume(returning: summaries) }
        }
      }
    }
  }

  /// The record on disk, `nil` when there is none.
  func load(_ id: JobID) async throws(JobStoreError) -> JobRecord? {
    try await withCheckedContinuation { (continuation: CheckedContinuation<RecordReads.Answer, Never>) in
      records.whenLoaded(id) { continuation.resume(returning: $0) }
    }.get()
  }

  public func finished(_ id: JobID) async throws(JobStoreError) -> JobRecord {
    try await ends.wait(for: id) { end in
      records.whenLoaded(id) { loaded in
        switch loaded {
        case .success(let record): if let found = JobEnds.end(id, found: record) { end.resolve(found) }
        case .failure(let error): end.resolve(.failure(error))
        }
      }
    }
  }

  func scheduleLoad() {
    connections.beginUse()
    loop.execute {
      self.assumeIsolated { $0.loadBatch() }
      self.connections.endUse()
    }
  }

  /// Reads in one batch all records requested during this loop iteration or during the previous batch.
  private func loadBatch() {
    let ids = records.beginBatch()
    if ids.isEmpty { return }
    let fetch = { @Sendable (database: Database) in try RecordTable.fetch(ids, from: database) }
    connections.read(fetch) { results in
      self.assumeIsolated {
        $0.records.endBatch(ids, results)
        $0.loadBatch()
      }
    }
  }
}
