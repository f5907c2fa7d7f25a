import Synchronization

/// Remembers the sizes of the early pieces of long outputs, so that the cost of a read does not grow with their age.
package final class OutlineCache: Sendable {
  /// A job's ID and attempt number can be used again, but not with the same times.
  fileprivate struct Key: Hashable {
    let id: JobID
    let attempt: Int
    let createdAt: Timestamp
    let startedAt: Timestamp?
    /// A worker may overwrite any piece while the job runs, so the end of an attempt causes one complete listing.
    let isRunning: Bool
  }

  fileprivate struct Entry {
    /// Each covers up to a page of pieces.
    var outlines: [PieceOutline] = []
    /// The number of the piece that follows them.
    var next = 0
    var usedAt = ContinuousClock.now
  }

  /// How many of the last pieces are always listed again. A write that is repeated may have changed them.
  static let unsettledPieces = 32
  private static let maximumEntries = 1000
  private static let lifetime = Duration.seconds(120)

  private let entries = Mutex<[Key: Entry]>([:])

  package init() {}

  func forget(_ id: JobID) { entries.withLock { $0 = $0.filter { $0.key.id != id } } }

  fileprivate func entry(for key: Key) -> Entry? { entries.withLock { $0[key] } }

  /// Merges the settled pieces of a listing into the outlines that precede it, and returns all outlines.
  fileprivate func extend(_ former: Entry?, by listed: [PieceOutline], for key: Key) -> [PieceOutline] {
    let settled = listed.dropLast(Self.unsettledPieces)
    if former == nil, settled.isEmpty { return listed }
    let rest = listed.dropFirst(settled.count)
    var entry = Entry(outlines: former?.outlines ?? [], next: rest.first!.piece.number)
    for outline in settled {
      if let merged = entry.outlines.last?.followed(by: outline) {
        entry.outlines[entry.outlines.count - 1] = merged
      } else {
        entry.outlines.append(outline)
      }
    }
    entries.withLock { entries in
      if former == nil {
        entries = entries.filter { entry.usedAt - $0.value.usedAt < Self.lifetime }
        if entries.count >= Self.maximumEntries {
          entries[entries.min { $0.value.usedAt < $1.value.usedAt }!.key] = nil
        }
      }
      entries[key] = entry
    }
    return entry.outlines + rest
  }
}

extension PieceOutline {
  /// Returns one outline for both; `nil` if a page cannot hold them, or if either has more than sizes to tell.
  fileprivate func followed(by next: PieceOutline) -> PieceOutline? {
    guard next.lastNumber - piece.number < OutputPage.maximumPieces, bothSizes + next.bothSizes <= OutputPage.bytes,
      piece.output == JobOutput(), next.piece.output == JobOutput()
    else { return nil }
    var both = self
    both.stdoutBytes += next.stdoutBytes
    both.stderrBytes += next.stderrBytes
    both.lastNumber = next.lastNumber
    return both
  }
}

extension PagedOutputStore {
  /// Returns an attempt's output if it is stored in one row, and otherwise the sizes of all its pieces.
  package func storedOutput(of record: JobRecord, attempt: Int) async throws(JobStoreError) -> StoredOutput {
    let key = OutlineCache.Key(
      id: record.job.id, attempt: attempt, createdAt: record.createdAt, startedAt: record.startedAt,
      isRunning: record.status == .running)
    if let known = outlineCache.entry(for: key) {
      if case .pieces(let listed) = try await storedOutput(of: record, attempt: attempt, from: known.next),
        listed.first?.piece.number == known.next
      {
        return .pieces(outlineCache.extend(known, by: listed, for: key))
      }
      outlineCache.forget(record.job.id)
    }
    let stored = try await storedOutput(of: record, attempt: attempt, from: 0)
    guard case .pieces(let listed) = stored else { return stored }
    return .pieces(outlineCache.extend(nil, by: listed, for: key))
  }
}
