import Cluster
import ExactText
import Gossip
import JSONRPC
import JobModel

/// Changes the cluster's `RunnerDefaults`.
package struct RunnerDefaultsWriter: Sendable {
  let host: any CatalogHost
  let records: RecordWriter

  /// Changes the defaults that a call names.
  /// - Parameter resets: whether the others are cleared.
  package func update(_ params: Params, resets: Bool) async throws {
    try host.requireJoined()
    try await change { (present) throws(JSONRPCError) in try (resets ? RunnerDefaults() : present).changed(by: params) }
  }

  private func change(_ change: @escaping @Sendable (RunnerDefaults) throws(JSONRPCError) -> RunnerDefaults)
    async throws(JSONRPCError)
  {
    try await records.change(.runnerDefaults, RunnerDefaults.name) { (known, _) throws(JSONRPCError) in
      let current = known?.text ?? ""
      let text = try change(RunnerDefaults(RunnerOverrides(text: current))).overrides.text
      if text.utf8.elementsEqual(current.utf8) { return nil }
      return text.isEmpty ? .remove(body: []) : .set(body: Array(text.utf8))
    }
    guard host.catalog.defaults.isEmpty else { return }
    try await records.remove([.runnerDefaultsOwner], each: [ExactText(RunnerDefaults.name)])
  }
}

extension RunnerDefaultsWriter: DefinitionWriter {
  func stored() async -> [RunnerDefaults] { [host.catalog.defaults].filter { !$0.isEmpty } }
  func configured() async throws -> [ExactText] { [] }
  func authorize(_ value: RunnerDefaults, _ access: any CatalogAccess) throws {}

  func check(_ value: RunnerDefaults, over present: RunnerDefaults?, in plan: inout ApplyPlan) async throws
    -> RunnerDefaults
  { value }

  func apply(_ values: [RunnerDefaults], _ access: any CatalogAccess) async throws {
    for value in values { try await change { _ in value } }
  }

  func delete(_ values: [RunnerDefaults]) async throws { try await change { _ in RunnerDefaults() } }
}
