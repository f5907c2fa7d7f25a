import Cluster
import Gossip
import JSONRPC
import Supervisor

// `secret.set`, `secret.list` and `secret.delete`. None of them returns a value.

extension SupervisorAPI {
  /// Every node keeps all secrets in memory.
  private static let maximumSecrets = 4096

  var secretMethods: [String: Method<APICall>] {
    [
      "secret.set": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.require([.admin], params, call, fields: ["secret", "runner", "name", "value"])
        try await setSecret(of: params.name("runner"), named: params.secretName(), to: params.secretValue())
        return .null
      },
      "secret.list": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.require([.admin], params, call, fields: ["secret", "runner"])
        let runner: RunnerName? = try params.optionalName("runner")
        let entries = secrets.list(of: runner)
        if let runner, entries.isEmpty, !registry.isKnown(runner) { throw .notFound("runner", runner.rawValue) }
        return .array(entries.map(describeSecret))
      },
      "secret.delete": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.require([.admin], params, call, fields: ["secret", "runner", "name"])
        let runner: RunnerName = try params.name("runner")
        let name = try params.secretName()
        try await changeRecord(StoredSecret.kind, StoredSecret.recordName(runner, name)) {
          (known, _) throws(JSONRPCError) in
          guard known?.isRemoved == false else { throw .notFound("secret", name) }
          return .remove(body: [])
        }
        return .null
      },
    ]
  }

  /// Deletes the secrets of a runner that was removed.
  func removeSecrets(of runner: RunnerName) async {
    // A removal that cannot be written takes effect anyway, and is written later.
    for entry in secrets.list(of: runner) { try? await removeRecord(StoredSecret.kind, entry.secret.recordName) }
  }

  private func describeSecret(_ entry: SecretVault.Entry) -> JSON {
    [
      "runner": .string(entry.secret.runner.rawValue), "name": .string(entry.secret.name),
      "updated_at": JSON.time(entry.updatedAt), "readable": .bool(secrets.canRead(entry)),
    ]
  }

  private func setSecret(of runner: RunnerName, named name: String, to value: String) async throws(JSONRPCError) {
    guard registry.isKnown(runner) else {
      if let reason = await registry.unreadiness { throw .unavailable(reason, retryAfterMilliseconds: 500) }
      throw .notFound("runner", runner.rawValue)
    }
    let secret: StoredSecret
    do throws(SecretUnavailable) { secret = try await secrets.seal(value, named: name, of: runner) } catch {
      throw .wrongState(error.reason, data: ["setting": "secrets.keys"])
    }
    try await mapErrors { () async throws(SupervisorError) in try await registry.require(.secrets) }
    try await changeRecord(StoredSecret.kind, secret.recordName) { (known, all) throws(JSONRPCError) in
      let count = all.liveCount(of: StoredSecret.kind)
      guard known?.isRemoved == false || count < Self.maximumSecrets else {
        throw .wrongState(
          "The limit of \(Self.maximumSecrets) secrets is reached; delete unused ones",
          data: ["limit": .int(Int64(Self.maximumSecrets))])
      }
      return .set(body: secret.body)
    }
    // A concurrent removal of the runner has missed this secret.
    if !registry.isKnown(runner) {
      try await removeRecord(StoredSecret.kind, secret.recordName)
      throw .notFound("runner", runner.rawValue)
    }
  }
}

extension Params {
  fileprivate func secretName() throws(JSONRPCError) -> String {
    let name = try string("name")
    guard StoredSecret.isName(name) else {
      throw invalid("name", expected: #"1 to 128 ASCII letters, digits, "_", "." or "-""#)
    }
    return name
  }

  /// The error never quotes the value, whatever its type.
  fileprivate func secretValue() throws(JSONRPCError) -> String {
    let limit = StoredSecret.maximumValueBytes
    guard let value = optional("value")?.stringValue, (1...limit).contains(value.utf8.count), !value.utf8.contains(0)
    else { throw invalid("value", expected: "a string of 1 to \(limit) bytes without NUL") }
    return value
  }
}
