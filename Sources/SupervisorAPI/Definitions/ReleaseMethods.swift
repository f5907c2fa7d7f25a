import JSONRPC
import Supervisor

// `deployment.get`, `deployment.list` and `runner.rollback`. `config.apply` begins the other deployments.

extension SupervisorAPI {
  var releaseMethods: [String: Method<APICall>] {
    [
      "deployment.get": Method(parameters: ["id"], byName: ["secret"]) { (params, call) async throws(JSONRPCError) in
        let (grant, id) = (try authenticator.admit(params, call), try params.string("id"))
        guard let plan = registry.catalog.deployments.plan(id), plan.parts.map(\.runner).contains(where: grant.allows)
        else { throw .notFound("deployment", id.shortened(toBytes: 64)) }
        return await describe(plan, withProgressFor: grant)
      },
      "deployment.list": Method(parameters: ["runner", "limit"], byName: ["secret"]) {
        (params, call) async throws(JSONRPCError) in
        try listDeployments(params, authenticator.admit(params, call))
      },
      "runner.rollback": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        try await rollBack(params, call)
      },
    ]
  }

  func author(_ grant: Grant) -> PlanAuthor { PlanAuthor(named: name(of: grant), grant) }

  private func rollBack(_ params: Params, _ call: APICall) async throws(JSONRPCError) -> JSON {
    let (name, grant) = try runner(params, call)
    try params.refuseOthers(than: ["secret", "name", "to", "id", "undo"])
    let (number, terms) = (try params.optionalInt("to", in: 0...(1 << 53)), try DeploymentPlan.Terms(params))
    let undone = try params.optionalInt("undo", in: 1...(1 << 53))
    if number != nil, undone != nil { throw params.invalid("undo", expected: "either it or to") }
    let begun: (plan: DeploymentPlan, isUndone: Bool)? = try await mapCatalogErrors { [writers] in
      if let undone { return (try await writers.releases.undo(undone, of: name, by: author(grant)), true) }
      return try await writers.releases.rollBack(name, to: number, terms, by: author(grant), writers)
    }
    var result = try await settings(of: name).objectValue ?? [:]
    if let begun {
      (result["deployment"], result["undoes"]) = (describe(begun.plan, for: grant), .bool(begun.isUndone))
    }
    return .object(result)
  }

  private func listDeployments(_ params: Params, _ grant: Grant) throws(JSONRPCError) -> JSON {
    let (directory, limit) = (registry.catalog.deployments, try params.optionalInt("limit", in: 1...100) ?? 10)
    var plans: [DeploymentPlan]
    if let runner: RunnerName = try params.optionalName("runner") {
      try grant.require(runner)
      guard registry.runners.queue(of: runner) != nil else { throw .notFound("runner", runner.rawValue) }
      plans = (directory[runner]?.history ?? []).reversed().compactMap { directory.plan($0.plan) }
    } else {
      let ids = Set(directory.all.filter { grant.allows($0.runner) }.flatMap { $0.history.map(\.plan) })
      plans = ids.compactMap(directory.plan).sorted { ($0.startedAt, $0.id) > ($1.startedAt, $1.id) }
    }
    return .array(plans.prefix(limit).map { describe($0, for: grant) })
  }
}

extension Deployment {
  /// What `runner.get` shows of it.
  var members: [(key: String, value: JSON)] {
    var object = current.members
    if !current.isEmpty { object["release"] = .string(current.id) }
    if !current.isEmpty, let changedAt { object["released_at"] = .time(changedAt) }
    if let previous { object["previous_release"] = .string(previous.id) }
    if let next, !next.release.isEmpty { object["next_release"] = .string(next.release.id) }
    if let id = next?.plan { object["deployment_id"] = .string(id) }
    return object.members
  }
}
