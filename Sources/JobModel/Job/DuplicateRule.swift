/// Decides between two stored jobs that have the same id, as after an outage of a SQLite cluster or in an import.
///
/// The rule reads no timestamp, so every node reaches the same decision whatever its clock says.
package enum DuplicateRule {
  /// Whether `record` keeps the id: it has got further or, failing that, its contents have the lower hash. If neither
  /// of two records is preferred, they are equivalent.
  package static func prefers(_ record: JobRecord, over other: JobRecord) -> Bool { rank(record) < rank(other) }

  /// Whether `loser` has nothing that `winner` lacks, so that it may be deleted. Otherwise keep it as `renamed`.
  /// - Parameter artifacts: the ids of their file sets.
  package static func isRedundant(
    _ loser: JobRecord, beside winner: JobRecord, artifacts: (loser: String?, winner: String?)
  ) -> Bool {
    guard loser.job == winner.job else { return false }
    guard loser.status.isFinal else { return true }
    let (own, other) = (artifacts.loser.map(FileSet.contentID), artifacts.winner.map(FileSet.contentID))
    return loser.result == winner.result && (own == nil || own == other)
  }

  private static func rank(_ record: JobRecord) -> (Int, UInt64, UInt64) {
    let progress =
      switch record.status {
      case .completed: 0
      case .failed, .timeout: 1
      case .running: 2
      case .queued: 3
      case .created: 4
      }
    let result =
      switch record.result {
      case .success(let text), .error(let text): text
      case nil: ""
      }
    return (progress, record.job.fingerprint, stableHash([result]))
  }
}

extension Job {
  /// The id under which this job is kept if another one keeps its id: the id, shortened if it must be, then `~` and 16
  /// hexadecimal digits. Equal jobs have the same derived id.
  package var derivedID: JobID {
    let digits = String(fingerprint, radix: 16)
    let suffix = "~" + String(repeating: "0", count: 16 - digits.count) + digits
    var stem = id.rawValue
    while stem.utf8.count + suffix.utf8.count > JobID.maximumBytes { stem.unicodeScalars.removeLast() }
    return JobID(trusted: stem + suffix)
  }

  /// A hash of the fields that `==` compares.
  fileprivate var fingerprint: UInt64 {
    var untraced = options?.identifying
    // The previous release hashes `main` too, and both must reach the same decision.
    untraced?.waitFor = options?.waitFor
    let attached = untraced?.rareAttachments.value?.columns.map { $0 ?? "" } ?? []
    let variables = environment.map { "\($0.key.rawValue)=\($0.value)" }
    let names = [id.rawValue, callerID, contextID, runner.rawValue, executor.rawValue]
    let contents = [payload, "\(submittedTimeout)", untraced?.text ?? ""] + attached
    return stableHash(names + contents + variables.sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) })
  }
}

extension JobRecord {
  /// This record under its job's `derivedID`.
  package var renamed: JobRecord {
    let copy = job.with(id: job.derivedID)
    var record = JobRecord(
      job: copy, status: status, attempt: attempt, createdAt: createdAt, updatedAt: updatedAt, startedAt: startedAt,
      completedAt: completedAt, result: result, process: process, position: position, notBefore: notBefore,
      lease: lease, unmetDependencies: unmetDependencies)
    record.interruptions = interruptions
    return record
  }
}

extension JobEvent {
  /// Returns the events of a job's renaming: one for its original id and one for its new id. Each names the other id.
  /// They are of the kind `moved`, because nodes of protocol 5 cannot decode a new kind.
  /// - Parameter id: the new id, if it is not the job's `derivedID`.
  package static func renaming(
    _ loser: JobRecord, to id: JobID? = nil, at node: NodeName
  ) -> (original: JobEvent, renamed: JobEvent) {
    func event(_ reason: String) -> JobEvent {
      JobEvent(.moved, at: .now, node: node, attempt: loser.attempt, reason: reason)
    }
    return (
      event("a second job with this id is kept as \(id ?? loser.job.derivedID)"),
      event("renamed from the duplicate id \(loser.job.id)")
    )
  }
}

/// FNV-1a of the fields, each followed by 0xFF, which UTF-8 never contains. Derived ids depend on it, so it must not
/// change.
private func stableHash(_ fields: [String]) -> UInt64 {
  func mix(_ hash: UInt64, _ byte: UInt8) -> UInt64 { (hash ^ UInt64(byte)) &* 0x100_0000_01B3 }
  return fields.reduce(0xCBF2_9CE4_8422_2325) { mix($1.utf8.reduce($0, mix), 0xFF) }
}
