import EventLoop
import JobModel
import JobStoreSupport

/// What a transaction has done to one id; `nil` stands for no job.
struct RecordReplacement: Sendable {
  var before: JobRecord?
  var after: JobRecord?
}

extension SQLiteJobStore {
  /// Runs a transaction beside the group commit. Steps and lookups of the given jobs wait until it has ended.
  /// - Parameters:
  ///   - ids: the jobs that `body` may change, each named once.
  ///   - body: returns what it has changed, or throws to roll back. It must not end a job.
  @discardableResult
  func transaction(
    locking ids: [JobID], for purpose: DiskReserve.Purpose = .jobs,
    _ body: @escaping @Sendable (Database) throws -> [RecordReplacement]
  ) async throws(JobStoreError) -> [RecordReplacement] {
    guard !isClosed else { throw .closed }
    connections.beginUse()
    var locked: [JobID] = []
    defer {
      for id in locked { records.unlock(id) }
      connections.endUse()
    }
    // In a fixed order, so that two transactions cannot wait for each other.
    for id in ids.sorted() {
      try await lock(id)
      locked.append(id)
    }
    let result: Result<[RecordReplacement], any Error> = await withCheckedContinuation { continuation in
      connections.write { [self] database in
        let result = Result { try database.transaction(for: purpose) { try body(database) } }
        // Sent while the writer is locked, as `RowCounter` requires.
        loop.execute {
          if case .success(let changes) = result { self.assumeIsolated { $0.publish(changes) } }
          continuation.resume(returning: result)
        }
      }
    }
    return try result.mapError { $0 as? JobStoreError ?? .unavailable($0.storeReason) }.get()
  }

  /// Locks a job once its pending steps and reads have ended. During an outage a step stays pending, hence the limit.
  private func lock(_ id: JobID) async throws(JobStoreError) {
    for _ in 0..<1000 {
      if records.lockIfIdle(id) { return }
      guard (try? await loop.sleep(for: .milliseconds(2))) != nil else { throw .cancelled }
      guard !isClosed else { throw .closed }
    }
    throw .contended
  }

  private func publish(_ changes: [RecordReplacement]) {
    for change in changes {
      finishedJobs.update { $0.replace(change.before, by: change.after) }
      waitingJobs.update { $0.replace(change.before, by: change.after) }
      guard let id = change.before?.job.id else { continue }
      records.evict(id)
      if change.after == nil { ends.resolve(id, .failure(.notFound(id))) }
    }
    logSignal.signal()
  }
}
