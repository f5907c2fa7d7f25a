import ExactText
import JSONRPC
import JobModel

/// Changes the code and variables of runners, and passes them on to their services.
package struct ReleaseWriter: Sendable {
  let host: any CatalogHost
  let services: ServiceWriter
  let secrets: SecretWriter
  let plans: PlanRecords

  private var directory: DeploymentDirectory { host.catalog.deployments }

  /// Whether a call of `runner.update` concerns the runner's release.
  package func isChanged(by params: Params, of runner: RunnerName, resets: Bool) -> Bool {
    RunnerVariables.fields.contains(where: params.object.keys.contains) || resets && directory[runner]?.isInUse == true
  }

  /// Changes the variables that a call names.
  /// - Parameter resets: whether the code and the other variables are removed.
  package func update(_ runner: RunnerName, _ params: Params, resets: Bool, _ access: PlanAuthor) async throws {
    @Sendable func edited(_ present: Release) throws(JSONRPCError) -> Release {
      let base = resets ? .empty : present
      let release = Release(code: base.code, variables: try RunnerVariables(params, over: base.variables))
      try release.validate(params)
      return release
    }
    try authorize(runner, access)
    let wanted = try edited(directory.current(of: runner))
    if wanted.isEmpty, directory[runner] == nil { return }
    if let reason = missingSecret(of: wanted, runner) { throw Self.refusal(runner, reason) }
    if !wanted.isEmpty { try await requireOwnQueue(runner) }
    try host.requireJoined()
    let before = directory.current(of: runner)
    let after = try await change(runner) { deployment throws(JSONRPCError) in
      guard resets || deployment.next == nil || deployment.next?.plan != nil else {
        throw Self.refusal(runner, "has an unfinished deployment; end it with `runner rollback`")
      }
      deployment.set(try edited(deployment.current), at: .now)
    }
    if before != after { try await plans.addFinished([], of: [runner: (before, after)], name: nil, by: access) }
  }

  /// Begins a rollback, or asks the plan that holds the runner to undo itself. A running rollback is only followed,
  /// since undoing it would bring back what both callers want gone.
  /// - Returns: the plan to follow; `nil` if the release was set without one.
  package func rollBack(
    _ runner: RunnerName, to number: Int?, _ terms: DeploymentPlan.Terms, by author: PlanAuthor,
    _ writers: CatalogWriters
  ) async throws -> (plan: DeploymentPlan, isUndone: Bool)? {
    try authorize(runner, author)
    if let earlier = try plans.repeated(terms, by: author) { return (earlier, false) }
    let known = try await host.changeDeployment(of: runner) { _ in }
    if let id = known.next?.plan {
      if let plan = directory.plan(id), plan.kind == .rollback, known.next?.stage != .halted,
        number == nil || number == plan.part(of: runner)?.restores
      {
        return (plan, false)
      }
      if number != nil { try plans.requireFree(known) }
      return (try await undo(id, holding: known, by: author), true)
    }
    guard try await plans.areAvailable(), known.next == nil else {
      if number != nil { try await plans.requireAvailable() }
      try await rollBackWithoutPlan(known)
      return nil
    }
    let plan = try await Rollback(of: known, to: number, by: author, writers).plan(terms)
    if !plan.parts[0].after.isEmpty { try await requireOwnQueue(runner) }
    return (try await plans.store(plan), false)
  }

  /// Asks the deployment with this number to undo itself, if it still holds the runner.
  package func undo(_ number: Int, of runner: RunnerName, by author: PlanAuthor) async throws -> DeploymentPlan {
    try authorize(runner, author)
    let known = try await host.changeDeployment(of: runner) { _ in }
    guard let id = known.history.first(where: { $0.number == number })?.plan, known.isHeld(by: id) else {
      throw Self.refusal(runner, "has no running or halted deployment \(number), so nothing was changed")
    }
    return try await undo(id, holding: known, by: author)
  }

  private func undo(_ id: String, holding known: Deployment, by author: PlanAuthor) async throws -> DeploymentPlan {
    guard let plan = directory.plan(id) else { throw plans.busy(known) }
    try plans.authorize(plan, author)
    let asked = try await host.changeDeployment(of: known.runner) { $0.requestUndo(of: id, by: author.name) }
    guard asked.isHeld(by: id), asked.next?.undoneBy != nil else { throw plans.busy(known) }
    return plan
  }

  private func rollBackWithoutPlan(_ known: Deployment) async throws {
    let runner = known.runner
    // The history would no longer say what is in force.
    if known.next == nil, !known.history.isEmpty { try await plans.requireAvailable() }
    var result = known
    try result.rollBack(at: .now)
    if !result.current.isEmpty { try await requireOwnQueue(runner) }
    if let reason = missingSecret(of: result.current, runner) { throw Self.refusal(runner, reason) }
    try await change(runner) { deployment throws(JSONRPCError) in try deployment.rollBack(at: .now) }
  }

  /// Makes a release the current one. The caller passes it on to the services.
  func set(_ release: Release, of runner: RunnerName) async throws {
    _ = try await host.changeDeployment(of: runner) { deployment throws(JSONRPCError) in
      try plans.requireFree(deployment)
      deployment.set(release, at: .now)
    }
  }

  /// It is part of pruning, which may be a plan's.
  func clear(_ runner: RunnerName) async throws {
    guard directory[runner]?.isInUse == true else { return }
    _ = try await host.changeDeployment(of: runner) { $0.set(.empty, at: .now) }
    try await services.setRelease(.empty, of: host.catalog.services.services(of: runner).map(\.key))
  }

  /// Returns the current release afterwards.
  @discardableResult
  private func change(_ runner: RunnerName, _ edit: @Sendable (inout Deployment) throws(JSONRPCError) -> Void)
    async throws -> Release
  {
    let current = try await host.changeDeployment(of: runner) { deployment throws(JSONRPCError) in
      try plans.requireFree(deployment)
      try edit(&deployment)
    }.current
    try await services.setRelease(current, of: host.catalog.services.services(of: runner).map(\.key))
    return current
  }

  /// A variable can make any program of the runner run other code, with that program's rights.
  package func authorize(_ runner: RunnerName, _ access: any CatalogAccess) throws(JSONRPCError) {
    try access.require(runner)
    try access.requireAllCallers()
    for service in host.catalog.services.services(of: runner) { try services.authorize(service, access) }
  }

  /// Continues the runner's name, if the release needs a secret that does not exist.
  package func missingSecret(of release: Release, _ runner: RunnerName) -> String? {
    let present = secrets.names(of: runner)
    let missing = release.secretNames.filter { !present.containsExactly($0) }
    guard let first = missing.first else { return nil }
    let names = missing.map { "\"\($0)\"" }.joined(separator: ", ")
    return "has no secret \(names); run `hero-supervisor secret set \(first) --runner \(runner)`"
      + (missing.count > 1 ? " and likewise for the rest" : "")
  }

  private func requireOwnQueue(_ runner: RunnerName) async throws(JSONRPCError) {
    let queue = host.queue(of: runner)
    guard let other = await host.list.first(where: { $0 != runner && host.queue(of: $0) == queue }) else { return }
    throw Self.refusal(runner, Self.sharedQueue(with: other))
  }

  /// Throws if a new runner would join the queue of one that has a release.
  func requireShareable(_ queue: QueueName, by runner: RunnerName) throws(JSONRPCError) {
    for other in directory.all where other.isInUse && other.runner != runner && host.queue(of: other.runner) == queue {
      throw Self.refusal(other.runner, Self.sharedQueue(with: runner))
    }
  }

  /// The runners of a queue execute each other's jobs. It continues the name of the runner with the release.
  static func sharedQueue(with other: RunnerName) -> String {
    "cannot have code, env or secret_env and share its queue with \"\(other)\"; give each runner its own queue"
  }

  static func refusal(_ runner: RunnerName, _ reason: String) -> JSONRPCError {
    DefinitionKind.runner.conflict(ExactText(runner.rawValue), reason)
  }
}

extension RunnerDefinition {
  /// Returns the field at fault and the rest of a sentence about the runner, if its release cannot work.
  /// - Parameter all: the runners as they will be.
  func releaseRefusal(_ settings: RunnerSettings, among all: [RunnerDefinition]) -> (field: String, reason: String)? {
    if release.isEmpty { return nil }
    if let other = all.filter({ $0.queue == queue && $0.runner != runner }).map(\.runner).min() {
      return ("queue", ReleaseWriter.sharedQueue(with: other))
    }
    guard let code = release.code else { return nil }
    if settings.executors?.contains(code.executor) == false {
      return ("code.executor", "excludes executor \"\(code.executor)\", which its code needs; set code.executor")
    }
    return nil
  }
}
