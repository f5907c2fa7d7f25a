import JSONRPC

/// Derives a plan's next action from its record, and carries it out. It remembers only how long it has waited, so the
/// driver of another node can continue at any point.
package struct PlanDriver: Sendable {
  private typealias Failure = PlanProgress.Failure

  private enum Result {
    case done
    /// The text changes whenever there is progress.
    case waiting(String, atMost: Duration?)
    case failed(Failure)
  }

  /// What this driver has seen of the present step.
  private struct Memory {
    let progress: PlanProgress
    var hasWritten = false
    var awaited: (text: String, since: ContinuousClock.Instant)?
    var watch = ServiceWatch()
  }

  private var memory: Memory?
  /// The error that keeps the present step from being carried out, and since when it has.
  package private(set) var obstacle: (reason: String, since: ContinuousClock.Instant)?

  /// How long a node may take beyond the timeouts of its commands, to unpack the files or to be declared down.
  private static let allowance = Duration.seconds(120)
  /// How long an error is retried that is not known to pass.
  private static let patience = Duration.seconds(30)

  package init() {}

  /// Whether a plan needs a driver.
  package static func hasWork(_ plan: DeploymentPlan, in cluster: some PlanCluster) -> Bool {
    plan.progress.step != .ended || plan.progress.heedsUndoRequest && undoRequest(of: plan, in: cluster) != nil
  }

  private static func undoRequest(of plan: DeploymentPlan, in cluster: some PlanCluster) -> String? {
    plan.parts.lazy.compactMap { cluster.knownDeployment(of: $0.runner)?.next }.filter { $0.plan == plan.id }
      .compactMap(\.undoneBy).first
  }

  /// Returns the plan as it must be stored next, which is the same one while it waits.
  package mutating func advance(_ stored: DeploymentPlan, in cluster: some PlanCluster) async -> DeploymentPlan {
    if memory?.progress != stored.progress { (memory, obstacle) = (Memory(progress: stored.progress), nil) }
    var plan = stored
    var result: Result
    do {
      result = try await perform(&plan, in: cluster)
      obstacle = nil
    } catch {
      result = self.result(of: error, at: cluster.now)
    }
    if case .waiting(let text, let limit) = result {
      if memory?.awaited?.text != text { memory?.awaited = (text, cluster.now) }
      guard let limit, let since = memory?.awaited?.since, since + limit < cluster.now else { return plan }
      result = .failed(Failure("the deployment has made no progress within code.timeout: \(text)"))
    }
    if case .failed(let failure) = result {
      plan.progress.fail(failure, keeps: plan.terms.keepsOnFailure)
    } else {
      repeat { plan.progress.complete(at: .now) } while Self.hasNothingToDo(plan)
    }
    return plan
  }

  private static func hasNothingToDo(_ plan: DeploymentPlan) -> Bool {
    switch plan.progress.step {
    case .updatingStores, .updating: plan.changes(of: plan.progress.step).isEmpty
    case .migrating: !plan.parts.contains(where: \.migrates)
    default: false
    }
  }

  private mutating func result(of error: any Error, at now: ContinuousClock.Instant) -> Result {
    let reason = CatalogWriters.reason(for: error)
    obstacle = (reason, obstacle?.since ?? now)
    // Nothing can be said about services during an outage.
    memory?.watch = ServiceWatch()
    switch error {
    case let error as JSONRPCError where ![ErrorCode.unavailable, ErrorCode.unreachable].contains(error.code):
      return .failed(Failure(error.message))
    case is JSONRPCError: break
    case let error as SupervisorError where error.isTransient: break
    default: if obstacle?.since ?? now < now - Self.patience { return .failed(Failure(reason)) }
    }
    return .waiting("", atMost: nil)
  }

  private mutating func perform(_ plan: inout DeploymentPlan, in cluster: some PlanCluster) async throws -> Result {
    let (step, id) = (plan.progress.step, plan.id)
    if plan.progress.heedsUndoRequest, let key = Self.undoRequest(of: plan, in: cluster) {
      return .failed(.requested(by: key))
    }
    if (.preparing ... .committing).contains(step), let runner = try await lostRunner(of: plan, in: cluster) {
      return .failed(Failure("runner \(runner) was removed during the deployment", of: runner))
    }
    switch step {
    case .locking: return try await lock(&plan, in: cluster)
    case .preparing:
      if memory?.hasWritten != true {
        _ = try await changeAll(of: plan, in: cluster) { known, _ in known.activate(id) }
      }
      try await writeOnce(plan, in: cluster)
      return await prepare(plan, in: cluster)
    case .updatingStores, .updating:
      try await writeOnce(plan, in: cluster)
      return await update(plan, in: cluster)
    case .migrating: return try await migrate(&plan, in: cluster)
    case .committing: return try await commit(plan, in: cluster)
    case .pruning: try await cluster.write(step, of: plan)
    case .undoing: return try await undo(&plan, in: cluster)
    case .restoring: return await restore(plan, in: cluster)
    case .unlocking:
      let outcome = plan.progress.outcome ?? .halted
      let all = try await changeAll(of: plan, in: cluster) { known, _ in known.unlock(id, as: outcome) }
      return try await awaitMigrations(among: all, of: id, in: cluster) ?? .done
    case .ended: return .waiting("", atMost: nil)
    }
    return .done
  }

  private mutating func writeOnce(_ plan: DeploymentPlan, in cluster: some PlanCluster) async throws {
    if memory?.hasWritten != true { try await cluster.write(plan.progress.step, of: plan) }
    memory?.hasWritten = true
  }

  /// Leaves out the runners that were removed.
  private func changeAll(
    of plan: DeploymentPlan, in cluster: some PlanCluster,
    _ edit: @escaping @Sendable (inout Deployment, DeploymentPlan.Part) -> Void
  ) async throws -> [Deployment] {
    try await plan.parts.concurrentMapUntilFailure(atOnce: 50) { part in
      try await cluster.change(part.runner) { edit(&$0, part) }
    }.compactMap(\.self)
  }

  private func lostRunner(of plan: DeploymentPlan, in cluster: some PlanCluster) async throws -> RunnerName? {
    for runner in plan.parts.map(\.runner) where cluster.knownDeployment(of: runner)?.isHeld(by: plan.id) != true {
      if try await cluster.change(runner, { _ in })?.isHeld(by: plan.id) != true { return runner }
    }
    return nil
  }

  // MARK: Steps

  /// Of two plans with the same first runner, one gets all locks.
  private func lock(_ plan: inout DeploymentPlan, in cluster: some PlanCluster) async throws -> Result {
    let (id, inherited, first) = (plan.id, plan.inherited, plan.parts[0])
    var held: [Deployment] = []
    if try await cluster.change(first.runner, { $0.lock(for: id, first, inheriting: inherited) })?.isHeld(by: id)
      == true
    {
      held = try await changeAll(of: plan, in: cluster) { $0.lock(for: id, $1, inheriting: inherited) }
    }
    guard held.count(where: { $0.isHeld(by: id) }) == plan.parts.count else {
      return .failed(Failure("another change of its runners has come first"))
    }
    let names = plan.changes.filter { !$0.isInherited }.compactMap { $0.service?.name }
    plan.progress.broken.formUnion(await cluster.conditions(of: names).filter(\.isBroken).map(\.name))
    return .done
  }

  /// All runners prepare before the first migration, which could not be undone.
  private func prepare(_ plan: DeploymentPlan, in cluster: some PlanCluster) async -> Result {
    var awaited: [String] = []
    for part in plan.parts where part.needsTrees {
      let preparation = await cluster.preparation(of: part, in: plan)
      if let reason = preparation.failure { return .failed(Self.failure(of: part, reason)) }
      awaited += preparation.pending.map { "\($0) is preparing runner \(part.runner)" }
    }
    // A node may have to run both `install` and `prepare`.
    return awaited.isEmpty ? .done : .waiting(awaited.joined(separator: ", "), atMost: Self.limit(of: plan) * 2)
  }

  private static func failure(of part: DeploymentPlan.Part, _ reason: String) -> Failure {
    Failure("cannot deploy runner \(part.runner): \(reason)", of: part.runner)
  }

  private static func limit(of plan: DeploymentPlan) -> Duration {
    let seconds = plan.parts.compactMap { $0.after.code?.timeoutSeconds }.max() ?? RunnerCode.defaultTimeoutSeconds
    return .seconds(seconds) + allowance
  }

  private mutating func update(_ plan: DeploymentPlan, in cluster: some PlanCluster) async -> Result {
    let result = await watch(plan.changes(of: plan.progress.step), of: plan, in: cluster)
    let replaced = cluster.replaced(in: plan.progress.step, of: plan).joined(separator: ", ")
    return replaced.isEmpty ? result : .failed(Failure("another change has replaced \(replaced) during the deployment"))
  }

  private mutating func watch(_ changes: [PlannedChange], of plan: DeploymentPlan, in cluster: some PlanCluster) async
    -> Result
  {
    let conditions = await cluster.conditions(of: changes.compactMap { $0.service?.name })
    switch memory?.watch.verdict(on: conditions, excused: plan.progress.broken, at: cluster.now) ?? .pending {
    case .works: return .done
    case .fails(let reason): return .failed(Failure(reason))
    case .pending:
      let lines = conditions.filter { $0.state != .working }.map { "service \($0.name) is \($0.text)" }
      let longest = conditions.map(\.healthyAfter).max() ?? .zero
      return .waiting(lines.joined(separator: "; "), atMost: Self.limit(of: plan) + longest)
    }
  }

  private func migrate(_ plan: inout DeploymentPlan, in cluster: some PlanCluster) async throws -> Result {
    let id = plan.id
    for (index, part) in plan.parts.enumerated() where part.migrates && part.migration?.state != .succeeded {
      let known = try await cluster.change(part.runner) { _ in }
      guard let known, known.isHeld(by: id), let migration = known.next?.migration else {
        return try await assignMigration(of: part, in: plan, cluster)
      }
      guard migration.hasEnded else {
        let isLost = await cluster.hasStopped(migration.node)
        if isLost { try await Self.giveUp(migration, of: part.runner, id, in: cluster) }
        // Its node enforces the timeout, and nothing else may end the step while it runs.
        return .waiting(
          "\(migration.node) has not begun before_update", atMost: migration.hasStarted ? nil : Self.allowance)
      }
      plan.parts[index].migration = migration
      guard let error = migration.error else { continue }
      return .failed(Self.failure(of: part, "on \(migration.node), \(error)"))
    }
    return .done
  }

  private static func giveUp(_ migration: Migration, of runner: RunnerName, _ id: String, in cluster: some PlanCluster)
    async throws
  {
    _ = try await cluster.change(runner) { known in
      known.changeMigration(of: id) {
        // It may have started since the node was found to be down.
        guard $0 == migration else { return }
        $0?.cancel(because: "the node was lost before before_update began")
        $0?.end(error: Migration.lossText)
      }
    }
  }

  private func assignMigration(of part: DeploymentPlan.Part, in plan: DeploymentPlan, _ cluster: some PlanCluster)
    async throws -> Result
  {
    if let key = Self.undoRequest(of: plan, in: cluster) { return .failed(.requested(by: key)) }
    let (preparation, pinned) = (await cluster.preparation(of: part, in: plan), cluster.pinnedNode(for: part, in: plan))
    let candidates = pinned.map { [$0] } ?? [cluster.owner(of: part.runner)].compactMap(\.self) + preparation.ready
    guard let node = candidates.first(where: preparation.ready.contains) else {
      let reason = "before_update must run on \(pinned?.rawValue ?? "a node"), which is down or lacks the code"
      let isDown = if let pinned { await cluster.hasStopped(pinned) } else { false }
      return isDown ? .failed(Self.failure(of: part, reason)) : .waiting(reason, atMost: Self.limit(of: plan))
    }
    _ = try await cluster.change(part.runner) { [id = plan.id] known in
      known.changeMigration(of: id) { $0 = $0 ?? Migration(on: node) }
    }
    return .waiting("", atMost: nil)
  }

  /// Returns `nil` if none of the plan's migrations runs. One may have started just as the wait for it ended.
  private func awaitMigrations(among deployments: [Deployment], of id: String, in cluster: some PlanCluster)
    async throws -> Result?
  {
    for known in deployments where known.isHeld(by: id) {
      guard let migration = known.next?.migration, migration.state == .running else { continue }
      if await cluster.hasStopped(migration.node) {
        try await Self.giveUp(migration, of: known.runner, id, in: cluster)
      }
      return .waiting("", atMost: nil)
    }
    return nil
  }

  private func commit(_ plan: DeploymentPlan, in cluster: some PlanCluster) async throws -> Result {
    let id = plan.id
    let all = try await changeAll(of: plan, in: cluster) { known, _ in known.beginCommit(of: id) }
    if let refused = all.first(where: { $0.next?.stage != .committing && $0.next?.stage != .committed }) {
      return .failed(.requested(by: refused.next?.undoneBy ?? "another call"))
    }
    try await cluster.write(.committing, of: plan)
    _ = try await changeAll(of: plan, in: cluster) { known, _ in known.commit(id, at: .now) }
    return .done
  }

  private func undo(_ plan: inout DeploymentPlan, in cluster: some PlanCluster) async throws -> Result {
    let id = plan.id
    let all = try await changeAll(of: plan, in: cluster) { $0.beginUndo(of: id, restoring: $1.before, at: .now) }
    if let wait = try await awaitMigrations(among: all, of: id, in: cluster) { return wait }
    if all.contains(where: { $0.isOwed(to: id) }) { return .waiting("", atMost: nil) }
    plan.progress.notes = try await cluster.undo(plan)
    return .done
  }

  private mutating func restore(_ plan: DeploymentPlan, in cluster: some PlanCluster) async -> Result {
    let result = await watch(plan.begun, of: plan, in: cluster)
    guard case .failed(let failure) = result else { return result }
    return .failed(Failure("with its former definition, \(failure.reason)"))
  }
}
