import ExactText
import JSONRPC
import Supervisor
import Terminal

/// The changes of one `config.apply`, from its response until its services work or have failed.
struct AppliedChanges {
  private let changes: [JSON]
  private let deferred: [JSON]
  private let call: ApplyCall
  /// Whether the changes that follow the services were deferred, and the others are undone on failure.
  private let isStaged: Bool
  private let isQuiet: Bool

  /// For how long another node than the one that made the changes may still lack them.
  private static let replicationTime = Duration.seconds(3)

  init(_ result: JSON, of call: ApplyCall, isStaged: Bool, isQuiet: Bool) {
    let planned = result["changes"]?.elements ?? []
    (changes, deferred) = (planned.filter { $0["deferred"] != true }, planned.filter { $0["deferred"] == true })
    (self.call, self.isStaged, self.isQuiet) = (call, isStaged, isQuiet)
  }

  /// Throws unless the file's services work, and the programs in force are still the file's.
  /// - Parameter shown: the warnings that were printed already.
  func awaitServices(shown: [JSON]) async throws {
    let names = (call.definitions.fields["services"]?.elements ?? []).map { $0[cell: "name"] }
    let changed = Set(changes.filter { $0["kind"] == "service" }.map { $0[cell: "name"] })
    let outcomes: [JSON]
    // A long rollout need not finish, only to be undone.
    if isStaged, let failed = try await ServiceProgress.firstFailure(among: changed.sorted(), at: call.node) {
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
    let hints =
      isStaged ? await undo(sparing: foreign, after: outcomes) : advice(outcomes, isReplaced: !replaced.isEmpty)
    throw CommandFailure.failed(reasons.joined(separator: "\n"), hints: hints)
  }

  /// Returns the entries of the file that differ from the cluster's again.
  private func foreignChanges() async throws -> [JSON] {
    let deadline = ContinuousClock.now + Self.replicationTime
    while true {
      do throws(CommandFailure) {
        let plan = try await call.send(["dry_run": true], isServicesOnly: isStaged)
        let found = (plan["changes"]?.elements ?? []).filter { $0["deferred"] != true }
        if found.isEmpty || ContinuousClock.now > deadline { return found }
      } catch {
        guard NodeConnection.isTemporary(error), ContinuousClock.now < deadline + .seconds(30) else { throw error }
      }
      try await Task.sleep(for: .milliseconds(500))
    }
  }

  /// Scaling a service or tuning a runner leaves the file's programs in force.
  private static func replacesProgram(_ change: JSON) -> Bool {
    guard change["kind"] == "service" else { return change["kind"] == "schedule" || change["kind"] == "template" }
    return change["abridged"] == true || !ServiceProgress.hasSameProgram(change["before"], change["after"])
  }

  private func advice(_ outcomes: [JSON], isReplaced: Bool) -> [String] {
    if isReplaced { return ["apply the file again if it should be in force"] }
    let bad = outcomes.filter { !ServiceProgress.isSuccess($0) }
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
    for kind in DefinitionKind.all {
      let batch = updated.filter { $0[cell: "kind"] == kind.noun && $0["abridged"] != true }
      do throws(CommandFailure) {
        if !batch.isEmpty { try await restore(batch, of: kind) }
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
    // Unlike an update, a rollback spares the copies that still have the former program. The update below does the rest.
    for change in changes where change["kind"] == "service" && Self.replacesProgram(change) {
      _ = try? await call.node.silent.call("service.rollback", ["name": change["name"] ?? .null])
    }
    let entries = changes.map { change -> JSON in
      let fields = change["before"]?.objectValue ?? [:]
      return .object(kind.isSingle ? fields : fields.overridden(by: ["name": change["name"] ?? .null]))
    }
    var params: JSONObject = ["name": call.definitions.fields["name"] ?? .null]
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
    let rest = changes.count > limit ? " and \(changes.count - limit) more" : ""
    return changes.prefix(limit).map { name($0).rawValue }.joined(separator: ", ") + rest
  }
}
