import Registry
import Webhooks

/// The events of the deployments that have ended lately. A webhook gets only those that it was there for.
struct EndedDeployments {
  /// The webhooks that took such events in the last round; `nil` before the first.
  private var subscribers: Set<String>?
  /// By the subjects of the events.
  private var latecomers: [String: Set<String>] = [:]

  mutating func events(of plans: [DeploymentPlan], for hooks: [Webhook]) -> [AlertEvent] {
    let present = Set(
      hooks.filter { !$0.alerts.isDisjoint(with: [.deploymentSucceeded, .deploymentFailed]) }.map(\.name))
    let new = present.subtracting(subscribers ?? present)
    var events = AlertEvent.ends(of: plans, at: .now)
    // An `apply` may create a webhook and fail within one round, so an event that is new too is not withheld.
    for index in events.indices { events[index].latecomers = latecomers[events[index].subject]?.union(new) ?? [] }
    (subscribers, latecomers) = (present, Dictionary(events.map { ($0.subject, $0.latecomers) }) { $1 })
    return events
  }
}
