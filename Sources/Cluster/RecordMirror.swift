import Gossip

/// What a node knows of a `RecordDatabase`, and what it still has to write there. It does no I/O.
struct RecordMirror: Sendable {
  /// A record to write, unless the database has one that overrides `basis`.
  struct Proposal: Sendable {
    let record: Record
    /// The record from which it was computed; the record itself if it is already in effect.
    let basis: Record?
  }

  private let rules: RecordRules
  private(set) var stored: [Record.Subject: Record] = [:]
  private(set) var position: RecordChanges.Position?
  /// Records that are in effect on this node and override the stored ones.
  private(set) var unsaved: [Record.Subject: Record] = [:]

  init(rules: RecordRules) { self.rules = rules }

  /// Whether the database has neither this record nor one that overrides it.
  func lacks(_ record: Record) -> Bool { rules.prefers(record, to: stored[record.subject]) }

  /// Notes a record that has taken effect without the database.
  mutating func note(_ record: Record) {
    if lacks(record), rules.prefers(record, to: unsaved[record.subject]) { unsaved[record.subject] = record }
  }

  mutating func forget(_ subject: Record.Subject) { (stored[subject], unsaved[subject]) = (nil, nil) }

  /// Forgets the matching records, and returns those that the database has.
  mutating func forget(where isObsolete: (Record) -> Bool) -> [Record] {
    let rows = stored.values.filter(isObsolete)
    for row in rows { stored[row.subject] = nil }
    unsaved = unsaved.filter { !isObsolete($0.value) }
    return rows
  }

  /// Returns the records to send with `position`. The database rejects those whose subjects have changed after it, and
  /// this leaves out those whose subjects changed before.
  func writes(for proposals: [Proposal]) -> [Record] {
    var writes: [Record.Subject: Record] = [:]
    for proposal in proposals where lacks(proposal.record) {
      let subject = proposal.record.subject
      if let row = stored[subject], rules.prefers(row, to: proposal.basis) { continue }
      if rules.prefers(proposal.record, to: writes[subject]) { writes[subject] = proposal.record }
    }
    return Array(writes.values)
  }

  mutating func apply(_ changes: RecordChanges) {
    let former = changes.isComplete ? Array(stored.values) : []
    if changes.isComplete { stored = [:] }
    for record in changes.records {
      stored[record.subject] = record
      if let own = unsaved[record.subject], !lacks(own) { unsaved[record.subject] = nil }
    }
    // Write again what a failover has lost.
    for record in former { note(record) }
    position = changes.position
  }
}
