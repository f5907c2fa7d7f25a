import JSONRPC
import Supervisor

// `secret.set`, `secret.list` and `secret.delete`. None of them returns a value.

extension SupervisorAPI {
  var secretMethods: [String: Method<APICall>] {
    [
      "secret.set": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call, fields: ["secret", "runner", "name", "value"])
        try await mapCatalogErrors {
          try await writers.secrets.set(
            of: params.optionalName("runner") ?? RunnerName.fallback, named: params.secretName(),
            to: params.secretValue())
        }
        return .null
      },
      "secret.list": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call, fields: ["secret", "runner"])
        let runner: RunnerName? = try params.optionalName("runner")
        let entries = secrets.list(of: runner)
        if let runner, entries.isEmpty, !registry.runners.isKnown(runner) { throw .notFound("runner", runner.rawValue) }
        return .array(entries.map(describeSecret))
      },
      "secret.delete": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call, fields: ["secret", "runner", "name"])
        try await writers.secrets.delete(
          of: params.optionalName("runner") ?? RunnerName.fallback, named: params.secretName())
        return .null
      },
    ]
  }

  private func describeSecret(_ entry: SecretVault.Entry) -> JSON {
    [
      "runner": .string(entry.secret.runner.rawValue), "name": .string(entry.secret.name),
      "updated_at": JSON.time(entry.updatedAt), "readable": .bool(secrets.canRead(entry)),
    ]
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
