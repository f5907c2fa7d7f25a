import EventLoop
import JSONRPC
import Supervisor

// Methods about runners.

extension SupervisorAPI {
  var runnerMethods: [String: Method<APICall>] {
    [
      "list_runners": Method<APICall>(byName: ["secret"], tooBigHint: "use a key that is limited to some runners") {
        (params, call, bytes) async throws(JSONRPCError) in
        let grant = try authenticator.admit(params, call)
        bytes.append(UInt8(ascii: "["))
        let start = bytes.count
        for name in registry.runners.list where grant.allows(name) {
          if bytes.count > start { bytes.append(UInt8(ascii: ",")) }
          JSON.write(name.rawValue, into: &bytes)
        }
        bytes.append(UInt8(ascii: "]"))
      },
      "register_runner": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(params, call)
        let name: RunnerName = try params.name("name")
        let queue: QueueName = try params.name("queue")
        try grant.require(name)
        try grant.require(queue)
        try await mapCatalogErrors { try await writers.runners.register(name, queue: queue, settings: params, grant) }
        reportIgnoredFields(params, except: ["secret", "name", "queue"] + RunnerOverrides.fields, call)
        return .null
      },
      "remove_runner": runnerMethod { (name, grant, params, call) async throws(JSONRPCError) in
        try await removeRunner(name, grant, params, call)
      },
      "start_runner": runnerMethod { (name, grant, _, _) async throws(JSONRPCError) in
        try await startRunner(name, grant)
      },
      "stop_runner": runnerMethod(parameters: ["actor_id", "force"]) {
        (name, grant, params, _) async throws(JSONRPCError) in
        try await stopRunner(name, force: try params.bool("force", default: false), grant)
      },
      "get_runner_status": Method(parameters: ["actor_id"], byName: ["secret"]) {
        (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(params, call)
        let name: RunnerName = try params.name("actor_id")
        try grant.require(name)
        let found = try await mapErrors { () async throws(SupervisorError) in try await registry.runners.status(name) }
        return await addingServices(of: name, to: addingOwners(.runner, to: [status(found, call)])[0], call)
      },
      "get_runner_logs": Method(parameters: ["actor_id", "lines", "follow"], byName: ["secret"]) {
        (params, call) async throws(JSONRPCError) in
        try await runnerLogs(params, call)
      },
      "get_all_runner_status": Method(byName: ["secret"]) { (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(params, call)
        return .array(await addingOwners(.runner, to: statuses(call, grant).map { status($0, call) }))
      },
      "get_all_status": Method(byName: ["secret"]) { (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(params, call)
        return .array(await statuses(call, grant).map { [.string($0.name.rawValue), .string($0.state.rawValue)] })
      },
      "start_all": Method(byName: ["secret"]) { (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(params, call)
        return await forEachRunner(grant) { (name) throws(JSONRPCError) in try await startRunner(name, grant) }
      },
      "stop_all": Method(parameters: ["force"], byName: ["secret"]) { (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(params, call)
        let force = try params.bool("force", default: false)
        return await forEachRunner(grant) { (name) throws(JSONRPCError) in
          try await stopRunner(name, force: force, grant)
        }
      },
    ]
  }

  /// Encodes a status, taking the paused flag from the local copy of the replicated record.
  private func status(_ status: RunnerStatus, _ call: APICall) -> JSON {
    call.marking(
      .runnerStatus(status, isPaused: registry.catalog[status.name].isPaused),
      lacking: status.unreachable + (status.state == .unavailable ? [status.node] : []))
  }

  /// Returns the statuses of the runners that the key may see, and reports unreachable nodes on the call. A key that is
  /// limited to some runners learns only of the unreachable nodes that own one of them.
  private func statuses(_ call: APICall, _ grant: Grant) async -> [RunnerStatus] {
    let (all, unreachable) = await registry.runners.statuses()
    let runners = all.filter { grant.allows($0.name) }
    call.add(
      unreachable:
        grant.runners == nil ? unreachable : unreachable.filter { node in runners.contains { $0.node == node } })
    return runners
  }

  /// Builds a method that changes the runner named by `actor_id`.
  private func runnerMethod(
    parameters: [String] = ["actor_id"],
    _ body: @escaping @Sendable (RunnerName, Grant, Params, APICall) async throws(JSONRPCError) -> Void
  ) -> Method<APICall> {
    Method(parameters: parameters, byName: ["secret"]) { (params, call) async throws(JSONRPCError) in
      let grant = try authenticator.admit(params, call)
      let name: RunnerName = try params.name("actor_id")
      try grant.require(name)
      try await body(name, grant, params, call)
      return .null
    }
  }

  /// Runs `body` concurrently for every runner that the key may access. Returns `[[name, "success" or the error]…]`.
  private func forEachRunner(
    _ grant: Grant, _ body: @escaping @Sendable (RunnerName) async throws(JSONRPCError) -> Void
  ) async -> JSON {
    let names = registry.runners.list.filter(grant.allows)
    let outcomes = await names.concurrentMap { name -> String in
      do throws(JSONRPCError) {
        try await body(name)
        return "success"
      } catch {
        return error.message
      }
    }
    return .array(zip(names, outcomes).map { [.string($0.rawValue), .string($1)] })
  }
}

extension JSON {
  static func runnerStatus(_ status: RunnerStatus, isPaused: Bool) -> JSON {
    [
      "name": .string(status.name.rawValue), "queue": .string(status.queue.rawValue),
      "node": .string(status.node.rawValue), "state": .string(status.state.rawValue),
      "epoch": .int(Int64(clamping: status.epoch)), "concurrency": .int(Int64(status.concurrency)),
      "queued": .int(Int64(status.queued)), "running": .int(Int64(status.running)),
      "completed": .int(Int64(status.ended.completed)), "failed": .int(Int64(status.ended.failed)),
      "timeout": .int(Int64(status.ended.timeout)), "paused": .bool(isPaused),
      "waiting_since": status.waitingSince.map { .time($0) } ?? .null,
    ]
  }
}
