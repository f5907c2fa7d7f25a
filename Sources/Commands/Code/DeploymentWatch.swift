import JSONRPC
import Supervisor
import Terminal

/// Follows a deployment. The cluster carries it out whether or not the command waits.
struct DeploymentWatch {
  private let node: NodeConnection
  /// The latest line about each runner, migration and service.
  private var shown: [String: String] = [:]
  /// The runners whose migrations are no news.
  private var migrated: Set<String> = []

  /// Behind a load balancer, a node may respond that has yet to learn of the deployment.
  private static let replicationTime = Duration.seconds(10)

  init(at node: NodeConnection) { self.node = node }

  /// Repeats a call for as long as another deployment is in its way, or has come first.
  /// - Parameters:
  ///   - begin: makes the call. Its result may have a `deployment`.
  ///   - accepted: gets the result once that holds its runners.
  /// - Returns: the deployment at its end or, unless it `waits`, from its start; `nil` if there is none.
  mutating func run(waits: Bool, begin: () async throws -> JSON, accepted: (JSON) async -> Void) async throws -> JSON? {
    while true {
      guard let result = try await takingTurn(begin) else { continue }
      guard let first = result["deployment"] else {
        await accepted(result)
        return nil
      }
      // A rollback may have asked a halted deployment to undo itself.
      let isResumed = first["outcome"] == "halted"
      for part in first["runners"]?.elements ?? [] where part["migration"]?["state"] == "succeeded" || isResumed {
        migrated.insert(part[cell: "name"])
      }
      let locked = try await follow(first, isQuiet: true) { $0["outcome"]?.isNull == false || !Self.mayWithdraw($0) }
      guard locked["outcome"] != "withdrawn" else {
        try await Task.sleep(for: .milliseconds(Int.random(in: 100...600)))
        continue
      }
      await accepted(result)
      guard waits else { return locked }
      showProgress(of: locked)
      return try await follow(locked) {
        $0["outcome"]?.isNull == false && !(isResumed && $0["ended_at"] == first["ended_at"])
      }
    }
  }

  private static func mayWithdraw(_ deployment: JSON) -> Bool {
    ["locking", "unlocking"].contains(deployment[cell: "step"])
  }

  /// Returns `nil` after waiting a moment for another deployment.
  private mutating func takingTurn(_ begin: () async throws -> JSON) async throws -> JSON? {
    do { return try await begin() } catch let failure as CommandFailure {
      guard let other = failure.runningDeployment else { throw failure }
      show("waiting for \(other)", as: "")
      try await Task.sleep(for: .milliseconds(500))
      return nil
    }
  }

  private mutating func follow(_ first: JSON, isQuiet: Bool = false, until isDone: (JSON) -> Bool) async throws -> JSON
  {
    var (deployment, foundAt, pause) = (first, ContinuousClock.now, Duration.milliseconds(10))
    while !isDone(deployment) {
      try await Task.sleep(for: pause)
      pause = min(pause * 1.5, .milliseconds(200))
      do throws(CommandFailure) {
        deployment = try await node.poll("deployment.get", ["id": first["id"] ?? .null])
        foundAt = .now
      } catch {
        if error.code == ErrorCode.notFound, foundAt + Self.replicationTime > .now { continue }
        var failure = error
        failure.hints.append(
          "the cluster finishes or undoes the deployment by itself; `\(Self.historyCommand(first))` shows the outcome")
        throw failure
      }
      if !isQuiet { showProgress(of: deployment) }
    }
    return deployment
  }

  private mutating func showProgress(of deployment: JSON) {
    for part in deployment["runners"]?.elements ?? [] {
      let runner = part[cell: "name"]
      if let nodes = Self.describe(part["nodes"]?.elements ?? []) {
        show("\(runner): release \(part[cell: "release"]) is \(nodes)", as: "nodes \(runner)")
      }
      guard let migration = part["migration"], !migration.isNull, migration["state"] != "waiting",
        !migrated.contains(runner)
      else { continue }
      show("\(runner): running before_update on \(migration[cell: "node"])", as: "migration \(runner)")
      // That of a failure comes with its error.
      if migration["state"] == "succeeded" {
        show(Self.output(of: migration).joined(separator: "\n"), as: "output \(runner)")
      }
    }
    if ["undoing", "restoring"].contains(deployment[cell: "step"]) { show("undoing the deployment", as: "undo") }
    for service in deployment["services"]?.elements ?? [] where !ServiceProgress.isSuccess(service) {
      show(ServiceProgress.progress(of: service), as: "service \(service[cell: "name"])")
    }
  }

  private mutating func show(_ text: String, as subject: String) {
    if shown.updateValue(text, forKey: subject) != text, !text.isEmpty { StandardStreams.error("\(text)\n") }
  }

  private static func describe(_ nodes: [JSON]) -> String? {
    let groups = [
      ("ready", "ready on"), ("preparing", "preparing on"), ("waiting", "waiting for"), ("absent", "left for later:"),
    ].compactMap { state, words -> String? in
      let names = nodes.filter { $0[cell: "state"] == state }.map { $0[cell: "node"] }
      return names.isEmpty ? nil : "\(words) \(listing(names, atMost: 10))"
    }
    return groups.isEmpty ? nil : groups.joined(separator: "; ")
  }

  static func output(of migration: JSON?) -> [String] {
    (migration?["output"]?.stringValue ?? "").split(whereSeparator: \.isNewline).map { "  \(String($0).printable())" }
  }

  private static func historyCommand(_ deployment: JSON) -> String {
    "hero-supervisor runner history \(deployment["runners"]?[0]?[cell: "name"] ?? "NAME")"
  }

  /// The services that a deployment has changed, and that remain.
  static func services(of deployment: JSON) -> [String] {
    (deployment["changes"]?.elements ?? [])
      .filter { $0["kind"] == "service" && $0["action"] != "delete" && $0["action"] != "disown" }.map {
        $0[cell: "name"]
      }
  }

  /// Returns `nil` if the deployment has succeeded in full.
  static func failure(of deployment: JSON) -> CommandFailure? {
    guard let error = deployment["error"]?.stringValue else { return nil }
    let parts = deployment["runners"]?.elements ?? []
    let migrations = parts.compactMap { $0["migration"] }.filter { !$0.isNull && $0["state"] != "waiting" }
    var hints = deployment["notes"]?.strings ?? []
    switch deployment[cell: "outcome"] {
    case "succeeded": return .failed(error, hints: ["the other changes are in force; apply again to prune the rest"])
    case "halted":
      hints.append(
        "the deployment is halted; apply the file again, or undo it with "
          + "`hero-supervisor runner rollback \(parts.first?[cell: "name"] ?? "NAME")`")
    default: if !migrations.isEmpty { hints.append("what before_update has changed stays; it is not undone") }
    }
    let deleted =
      deployment["outcome"] == "halted"
      ? [] : (deployment["changes"]?.elements ?? []).filter { $0["action"] == "create" }
    let kept = services(of: deployment).filter { name in
      !deleted.contains { $0["kind"] == "service" && $0[cell: "name"] == name }
    }
    let output = migrations.filter { $0["state"] == "failed" }.flatMap(output)
    return .failed(
      ([error] + output).joined(separator: "\n"),
      hints: hints + kept.filter { error.contains("service \($0) ") }.map(ServiceProgress.logHint))
  }
}
