import JSONRPC
import JobFiles
import Supervisor

// `webhook.*`. None of them returns a credential.

/// The outcome of one node's test message.
package struct WebhookTrial: Sendable {
  let node: NodeName
  /// `nil` if the node was not tested.
  let isDelivered: Bool?
  let problem: String?

  package init(_ node: NodeName, problem: String?) {
    (self.node, isDelivered, self.problem) = (node, problem == nil, problem)
  }
  package init(_ node: NodeName, skipped reason: String) { (self.node, isDelivered, problem) = (node, nil, reason) }

  fileprivate var fields: JSONObject {
    [
      "node": .string(node.rawValue), "delivered": isDelivered.map(JSON.bool) ?? .null,
      "problem": problem.map(JSON.string) ?? .null,
    ]
  }
}

/// Sends a test message from every member.
package protocol WebhookTester: Sendable {
  /// Throws if this node lacks the webhook.
  func test(_ name: String) async throws(JSONRPCError) -> [WebhookTrial]
}

extension SupervisorAPI {
  var webhookMethods: [String: Method<APICall>] {
    [
      "webhook.create": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call, fields: ["secret", "name"] + StoredWebhook.fields)
        try await mapCatalogErrors { try await writers.webhooks.create(params) }
        return try storedWebhook(params.string("name")).definition
      },
      "webhook.update": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call, fields: ["secret", "name"] + StoredWebhook.fields)
        let former = try? storedWebhook(params.string("name"))
        try await mapCatalogErrors { try await writers.webhooks.update(params) }
        let webhook = try storedWebhook(params.string("name"))
        var result = webhook.definition.objectValue ?? [:]
        if var previous = former?.definition(replacedBy: webhook) {
          previous["owner"] = await owner(.webhook, webhook.name)
          result["previous"] = .object(previous)
        }
        return .object(result)
      },
      "webhook.delete": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call, fields: ["secret", "name"])
        try await mapCatalogErrors { try await writers.webhooks.remove(params) }
        return .null
      },
      "webhook.test": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call, fields: ["secret", "name"])
        return try await testWebhook(params.string("name").shortened(toBytes: 256))
      },
      "webhook.list": Method(byName: ["secret"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call)
        let (statuses, unreachable) = await registry.webhookRelay.statuses()
        call.add(unreachable: unreachable)
        return await describeWebhooks(statuses, unreachable: unreachable)
      },
    ]
  }

  private func storedWebhook(_ name: String) throws(JSONRPCError) -> StoredWebhook {
    guard let entry = secrets.webhooks.first(where: { $0.hook.name == name }) else { throw .notFound("webhook", name) }
    return entry.hook
  }

  private func testWebhook(_ name: String) async throws(JSONRPCError) -> JSON {
    let trials = try await webhookTester?.test(name) ?? []
    guard let own = trials.first(where: { $0.node == registry.node }), own.isDelivered != nil else {
      throw .notFound("webhook", name)
    }
    var result = own.fields
    result["nodes"] = .array(trials.sorted { $0.node < $1.node }.map { JSON.object($0.fields) })
    return .object(result)
  }

  private func describeWebhooks(_ statuses: [WebhookStatus], unreachable: [NodeName]) async -> JSON {
    if statuses.isEmpty { return .array([]) }
    let members = await registry.membership.members().filter { $0.state == "alive" && !unreachable.contains($0.name) }
      .map(\.name)
    let stored = secrets.webhooks.map { $0.hook }
    let nodes = Dictionary(grouping: statuses, by: \.name).mapValues { Set($0.map(\.node)) }
    let rows = statuses.map { status -> JSON in
      var row: JSONObject = [
        "name": .string(status.name), "node": .string(status.node.rawValue), "server": .string(status.server),
        "delivered": .int(Int64(status.delivered)), "failed": .int(Int64(status.failures)),
        "given_up": .int(Int64(status.givenUp)), "waiting": .int(Int64(status.waiting)),
        "problem": status.problem.map(JSON.string) ?? .null,
      ]
      let hook = stored.first { $0.name == status.name }
      let serving = nodes[status.name] ?? []
      row["source"] = .string(hook == nil ? "config" : "stored")
      row["missing_on"] = JSON(strings: members.filter { !serving.contains($0) }.map(\.rawValue))
      if let hook { row["events"] = JSON(strings: hook.events) }
      return .object(row)
    }
    return .array(await addingOwners(.webhook, to: rows))
  }
}
