import ExactText
import Gossip
import Registry
import Synchronization

/// A thread-safe cache of the replicated alerts.
package final class AlertDirectory: Sendable {
  private let events = RecordCache<StoredAlert>(.alert) { StoredAlert($0) }
  private let notices = RecordCache<StoredAlert>(.problemNotice) { StoredAlert($0) }
  private let displaced = Mutex<[StoredAlert]>([])

  package init() {}

  /// Whether this version understands the record of a notice.
  package static func canRead(notice record: Record) -> Bool { StoredAlert(record) != nil }

  /// Events come first.
  var all: [StoredAlert] { Array(events.all.values) + notices.all.values }

  /// The problems that webhooks know as open.
  package var openProblems: [Problem] {
    notices.all.values.compactMap(\.notice).filter { !$0.isResolved }.map(\.problem)
  }

  /// Returns, once, the open notices that another opening of the same problem has overwritten.
  func takeDisplaced() -> [StoredAlert] {
    displaced.withLock { list in
      defer { list = [] }
      return list
    }
  }

  /// Applies an alert's record. Ignores records of other kinds.
  package func learn(_ record: Record) {
    events.learn(record)
    let old = notices[record.name.rawValue]
    guard notices.learn(record), let old, old.notice?.isResolved == false else { return }
    // The other opening may be over already.
    let other = record.isRemoved ? record.body : notices[record.name.rawValue]?.tombstone ?? []
    if !other.isEmpty, other != old.tombstone { displaced.withLock { $0.append(old) } }
  }
}
