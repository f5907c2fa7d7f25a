import JSONRPC
import Supervisor

// Methods for planned maintenance.

extension SupervisorAPI {
  var maintenanceMethods: [String: Method<APICall>] {
    [
      "node.status": Method(parameters: ["node"], byName: ["secret", "services"]) {
        (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call)
        let node: NodeName = try params.name("node")
        let listsServices = try params.bool("services", default: false)
        let displaced = listsServices ? await registry.services.services(displacedFrom: node) : nil
        return try await mapErrors { () async throws(SupervisorError) in
          JSON.nodeStatus(
            try await registry.maintenance.status(ofNode: node),
            restart: try await registry.restarts.lastRestart(of: node), services: displaced)
        }
      },
      "node.restart": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call, fields: ["secret", "node"])
        let node: NodeName = try params.name("node")
        let report = try await mapErrors { () async throws(SupervisorError) in try await registry.restarts.restart(node)
        }
        guard let reason = report.error else { return .restart(report) }
        let data: JSON = ["node": .string(node.rawValue), "reason": .string(reason)]
        if report.state == .incompatible {
          throw .conflict("Node \"\(node)\" needs a full restart: \(reason)", data: data)
        }
        throw .wrongState("Node \"\(node)\" was not restarted: \(reason)", data: data)
      },
      "node.decommission": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call, fields: ["secret", "node"])
        let node: NodeName = try params.name("node")
        return .nodeStatus(
          try await mapErrors { () async throws(SupervisorError) in try await registry.maintenance.decommission(node) })
      },
      "cluster.rebalance": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call, fields: ["secret", "dry_run", "services"])
        let isDryRun = try params.bool("dry_run", default: false)
        if try params.bool("services", default: false) { return try await spreadServices(isDryRun: isDryRun) }
        let moves = try await mapErrors { () async throws(SupervisorError) in
          try await registry.maintenance.rebalance(isDryRun: isDryRun)
        }
        var result: JSONObject = ["moves": .array(moves.map(JSON.move))]
        if case let planned = await registry.services.spreadingMoves(), !planned.isEmpty {
          result["service_moves"] = .array(planned.map { JSON.move($0, isMade: false) })
        }
        return .object(result)
      },
    ]
  }

  /// Makes only the first move, since each restarts a service.
  private func spreadServices(isDryRun: Bool) async throws(JSONRPCError) -> JSON {
    let planned = await registry.services.spreadingMoves()
    let made = isDryRun ? nil : planned.first
    if let made { await registry.services.make(made) }
    return ["moves": .array([]), "service_moves": .array(planned.map { JSON.move($0, isMade: $0 == made) })]
  }
}

extension JSON {
  fileprivate static func nodeStatus(
    _ status: NodeStatus, restart last: RestartReport? = nil, services: [DisplacedService]? = nil
  ) -> JSON {
    var object: JSONObject = [
      "node": .string(status.node.rawValue), "state": .string(status.state), "draining": .bool(status.isDraining),
      "idle": .bool(status.holdings?.isIdle == true), "holds": status.holdings.map(holdings) ?? .null,
    ]
    if let count = status.unfinishedJobs { object["unfinished_jobs"] = .int(Int64(count)) }
    if let obstacle = status.obstacle { object["obstacle"] = .string(obstacle) }
    if let last { object["restart"] = restart(last) }
    if let services {
      object["services"] = .array(
        services.map { ["name": .string($0.name.rawValue), "obstacle": $0.obstacle.map(JSON.string) ?? .null] })
    }
    return .object(object)
  }

  fileprivate static func restart(_ report: RestartReport) -> JSON {
    var object: JSONObject = [
      "id": .int(Int64(report.id)), "state": .string(report.state.rawValue), "version": .string(report.version),
    ]
    if report.state != .pending {
      (object["jobs"], object["copies"]) = (.int(Int64(report.jobs)), .int(Int64(report.copies)))
    }
    if let error = report.error { object["error"] = .string(error) }
    return .object(object)
  }

  private static func holdings(_ held: NodeHoldings) -> JSON {
    let counts = [
      ("runners", held.runners), ("running", held.running), ("queued", held.queued), ("in_doubt", held.inDoubt),
      ("finished", held.finished), ("webhooks", held.webhooks),
    ]
    return .object(JSONObject(members: counts.map { (key: $0, value: JSON.int(Int64($1))) }))
  }

  fileprivate static func move(_ move: ServiceMove, isMade: Bool) -> JSON {
    [
      "service": .string(move.service.rawValue), "from": .string(move.from.rawValue), "to": .string(move.to.rawValue),
      "made": .bool(isMade),
    ]
  }

  fileprivate static func move(_ move: QueueMove) -> JSON {
    var object: JSONObject = [
      "queue": .string(move.queue.rawValue), "from": .string(move.from.rawValue), "to": .string(move.to.rawValue),
    ]
    if !move.services.isEmpty { object["services"] = .array(move.services.map { .string($0.rawValue) }) }
    if let error = move.error { object["error"] = JSONRPCError(error).json }
    return .object(object)
  }
}
