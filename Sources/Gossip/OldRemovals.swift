/// The expired tombstones of the kinds that remember removals. They keep a member that was away for longer than a
/// tombstone lives from bringing back what was deleted.
///
/// They are not gossiped and are no part of the state's digest, which must equal that of members without them.
package struct OldRemovals: Sendable {
  private var tombstones: RecordMap
  private let rules: RecordRules

  init(rules: RecordRules) {
    self.rules = rules
    tombstones = RecordMap(rules: rules)
  }

  package var all: [Record] { tombstones.all }
  package var digest: UInt64 { tombstones.digest }

  func overrides(_ record: Record) -> Bool { tombstones[record.subject].map { rules.prefers($0, to: record) } ?? false }

  /// - Parameter current: the unexpired record of the same subject.
  /// - Returns: whether the tombstone is new, and replaces `current`.
  mutating func add(_ tombstone: Record, over current: Record?) -> Bool {
    rules.prefers(tombstone, to: current) && tombstones.merge(tombstone, date: 0)
  }

  mutating func remove(_ subject: Record.Subject) { tombstones.remove(subject) }

  /// Drops the oldest tombstones of each kind that has too many.
  mutating func trim() { tombstones.reap(date: .max, keepingNewest: false, keepingRemovals: true) }
}
