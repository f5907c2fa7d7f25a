import ExactText
import JSONRPC

extension ApplyPlan {
  /// What `apply` does to one definition.
  package struct Change: Sendable {
    let noun: String
    let value: any Definition
    /// The owner when the plan was made.
    let formerOwner: ApplyRequest.Owner?
    /// The owner afterwards.
    let owner: ApplyRequest.Owner?
    let before: JSON?
    let after: JSON?
    /// The definitions behind `before` and `after`.
    let present, outcome: (any Definition)?
    /// The secrets that are deleted with it.
    package var secrets: [String] = []
    var isPruned = false
    /// Whether it replaces the copies of a service.
    var restarts = false
    /// The secrets that have changed since the copies of a service got them.
    var staleSecrets: [String] = []
    /// Whether it only gives a runner's release to a service that is not in the request.
    var followsRunner = false

    package var name: ExactText { value.key }
    package var action: String {
      if after == nil { return "delete" }
      if before == nil { return "create" }
      return formerOwner == owner ? "update" : owner == nil ? "disown" : "adopt"
    }

    /// The name from which it is adopted, if it has had one.
    package var adoptedFrom: String? { action == "adopt" ? formerOwner?.rawValue : nil }

    package var json: JSON {
      var object: JSONObject = [
        "kind": .string(noun), "name": .string(name.rawValue), "action": .string(action), "before": before ?? .null,
        "after": after ?? .null,
      ]
      if !secrets.isEmpty { object["secrets"] = .array(secrets.map { .string($0) }) }
      if let adoptedFrom { object["former_owner"] = .string(adoptedFrom) }
      if restarts { object["restarts"] = true }
      if followsRunner { object["follows_runner"] = true }
      if !staleSecrets.isEmpty { object["stale_secrets"] = JSON(strings: staleSecrets) }
      return .object(object)
    }
  }
}
