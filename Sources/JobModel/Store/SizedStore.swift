/// How much space a store takes.
package struct StoreSpace: Sendable {
  /// The size of its files or tables; `nil` while it is unknown.
  package let bytes: Int?
  /// How many of these bytes are known to be unused.
  package let reusableBytes: Int
  /// Whether the store refuses new work for lack of space.
  package let isFull: Bool

  package init(bytes: Int? = nil, reusableBytes: Int = 0, isFull: Bool = false) {
    (self.bytes, self.reusableBytes, self.isFull) = (bytes, reusableBytes, isFull)
  }
}

/// Neighbouring jobs, few enough for one statement to measure.
package struct JobRange: Sendable {
  /// `nil` for finished jobs, which are ordered by their end. The others are ordered by their creation.
  package let status: JobStatus?
  /// In the store's own unit.
  package let times: ClosedRange<Int>
  /// Whether no job precedes the range.
  package let isOldest: Bool

  package init(status: JobStatus?, times: ClosedRange<Int>, isOldest: Bool) {
    (self.status, self.times, self.isOldest) = (status, times, isOldest)
  }
}

/// One snapshot of a `JobRange`: jobs with their output and files. Files are divided among the jobs that use them.
package struct LiveData: Sendable {
  package let bytes: Int
  /// The first jobs of the range.
  package let oldest: [(id: JobID, bytes: Int)]

  package init(bytes: Int, oldest: [(id: JobID, bytes: Int)]) { (self.bytes, self.oldest) = (bytes, oldest) }
}

/// A store that can be kept below a size.
package protocol SizedStore: Sendable {
  /// Returns a recent measurement, without waiting for I/O.
  func space() async -> StoreSpace
  /// Returns the range of the `count` jobs that precede `later`, or of the newest ones; `nil` if there are none.
  func range(of count: Int, in status: JobStatus?, before later: JobRange?) async throws(JobStoreError) -> JobRange?
  /// Reads the size of every job in a range, and lists up to `count` of them.
  func liveData(in range: JobRange, listing count: Int) async throws(JobStoreError) -> LiveData
  /// Returns those of the jobs that an unfinished job in this store depends on, or shares a run with.
  func dependencies(among ids: [JobID]) async throws(JobStoreError) -> [JobID]
  /// Deletes those of the jobs that are still finished, and returns their number.
  func expire(_ ids: [JobID]) async throws(JobStoreError) -> Int
}

/// The stores of the other nodes, whose unfinished jobs may need the finished jobs of this one.
package protocol PeerStores: Sendable {
  /// Like `SizedStore.dependencies`. Throws if it cannot tell, in which case none of the jobs may be deleted.
  func dependencies(among ids: [JobID]) async throws -> [JobID]
}
