import JSONRPC
import Supervisor

// `service.*`. A change returns once it is stored; only a stop and a deletion wait for the copies.

extension SupervisorAPI {
  var serviceMethods: [String: Method<APICall>] {
    [
      "service.create": serviceChange(fields: Service.fields) { _, params, grant in
        try await writers.services.create(params, grant)
      },
      "service.update": serviceChange(fields: Service.fields) { name, params, grant in
        try await writers.services.update(name, params, grant)
      },
      "service.scale": serviceChange(fields: ["count"]) { name, params, grant in
        guard params.optional("count") != nil else { throw params.invalid("count", expected: "a number of copies") }
        try await writers.services.update(name, params, grant)
      },
      "service.restart": serviceChange { name, _, grant in try await writers.services.restart(name, grant) },
      "service.rollback": serviceChange { name, _, grant in try await writers.services.rollBack(name, grant) },
      "service.start": serviceChange { name, _, grant in try await writers.services.setStopped(false, name, grant) },
      "service.stop": serviceChange { name, _, grant in
        try await writers.services.setStopped(true, name, grant)
        await registry.services.waitForServices([name])
      },
      "service.delete": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let (name, grant) = try authorizeServiceChange(params, call, fields: [])
        try await writers.services.delete(name, grant)
        await registry.services.waitForServices([name])
        call.add(unreachable: registry.view.ownership.failedMembers)
        return .null
      },
      "service.signal": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let (name, grant) = try authorizeServiceChange(params, call, fields: ["signal", "nodes", "replica"])
        return try await signal(writers.services.changeable(name, grant), params, call)
      },
      "service.get": Method(parameters: ["name"], byName: ["secret"]) { (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(params, call)
        return try await describe(services: [writers.services.service(params.name("name"), grant)], grant, call)[0]
      },
      "service.list": Method(parameters: ["runner"], byName: ["secret"]) { (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(params, call)
        var services = registry.catalog.services.all.filter { grant.allows($0.runner) }
        if let runner: RunnerName = try params.optionalName("runner") {
          try grant.require(runner)
          services.removeAll { $0.runner != runner }
          if services.isEmpty, registry.runners.queue(of: runner) == nil { throw .notFound("runner", runner.rawValue) }
        }
        return .array(await describe(services: services, grant, call))
      },
      "service.logs": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        try await serviceLog(params, call)
      },
    ]
  }

  /// Throws unless the call has a key with the scopes to change services. It does not check the runner.
  func requireServiceRights(_ params: Params, _ call: APICall) throws(JSONRPCError) {
    guard Authenticator.presentedKey(try params.optionalString("secret"), call) != nil else {
      throw .unauthorized("changing services needs an admin key, or one with the scopes \"register\" and \"user\"")
    }
    try requireScopes(of: .service, params, call)
  }

  private func authorizeServiceChange(_ params: Params, _ call: APICall, fields: [String]) throws(JSONRPCError)
    -> (ServiceName, Grant)
  {
    let grant = try authenticator.admit(params, call, fields: ["secret", "name"] + fields)
    return (try params.name("name"), grant)
  }

  private func serviceChange(
    fields: [String] = [], _ change: @escaping @Sendable (ServiceName, Params, Grant) async throws -> Void
  ) -> Method<APICall> {
    Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
      let (name, grant) = try authorizeServiceChange(params, call, fields: fields)
      try await mapCatalogErrors { try await change(name, params, grant) }
      return try await describe(services: [writers.services.service(name, grant)], grant, call)[0]
    }
  }
}
