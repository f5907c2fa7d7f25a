import Cluster
import ExactText
import Gossip
import JSONRPC
import JobModel

/// Makes all changes to secrets.
package struct SecretWriter: Sendable {
  let host: any CatalogHost
  let records: RecordWriter
  let vault: SecretVault

  /// Every node keeps all secrets in memory.
  private static let maximumSecrets = 4096

  func names(of runner: RunnerName) -> [String] { vault.list(of: runner).map(\.secret.name) }

  package func set(of runner: RunnerName, named name: String, to value: String) async throws {
    guard host.queue(of: runner) != nil else {
      if let reason = await host.unreadiness { throw JSONRPCError.unavailable(reason, retryAfterMilliseconds: 500) }
      throw SupervisorError.runnerNotFound(runner)
    }
    let secret: StoredSecret
    do throws(SecretUnavailable) { secret = try await vault.seal(value, named: name, of: runner) } catch {
      throw JSONRPCError.wrongState(error.reason, data: ["setting": "secrets.keys"])
    }
    try host.requireJoined()
    try await records.change(.secret, secret.recordName) { (known, all) throws(JSONRPCError) in
      guard known?.isRemoved == false || all.liveCount(of: .secret) < Self.maximumSecrets else {
        throw .wrongState(
          "The limit of \(Self.maximumSecrets) secrets is reached; delete unused ones",
          data: ["limit": .int(Int64(Self.maximumSecrets))])
      }
      return .set(body: secret.body)
    }
    // A concurrent removal of the runner has missed this secret.
    if host.queue(of: runner) == nil {
      try await records.remove([.secret], each: [ExactText(secret.recordName)])
      throw SupervisorError.runnerNotFound(runner)
    }
  }

  package func delete(of runner: RunnerName, named name: String) async throws(JSONRPCError) {
    try await records.change(.secret, StoredSecret.recordName(runner, name)) { (known, _) throws(JSONRPCError) in
      guard known?.isRemoved == false else { throw .notFound("secret", name) }
      return .remove(body: [])
    }
  }

  func removeAll(of runner: RunnerName) async {
    // A removal that cannot be written takes effect anyway, and is written later.
    try? await records.remove([.secret], each: vault.list(of: runner).map { ExactText($0.secret.recordName) })
  }
}
