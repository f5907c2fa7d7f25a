import Cluster
import ExactText
import Gossip
import JSONRPC
import JobModel

/// Makes all changes to services. A service of a runner that the key may not access is reported as not found.
package struct ServiceWriter: Sendable {
  let host: any CatalogHost
  let records: RecordWriter
  let vault: SecretVault

  static let maximumServices = 500
  private static let kinds: [RecordKind] = [
    .service, .serviceOwner, .settledRevision, .haltedRollout, .serviceSite, .placementOverride,
  ]

  private var directory: ServiceDirectory { host.catalog.services }

  package func service(_ name: ServiceName, _ access: any CatalogAccess) throws(JSONRPCError) -> Service {
    guard let found = directory[name], access.allows(found.runner) else { throw .notFound("service", name.rawValue) }
    return found
  }

  /// Returns a service that the key may change.
  package func changeable(_ name: ServiceName, _ access: any CatalogAccess) throws(JSONRPCError) -> Service {
    let found = try service(name, access)
    for runner in found.runners { try access.require(runner) }
    return found
  }

  /// Repeating the call changes nothing.
  package func create(_ params: Params, _ access: any CatalogAccess) async throws {
    let given = withRelease(try Service(params), keeping: nil)
    try authorize(given, access)
    try requireKnownNode(of: given)
    try await requireRunnable(given)
    try host.requireJoined()
    let wanted = try await supported(given)
    if directory[wanted.name] == nil { try await requireDefaults(of: wanted) }
    let body = await body(of: inheritingStop(wanted), over: nil)
    try await records.change(.service, wanted.name.rawValue) { (known, all) throws(JSONRPCError) in
      if Service(known)?.isRepeated(by: wanted) == true { return nil }
      guard known?.isRemoved != false else {
        throw DefinitionKind.service.conflict(wanted.key, "already exists with different settings; update or delete it")
      }
      guard all.liveCount(of: .service) < Self.maximumServices else {
        throw .wrongState(
          "The limit of \(Self.maximumServices) services is reached; delete unused ones",
          data: ["limit": .int(Int64(Self.maximumServices))])
      }
      return .set(body: body)
    }
  }

  /// Changes the fields that a call names.
  package func update(_ name: ServiceName, _ params: Params, _ access: any CatalogAccess) async throws {
    let given = try Service(params, over: service(name, access))
    let keepsDefaults = try await supported(given).hasDefaults
    try await redefine(name, access) { (present) throws(JSONRPCError) in
      let wanted = withRelease(try Service(params, over: present), keeping: present)
      return try redefining(present, as: keepsDefaults ? wanted : wanted.withoutDefaults)
    }
  }

  /// Returns to the last different program, and keeps all other settings.
  package func rollBack(_ name: ServiceName, _ access: any CatalogAccess) async throws {
    try await redefine(name, access) { (present) throws(JSONRPCError) in
      guard let previous = present.rollbackTarget else {
        throw .wrongState(
          "Service \"\(name)\" has no previous program that differs from its current one",
          data: ["service": .string(name.rawValue)])
      }
      var result = present.rolledBack(to: previous.program, isSettled: directory.isSettled(present), at: .now)
      result.current.hasTrial = false
      return result.resized(since: present)
    }
  }

  private func redefine(
    _ name: ServiceName, _ access: any CatalogAccess,
    _ edited: @escaping @Sendable (Service) throws(JSONRPCError) -> Service
  ) async throws {
    let present = try service(name, access)
    let planned = try edited(present)
    try authorize(planned, access)
    try requireKnownNode(of: planned)
    if planned.current.id != present.current.id { try await requireRunnable(planned) }
    try await requireDefaults(of: planned)
    try await change(name, access) { (latest) throws(JSONRPCError) in
      latest = try edited(latest)
      try authorize(latest, access)
    }
  }

  /// Removes a definition's defaults while a member would ignore them, or throws if the caller has stated one.
  private func supported(_ value: Service) async throws(SupervisorError) -> Service {
    guard value.hasDefaults, try await !records.mayAdopt(.newDefaults, of: host) else { return value }
    guard value.failover == false || value.demandsStrict else { return value.withoutDefaults }
    try await records.require(.newDefaults, of: host)
    return value
  }

  /// Call this with a service as it is about to be stored.
  private func requireDefaults(of value: Service) async throws(SupervisorError) {
    if value.hasDefaults { try await records.require(.newDefaults, of: host) }
  }

  /// Gives a definition the current release of its runner.
  /// - Parameter present: keeps its release, which a rollback or a deployment may have chosen.
  private func withRelease(_ value: Service, keeping present: Service?) -> Service {
    let program = value.current.program
    if let former = present?.current.program, (former.directory == nil) == (program.directory == nil) {
      return value.starting(with: former.release)
    }
    return value.starting(with: host.catalog.deployments.current(of: value.runner).share(of: program))
  }

  /// Begins a rolling change of those of a runner's services that have another release.
  func setRelease(_ release: Release, of names: [ExactText]) async throws(JSONRPCError) {
    try await records.change([.service], each: names) { (_, known, _) throws(JSONRPCError) in
      guard let present = Service(known) else { return nil }
      return present.following(release, isSettled: directory.isSettled(present)).map {
        .set(body: body(of: $0, over: present))
      }
    }
  }

  /// Also starts a stopped service.
  package func restart(_ name: ServiceName, _ access: any CatalogAccess) async throws(JSONRPCError) {
    try await change(name, access) { (latest) throws(JSONRPCError) in
      latest = latest.revised(to: latest.current.program, isSettled: directory.isSettled(latest), at: .now)
      latest.isStopped = false
      latest.runnerStop = nil
    }
  }

  /// Starting also undoes `stop_runner` for this service.
  package func setStopped(_ isStopped: Bool, _ name: ServiceName, _ access: any CatalogAccess)
    async throws(JSONRPCError)
  {
    try await change(name, access) { (latest) throws(JSONRPCError) in
      latest.isStopped = isStopped
      if !isStopped { latest.runnerStop = nil }
    }
  }

  package func setRunnerStop(_ stop: Service.RunnerStop?, of runners: [RunnerName]) async throws(JSONRPCError) {
    let names = directory.all.filter { runners.contains($0.runner) }.map(\.key)
    try await records.change([.service], each: names) { (_, known, _) throws(JSONRPCError) in
      guard var latest = Service(known), runners.contains(latest.runner), latest.runnerStop != stop else { return nil }
      if latest.runnerStop == .forced, stop == .graceful { return nil }
      if latest.runnerStop != nil, stop == .pending { return nil }
      latest.runnerStop = stop
      return .set(body: latest.body)
    }
  }

  /// Stops those of these services whose stop is still pending.
  package func completeRunnerStop(of services: [Service]) async throws(JSONRPCError) {
    try await records.change([.service], each: services.map(\.key)) {
      (_, known, _) throws(JSONRPCError) in
      guard var latest = Service(known), latest.runnerStop == .pending else { return nil }
      latest.runnerStop = .graceful
      return .set(body: latest.body)
    }
  }

  /// Throws if another runner's service has a key for this one, which would also fit a later runner of its name.
  package func requireUnserved(_ runner: RunnerName) throws(JSONRPCError) {
    for service in directory.all {
      let revisions = [service.current, directory.isSettled(service) ? nil : service.previous]
      guard revisions.contains(where: { $0?.program.workerRunners.contains(runner) == true }) else { continue }
      throw DefinitionKind.runner.conflict(
        ExactText(runner.rawValue), "is among the worker_runners of service \"\(service.name)\"; update that first")
    }
  }

  package func removeAll(of runner: RunnerName) async throws(JSONRPCError) {
    try await delete(directory.services(of: runner))
  }

  package func delete(_ name: ServiceName, _ access: any CatalogAccess) async throws(JSONRPCError) {
    if directory[name] == nil, try await records.removeUnreadable(Self.kinds, name.rawValue, access) { return }
    try await delete([changeable(name, access)])
  }

  package func delete(_ services: [Service]) async throws(JSONRPCError) {
    try await records.remove(Self.kinds, each: services.map(\.key))
  }

  private func change(
    _ name: ServiceName, _ access: any CatalogAccess,
    _ edit: @escaping @Sendable (inout Service) throws(JSONRPCError) -> Void
  ) async throws(JSONRPCError) {
    try await records.change(.service, name.rawValue) { (known, _) throws(JSONRPCError) in
      guard var latest = Service(known), access.allows(latest.runner) else {
        let kept = try service(name, access)
        throw DefinitionKind.service.conflict(kept.key, "cannot be changed, because this node cannot read it")
      }
      for runner in latest.runners { try access.require(runner) }
      let present = latest
      try edit(&latest)
      let body = body(of: latest, over: present)
      return known?.body == body ? nil : .set(body: body)
    }
  }

  /// A new service of a stopped runner waits for `start_runner`.
  func inheritingStop(_ value: Service) async -> Service {
    var result = value
    if directory[value.name] == nil, await host.isStopped(runner: value.runner) { result.runnerStop = .graceful }
    return result
  }

  /// Keeps the stops, and the revision unless the program differs.
  /// - Parameter renewsSecrets: whether a secret that has changed makes a new revision too.
  private func redefining(_ present: Service?, as wanted: Service, renewsSecrets: Bool = false) throws(JSONRPCError)
    -> Service
  {
    guard let present else { return wanted }
    try Self.requireSameRunner(present, wanted)
    let program = wanted.current.program
    var result = present
    if !program.isSame(as: present.current.program) || wanted.changesShell(of: present)
      || renewsSecrets && !staleSecrets(of: present).isEmpty
    {
      result = present.revised(to: program, isSettled: directory.isSettled(present), at: .now)
    } else if program.job.rules.strict == false {
      // The copies of an earlier release stay as they are, but later revisions must know the choice.
      result.current.program = program
    }
    if program.resources != present.current.program.resources { result.sizedAt = wanted.sizedAt }
    (result.nodes, result.count) = (wanted.nodes, wanted.count)
    result.failover = wanted.failover
    result.healthyAfterSeconds = wanted.healthyAfterSeconds
    result.pin.move(to: wanted.pin.node, site: directory.site(of: present))
    return result
  }

  static func requireSameRunner(_ present: Service, _ wanted: Service) throws(JSONRPCError) {
    guard present.runner != wanted.runner else { return }
    throw DefinitionKind.service.conflict(
      present.key, "has the runner \"\(present.runner)\"; delete the service to change that")
  }

  private func requireRunnable(_ value: Service) async throws {
    guard let queue = host.queue(of: value.runner) else { throw JSONRPCError.notFound("runner", value.runner.rawValue) }
    _ = try await doubt(about: value, queue: queue, overrides: host.catalog[value.runner])
    let further = value.current.program.workerRunners
    for runner in further where host.queue(of: runner) == nil { throw JSONRPCError.notFound("runner", runner.rawValue) }
  }

  /// A pin to a node that has been forgotten since does not stand in the way of other changes.
  private func requireKnownNode(of value: Service) throws(JSONRPCError) {
    guard let node = value.pin.node, node != directory[value.name]?.pin.node, !host.isMember(node) else { return }
    throw DefinitionKind.service.conflict(value.key, "is pinned to \"\(node)\", but no member has that name")
  }

  /// Throws if no node can run the service. Returns why this one cannot, if another may have other executors.
  private func doubt(about value: Service, queue: QueueName, overrides: RunnerOverrides) async throws(JSONRPCError)
    -> String?
  {
    let job = value.current.program.job
    if let reason = value.executorRefusal(under: overrides) { throw DefinitionKind.service.conflict(value.key, reason) }
    // A stored check is skipped, and does not stand in the way of other changes.
    if let check = value.current.program.check, directory[value.name]?.current.program.check?.command != check.command,
      let reason = host.checkRefusal(of: job, queue: queue, overrides: overrides)
    {
      throw DefinitionKind.service.conflict(value.key, "cannot have a check: \(reason)")
    }
    // Copies run on nodes even if the runner's jobs go to workers.
    var local = overrides
    local.workers = .local
    guard let problem = await host.problem(of: job, queue: queue, overrides: local) else { return nil }
    guard host.hasPeers else { throw DefinitionKind.service.conflict(value.key, "cannot run: \(problem)") }
    return problem
  }
}

extension ServiceWriter: DefinitionWriter {
  func stored() -> [Service] { directory.all }
  func configured() -> [ExactText] { [] }

  func completed(_ given: Service, over present: Service?, in plan: ApplyPlan) -> Service {
    var value = given
    if let present, !given.statesCount { value.count = present.count }
    if let release = plan.releases.wanted[value.runner] {
      return value.starting(with: release.share(of: value.current.program))
    }
    return withRelease(value, keeping: host.catalog.deployments[value.runner]?.next == nil ? nil : present)
  }

  func authorize(_ value: Service, _ access: any CatalogAccess) throws(JSONRPCError) {
    for runner in value.runners { try access.require(runner) }
    // A worker's key may submit as any caller, which a key that is bound to one must not gain.
    if value.current.program.isWorker { try access.requireAllCallers() }
  }

  func check(_ value: Service, over present: Service?, in plan: inout ApplyPlan) async throws -> Service {
    guard let runner: RunnerDefinition = plan.outcome(.runner, ExactText(value.runner.rawValue)) else {
      throw JSONRPCError.notFound("runner", value.runner.rawValue)
    }
    for name in value.current.program.workerRunners {
      let found: RunnerDefinition? = plan.outcome(.runner, ExactText(name.rawValue))
      if found == nil { throw JSONRPCError.notFound("runner", name.rawValue) }
    }
    if let problem = try await doubt(about: value, queue: runner.queue, overrides: runner.overrides) {
      plan.warnings.append("service \(value.name) could not run on this node: \(problem)")
    }
    try requireKnownNode(of: value)
    return try await redefining(present, as: supported(value), renewsSecrets: true)
  }

  func apply(_ values: [Service], _ access: any CatalogAccess) async throws {
    var prepared: [Service] = []
    for value in values {
      let wanted = try await inheritingStop(supported(value))
      try await requireDefaults(of: redefining(directory[value.name], as: wanted))
      prepared.append(wanted)
    }
    let wanted = Dictionary(prepared.map { ($0.key, $0) }) { $1 }
    try await records.change([.service], each: values.map(\.key)) { (subject, known, _) throws(JSONRPCError) in
      let present = Service(known)
      try DefinitionKind.service.requireAccess(to: known, isReadable: present != nil, access)
      let body = try body(of: redefining(present, as: wanted[subject.name]!, renewsSecrets: true), over: present)
      return known?.body == body ? nil : .set(body: body)
    }
  }
}
