/// Deletes the oldest finished jobs of a store until the rest fits a limit. No statement reads more than one range of jobs.
///
/// Whether a job is deleted depends only on the jobs that stay. Nodes that share a store can therefore sweep at the same
/// time, and together delete no more than one would.
struct SizeSweep {
  let store: any SizedStore
  let jobsPerRange: Int
  /// Returns those of the jobs that unfinished work needs.
  let needed: ([JobID]) async throws -> [JobID]

  struct Measurement {
    /// Newest first.
    fileprivate var finished: [(range: JobRange, bytes: Int)] = []
    fileprivate(set) var bytes = 0
  }

  private static let jobsPerTransaction = 200

  func measure() async throws -> Measurement {
    var found = Measurement()
    // In this order, a job that moves on meanwhile is missed rather than counted twice.
    for status in [nil, JobStatus.running, .queued, .created] {
      var later: JobRange?
      while later?.isOldest != true, let range = try await store.range(of: jobsPerRange, in: status, before: later) {
        try Task.checkCancellation()
        let bytes = try await store.liveData(in: range, listing: 0).bytes
        found.bytes += bytes
        if status == nil { found.finished.append((range, bytes)) }
        later = range
      }
    }
    return found
  }

  /// Returns the number of deleted jobs.
  func shrink(_ measured: Measurement, to limit: Int) async throws -> Int {
    var (count, total) = (0, measured.bytes)
    for (range, bytes) in measured.finished.reversed() where total > limit {
      let outcome = try await shrink(range, to: limit - (total - bytes))
      total += outcome.bytesLeft - bytes
      count += outcome.deleted
    }
    return count
  }

  private func shrink(_ range: JobRange, to limit: Int) async throws -> (deleted: Int, bytesLeft: Int) {
    var (deleted, spared) = (0, Set<JobID>())
    // A range has more jobs than intended if many ended at the same time.
    while true {
      let wanted = 2 * jobsPerRange + spared.count
      let data = try await store.liveData(in: range, listing: wanted)
      let candidates = data.oldest.filter { !spared.contains($0.id) }
      guard data.bytes > limit, !candidates.isEmpty else { return (deleted, data.bytes) }
      spared.formUnion(try await needed(candidates.map(\.id)))
      var (expired, left) = ([JobID](), data.bytes)
      for job in candidates where left > limit && !spared.contains(job.id) {
        expired.append(job.id)
        left -= job.bytes
      }
      let before = deleted
      for first in stride(from: 0, to: expired.count, by: Self.jobsPerTransaction) {
        try Task.checkCancellation()
        deleted += try await store.expire(Array(expired[first...].prefix(Self.jobsPerTransaction)))
      }
      if left <= limit || data.oldest.count < wanted { return (deleted, left) }
      // Another node is ahead in this range, so the sweep ends here.
      if deleted == before, !expired.isEmpty { return (deleted, limit) }
    }
  }
}
