import EventLoop
import ExactText
import JSONRPC
import JobModel

struct RunnerDefinition: Definition {
  let runner: RunnerName
  let queue: QueueName
  /// Never paused, since a pause is not part of a definition.
  let overrides: RunnerOverrides
  var release = Release.empty

  var runners: [RunnerName] { [runner] }
  var key: ExactText { ExactText(runner.rawValue) }
  var definition: JSON {
    .object(JSONObject(members: [("queue", .string(queue.rawValue))] + overrides.members + release.members.members))
  }
}

extension RunnerDefinition {
  init(_ entry: Params) throws {
    let name: RunnerName = try entry.name("name")
    var overrides = try entry.runnerOverrides(over: RunnerOverrides())
    if let node = try entry.optionalString("node") {
      guard let term = NodeTerm("node=\(node)") else { throw entry.invalid("node", expected: "a node's name") }
      overrides.preferred = [term] + (overrides.preferred ?? [])
    }
    _ = try overrides.paused(true).checkedBody(field: entry.path)
    let queue: QueueName = try entry.optionalName("queue") ?? QueueName(trusted: name.rawValue)
    let release = try Release(entry, of: name)
    try release.validate(entry)
    self.init(runner: name, queue: queue, overrides: RunnerOverrides(text: overrides.text), release: release)
  }
}

extension RunnerWriter: DefinitionWriter {
  func stored() async -> [RunnerDefinition] {
    await host.list.compactMap { name in
      host.queue(of: name).map {
        RunnerDefinition(
          runner: name, queue: $0, overrides: host.catalog[name].paused(false),
          release: host.catalog.deployments.current(of: name))
      }
    }
  }

  /// `cluster init` puts this runner into the configuration unasked, so a file may override its settings.
  private static let initial = RunnerName.fallback

  func configured() async throws -> [ExactText] {
    try await host.configuredRunners().subtracting([Self.initial]).map { ExactText($0.rawValue) }
  }

  func remainder(of value: RunnerDefinition) async throws -> RunnerDefinition? {
    guard value.runner == Self.initial, try await host.configuredRunners().contains(value.runner) else { return nil }
    return RunnerDefinition(runner: value.runner, queue: value.queue, overrides: RunnerOverrides())
  }

  func authorize(_ value: RunnerDefinition, _ access: any CatalogAccess) throws { try access.require(value.queue) }

  func check(_ value: RunnerDefinition, over present: RunnerDefinition?, in plan: inout ApplyPlan) async throws
    -> RunnerDefinition
  {
    if let present, present.queue != value.queue {
      throw DefinitionKind.runner.conflict(
        value.key, "has the queue \"\(present.queue)\"; remove the runner to change that")
    }
    let planned: RunnerDefaults? = plan.outcome(.runnerDefaults, ExactText(RunnerDefaults.name))
    let overrides = value.overrides.inheriting(
      present?.overrides.inherited ?? defaults(for: value.runner, queue: value.queue, among: planned))
    try await plan.planRelease(of: value, isNew: present == nil)
    let release = plan.releases.wanted[value.runner] ?? value.release
    guard let limit = await limit(for: plan.access) else {
      return RunnerDefinition(runner: value.runner, queue: value.queue, overrides: overrides, release: release)
    }
    let granted: Set<ExecutorName>? = present == nil ? [] : present?.overrides.executors
    let executors = try limit.limiting(value.overrides.executors, over: granted)
    if executors != value.overrides.executors {
      plan.warnings.append(
        "runner \(value.runner) gains no executor that is exempt from isolation without an admin key")
    }
    return RunnerDefinition(
      runner: value.runner, queue: value.queue, overrides: overrides.using(executors), release: release)
  }

  func outcome(of value: RunnerDefinition, checked: RunnerDefinition) -> RunnerDefinition {
    RunnerDefinition(
      runner: value.runner, queue: value.queue, overrides: value.overrides.inheriting(checked.overrides.inherited),
      release: value.release)
  }

  func checkDeletion(of value: RunnerDefinition, in plan: ApplyPlan) async throws -> [String] {
    if let user = plan.users[value.runner] {
      throw DefinitionKind.runner.conflict(value.key, "cannot be pruned, because \(user) uses it")
    }
    try await requireIdle(value.runner)
    return secrets.names(of: value.runner)
  }

  func apply(_ values: [RunnerDefinition], _ access: any CatalogAccess) async throws {
    let limit = await limit(for: access)
    var queues: Set<QueueName> = []
    var (firsts, others): ([RunnerDefinition], [RunnerDefinition]) = ([], [])
    for value in values {
      // The first runner of a queue decides its node.
      if queues.insert(value.queue).inserted { firsts.append(value) } else { others.append(value) }
    }
    // A runner with a size goes where earlier ones have left room, so those cannot be placed concurrently.
    func isSized(_ value: RunnerDefinition) -> Bool { value.overrides.resources?.isEmpty == false }
    for part in firsts.filter(isSized).map({ [$0] }) + [firsts.filter { !isSized($0) }, others] {
      try await forEach(part) { value in
        try await create(value.runner, queue: value.queue, placedFor: value.overrides, access)
        try await change(value.runner, within: limit) { value.overrides.paused($0.isPaused) }
      }
    }
  }

  /// Works on runners concurrently, so that they share the store's requests.
  private func forEach(
    _ values: [RunnerDefinition], _ body: @escaping @Sendable (RunnerDefinition) async throws -> Void
  )
    async throws
  {
    _ = try await values.concurrentMapUntilFailure(atOnce: values.count, body)
  }

  func warning(onDeleting value: RunnerDefinition) -> String? { warning(onRemoving: value.runner) }

  func prune(_ values: [RunnerDefinition], _ access: any CatalogAccess) async throws {
    try await forEach(values) { value in
      guard let rest = try await remainder(of: value) else { return try await delete([value]) }
      try await change(value.runner, within: limit(for: access)) { rest.overrides.paused($0.isPaused) }
      try await releases.clear(value.runner)
      try await records.remove([.runnerOwner], each: [value.key])
    }
  }

  func delete(_ values: [RunnerDefinition]) async throws {
    try await forEach(values) { value in
      // One of its schedules may have fired since the plan was made.
      try await requireIdle(value.runner)
      try await remove(value.runner)
    }
  }

  private func requireIdle(_ name: RunnerName) async throws {
    guard let reason = try await host.unfinishedJobs(of: name) else { return }
    throw JSONRPCError.wrongState(
      "The runner \"\(name)\" cannot be pruned, because \(reason)", data: ["runner": .string(name.rawValue)])
  }
}
