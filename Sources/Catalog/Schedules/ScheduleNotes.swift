import Cluster
import ExactText
import Gossip
import JobModel

/// What the cluster knows about a schedule besides its definition and its latest firing.
///
/// Each note is a record of its own, because different nodes write them. Version 0.1.0 replicates them unread.
package struct ScheduleNotes: Sendable {
  /// Where a definition comes from. The raw values appear in the API and in the record.
  package enum Source: String, Sendable, CaseIterable {
    case api, config
    case removedFromConfig = "removed_from_config"
  }

  /// The record kinds of all notes.
  static let kinds: [RecordKind] = [
    .scheduleProblem, .scheduleSource, .scheduleTriggers, .scheduleRuns, .firingGap, .scheduleLeftovers, .backfill,
    .backfillProgress,
  ]

  /// Why the runner's owner cannot create the schedule's jobs.
  package private(set) var problem: (reason: String, author: MemberName)?
  package private(set) var source = Source.api
  /// The node whose configuration `source` refers to.
  package private(set) var sourceNode: MemberName?
  /// The times of triggered runs that may be unfinished, in seconds since 1970.
  package private(set) var triggers: [Int64] = []
  /// The latest runs that have ended, newest first (`ScheduleHistory`).
  package private(set) var runs: [ScheduleRun] = []
  /// The latest firings that were missed.
  package private(set) var gap: FiringGap?
  /// The latest run whose leftover processes were killed.
  package private(set) var leftoverRun: LeftoverRun?
  private var backfillRequest: Backfill?
  private var backfillProgress: BackfillProgress?

  package var backfill: BackfillStatus? { backfillRequest.map { BackfillStatus($0, backfillProgress) } }

  /// The time of the latest of `runs` that has completed.
  package var lastSuccess: Int64? { runs.first { JobStatus(exactly: $0.outcome) == .completed }?.time }

  package static func runs(in record: Record) -> [ScheduleRun] {
    record.isRemoved ? [] : (try? [ScheduleRun](wireBytes: record.body)) ?? []
  }

  mutating func learn(_ record: Record) {
    let text = record.isRemoved ? nil : String(decoding: record.body, as: UTF8.self)
    switch record.kind {
    case .scheduleRuns: runs = Self.runs(in: record)
    case .firingGap: gap = record.isRemoved ? nil : try? FiringGap(wireBytes: record.body)
    case .scheduleLeftovers: leftoverRun = record.isRemoved ? nil : try? LeftoverRun(wireBytes: record.body)
    case .backfill: backfillRequest = record.isRemoved ? nil : try? Backfill(wireBytes: record.body)
    case .backfillProgress: backfillProgress = record.isRemoved ? nil : try? BackfillProgress(wireBytes: record.body)
    case .scheduleProblem: problem = text.map { ($0, record.author) }
    case .scheduleSource: (source, sourceNode) = (text.flatMap { Source(exactly: $0) } ?? .api, record.author)
    default: triggers = (text ?? "").fields(separatedBy: " ").compactMap { Int64($0) }.filter(Schedule.dates.contains)
    }
  }

  /// Encodes the latest of these trigger times, as many as fit in a record.
  package static func body(triggers: [Int64]) -> [UInt8] {
    Array(Set(triggers).sorted().suffix(64).map { "\($0)" }.joined(separator: " ").utf8)
  }
}

extension RecordKeeper {
  /// Writes one of a schedule's notes; `nil` removes it.
  package func setNote(_ kind: RecordKind, of name: ScheduleName, to text: String?) async throws(RecordsUnwritable) {
    _ = try await change(Record.Subject(kind: kind, name: ExactText(name.rawValue))) { (_, _) throws(Never) in
      text.map { .set(body: Array($0.utf8)) } ?? .remove(body: [])
    }
  }
}
