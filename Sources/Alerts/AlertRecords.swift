import Cluster
import Gossip
import Registry

/// The replicated records that alerts read and write.
package struct AlertRecords: Sendable {
  let keeper: RecordKeeper
  let schedules: ScheduleDirectory
  let alerts: AlertDirectory

  package init(_ keeper: RecordKeeper, _ schedules: ScheduleDirectory, _ alerts: AlertDirectory) {
    (self.keeper, self.schedules, self.alerts) = (keeper, schedules, alerts)
  }

  /// Whether a stored webhook exists. This node may still be unable to use it, as during an update or with wrong keys.
  func hasWebhook(_ name: String) async -> Bool { await keeper.record(.webhook, name)?.isRemoved == false }

  /// Does nothing if the record has changed meanwhile. Without content, removes it.
  func replace(_ alert: StoredAlert, with content: StoredAlert.Content?) async {
    await keeper.replace(
      alert.record, of: alert.record.subject, with: content?.body(for: alert.webhook), tombstone: alert.tombstone)
  }
}
