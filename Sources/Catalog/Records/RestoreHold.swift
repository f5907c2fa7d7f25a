import ExactText
import Gossip
import JobModel

/// The record that `store import --paused` writes and `store.resume` removes. While it exists, no job starts, no
/// schedule fires and no webhook is called. The pauses of single runners and schedules are independent of it.
package enum RestoreHold {
  package static let subject = Record.Subject(kind: RecordKind.restoreHold, name: "restore")

  /// Explains the hold to an operator.
  package static let notice = "the store was imported with --paused; `hero-supervisor store resume` ends the pause"
}
