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
    let fields =
      ["secret", "name"] + DefinitionKind.all.map(\.list)
      + ["dry_run", "prune", "adopt", "disown", "services_only", "deployments"]
    let grant = try authenticator.admit(params, call, fields: fields)
    try grant.refuseWorkerService()
    let isDryRun = try params.bool("dry_run", default: false)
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
    if !isDryRun {
      try await mapCatalogErrors { try registry.requireJoined() }
      try await carryOut(plan, grant, params, call)
    }
    return report(
      of: plan, adding: await warningsOnConcurrency(in: plan), deployments: isDryRun ? [] : plan.deployments)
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
  private func report(of plan: ApplyPlan, adding further: [String], deployments: [JSON]) -> JSON {
    var (changes, warnings) = (plan.changes.map(\.json), plan.warnings + further)
    let sizes: [Int] = changes.map { $0.serialized().count + 1 }
    var total: Int = sizes.reduce(1024, +) + JSON.array([JSON(strings: warnings)] + deployments).serialized().count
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
    var result: JSONObject = ["changes": .array(changes), "warnings": JSON(strings: warnings)]
    if !deployments.isEmpty { result["deployments"] = .array(deployments) }
    return .object(result)
  }

  /// Checks a key that the call is known to have.
  func requireScopes(of kind: DefinitionKind, _ params: Params, _ call: APICall) throws(JSONRPCError) {
    for scope in kind.scopes { try authenticator.require(Scope(rawValue: scope) ?? .admin, params, call) }
  }

  private func carryOut(_ plan: ApplyPlan, _ grant: Grant, _ params: Params, _ call: APICall) async throws(JSONRPCError)
  {
    let batches = plan.batches.filter { !$0.isDeferred }
    var count = 0
    try await make(batches.filter(\.precedesReleases), of: plan, counting: &count, grant, params, call)
    try await mapCatalogErrors { try await plan.makeReleases() }
    try await make(batches.filter { !$0.precedesReleases }, of: plan, counting: &count, grant, params, call)
  }

  private func make(
    _ batches: [ApplyPlan.Batch], of plan: ApplyPlan, counting count: inout Int, _ grant: Grant, _ params: Params,
    _ call: APICall
  ) async throws(JSONRPCError) {
    for batch in batches {
      let error = await attributed(to: grant) { () async -> JSONRPCError? in
        do throws(JSONRPCError) { try await mapCatalogErrors { try await plan.make(batch) } } catch { return error }
        return nil
      }
      // A batch that fails may have taken effect in part, so its names are recorded too.
      for change in batch.changes {
        var subjects = [batch.kind.noun: change.name.rawValue, "action": change.action]
        if !change.secrets.isEmpty { subjects["secrets"] = change.secrets.joined(separator: " ") }
        if let former = change.adoptedFrom { subjects["former_owner"] = former }
        audit?.changedInPart("config.apply", subjects, params, call, authenticator, code: error?.code)
      }
      if let error {
        let message = "\(error.message); \(count) of \(plan.changes.count) changes were made, apply again to continue"
        throw JSONRPCError(code: error.code, message: message, data: error.data)
      }
      count += batch.changes.count
    }
  }
}
