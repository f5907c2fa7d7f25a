import Cluster
import ExactText
import Gossip
import JSONRPC
import JobModel
import Synchronization

/// Registers and removes runners at run time, and changes the settings that override their configuration.
package struct RunnerWriter: Sendable {
  let host: any CatalogHost
  let records: RecordWriter
  let secrets: SecretWriter
  let releases: ReleaseWriter
  let tenures: TenureWriter
  /// A writer serves one call, which queries the members at most once.
  private let exempt = ExemptCache()

  private final class ExemptCache: Sendable { let value = Mutex<ExemptExecutors??>(.none) }

  init(
    host: any CatalogHost, records: RecordWriter, secrets: SecretWriter, releases: ReleaseWriter, tenures: TenureWriter
  ) {
    (self.host, self.records, self.secrets, self.releases, self.tenures) = (host, records, secrets, releases, tenures)
  }

  package func register(_ name: RunnerName, queue: QueueName, settings: Params, _ access: any CatalogAccess)
    async throws
  {
    // Validate first, so that invalid settings do not leave a runner registered.
    let overrides = try settings.runnerOverrides(over: host.catalog[name])
    let inherited = host.queue(of: name) == nil ? defaults(for: name, queue: queue) : overrides.inherited
    try await requireEqualSize(name, queue: queue, overrides.inheriting(inherited))
    if host.queue(of: name) == nil { try releases.requireShareable(queue, by: name) }
    try await create(name, queue: queue, placedFor: overrides, access)
    guard RunnerOverrides.fields.contains(where: { settings.object[$0] != nil }) else { return }
    try await update(name, settings, access)
  }

  func create(_ name: RunnerName, queue: QueueName, placedFor overrides: RunnerOverrides, _ access: any CatalogAccess)
    async throws
  {
    if host.queue(of: name) == nil {
      guard access.isAdmin || !host.shedsExecutors(of: name, queue: queue) else {
        throw JSONRPCError.unauthorized(
          "the configuration limits the executors of runner \"\(name)\", so another queue needs an admin key")
      }
      // A runner that was dropped from the configuration file has left its secrets behind.
      guard
        access.isAdmin || host.wasRemoved(name) || host.isConfigured(name, queue: queue)
          || secrets.names(of: name).isEmpty
      else {
        throw JSONRPCError.unauthorized(
          "a former runner \"\(name)\" has left secrets, so its name needs an admin key; choose another name, "
            + "or delete them with `runner remove`")
      }
      // The limit comes first, so that the runner never exists without it.
      let granted = host.catalog[name].executors ?? []
      if let executors = try await limit(for: access)?.limiting(overrides.executors, over: granted) {
        try await host.requireReady()
        try await change(name) { $0.using(executors) }
      }
      try await inheritDefaults(name, queue: queue)
      try await tenures.registering(name, access)
    }
    // A removal that was interrupted must not leave its secrets and code to the next runner of this name.
    if host.wasRemoved(name) {
      await secrets.removeAll(of: name)
      try await records.remove([.deployment], each: [ExactText(name.rawValue)])
    }
    try await host.register(name, queue: queue, overrides: overrides.inheriting(host.catalog[name].inherited))
    if host.catalog.hasRemoval(of: name) { await noteRemoval(of: name, .set(body: [])) }
  }

  /// The defaults that a new runner gets. One that the configuration describes gets none.
  func defaults(for name: RunnerName, queue: QueueName, among given: RunnerDefaults? = nil) -> RunnerDefaults {
    host.isConfigured(name, queue: queue) ? RunnerDefaults() : given ?? host.catalog.defaults
  }

  /// Call this before registering a runner. A client that repeats an interrupted call may find it registered.
  private func inheritDefaults(_ name: RunnerName, queue: QueueName) async throws(JSONRPCError) {
    let wanted = defaults(for: name, queue: queue)
    guard wanted != host.catalog[name].inherited else { return }
    try await host.requireReady()
    try await change(name, inheriting: wanted) { present in
      var overrides = present
      // A registration that failed has left earlier defaults.
      if present.inherited != wanted, !present.inherited.isEmpty {
        (overrides.workers, overrides.concurrency) = (nil, nil)
      }
      return overrides
    }
  }

  /// Changes the settings that a call names.
  /// - Parameter resets: whether the others return to their defaults.
  package func update(_ name: RunnerName, _ settings: Params, resets: Bool = false, _ access: any CatalogAccess)
    async throws
  {
    let limit = try await checkUpdate(name, settings, resets: resets, access)
    try await change(name, within: limit) { present throws(JSONRPCError) in
      try settings.runnerOverrides(over: resets ? RunnerOverrides().paused(present.isPaused) : present)
    }
  }

  /// Throws if `update` would refuse the settings.
  /// - Returns: the executors that the call may not grant.
  @discardableResult
  package func checkUpdate(_ name: RunnerName, _ settings: Params, resets: Bool, _ access: any CatalogAccess)
    async throws -> ExemptExecutors?
  {
    let present = host.catalog[name]
    let base = resets ? RunnerOverrides().paused(present.isPaused) : present
    var wanted = try settings.runnerOverrides(over: base).inheriting(present.inherited)
    if resets || ["resources", "workers"].contains(where: { settings.object.keys.contains($0) }),
      let queue = host.queue(of: name)
    {
      try await requireEqualSize(name, queue: queue, wanted)
    }
    let limit = resets || settings.object.keys.contains("executors") ? await self.limit(for: access) : nil
    if let limit { wanted.executors = try limit.limiting(wanted.executors, over: present.executors) }
    _ = try wanted.checkedBody(field: "params")
    return limit
  }

  /// The executors that this key cannot grant; `nil` if it can grant all.
  func limit(for access: any CatalogAccess) async -> ExemptExecutors? {
    if access.isAdmin { return nil }
    if let known = exempt.value.withLock({ $0 }) { return known }
    let found = await host.exemptExecutors()
    exempt.value.withLock { $0 = .some(found) }
    return found
  }

  package func setPaused(_ isPaused: Bool, _ name: RunnerName) async throws(JSONRPCError) {
    if !isPaused, host.catalog.isHeld {
      throw .wrongState("Not possible: \(RestoreHold.notice)", data: ["reason": .string(RestoreHold.notice)])
    }
    try await change(name) { $0.paused(isPaused) }
  }

  /// Removes a runner, and all that a later one of its name would inherit.
  package func remove(_ name: RunnerName) async throws(SupervisorError) {
    if host.queue(of: name) != nil { await tenures.removing(name) }
    do throws(SupervisorError) { try await host.remove(name) } catch {
      // The removal precedes the wait for the runner's jobs, which a restart may cut off.
      if host.wasRemoved(name) { await removeRecords(of: name) }
      // A runner that was dropped from the configuration file has left its secrets behind.
      guard error == .runnerNotFound(name), host.queue(of: name) == nil, !secrets.names(of: name).isEmpty,
        await host.unreadiness == nil
      else { throw error }
    }
    await removeRecords(of: name)
  }

  private func removeRecords(of name: RunnerName) async {
    await secrets.removeAll(of: name)
    try? await records.remove([.runnerSettings, .runnerOwner, .deployment], each: [ExactText(name.rawValue)])
    await noteRemoval(of: name, .remove(body: []))
  }

  /// Names the keys that a later runner of this name would not accept.
  package func warning(onRemoving name: RunnerName) -> String? {
    let keys = tenures.holders(of: tenures.subjects(of: name)).joined(separator: ", ")
    return keys.isEmpty ? nil : "these keys will not work for a new runner \(name): \(keys)"
  }

  private func noteRemoval(of name: RunnerName, _ change: RecordKeeper.Change) async {
    _ = try? await records.change(.runnerRemoval, name.rawValue) { (_, _) throws(JSONRPCError) in change }
  }

  func change(
    _ name: RunnerName, within limit: ExemptExecutors? = nil, inheriting defaults: RunnerDefaults? = nil,
    _ change: @escaping @Sendable (RunnerOverrides) throws(JSONRPCError) -> RunnerOverrides
  ) async throws(JSONRPCError) {
    try await records.change(.runnerSettings, name.rawValue) { (known, _) throws(JSONRPCError) in
      let current = known?.text ?? ""
      let present = RunnerOverrides(text: current)
      var changed = try change(present).inheriting(defaults ?? present.inherited)
      if let limit { changed.executors = try limit.limiting(changed.executors, over: present.executors) }
      let body = try changed.checkedBody(field: "params")
      return body.elementsEqual(current.utf8) ? nil : .set(body: body)
    }
  }
}

extension RunnerOverrides {
  func paused(_ isPaused: Bool) -> RunnerOverrides {
    var overrides = self
    overrides.isPaused = isPaused
    return overrides
  }

  func using(_ executors: Set<ExecutorName>?) -> RunnerOverrides {
    var overrides = self
    overrides.executors = executors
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
