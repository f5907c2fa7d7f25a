import Cluster
import JSONRPC

/// The running cluster, as this node's drivers of plans see it.
struct LiveCluster: NodeComponent, PlanCluster {
  let core: NodeCore
  let releases: ReleaseControl
  let services: ServiceSurvey
  let writers: CatalogWriters

  var now: ContinuousClock.Instant { .now }

  /// Whether this node owns the first of a plan's runners that still exists, and may act.
  func drives(_ plan: DeploymentPlan) -> Bool {
    let lifecycle = core.lifecycle
    guard lifecycle.phase == .open, !lifecycle.lacksLease, !local.catalog.isHeld else { return false }
    guard let first = plan.parts.first(where: { !isRemoved($0.runner) }) else {
      return view.ownership.present.min() ?? node == node
    }
    return owner(of: first.runner) == node
  }

  private func isRemoved(_ runner: RunnerName) -> Bool { view.claim(of: runner) == nil && view.isRemoved(runner) }

  func owner(of runner: RunnerName) -> NodeName? { view.claim(of: runner)?.ownerName }

  func knownDeployment(of runner: RunnerName) -> Deployment? { local.catalog.deployments[runner] }

  func change(_ runner: RunnerName, _ edit: @escaping @Sendable (inout Deployment) -> Void) async throws -> Deployment?
  {
    if isRemoved(runner) { return nil }
    do { return try await releases.change(of: runner) { edit(&$0) } } catch let error as SupervisorError {
      // A runner is also unknown while it has no owner.
      throw JSONRPCError.unavailable("\(error)", retryAfterMilliseconds: 500)
    }
  }

  private func writer(of plan: DeploymentPlan) -> PlanWriter { PlanWriter(plan, writers) { drives(plan) } }

  func write(_ step: PlanProgress.Step, of plan: DeploymentPlan) async throws {
    try await ClusterSystem.$origin.withValue(plan.author.name) { try await writer(of: plan).write(step) }
  }

  func undo(_ plan: DeploymentPlan) async throws -> [String] {
    try await ClusterSystem.$origin.withValue(plan.author.name) { try await writer(of: plan).undo() }
  }

  func replaced(in step: PlanProgress.Step, of plan: DeploymentPlan) -> [String] {
    PlanWriter.replaced(among: plan.changes(of: step), in: local.catalog.services).map(\.title)
  }

  func preparation(of part: DeploymentPlan.Part, in plan: DeploymentPlan) async -> Preparation {
    await releases.preparation(of: part, in: plan)
  }

  func pinnedNode(for part: DeploymentPlan.Part, in plan: DeploymentPlan) -> NodeName? {
    let changed = Set(plan.changes.filter { $0.noun == DefinitionKind.service.noun }.map(\.name.rawValue))
    let others = local.catalog.services.services(of: part.runner).filter { !changed.contains($0.name.rawValue) }
    return (plan.changes.compactMap(\.service) + others)
      .filter { $0.runner == part.runner && $0.current.program.directory == nil }.compactMap(\.pin.node).first
  }

  func hasStopped(_ other: NodeName) async -> Bool {
    if other == node { return false }
    guard let shared = core.store.asShared else { return view.ownership.isStopped(other.member) }
    guard !view.isPresent(other.member), let alive = try? await shared.leaseholders() else { return false }
    return !alive.contains(other)
  }

  func conditions(of names: [ServiceName]) async -> [ServiceCondition] {
    let found = names.compactMap { local.catalog.services[$0] }
    // Copies may wait for the database, which says nothing about their code.
    if await core.store.outage() != nil { return found.map { ServiceCondition($0.name, .changing) } }
    return await services.statuses(of: found, isDetailed: false).map(ServiceCondition.init)
  }
}
