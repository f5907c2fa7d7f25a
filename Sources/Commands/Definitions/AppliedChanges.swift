import ExactText
import JSONRPC
import Supervisor
import Terminal

/// The changes of one `apply`, from its first call until its services work or have failed.
struct AppliedChanges {
  /// What follows if they fail.
  enum Remedy { case advise, undo }

  private var changes: [JSON] = []
  private(set) var deferred: [JSON] = []
  /// The services that the latest call has changed, except those that it has deleted or disowned.
  private var changed: Set<String> = []
  private let call: ApplyCall
  /// Whether the changes that follow the services are deferred.
  private let isStaged: Bool
  private let remedy: Remedy
  private let isQuiet: Bool
  var deployments: DeploymentProgress

  /// For how long another node than the one that made the changes may still lack them.
  private static let replicationTime = Duration.seconds(3)

  init(_ result: JSON, of call: ApplyCall, isStaged: Bool, remedy: Remedy, isQuiet: Bool) {
    (self.call, self.isStaged, self.remedy, self.isQuiet) = (call, isStaged, remedy, isQuiet)
    deployments = DeploymentProgress(result, at: call.node)
    add(result)
  }

  /// Adds the changes of a further call.
  mutating func add(_ result: JSON) {
    let planned = result["changes"]?.elements ?? []
    let made = planned.filter { $0["deferred"] != true }
    changes += made
    deferred = planned.filter { $0["deferred"] == true }
    let remaining = made.filter { $0["action"] != "delete" && $0["action"] != "disown" }
    changed = Set(remaining.filter { $0["kind"] == "service" }.map { $0[cell: "name"] })
  }

  /// Throws unless the services work, and the programs in force are still the file's.
  /// - Parameters:
  ///   - shown: the warnings that were printed already.
  ///   - onlyChanged: leaves out the file's other services, which the new code may be about to repair.
  func awaitServices(shown: [JSON], onlyChanged: Bool = false) async throws {
    let own = onlyChanged ? [] : (call.definitions.fields["services"]?.elements ?? []).map { $0[cell: "name"] }
    let names = own + changed.subtracting(own).sorted()
    let outcomes: [JSON]
    // A long rollout need not finish, only to be undone.
    if remedy == .undo, let failed = try await ServiceProgress.firstFailure(among: changed.sorted(), at: call.node) {
      outcomes = [failed]
    } else {
      outcomes = try await ServiceProgress.follow(
        applied: names, changed: changed, shown: shown, at: call.node, isQuiet: isQuiet)
    }
    if outcomes.isEmpty { return }
    let foreign = try await foreignChanges()
    let replaced = foreign.filter(Self.replacesProgram)
    let reasons =
      (replaced.isEmpty ? [] : ["another change has replaced \(Self.names(replaced)) while this command waited"])
      + outcomes.filter { !ServiceProgress.isSuccess($0) }.map(ServiceProgress.reason(forFailureOf:))
    if reasons.isEmpty {
      if !foreign.isEmpty { StandardStreams.warn(["\(Self.names(foreign)) changed while this command waited"]) }
      return
    }
    throw await failure(reasons.joined(separator: "\n"), foreign: foreign, outcomes: outcomes)
  }

  /// Applies the remedy after a deployment has failed, and returns the error to report.
  func failure(of deployment: DeploymentProgress.Failure) async throws -> CommandFailure {
    var failure = await failure(deployment.reason, foreign: try await foreignChanges(), outcomes: [])
    failure.hints += deployment.hints
    return failure
  }

  private func failure(_ reason: String, foreign: [JSON], outcomes: [JSON]) async -> CommandFailure {
    let hints =
      remedy == .undo
      ? await undo(sparing: foreign, after: outcomes)
      : advice(outcomes, isReplaced: foreign.contains(where: Self.replacesProgram))
    let migrations = deployments.migrations.isEmpty ? [] : ["what before_update has changed stays; it is not undone"]
    return .failed(reason, hints: hints + migrations)
  }

  /// Returns the entries of the file that differ from the cluster's again.
  private func foreignChanges() async throws -> [JSON] {
    let deadline = ContinuousClock.now + Self.replicationTime
    while true {
      let plan = try await call.resend(isServicesOnly: isStaged, isDryRun: true)
      let found = (plan["changes"]?.elements ?? []).filter { $0["deferred"] != true && $0["follows_runner"] != true }
      if found.isEmpty || ContinuousClock.now > deadline { return found }
      try await Task.sleep(for: .milliseconds(500))
    }
  }

  /// Scaling a service or tuning a runner leaves the file's programs in force.
  private static func replacesProgram(_ change: JSON) -> Bool {
    guard change["kind"] == "service" else { return change["kind"] == "schedule" || change["kind"] == "template" }
    return changesCommand(change) || change["before"]?["release"] != change["after"]?["release"]
  }

  private static func changesCommand(_ service: JSON) -> Bool {
    service["abridged"] == true || !ServiceProgress.hasSameProgram(service["before"], service["after"])
  }

  private func advice(_ outcomes: [JSON], isReplaced: Bool) -> [String] {
    if isReplaced { return ["apply the file again if it should be in force"] }
    let bad = outcomes.filter { !ServiceProgress.isSuccess($0) }
    if !deployments.isEmpty {
      return ["the deployment stays unfinished; apply the file again, or end it with `hero-supervisor runner rollback`"]
        + bad.map { ServiceProgress.logHint(for: $0[cell: "name"]) }
    }
    guard changes.count > 1 else { return ServiceProgress.failure(of: bad)?.hints ?? [] }
    return [
      "these changes stay in force: \(Self.names(changes, atMost: .max))",
      "correct the file, or apply the previous one; with --undo-on-failure, apply restores them itself",
    ] + bad.map { ServiceProgress.logHint(for: $0[cell: "name"]) }
  }

  // MARK: Undoing

  /// Restores the former definitions, and returns the lines that report it. A new runner stays, since it may have jobs.
  /// - Parameter foreign: the entries that someone else has changed since.
  private func undo(sparing foreign: [JSON], after outcomes: [JSON]) async -> [String] {
    let spared = Set(foreign.map(Self.name))
    let effective = changes.filter { $0["before"] != $0["after"] || $0["abridged"] == true }
    var (restored, deleted, lines): ([JSON], [JSON], [String]) = ([], [], [])
    func leave(_ changes: [JSON], because reason: String) {
      if !changes.isEmpty { lines.append("not restored: \(Self.names(changes, atMost: .max)) (\(reason))") }
    }
    leave(effective.filter { spared.contains(Self.name($0)) }, because: "changed by someone else since")
    let own = effective.filter { !spared.contains(Self.name($0)) }
    let (created, updated) = (own.filter { $0["action"] == "create" }, own.filter { $0["action"] != "create" })
    leave(created.filter { $0["kind"] == "runner" }, because: "new, and may be in use")
    leave(updated.filter { $0["abridged"] == true }, because: "too large for the node's response")
    for change in created where change["kind"] != "runner" {
      let (method, params): (String, JSON) =
        change["kind"] == "service"
        ? ("service.delete", ["name": change["name"] ?? .null]) : ("runner.set_defaults", ["reset": true])
      do throws(CommandFailure) {
        _ = try await call.node.poll(method, params)
        deleted.append(change)
      } catch { leave([change], because: error.message) }
    }
    // Unlike an update, a rollback spares the copies that still have the former program. `restore` does the rest.
    for change in updated where change["kind"] == "service" && change["abridged"] != true && Self.changesCommand(change)
    {
      _ = try? await call.node.silent.call("service.rollback", ["name": change["name"] ?? .null])
    }
    do throws(CommandFailure) { try await deployments.abandon() } catch {
      return lines + ["the rest is not undone: \(error.message)"]
    }
    for kind in DefinitionKind.all {
      let batch = updated.filter { $0[cell: "kind"] == kind.noun && $0["abridged"] != true }
      do throws(CommandFailure) {
        // A service of another file returns together with its runner.
        let entries = batch.filter { $0["follows_runner"] != true }
        if !entries.isEmpty { try await restore(entries, of: kind) }
        restored += batch
      } catch { leave(batch, because: error.message) }
    }
    let results = [
      ("restored", restored), ("deleted again", deleted), ("not applied", deferred),
      ("still owned by this file", changes.filter { $0["action"] == "adopt" }),
    ]
    lines = results.filter { !$1.isEmpty }.map { "\($0): \(Self.names($1, atMost: .max))" } + lines
    let gone = Set(deleted.filter { $0["kind"] == "service" }.map { $0[cell: "name"] })
    let failed = outcomes.filter { !ServiceProgress.isSuccess($0) }.map { $0[cell: "name"] }
    return await lines + failures(amongRestored: restored)
      + failed.filter { !gone.contains($0) }.map(ServiceProgress.logHint)
  }

  private func restore(_ changes: [JSON], of kind: DefinitionKind) async throws(CommandFailure) {
    let entries = changes.map { change -> JSON in
      var fields = change["before"]?.objectValue ?? [:]
      fields["release"] = .none
      return .object(kind.isSingle ? fields : fields.overridden(by: ["name": change["name"] ?? .null]))
    }
    var params: JSONObject = ["name": call.definitions.fields["name"] ?? .null, "prune": false]
    params[kind.list] = kind.isSingle ? entries[0] : .array(entries)
    _ = try await call.node.poll("config.apply", .object(params))
  }

  private func failures(amongRestored restored: [JSON]) async -> [String] {
    let names = restored.filter { $0["kind"] == "service" }.map { $0[cell: "name"] }
    do {
      let outcomes = try await ServiceProgress.follow(
        applied: names, changed: Set(names), shown: [], at: call.node, isQuiet: isQuiet)
      return outcomes.filter { !ServiceProgress.isSuccess($0) }.map {
        "with its former definition, \(ServiceProgress.reason(forFailureOf: $0))"
      }
    } catch {
      return ["cannot tell whether the restored services work: \((error as? CommandFailure)?.message ?? "\(error)")"]
    }
  }

  private static func name(_ change: JSON) -> ExactText {
    ExactText(change.cells("kind", "name").joined(separator: " "))
  }

  private static func names(_ changes: [JSON], atMost limit: Int = 10) -> String {
    listing(changes.map { name($0).rawValue }, atMost: limit)
  }
}
