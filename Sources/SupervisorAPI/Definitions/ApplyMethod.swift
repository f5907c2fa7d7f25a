import EventLoop
import JSONRPC
import Supervisor

// `config.export` and `config.apply`. Repeating the latter completes one that was interrupted.

extension SupervisorAPI {
  var applyMethods: [String: Method<APICall>] {
    [
      "config.apply": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        try await apply(params, call)
      },
      "config.export": Method(parameters: ["name"], byName: ["secret"]) { (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(params, call)
        let export = try await mapCatalogErrors { try await DefinitionExport(params, writers, grant) }
        return [
          "definitions": .object(export.definitions), "names": JSON(strings: export.ownerNames),
          "warnings": JSON(strings: export.warnings),
        ]
      },
    ]
  }

  private func apply(_ params: Params, _ call: APICall) async throws(JSONRPCError) -> JSON {
    let grant = try authenticator.admit(params, call)
    if params.optional("services_only") != nil {
      throw .wrongState(
        "This program is too old to deploy to this cluster; upgrade it to the nodes' version", data: [:])
    }
    try params.refuseOthers(
      than: ["secret", "name"] + DefinitionKind.all.map(\.list) + ["dry_run", "prune", "adopt", "disown", "deploy"])
    try grant.refuseWorkerService()
    let isDryRun = try params.bool("dry_run", default: false)
    let terms = try params.deploymentTerms()
    if let terms, !isDryRun, let earlier = try writers.plans.repeated(terms, by: author(grant)) {
      let deployment = describe(earlier, for: grant)
      return ["changes": deployment["changes"] ?? .null, "warnings": .array([]), "deployment": deployment]
    }
    func requireScope(for kind: DefinitionKind) throws(JSONRPCError) {
      try requireScopes(of: kind, params, call)
    }
    let plan = try await mapCatalogErrors {
      let request = try await SideThreads.requests.run { [writers] in try ApplyRequest(params, writers) }
      for kind in DefinitionKind.all where kind.isConfidential && request.defines(kind) { try requireScope(for: kind) }
      return try await ApplyPlan(request, writers, grant)
    }
    for batch in plan.batches { try requireScope(for: batch.kind) }
    // A release runs programs, as a service does.
    if plan.releases.changesAny { try requireScope(for: .service) }
    var (result, warnings): (JSONObject, [String]) = ([:], [])
    if !isDryRun {
      try await mapCatalogErrors { try registry.requireJoined() }
      if terms != nil { warnings = await registry.releases.repairTrees(of: plan.releases.unchanged) }
      result = try await carryOut(plan, terms, Applier(grant: grant, params: params, call: call))
    }
    return report(of: plan, adding: warnings + (await warningsOnConcurrency(in: plan)), result)
  }

  private func warningsOnConcurrency(in plan: ApplyPlan) async -> [String] {
    let changes = plan.batches.filter { $0.kind.noun == DefinitionKind.runner.noun }.flatMap(\.changes)
    let runners = changes.compactMap { change -> RunnerSettings? in
      let json = change.json
      guard RunnerOverrides.capacityFields.contains(where: { json["before"]?[$0] != json["after"]?[$0] }),
        let fields = json["after"]?.objectValue, let queue = fields["queue"]?.stringValue,
        let overrides = try? Params(fields).runnerOverrides(over: RunnerOverrides())
      else { return nil }
      return registry.settings(
        of: RunnerName(trusted: change.name.rawValue), queue: QueueName(trusted: queue), overrides: overrides)
    }
    return await registry.survey.warningsOnConcurrency(of: runners)
  }

  /// Leaves out the largest definitions if the response would be refused, because the changes have been made by then.
  private func report(of plan: ApplyPlan, adding further: [String], _ rest: JSONObject) -> JSON {
    var (changes, warnings) = (plan.changes.map(\.json), plan.warnings + further)
    let sizes: [Int] = changes.map { $0.serialized().count + 1 }
    var total: Int = sizes.reduce(1024, +) + JSON.array([JSON(strings: warnings), .object(rest)]).serialized().count
    var abridged = 0
    for index in sizes.indices.sorted(by: { sizes[$0] > sizes[$1] }) where total > maximumResponseBytes {
      guard var change = changes[index].objectValue else { continue }
      for side in ["before", "after"] where change[side]?.isNull == false { change[side] = .object(JSONObject()) }
      change["abridged"] = .bool(true)
      changes[index] = .object(change)
      total -= sizes[index] - changes[index].serialized().count - 1
      abridged += 1
    }
    if abridged > 0 { warnings.append("the diff is too large, so it only names \(abridged) of the changes") }
    return .object(
      JSONObject(members: [("changes", .array(changes)), ("warnings", JSON(strings: warnings))] + rest.members))
  }

  /// Checks a key that the call is known to have.
  func requireScopes(of kind: DefinitionKind, _ params: Params, _ call: APICall) throws(JSONRPCError) {
    for scope in kind.scopes { try authenticator.require(Scope(rawValue: scope) ?? .admin, params, call) }
  }

  /// The call whose changes are made.
  private struct Applier {
    let grant: Grant
    let params: Params
    let call: APICall
  }

  /// Stores the changes as a deployment, or else writes them. Returns the further members of the result.
  private func carryOut(_ plan: ApplyPlan, _ terms: DeploymentPlan.Terms?, _ applier: Applier)
    async throws(JSONRPCError)
    -> JSONObject
  {
    let author = author(applier.grant)
    let deployment = try await mapCatalogErrors { () -> DeploymentPlan? in
      guard let terms, try await writers.plans.areAvailable() else { return nil }
      return try await plan.deployment(terms, by: author)
    }
    var count = 0
    guard let deployment else {
      try await mapCatalogErrors { try await plan.requireImmediate(wantsPlan: terms != nil) }
      try await make(plan.batches.filter(\.precedesReleases), of: plan, counting: &count, applier)
      try await mapCatalogErrors { try await plan.makeReleases() }
      try await make(plan.batches.filter { !$0.precedesReleases }, of: plan, counting: &count, applier)
      try await mapCatalogErrors { try await plan.addToHistories(by: author) }
      return [:]
    }
    let immediate = plan.immediateBatches
    try await make(immediate, of: plan, counting: &count, applier)
    try plan.requireSecrets()
    var missing: [String] = []
    for code in plan.newCode where try await !mapCatalogErrors({ try await registry.releases.hasFiles(of: code) }) {
      missing.append(code.runner.rawValue)
    }
    guard missing.isEmpty else { return ["missing_code": JSON(strings: missing)] }
    let stored = try await mapCatalogErrors {
      try await plan.requireDefaults()
      return try await writers.plans.store(deployment)
    }
    for batch in plan.batches {
      let made = immediate.filter { $0.kind.noun == batch.kind.noun }.flatMap(\.changes).map(\.name)
      note(batch.changes.filter { !made.contains($0.name) }, of: batch.kind, applier, deployment: stored.id)
    }
    return ["deployment": describe(stored, for: applier.grant)]
  }

  private func make(_ batches: [ApplyPlan.Batch], of plan: ApplyPlan, counting count: inout Int, _ applier: Applier)
    async throws(JSONRPCError)
  {
    for batch in batches {
      let error = await attributed(to: applier.grant) { () async -> JSONRPCError? in
        do throws(JSONRPCError) { try await mapCatalogErrors { try await plan.make(batch) } } catch { return error }
        return nil
      }
      // A batch that fails may have taken effect in part, so its names are recorded too.
      note(batch.changes, of: batch.kind, applier, code: error?.code)
      if let error {
        let message = "\(error.message); \(count) of \(plan.changes.count) changes were made, apply again to continue"
        throw JSONRPCError(code: error.code, message: message, data: error.data)
      }
      count += batch.changes.count
    }
  }

  /// Writes changes to the audit log.
  private func note(
    _ changes: [ApplyPlan.Change], of kind: DefinitionKind, _ applier: Applier, deployment: String? = nil,
    code: Int? = nil
  ) {
    for change in changes {
      var subjects = [kind.noun: change.name.rawValue, "action": change.action]
      if !change.secrets.isEmpty { subjects["secrets"] = change.secrets.joined(separator: " ") }
      (subjects["former_owner"], subjects["deployment"]) = (change.adoptedFrom, deployment)
      audit?.changedInPart("config.apply", subjects, applier.params, applier.call, authenticator, code: code)
    }
  }
}

extension Params {
  fileprivate func deploymentTerms() throws(JSONRPCError) -> DeploymentPlan.Terms? {
    guard optional("deploy") != nil else { return nil }
    let deploy = try params("deploy")
    try deploy.refuseOthers(than: ["id", "commit", "keep_on_failure"])
    _ = try deploy.string("id")
    return try DeploymentPlan.Terms(deploy)
  }
}
