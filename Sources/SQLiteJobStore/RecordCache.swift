import JobModel

/// A size-bounded cache of committed records. Two generations approximate LRU: when the young one is full it replaces
/// the old one, which evicts the records that were not used meanwhile.
struct RecordCache {
  private var young: [JobID: JobRecord] = [:]
  private var old: [JobID: JobRecord] = [:]
  private var youngBytes = 0
  private let generationBytes: Int

  init(maximumBytes: Int) { generationBytes = maximumBytes / 2 }

  subscript(id: JobID) -> JobRecord? {
    mutating get {
      if let record = young[id] { return record }
      guard let record = old[id] else { return nil }
      insert(record)
      return record
    }
  }

  func contains(_ id: JobID) -> Bool { young[id] != nil || old[id] != nil }

  mutating func insert(_ record: JobRecord) {
    young[record.job.id] = record
    // What a record takes in memory, roughly.
    youngBytes += 200 + record.approximateBytes + 64 * record.job.environment.count
    guard youngBytes > generationBytes else { return }
    swap(&old, &young)
    young.removeAll(keepingCapacity: true)
    youngBytes = 0
  }

  mutating func remove(_ id: JobID) {
    young[id] = nil
    old[id] = nil
  }
}
