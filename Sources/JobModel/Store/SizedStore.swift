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

/// One snapshot of a store's live data: jobs with their output and files.
package struct LiveData: Sendable {
  /// The size of all jobs; 0 if none has finished.
  package let bytes: Int
  /// The finished jobs that ended first. Files that several jobs use are divided among them.
  package let oldest: [(id: JobID, bytes: Int)]

  package init(bytes: Int, oldest: [(id: JobID, bytes: Int)]) { (self.bytes, self.oldest) = (bytes, oldest) }
}

/// A store that can be kept below a size.
package protocol SizedStore: Sendable {
  /// Returns a recent measurement, without waiting for I/O.
  func space() async -> StoreSpace
  /// Reads the size of every job, and lists up to `count` of them.
  func liveData(listing count: Int) async throws(JobStoreError) -> LiveData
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
