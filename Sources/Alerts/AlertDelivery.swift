import EventLoop
import Gossip
import Logging
import Registry
import Webhooks

/// Passes this node's pending alerts to the webhooks' senders, and records those that they have finished.
actor AlertDelivery {
  private nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let webhooks: Webhooks
  private let records: AlertRecords
  private let node: MemberName
  private let logger: Logger
  /// By webhook.
  private var doubts: [String: DoubtfulAbsences] = [:]

  /// `webhook_failing` ends only with a delivery, so it must not wait. `no_majority` is true whichever side is at fault.
  private static let doubtfulKinds = Isolation.consequences.subtracting([.noMajority, .webhookFailing])

  init(_ webhooks: Webhooks, _ records: AlertRecords, node: MemberName, on loop: EventLoop, logger: Logger) {
    (self.webhooks, self.records, self.node, self.loop, self.logger) = (webhooks, records, node, loop, logger)
  }

  /// Call it once a round.
  /// - Parameter problems: those that are open now; `nil` if they are unknown.
  func deliver(members: [Member], problems: [Problem]?) async {
    let names = await webhooks.hooks.map(\.name)
    doubts = doubts.filter { names.contains($0.key) }
    for webhook in names {
      let pending = records.alerts.all.filter { $0.webhook == webhook && $0.pending != nil }
      let keys = Set(pending.map(\.record.subject))
      // A resolution must not overtake the event that announced its problem.
      let own = pending.filter { $0.record.author == node && $0.eventKey.map(keys.contains) != true }
      let verdicts = await judge(own, of: webhook, members: members, problems: problems)
      let finished = await webhooks.setAlerts(own.compactMap(\.pending).filter { verdicts[$0.id] == nil }, of: webhook)
      for alert in pending {
        guard let id = alert.pending?.id else { continue }
        if finished.contains(id) {
          await records.replace(alert, with: alert.delivered)
        } else if verdicts[id] == .drop {
          await drop(alert, id: id)
        }
      }
    }
  }

  private func judge(_ alerts: [StoredAlert], of webhook: String, members: [Member], problems: [Problem]?) async
    -> [String: DoubtfulAbsences.Verdict]
  {
    let open = problems?.subjectsByKind
    var pending: [String: DoubtfulAbsences.Subject] = [:]
    for alert in alerts where alert.notice?.isResolved != true {
      guard let id = alert.pending?.id else { continue }
      if let name = alert.absentee, let member = members.first(where: { $0.name == name }) {
        pending[id] = DoubtfulAbsences.Subject(isPresent: member.isPresent, run: member.profile.startedAt)
      } else if let open, let (kind, subject) = alert.problem, Self.doubtfulKinds.contains(kind) {
        pending[id] = DoubtfulAbsences.Subject(isPresent: open[kind]?.contains(subject) != true, run: 0)
      }
    }
    let alive = members.count(where: { $0.state == .alive })
    let expected = members.count(where: { $0.state != .left })
    let isUnreachable = await webhooks.isUnreachable(webhook)
    return doubts[webhook, default: DoubtfulAbsences()].round(
      pending: pending, hasMajority: 2 * alive > expected, isAlone: alive == 1 && expected > 2,
      reachesReceiver: !isUnreachable)
  }

  /// Removes an undelivered alert, and the notice that would resolve it.
  private func drop(_ alert: StoredAlert, id: String) async {
    // Notices go first: without the event's record, a resolution would be free to leave.
    for other in records.alerts.all.reversed() where other.webhook == alert.webhook {
      if other.eventKey == alert.record.subject || other.pending?.id == id { await records.replace(other, with: nil) }
    }
    logger.info(
      alert.absentee == nil
        ? "dropped an outdated alert from the time when this node was cut off"
        : "dropped an alert about a member that kept running while this node was cut off",
      metadata: ["webhook": "\(alert.webhook)", "alert": "\(id)"])
  }
}
