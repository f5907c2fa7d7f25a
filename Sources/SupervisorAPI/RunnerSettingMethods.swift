import Cluster
import ExactText
import Gossip
import JSONRPC
import Supervisor

// Run-time settings of runners: `runner.get`, `runner.update`, `runner.pause`, `runner.resume`. They are replicated
// records, so they apply on every node and survive restarts and failovers.

extension SupervisorAPI {
  var runnerSettingMethods: [String: Method<APICall>] {
    [
      "runner.get": Method(parameters: ["name"], byName: ["secret"]) { (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(.reading, params, call)
        let name: RunnerName = try params.name("name")
        try grant.require(name)
        return try await settings(of: name)
      },
      "runner.update": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let name = try runner(params, call)
        try params.refuseOthers(than: ["secret", "name", "reset"] + RunnerOverrides.fields)
        let isReset = try params.bool("reset", default: false)
        try await requireSupport(forSettingsIn: params)
        try await updateOverrides(of: name) { present throws(JSONRPCError) in
          var former = present
          if isReset {
            former = RunnerOverrides()
            former.isPaused = present.isPaused
          }
          return try params.runnerOverrides(over: former)
        }
        return try await settings(of: name)
      },
      "runner.pause": pauseMethod(isPaused: true),
      "runner.resume": pauseMethod(isPaused: false),
    ]
  }

  private func pauseMethod(isPaused: Bool) -> Method<APICall> {
    Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
      let name = try runner(params, call)
      try params.refuseOthers(than: ["secret", "name"])
      if !isPaused, registry.overrides.isHeld {
        throw .wrongState("Not possible: \(RestoreHold.notice)", data: ["reason": .string(RestoreHold.notice)])
      }
      try await updateOverrides(of: name) { present in
        var overrides = present
        overrides.isPaused = isPaused
        return overrides
      }
      return .null
    }
  }

  /// Returns the runner that the call names, after checking that it exists and that the key may change it.
  private func runner(_ params: Params, _ call: APICall) throws(JSONRPCError) -> RunnerName {
    let grant = try authenticator.require([.register], params, call)
    let name: RunnerName = try params.name("name")
    try grant.require(name)
    guard let queue = registry.queue(of: name) else { throw .notFound("runner", name.rawValue) }
    // These fields change the runner's placement, which moves all runners of its queue, so check the queue too.
    if ["require", "prefer", "reset"].contains(where: { params.object[$0] != nil }) { try grant.require(queue) }
    return name
  }

  private func settings(of name: RunnerName) async throws(JSONRPCError) -> JSON {
    let settings = try await mapErrors { () async throws(SupervisorError) in try await registry.settings(of: name) }
    return .runnerSettings(settings, of: name)
  }

  /// Throws if a call has runner settings that some member would misread.
  func requireSupport(forSettingsIn params: Params) async throws(JSONRPCError) {
    guard try params.runnerOverrides(over: RunnerOverrides()).workers == .cluster else { return }
    try await mapErrors { () async throws(SupervisorError) in
      try await registry.require(.clusterWorkers)
    }
  }

  /// Updates the settings that override a runner's configuration.
  /// - Parameter change: maps the current overrides to the new ones.
  func updateOverrides(
    of name: RunnerName, _ change: @escaping @Sendable (RunnerOverrides) throws(JSONRPCError) -> RunnerOverrides
  ) async throws(JSONRPCError) {
    try await changeRecord(RunnerDirectory.kind, name.rawValue) { (known, _) throws(JSONRPCError) in
      let current = known.flatMap { $0.isRemoved ? nil : String(decoding: $0.body, as: UTF8.self) } ?? ""
      let body = Array(try change(RunnerOverrides(text: current)).text.utf8)
      guard body.count <= Record.maximumBodyBytes else {
        throw .invalidParams(field: "params", expected: "settings that together take less than 1 KiB")
      }
      return body.elementsEqual(current.utf8) ? nil : .set(body: body)
    }
  }

  /// Drops a removed runner's overrides, so that a later runner of the same name does not inherit them.
  func forgetOverrides(of name: RunnerName) async {
    try? await removeRecord(RunnerDirectory.kind, name.rawValue)
  }

  /// Reports unknown fields in `Hero-Ignored` and in the log. The contract allows them, so they are not an error.
  func reportIgnoredFields(_ params: Params, except known: [String], _ call: APICall) {
    let ignored = params.object.keys.filter { !known.containsExactly($0) }.prefix(20).map { $0.shortened(toBytes: 64) }
    guard call.add(ignored: ignored) else { return }
    logger.info(
      "ignored unknown fields of a call",
      metadata: ["fields": "\(ignored.joined(separator: ", "))", "peer": "\(call.client)"])
  }
}

extension Params {
  /// Applies the call's settings on top of `present`. A null value clears an override.
  func runnerOverrides(over present: RunnerOverrides) throws(JSONRPCError) -> RunnerOverrides {
    var overrides = present
    for name in RunnerOverrides.fields where object[name] != nil {
      switch ExactText(name) {
      case "concurrency": overrides.concurrency = try optionalInt(name, in: 1...10_000)
      case "executors": overrides.executors = try executorNames()
      case "on_node_loss": overrides.onNodeLoss = try choice(name, expected: #""requeue" or "fail""#)
      case "default_timeout_seconds":
        // At most one year.
        overrides.defaultTimeoutSeconds = try seconds(name, in: 0...31_536_000)
      case "workers": overrides.workers = try choice(name, expected: #""local", "cluster", "remote" or "both""#)
      case "lease_seconds": overrides.leaseSeconds = try wholeSeconds(name, in: JobLease.lengths)
      case "require": overrides.required = try nodeTerms(name)
      case "prefer": overrides.preferred = try nodeTerms(name)
      case "rate": overrides.rate = try startRate()
      case "max_attempts": overrides.retry.maxAttempts = try retryPolicy().maxAttempts
      case "retry_on": overrides.retry.conditions = try retryPolicy().conditions
      // Only "backoff" remains.
      default: overrides.retry.backoff = try retryPolicy().backoff
      }
    }
    return overrides
  }

  /// Parses the conditions on node labels in the field `require` or `prefer`.
  private func nodeTerms(_ name: String) throws(JSONRPCError) -> [NodeTerm]? {
    let expected = "a list of at most 8 labels such as \"gpu\", \"!spot\", \"arch=arm64\" or \"zone!=east\""
    return try list(name, count: 0...8, expected: expected) { $0.stringValue.flatMap { NodeTerm($0) } }
  }

  /// The field `executors`.
  func executorNames() throws(JSONRPCError) -> Set<ExecutorName>? {
    let names = try list("executors", count: 1...Int.max, expected: "a list of names of executors, at least one") {
      $0.stringValue.flatMap { try? ExecutorName($0) }
    }
    return names.map { Set($0) }
  }
}

extension RunnerOverrides {
  /// The names of the settings that a call may override.
  static let fields = [
    "concurrency", "executors", "on_node_loss", "max_attempts", "retry_on", "backoff", "default_timeout_seconds",
    "workers", "lease_seconds", "rate", "require", "prefer",
  ]
}

extension JSON {
  /// Encodes the response of `runner.get`. Despite its type, `settings` holds the runner's effective settings, not only
  /// the overridden ones.
  fileprivate static func runnerSettings(_ settings: RunnerOverrides, of name: RunnerName) -> JSON {
    var members: [(key: String, value: JSON)] = [
      ("name", .string(name.rawValue)), ("paused", .bool(settings.isPaused)),
      ("concurrency", .int(Int64(settings.concurrency ?? 1))),
      ("executors", settings.executors.map { .array($0.sorted().map { .string($0.rawValue) }) } ?? .null),
      ("on_node_loss", .string((settings.onNodeLoss ?? .requeue).rawValue)),
      ("default_timeout_seconds", .double(settings.defaultTimeoutSeconds ?? 0)),
      ("workers", .string((settings.workers ?? .local).rawValue)),
      ("lease_seconds", .int(Int64(settings.leaseSeconds ?? 60))),
    ]
    if let rate = settings.rate { members.append(("rate", rate.json)) }
    for (name, terms) in [("require", settings.required), ("prefer", settings.preferred)] {
      if let terms { members.append((name, .array(terms.map { .string($0.text) }))) }
    }
    members += settings.retry.members
    return .object(JSONObject(members: members))
  }
}
