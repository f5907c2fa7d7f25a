import JSONRPC
import Supervisor

// `runner.deploy` and `runner.rollback`. A deployment begins and ends with `config.apply`.

extension SupervisorAPI {
  private enum DeployAction: String, CaseIterable { case prepare, migrate, abandon }

  var releaseMethods: [String: Method<APICall>] {
    [
      "runner.deploy": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let (name, grant) = try releaseRunner(params, call, fields: ["token", "action"])
        let token = try params.string("token")
        let action: DeployAction = try params.choice("action") ?? .migrate
        if action == .abandon {
          try await mapCatalogErrors { try await writers.releases.abandon(token, of: name) }
          audit?.accepted("runner.deploy", params, call, authenticator)
          return .null
        }
        // Without its secrets, a first deployment would fail only after every node has prepared it.
        let known = registry.catalog.deployments[name]?.next
        if let next = known, next.token == token,
          let reason = writers.releases.missingSecret(of: next.release, name)
        {
          return Self.status(of: next, isPrepared: false, error: "runner \(name) \(reason), and apply again")
        }
        let result = await attributed(to: grant) {
          await Result.of { try await registry.releases.advance(token, of: name, migrates: action == .migrate) }
        }
        let status = try await mapCatalogErrors { try result.get() }
        // Most calls only ask for the progress.
        if status.candidate != known { audit?.accepted("runner.deploy", params, call, authenticator) }
        return Self.status(
          of: status.candidate, isPrepared: status.isPrepared, status.nodes, waiting: status.waiting,
          error: status.error)
      },
      "runner.rollback": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let (name, grant) = try releaseRunner(params, call, fields: [])
        try await mapCatalogErrors { try await writers.releases.rollBack(name, grant) }
        return try await settings(of: name)
      },
    ]
  }

  private func releaseRunner(_ params: Params, _ call: APICall, fields: [String]) throws(JSONRPCError)
    -> (RunnerName, Grant)
  {
    let (name, grant) = try runner(params, call)
    try params.refuseOthers(than: ["secret", "name"] + fields)
    try writers.releases.authorize(name, grant)
    return (name, grant)
  }

  private static func status(
    of candidate: Deployment.Candidate, isPrepared: Bool, _ nodes: [CodeProgress] = [], waiting: String? = nil,
    error: String?
  ) -> JSON {
    var object: JSONObject = [
      "release": .string(candidate.release.id), "step": .string(candidate.step.name), "prepared": .bool(isPrepared),
      "timeout": .double(candidate.release.code?.timeoutSeconds ?? 0),
      "nodes": .array(nodes.map { ["node": .string($0.node.rawValue), "state": .string($0.state.rawValue)] }),
    ]
    if let job = candidate.migration { object["job"] = .string(job.rawValue) }
    if let waiting { object["waiting"] = .string(waiting) }
    if let error { object["error"] = .string(error) }
    return .object(object)
  }
}

extension Deployment {
  /// What `runner.get` shows of it.
  var members: [(key: String, value: JSON)] {
    var object = current.members
    if !current.isEmpty { object["release"] = .string(current.id) }
    if !current.isEmpty, let changedAt { object["released_at"] = .time(changedAt) }
    if let previous { object["previous_release"] = .string(previous.id) }
    if let next { object["next_release"] = .string(next.release.id) }
    return object.members
  }
}
