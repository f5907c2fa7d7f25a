import JSONRPC

/// A webhook message about a schedule, a node, a deployment or a problem.
package struct Alert: Sendable {
  package enum Kind: String, Sendable, CaseIterable {
    case scheduleMissed = "schedule.missed"
    case scheduleFailing = "schedule.failing"
    case nodeFailed = "node.failed"
    case deploymentSucceeded = "deployment.succeeded"
    case deploymentFailed = "deployment.failed"
    case problemOpened = "problem.opened"
    case problemResolved = "problem.resolved"
  }

  /// The `webhook-id`, which is the same whichever node sends the message.
  package let id: String
  /// An object with `event`, `at` and the fields of that event.
  package let data: JSON

  package init(id: String, data: JSON) {
    self.id = id
    self.data = data
  }
}
