import JobModel

/// The jobs that have steps which are not on disk yet. Readers get the record on disk (`onDisk`); new steps are checked
/// against the newest (`newest`).
struct UnwrittenJobs {
  private struct Entry {
    /// `nil`: no such job.
    var onDisk: JobRecord?
    var newest: JobRecord?
    /// The number of uncommitted steps.
    var steps = 0
  }
  private var entries: [JobID: Entry] = [:]

  var isEmpty: Bool { entries.isEmpty }

  /// Returns the committed record: `nil` if the job has no pending steps, `.some(nil)` if it is not on disk.
  func onDisk(_ id: JobID) -> JobRecord?? { entries[id].map(\.onDisk) }

  /// Whether a creation or a deletion is under way.
  func isReplacing(_ id: JobID) -> Bool { entries[id].map { $0.onDisk?.job != $0.newest?.job } ?? false }

  /// Accepts a step, or throws if it is illegal in the job's newest state.
  /// - Parameter onDisk: the committed record; used only if the job has no pending steps yet.
  mutating func add(_ step: PendingStep, onDisk: JobRecord?) throws(JobStoreError) {
    var entry = entries[step.id] ?? Entry(onDisk: onDisk, newest: onDisk)
    entry.newest = try step.apply(to: entry.newest)
    entry.steps += 1
    entries[step.id] = entry
  }

  /// Records a job's newly committed state.
  /// - Returns: the record that was on disk before.
  mutating func markCommitted(_ id: JobID, _ record: JobRecord?) -> JobRecord? {
    exchange(&entries[id]!.onDisk, with: record)
  }

  /// Marks a step as committed.
  /// - Returns: the record on disk, which may include later steps of the same transaction.
  mutating func end(_ step: PendingStep) -> JobRecord? {
    var entry = entries.removeValue(forKey: step.id)!
    entry.steps -= 1
    if entry.steps > 0 { entries[step.id] = entry }
    return entry.onDisk
  }
}
