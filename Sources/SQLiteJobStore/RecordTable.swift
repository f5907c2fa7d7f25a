import JobModel
import JobStoreSupport

/// The job records in memory: those with uncommitted steps, those being read or locked, and a cache of the others.
/// Belongs to one actor on the loop.
final class RecordTable {
  private let connections: Connections
  private(set) var unwritten = UnwrittenJobs()
  private(set) var reads = RecordReads()
  private var cache: RecordCache
  private var missHandler: () -> Void = {}

  init(_ connections: Connections, cacheBytes: Int) {
    self.connections = connections
    cache = RecordCache(maximumBytes: cacheBytes)
  }

  /// Whether no job has a pending step, read or lock.
  var isIdle: Bool { unwritten.isEmpty && reads.count == 0 }

  // MARK: Lookups

  /// Sets the handler that runs when a record is not in memory and no batch of reads is scheduled or in flight. It must
  /// schedule a call of `beginBatch`.
  func onMiss(_ handler: @escaping () -> Void) { missHandler = handler }

  func cached(_ id: JobID) -> JobRecord? { cache[id] }
  func evict(_ id: JobID) { cache.remove(id) }

  /// Calls `body` with the committed record: immediately if it is in memory, otherwise after reading it. Nothing else
  /// runs on the loop between the lookup and the call, so a step is never validated against stale state.
  func whenLoaded(_ id: JobID, _ body: @escaping (RecordReads.Answer) -> Void) {
    guard !connections.isClosed else { return body(.failure(.closed)) }
    if let known = known(id) { return body(.success(known)) }
    if reads.add(id, body) { missHandler() }
  }

  /// Returns the committed record from memory: `nil` if unknown, `.some(nil)` if the job is known not to exist.
  private func known(_ id: JobID) -> JobRecord?? {
    if reads.contains(id) { return nil }
    return unwritten.onDisk(id) ?? cache[id].map(Optional.some)
  }

  /// Returns the next records to `fetch`; none while another batch is in flight.
  func beginBatch() -> [JobID] { reads.begin() }

  static func fetch(_ ids: [JobID], from database: Database) throws -> [RecordReads.Answer] {
    let statement = try database.statement(JobRow.select)
    return ids.map { id in
      // An unreadable record does not fail the others.
      var record: JobRecord?
      do { try statement.run([.text(id.rawValue)]) { record = try JobRow.record($0) } } catch {
        return .failure(.unavailable(error.storeReason))
      }
      return .success(record)
    }
  }

  /// Caches the fetched records and passes them to their waiters.
  func endBatch(_ ids: [JobID], _ results: Result<[RecordReads.Answer], JobStoreError>) {
    reads.end()
    for (index, id) in ids.enumerated() where reads.isInFlight(id) {
      let result = results.flatMap { $0[index] }
      if case .success(let record?) = result { cache.insert(record) }
      for waiter in reads.takeWaiters(for: id) { waiter(result) }
    }
  }

  // MARK: Locks

  /// Makes lookups of a job wait until `unlock`. Returns `false` if the job has a pending step, read or lock.
  func lockIfIdle(_ id: JobID) -> Bool {
    guard !reads.contains(id), unwritten.onDisk(id) == nil else { return false }
    reads.lock(id)
    return true
  }

  /// Like `lockIfIdle`, but also returns `false` if the job is cached.
  func lockIfUnknown(_ id: JobID) -> Bool {
    !cache.contains(id) && lockIfIdle(id)
  }

  /// Releases a lock, and repeats the lookups that waited for it.
  func unlock(_ id: JobID) {
    for waiter in reads.takeWaiters(for: id) { whenLoaded(id, waiter) }
  }

  // MARK: Steps

  /// Accepts a step, or throws if it is illegal in the job's newest state.
  func add(_ step: PendingStep, onDisk: JobRecord?) throws(JobStoreError) { try unwritten.add(step, onDisk: onDisk) }

  /// Makes a committed record visible, and returns the one that it replaces.
  func markCommitted(_ id: JobID, _ record: JobRecord?) -> JobRecord? {
    let before = unwritten.markCommitted(id, record)
    guard let record else {
      cache.remove(id)
      return before
    }
    // A job that ends in the commit that creates it is rarely read again, since `job.run` answers with its result.
    // Caching a stream of them would only evict the jobs that are under way.
    if before != nil || !record.status.isFinal { cache.insert(record) }
    return before
  }

  /// Marks a step as committed, and returns the record on disk.
  func end(_ step: PendingStep) -> JobRecord? { unwritten.end(step) }

  /// Discards all uncommitted steps, and returns `unwritten` as it was until then.
  func rollBack() -> UnwrittenJobs {
    defer { unwritten = UnwrittenJobs() }
    return unwritten
  }
}
