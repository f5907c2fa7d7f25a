import ExactText
import JSONRPC
import JobModel

/// Changes the code and variables of runners, and passes them on to their services.
package struct ReleaseWriter: Sendable {
  let host: any CatalogHost
  let services: ServiceWriter
  let secrets: SecretWriter

  private var directory: DeploymentDirectory { host.catalog.deployments }

  /// Whether a call of `runner.update` concerns the runner's release.
  package func isChanged(by params: Params, of runner: RunnerName, resets: Bool) -> Bool {
    RunnerVariables.fields.contains(where: params.object.keys.contains) || resets && directory[runner]?.isInUse == true
  }

  /// Changes the variables that a call names.
  /// - Parameter resets: whether the code and the other variables are removed.
  package func update(_ runner: RunnerName, _ params: Params, resets: Bool, _ access: any CatalogAccess) async throws {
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
    try await change(runner) { deployment throws(JSONRPCError) in
      guard resets || deployment.next == nil else {
        throw Self.refusal(runner, "has an unfinished deployment; wait for it, or end it with `runner rollback`")
      }
      deployment.set(try edited(deployment.current), at: .now)
    }
  }

  package func rollBack(_ runner: RunnerName, _ access: any CatalogAccess) async throws {
    try authorize(runner, access)
    if directory[runner] != nil { try await requireOwnQueue(runner) }
    var known = directory[runner] ?? Deployment(of: runner)
    try known.rollBack(at: .now)
    if let reason = missingSecret(of: known.current, runner) { throw Self.refusal(runner, reason) }
    try await change(runner) { deployment throws(JSONRPCError) in try deployment.rollBack(at: .now) }
  }

  /// Ends a deployment, and returns the services that it has changed to the current release.
  package func abandon(_ token: String, of runner: RunnerName) async throws {
    try await change(runner) { deployment throws(JSONRPCError) in try deployment.abandon(token) }
  }

  func clear(_ runner: RunnerName) async throws {
    if directory[runner]?.isInUse == true { try await change(runner) { $0.set(.empty, at: .now) } }
  }

  private func change(_ runner: RunnerName, _ edit: @Sendable (inout Deployment) throws(JSONRPCError) -> Void)
    async throws
  {
    let current = try await host.changeDeployment(of: runner, edit).current
    try await services.setRelease(current, of: host.catalog.services.services(of: runner).map(\.key))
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
    guard code.beforeUpdate != nil, settings.workers == .remote else { return nil }
    return ("code.before_update", "cannot run before_update, since only workers take its jobs; set workers: both")
  }
}
