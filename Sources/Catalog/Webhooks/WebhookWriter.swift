import Cluster
import ExactText
import Gossip
import JSONRPC
import JobModel

/// Makes all changes to stored webhooks.
package struct WebhookWriter: Sendable {
  let host: any CatalogHost
  let records: RecordWriter
  let vault: SecretVault

  /// Each of them reads every node's event log.
  static let maximumWebhooks = 32
  private static let maximumBytes = 32_768

  package func create(_ params: Params) async throws {
    let hook = try StoredWebhook(params)
    try await refuseConfigured(hook.name)
    try await save(hook.name) { (present) throws(JSONRPCError) in
      guard present == nil else { throw DefinitionKind.webhook.conflict(hook.key, "already exists") }
      return hook
    }
    await host.waitForWebhooks()
  }

  /// Also encrypts the credentials again, with the current key.
  package func update(_ params: Params) async throws {
    let name = try await existingName(params)
    try await save(name) { (present) throws(JSONRPCError) in
      guard let present else { throw .notFound("webhook", name) }
      guard present.url != nil else {
        throw .wrongState(
          "This node cannot decrypt the webhook; add its key to secrets.keys, or delete it",
          data: ["setting": "secrets.keys"])
      }
      return try StoredWebhook(params, over: present)
    }
    await host.waitForWebhooks()
  }

  package func remove(_ params: Params) async throws {
    try await remove(named: [ExactText(existingName(params))])
  }

  private func remove(named names: [ExactText]) async throws {
    try await records.remove([.webhook, .webhookOwner], each: names)
    await host.waitForWebhooks()
  }

  private func existingName(_ params: Params) async throws -> String {
    let name = try params.string("name").shortened(toBytes: 256)
    if stored().contains(where: { $0.name.isExactly(name) }) { return name }
    if vault.unreadableWebhooks.containsExactly(name) { return name }
    try await refuseConfigured(name)
    throw JSONRPCError.notFound("webhook", name)
  }

  private func refuseConfigured(_ name: String) async throws {
    guard await configured().contains(ExactText(name)) else { return }
    throw DefinitionKind.webhook.conflict(ExactText(name), "is defined in a node's configuration")
  }

  private func save(
    _ name: String, _ make: @escaping @Sendable (StoredWebhook?) throws(JSONRPCError) -> StoredWebhook
  ) async throws {
    let keys: [[UInt8]]
    do throws(SecretUnavailable) { keys = try await vault.sealingKeys() } catch {
      throw JSONRPCError.wrongState(error.reason, data: ["setting": "secrets.keys"])
    }
    try host.requireJoined()
    try await records.change(.webhook, name) { (known, all) throws(JSONRPCError) in
      let hook = try make(known.flatMap { StoredWebhook($0, keys: keys) })
      guard known?.isRemoved == false || all.liveCount(of: .webhook) < Self.maximumWebhooks else {
        throw .wrongState(
          "The limit of \(Self.maximumWebhooks) webhooks is reached; delete unused ones",
          data: ["limit": .int(Int64(Self.maximumWebhooks))])
      }
      guard let body = hook.body(keys: keys), body.count <= Self.maximumBytes else {
        throw .invalidField("params", "must take at most \(Self.maximumBytes) bytes when stored")
      }
      return .set(body: body)
    }
  }
}

extension WebhookWriter: DefinitionWriter {
  func stored() -> [StoredWebhook] { vault.webhooks.map { $0.hook } }

  func configured() async -> [ExactText] {
    let served = await host.webhookNames()
    return served.subtracting(vault.webhooks.map { $0.hook.name } + vault.unreadableWebhooks).map { ExactText($0) }
  }

  /// The admin scope suffices.
  func authorize(_ value: StoredWebhook, _ access: any CatalogAccess) {}

  func check(_ value: StoredWebhook, over present: StoredWebhook?, in plan: inout ApplyPlan) throws -> StoredWebhook {
    do throws(SecretUnavailable) { try vault.checkSealing() } catch {
      throw JSONRPCError.wrongState(error.reason, data: ["setting": "secrets.keys"])
    }
    guard let present else { return value }
    var marked = value
    marked.changedCredentials = value.credentials.keys.filter { value.credentials[$0] != present.credentials[$0] }
    return marked
  }

  func apply(_ values: [StoredWebhook], _ access: any CatalogAccess) async throws {
    _ = try await values.concurrentMapUntilFailure(atOnce: values.count) { hook in
      try await save(hook.name) { (_) throws(JSONRPCError) in hook }
    }
    await host.waitForWebhooks()
  }

  func delete(_ values: [StoredWebhook]) async throws { try await remove(named: values.map(\.key)) }
}

extension CatalogHost {
  /// Returns once the reachable members serve the stored webhooks, so that the next job's end is reported.
  fileprivate func waitForWebhooks() async { _ = await webhookNames() }
}
