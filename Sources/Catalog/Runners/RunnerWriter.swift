import Cluster
import ExactText
import Gossip
import JSONRPC
import JobModel

/// Registers and removes runners at run time, and changes the settings that override their configuration.
package struct RunnerWriter: Sendable {
  let host: any CatalogHost
  let records: RecordWriter
  let secrets: SecretWriter

  package func register(_ name: RunnerName, queue: QueueName, settings: Params = Params([:])) async throws {
    // Validate first, so that invalid settings do not leave a runner registered.
    try await requireSupport(for: settings)
    let overrides = try settings.runnerOverrides(over: host.overrides[name])
    try await requireEqualSize(name, queue: queue, overrides)
    try await create(name, queue: queue, placedFor: overrides)
    if RunnerOverrides.fields.contains(where: { settings.object[$0] != nil }) { try await update(name, settings) }
  }

  func create(_ name: RunnerName, queue: QueueName, placedFor overrides: RunnerOverrides) async throws {
    // A removal that was interrupted must not leave its secrets to the next runner of this name.
    if host.wasRemoved(name) { await secrets.removeAll(of: name) }
    try await host.register(name, queue: queue, overrides: overrides)
    if host.overrides.hasRemoval(of: name) { await noteRemoval(of: name, .set(body: [])) }
  }

  /// Changes the settings that a call names.
  /// - Parameter resets: whether the others return to their defaults.
  package func update(_ name: RunnerName, _ settings: Params, resets: Bool = false) async throws {
    try await requireSupport(for: settings)
    if resets || ["resources", "workers"].contains(where: { settings.object.keys.contains($0) }),
      let queue = host.queue(of: name)
    {
      let base = resets ? RunnerOverrides().paused(host.overrides[name].isPaused) : host.overrides[name]
      try await requireEqualSize(name, queue: queue, settings.runnerOverrides(over: base))
    }
    try await change(name) { present throws(JSONRPCError) in
      try settings.runnerOverrides(over: resets ? RunnerOverrides().paused(present.isPaused) : present)
    }
  }

  package func setPaused(_ isPaused: Bool, _ name: RunnerName) async throws(JSONRPCError) {
    if !isPaused, host.overrides.isHeld {
      throw .wrongState("Not possible: \(RestoreHold.notice)", data: ["reason": .string(RestoreHold.notice)])
    }
    try await change(name) { $0.paused(isPaused) }
  }

  /// Removes a runner, and all that a later one of its name would inherit.
  package func remove(_ name: RunnerName) async throws(SupervisorError) {
    do throws(SupervisorError) { try await host.remove(name) } catch {
      if host.wasRemoved(name) { await secrets.removeAll(of: name) }
      // A runner that was dropped from the configuration file has left its secrets behind.
      guard error == .runnerNotFound(name), host.queue(of: name) == nil, !secrets.names(of: name).isEmpty,
        await host.unreadiness == nil
      else { throw error }
    }
    await secrets.removeAll(of: name)
    try? await records.remove([.runnerSettings, .runnerOwner], each: [ExactText(name.rawValue)])
    await noteRemoval(of: name, .remove(body: []))
  }

  private func noteRemoval(of name: RunnerName, _ change: RecordKeeper.Change) async {
    _ = try? await records.change(.runnerRemoval, name.rawValue) { (_, _) throws(JSONRPCError) in change }
  }

  func change(
    _ name: RunnerName, _ change: @escaping @Sendable (RunnerOverrides) throws(JSONRPCError) -> RunnerOverrides
  ) async throws(JSONRPCError) {
    try await records.change(.runnerSettings, name.rawValue) { (known, _) throws(JSONRPCError) in
      let current = known?.text ?? ""
      let body = try change(RunnerOverrides(text: current)).checkedBody(field: "params")
      return body.elementsEqual(current.utf8) ? nil : .set(body: body)
    }
  }

  /// Throws if settings are invalid, or if some member would misread them.
  private func requireSupport(for settings: Params) async throws {
    let overrides = try settings.runnerOverrides(over: RunnerOverrides())
    if overrides.resources?.isEmpty == false { try await host.require(.resources, for: nil) }
    if overrides.workers == .cluster {
      try await host.require(.clusterWorkers, for: nil)
    }
  }
}

extension RunnerOverrides {
  func paused(_ isPaused: Bool) -> RunnerOverrides {
    var overrides = self
    overrides.isPaused = isPaused
    return overrides
  }

  func checkedBody(field: String) throws(JSONRPCError) -> [UInt8] {
    let body = Array(text.utf8)
    guard body.count <= Record.maximumBodyBytes else {
      throw .invalidParams(field: field, expected: "settings that together take less than 1 KiB")
    }
    return body
  }
}
