import ExactText
import Gossip
import JSONRPC
import JobModel

/// Stores plans, and decides whether a new one may begin.
package struct PlanRecords: Sendable {
  let host: any CatalogHost
  let records: RecordWriter

  private var directory: DeploymentDirectory { host.catalog.deployments }

  static func subject(_ id: String) -> Record.Subject { Record.Subject(kind: .plan, name: ExactText(id)) }

  /// Whether a plan would be carried out. Until then, changes are written immediately.
  package func areAvailable() async throws(SupervisorError) -> Bool {
    if host.catalog.isHeld { return false }
    return try await records.mayAdopt(.deployments, of: host)
  }

  /// Throws why plans are not available.
  func requireAvailable() async throws {
    if host.catalog.isHeld {
      throw JSONRPCError.wrongState(
        "Cannot deploy: \(RestoreHold.notice)", data: ["reason": .string(RestoreHold.notice)])
    }
    try await records.require(.deployments, of: host)
  }

  /// Returns the plan of an earlier call with this id.
  package func repeated(_ terms: DeploymentPlan.Terms, by author: PlanAuthor) throws(JSONRPCError) -> DeploymentPlan? {
    guard let plan = directory.plan(terms.id) else { return nil }
    guard plan.author == author else { throw Self.taken(terms.id) }
    return plan
  }

  private static func taken(_ id: String) -> JSONRPCError {
    .conflict("The id \"\(id)\" is in use for another deployment", data: ["id": .string(id)])
  }

  /// Returns the plan that is stored under its id, which may be that of an earlier call.
  package func store(_ plan: DeploymentPlan) async throws -> DeploymentPlan {
    let body = plan.body
    guard body.count <= DeploymentPlan.maximumBytes else {
      throw JSONRPCError.wrongState(
        "The changes take \(body.count) bytes, but the limit of a deployment is \(DeploymentPlan.maximumBytes); apply "
          + "the templates and schedules under a name of their own", data: [:])
    }
    try await requireAvailable()
    try await records.change(.plan, plan.id) { (known, _) throws(JSONRPCError) in
      guard let known else { return .set(body: body) }
      guard DeploymentPlan(known)?.author == plan.author else { throw Self.taken(plan.id) }
      return nil
    }
    return directory.plan(plan.id) ?? plan
  }

  /// Does nothing if another node has moved the plan on.
  package func replace(_ former: DeploymentPlan, with plan: DeploymentPlan) async throws(JSONRPCError) {
    var fitting = plan
    // Hundreds of migrations could fill the record with their output.
    if plan.body.count > Record.maximumLargeBodyBytes {
      for index in plan.parts.indices { fitting.parts[index].migration = nil }
    }
    let body = fitting.body
    try await records.change(.plan, plan.id) { (known, _) throws(JSONRPCError) in
      DeploymentPlan(known)?.progress == former.progress ? .set(body: body) : nil
    }
  }

  package func remove(_ ids: [String]) async throws(JSONRPCError) {
    try await records.remove([.plan], each: ids.map { ExactText($0) })
  }

  /// Throws while a plan holds a runner.
  /// - Parameter name: lets a halted plan pass if it has applied definitions under this name.
  /// - Returns: that plan.
  @discardableResult
  func requireFree(_ deployment: Deployment, inheritingFrom name: String? = nil) throws(JSONRPCError) -> DeploymentPlan?
  {
    guard let lock = deployment.next, let id = lock.plan else { return nil }
    let (runner, plan) = (deployment.runner, directory.plan(id))
    guard lock.stage == .halted, lock.undoneBy == nil, let plan, plan.progress.step == .ended else {
      throw busy(deployment)
    }
    if let name, plan.name == name || plan.kind == .rollback { return plan }
    throw ReleaseWriter.refusal(
      runner,
      "has a halted deployment; deploy its file again, or undo it with `hero-supervisor runner rollback \(runner)`")
  }

  /// The caller may wait and repeat its call.
  func busy(_ deployment: Deployment) -> JSONRPCError {
    let (runner, id) = (deployment.runner, deployment.next?.plan ?? "")
    let (number, author) = (deployment.history.last?.number ?? 0, directory.plan(id)?.author.name ?? "another key")
    return .conflict(
      "Deployment \(number) of runner \"\(runner)\" by \(author) is still running; wait for it, or undo it with "
        + "`hero-supervisor runner rollback \(runner) --undo \(number)`",
      data: [
        "runner": .string(runner.rawValue), "deployment": .string(id), "number": JSON(count: number),
        "by": .string(author),
      ])
  }

  /// Adds changes that are already in force to the histories of their runners. It does nothing while a member would
  /// drop the history. Changes that are too large for a record get an entry without a plan, so that a rollback past them
  /// is refused instead of leaving them in force.
  /// - Parameter releases: each runner's release before and after.
  func addFinished(
    _ changes: [PlannedChange], of releases: [RunnerName: (before: Release, after: Release)], name: String?,
    by author: PlanAuthor
  ) async throws {
    guard !releases.isEmpty, try await records.adopts(.deployments, of: host) else { return }
    let terms = DeploymentPlan.Terms()
    var parts: [DeploymentPlan.Part] = []
    for (runner, (before, after)) in releases.sorted(by: { $0.key < $1.key }) {
      let hasPast = !before.isEmpty || changes.hasPast(of: runner)
      let deployment = try await host.changeDeployment(of: runner) { known throws(JSONRPCError) in
        if known.next?.plan == nil { known.addFinished(terms.id, parent: known.parent(hasPast: hasPast)) }
      }
      guard let entry = deployment.history.last(where: { $0.plan == terms.id }) else { continue }
      parts.append(
        DeploymentPlan.Part(runner: runner, number: entry.number, parent: entry.parent, before: before, after: after))
    }
    if parts.isEmpty { return }
    var plan = DeploymentPlan(terms, .set, by: author, at: .now, parts: parts)
    (plan.name, plan.changes, plan.progress) = (name, changes, PlanProgress(succeededAt: .now))
    let body = plan.body
    guard body.count <= DeploymentPlan.maximumBytes else { return }
    try await records.change(.plan, plan.id) { (_, _) throws(JSONRPCError) in .set(body: body) }
  }
}

extension Deployment {
  /// The parent of the next entry.
  /// - Parameter hasPast: whether the runner had a release or definitions before that.
  func parent(hasPast: Bool) -> Int? { latestSuccess?.number ?? (hasPast ? 0 : nil) }
}

extension [PlannedChange] {
  /// Whether one of them replaces a service, schedule or template of a runner.
  func hasPast(of runner: RunnerName) -> Bool {
    contains { $0.noun != DefinitionKind.runner.noun && $0.runners.contains(runner) && $0.original.definition != nil }
  }
}
