import JobModel

/// Pending reads of single records, and their waiters. A job's steps wait until its read completes.
///
/// A creation skips the read, because its insert reveals whether the job exists. It calls `lock` instead, and other
/// callers wait for the creation as they would for a read.
struct RecordReads {
  typealias Answer = Result<JobRecord?, JobStoreError>

  private struct Read {
    var isInFlight = false
    var waiters: [(Answer) -> Void]
  }
  private var reads: [JobID: Read] = [:]
  /// The reads that have not started.
  private var queued: [JobID] = []
  private var isBatchInFlight = false

  var count: Int { reads.count }

  /// Adds a waiter for a record, and returns whether the caller must schedule `begin`.
  mutating func add(_ id: JobID, _ waiter: @escaping (Answer) -> Void) -> Bool {
    guard reads[id] == nil else {
      reads[id]!.waiters.append(waiter)
      return false
    }
    reads[id] = Read(waiters: [waiter])
    queued.append(id)
    return queued.count == 1 && !isBatchInFlight
  }

  /// Whether a read or creation of this record is pending.
  func contains(_ id: JobID) -> Bool { reads[id] != nil }

  /// Makes readers of a record wait, while it is created or deleted, until `takeWaiters`.
  mutating func lock(_ id: JobID) { reads[id] = Read(waiters: []) }

  /// Returns the next batch of records to read; empty while another batch is in flight.
  mutating func begin() -> [JobID] {
    guard !isBatchInFlight else { return [] }
    isBatchInFlight = !queued.isEmpty
    defer { queued = [] }
    for id in queued { reads[id]?.isInFlight = true }
    return queued
  }

  /// Marks the current batch as complete.
  mutating func end() { isBatchInFlight = false }

  /// Whether this job still waits for the batch in flight. Returns `false` once `takeWaiters` has removed its read,
  /// even if a new read of the job has been queued since.
  func isInFlight(_ id: JobID) -> Bool { reads[id]?.isInFlight == true }

  /// Removes and returns a record's waiters.
  mutating func takeWaiters(for id: JobID) -> [(Answer) -> Void] { reads.removeValue(forKey: id)?.waiters ?? [] }
}
