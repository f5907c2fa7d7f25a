import JSONRPC
import JobFiles
import Supervisor

// `webhook.*`. None of them returns a credential.

/// Sends test messages from this node.
package protocol WebhookTester: Sendable {
  /// Returns why the delivery failed, or `nil` on success. Throws if this node lacks the webhook.
  func test(_ name: String) async throws(JSONRPCError) -> String?
}

extension SupervisorAPI {
  var webhookMethods: [String: Method<APICall>] {
    [
      "webhook.create": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call, fields: ["secret", "name"] + StoredWebhook.fields)
        try await mapCatalogErrors { try await catalog.webhooks.create(params) }
        return try describeWebhook(params.string("name"))
      },
      "webhook.update": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call, fields: ["secret", "name"] + StoredWebhook.fields)
        try await mapCatalogErrors { try await catalog.webhooks.update(params) }
        return try describeWebhook(params.string("name"))
      },
      "webhook.delete": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call, fields: ["secret", "name"])
        try await mapCatalogErrors { try await catalog.webhooks.remove(params) }
        return .null
      },
      "webhook.test": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call, fields: ["secret", "name"])
        return try await testWebhook(params.string("name").shortened(toBytes: 256))
      },
      "webhook.list": Method(byName: ["secret"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call)
        let (statuses, unreachable) = await registry.webhooks()
        call.add(unreachable: unreachable)
        return await describeWebhooks(statuses, unreachable: unreachable)
      },
    ]
  }

  private func describeWebhook(_ name: String) throws(JSONRPCError) -> JSON {
    guard let entry = secrets.webhooks.first(where: { $0.hook.name == name }) else { throw .notFound("webhook", name) }
    return entry.hook.definition
  }

  private func testWebhook(_ name: String) async throws(JSONRPCError) -> JSON {
    guard let webhookTester else { throw .notFound("webhook", name) }
    let problem = try await webhookTester.test(name)
    return [
      "node": .string(registry.node.rawValue), "delivered": .bool(problem == nil),
      "problem": problem.map(JSON.string) ?? .null,
    ]
  }

  private func describeWebhooks(_ statuses: [WebhookStatus], unreachable: [NodeName]) async -> JSON {
    if statuses.isEmpty { return .array([]) }
    let members = await registry.members().filter { $0.state == "alive" && !unreachable.contains($0.name) }.map(\.name)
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
