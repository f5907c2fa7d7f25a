import Supervisor

/// Reads of single records, and who waits for them. No step of such a job is under way: steps wait for the read.
///
/// A creation is no read, but finds out by itself whether there is such a job: until then everybody else waits as for one.
struct RecordReads {
  typealias Answer = Result<JobRecord?, JobStoreError>

  private struct Read {
    var isUnderWay = false
    var waiters: [(Answer) -> Void]
  }
  private var reads: [JobID: Read] = [:]
  /// Those that have not begun.
  private var wanted: [JobID] = []
  private var isBusy = false

  var count: Int { reads.count }

  /// - Returns: whether `begin` is to be called soon.
  mutating func add(_ id: JobID, _ waiter: @escaping (Answer) -> Void) -> Bool {
    guard reads[id] == nil else {
      reads[id]!.waiters.append(waiter)
      return false
    }
    reads[id] = Read(waiters: [waiter])
    wanted.append(id)
    return wanted.count == 1 && !isBusy
  }

  /// Whether somebody finds out about this record at present.
  func contains(_ id: JobID) -> Bool { reads[id] != nil }

  /// Makes readers of a record wait, while it is created or deleted, until `takeWaiters`.
  mutating func lock(_ id: JobID) { reads[id] = Read(waiters: []) }

  /// Begins to read the records that were asked for since the last time; none while others are being read.
  mutating func begin() -> [JobID] {
    guard !isBusy else { return [] }
    isBusy = !wanted.isEmpty
    defer { wanted = [] }
    for id in wanted { reads[id]?.isUnderWay = true }
    return wanted
  }

  /// The records were read.
  mutating func end() { isBusy = false }

  /// Whether what was read is an answer; a job may have been deleted meanwhile, and asked for again.
  func isUnderWay(_ id: JobID) -> Bool { reads[id]?.isUnderWay == true }

  /// Those to be answered now.
  mutating func takeWaiters(for id: JobID) -> [(Answer) -> Void] { reads.removeValue(forKey: id)?.waiters ?? [] }
}
