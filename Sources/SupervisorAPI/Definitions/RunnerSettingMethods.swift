import ExactText
import Gossip
import JSONRPC
import Supervisor

// Run-time settings of runners, and the defaults of new ones. They are replicated records, so they apply on every node
// and survive restarts and failovers.

extension SupervisorAPI {
  var runnerSettingMethods: [String: Method<APICall>] {
    [
      "runner.get": Method(parameters: ["name"], byName: ["secret", "warnings"]) {
        (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(params, call)
        let name: RunnerName = try params.name("name")
        try grant.require(name)
        return try await settings(of: name, warns: params.bool("warnings", default: false))
      },
      "runner.update": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let (name, grant) = try runner(params, call)
        try params.refuseOthers(than: ["secret", "name", "reset"] + RunnerOverrides.fields + RunnerVariables.fields)
        let isReset = try params.bool("reset", default: false)
        if writers.releases.isChanged(by: params, of: name, resets: isReset) {
          try requireScopes(of: .service, params, call)
          try await mapCatalogErrors {
            // Settings that are refused must not leave the variables changed.
            try await writers.runners.checkUpdate(name, params, resets: isReset, grant)
            try await writers.releases.update(name, params, resets: isReset, author(grant))
          }
        }
        try await mapCatalogErrors { try await writers.runners.update(name, params, resets: isReset, grant) }
        return try await settings(of: name, warns: RunnerOverrides.capacityFields.contains { params.object[$0] != nil })
      },
      "runner.pause": pauseMethod(isPaused: true),
      "runner.resume": pauseMethod(isPaused: false),
      "runner.defaults": Method(byName: ["secret"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call)
        return await runnerDefaults()
      },
      "runner.set_defaults": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.admit(params, call, fields: ["secret", "reset"] + RunnerDefaults.fields)
        let isReset = try params.bool("reset", default: false)
        try await mapCatalogErrors { try await writers.runnerDefaults.update(params, resets: isReset) }
        return await runnerDefaults()
      },
    ]
  }

  private func runnerDefaults() async -> JSON {
    var object = registry.catalog.defaults.json
    object["owner"] = await owner(.runnerDefaults, RunnerDefaults.name)
    return .object(object)
  }

  private func pauseMethod(isPaused: Bool) -> Method<APICall> {
    Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
      let (name, _) = try runner(params, call)
      try params.refuseOthers(than: ["secret", "name"])
      try await writers.runners.setPaused(isPaused, name)
      if isPaused { await informOwner(of: name, about: .runnerSettings, name.rawValue) }
      return .null
    }
  }

  /// An owner that is cut off starts jobs for a while, so a pause has to outwait that.
  func informOwner(of runner: RunnerName, about kind: RecordKind, _ name: String) async {
    guard let owner = registry.view.claim(of: runner)?.owner else { return }
    await registry.view.cluster?.majorityKeeper?.deliver(Record.Subject(kind: kind, name: ExactText(name)), to: owner)
  }

  /// Returns the runner that the call names, after checking that it exists and that the key may change it.
  func runner(_ params: Params, _ call: APICall) throws(JSONRPCError) -> (RunnerName, Grant) {
    let grant = try authenticator.admit(params, call)
    let name: RunnerName = try params.name("name")
    try grant.require(name)
    guard let queue = registry.runners.queue(of: name) else { throw .notFound("runner", name.rawValue) }
    // These fields change the runner's placement, which moves all runners of its queue, so check the queue too.
    if ["require", "prefer", "resources", "reset"].contains(where: { params.object[$0] != nil }) {
      try grant.require(queue)
    }
    return (name, grant)
  }

  /// - Parameter warns: whether to compare the concurrency with what the nodes can execute, which calls them all.
  func settings(of name: RunnerName, warns: Bool = false) async throws(JSONRPCError) -> JSON {
    let settings = try await mapErrors { () async throws(SupervisorError) in
      try await registry.runners.settings(of: name)
    }
    let result = JSON.runnerSettings(settings, registry.catalog.deployments[name], of: name)
    guard warns, let queue = registry.runners.queue(of: name), var object = result.objectValue else { return result }
    let warnings = await registry.survey.warningsOnConcurrency(of: [
      registry.settings(of: name, queue: queue, overrides: settings)
    ])
    if !warnings.isEmpty { object["warnings"] = JSON(strings: warnings) }
    return .object(object)
  }

  /// Reports unknown fields in `Hero-Ignored` and in the log. The contract allows them, so they are not an error.
  func reportIgnoredFields(_ params: Params, except known: [String], _ call: APICall) {
    let unknown = params.object.members.prefix(known.count + 20).filter { !known.containsExactly($0.key) }
    let ignored = unknown.prefix(20).map { $0.key.shortened(toBytes: 64) }
    guard call.add(ignored: ignored) else { return }
    logger.info(
      "ignored unknown fields of a call",
      metadata: ["fields": "\(ignored.joined(separator: ", "))", "peer": "\(call.client)"])
  }
}

extension RunnerOverrides {
  /// The settings that decide how many of a runner's jobs can run at a time.
  static let capacityFields = ["concurrency", "workers", "resources", "require"]
}

extension JSON {
  /// Encodes the response of `runner.get`. Despite its type, `settings` holds the runner's effective settings, not only
  /// the overridden ones.
  fileprivate static func runnerSettings(_ settings: RunnerOverrides, _ deployment: Deployment?, of name: RunnerName)
    -> JSON
  {
    var object: JSONObject = [
      "name": .string(name.rawValue), "paused": .bool(settings.isPaused), "concurrency": 1, "executors": .null,
      "on_node_loss": "requeue", "default_timeout_seconds": .double(0), "workers": "local", "lease_seconds": 60,
    ]
    for (key, value) in settings.members + (deployment?.members ?? []) { object[key] = value }
    return .object(object)
  }
}
