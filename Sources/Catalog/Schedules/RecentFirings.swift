import Gossip
import JobModel
import Synchronization

/// Remembers the latest firings and triggers of each schedule that this node has heard of, since the records keep only
/// the last. They tell which runs a failed node has taken with it.
package final class RecentFirings: Sendable {
  /// By time, the node that fired; `nil` for a trigger.
  private let firings = Mutex<[ScheduleName: [Int64: MemberName?]]>([:])

  package subscript(name: ScheduleName) -> [Int64: MemberName?] { firings.withLock { $0[name] } ?? [:] }

  func learn(_ record: Record) {
    guard record.kind == .lastFiring || record.kind == .scheduleTriggers || record.kind == .schedule,
      let name = try? ScheduleName(record.name.rawValue)
    else { return }
    if record.isRemoved { return firings.withLock { $0[name] = nil } }
    var found: [Int64: MemberName?] = [:]
    if record.kind == .scheduleTriggers {
      var notes = ScheduleNotes()
      notes.learn(record)
      for time in notes.triggers { found.updateValue(nil, forKey: time) }
    } else if record.kind == .lastFiring, let firing = Firing(body: record.body) {
      if firing.jobTime != Firing.noJob { found[firing.jobTime] = record.author }
      for owed in firing.owed { found[owed.time] = MemberName(owed.node) }
    }
    if found.isEmpty { return }
    firings.withLock { firings in
      var known = firings[name, default: [:]].merging(found) { first, _ in first }
      for time in known.keys.sorted().dropLast(ScheduleRun.maximumKept) { known.removeValue(forKey: time) }
      firings[name] = known
    }
  }
}
