import Cluster
import Gossip
import JSONRPC
import Supervisor

// `config.apply`. Each change is durable by itself, and repeating the call completes one that was interrupted.

extension SupervisorAPI {
  var applyMethods: [String: Method<APICall>] {
    [
      "config.apply": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        try await apply(params, call)
      }
    ]
  }

  private func apply(_ params: Params, _ call: APICall) async throws(JSONRPCError) -> JSON {
    let fields = ["secret", "name", "runners", "schedules", "dry_run", "prune"]
    let grant = try authenticator.require([.user, .register], params, call, fields: fields)
    let (isDryRun, prunes) = (try params.bool("dry_run", default: false), try params.bool("prune", default: false))
    let wanted = try Definitions(params, at: registry.scheduleTime)
    func requireScope(for kind: AppliedKind) throws(JSONRPCError) {
      _ = try authenticator.admit([kind == .runner ? .register : .user], params, call, isNew: false)
    }
    // Even the absence of a change reveals a schedule's job.
    if !wanted.schedules.isEmpty { try requireScope(for: .schedule) }
    let plan = try await ApplyPlan(
      wanted, prunes: prunes, registry, records: await records?.records ?? [], secrets: secrets, grant)
    for kind in Set(plan.changes.map(\.kind)) { try requireScope(for: kind) }
    if !isDryRun, !plan.changes.isEmpty {
      // An older member would delete a runner or a schedule without its owner.
      try await mapErrors { () async throws(SupervisorError) in try await registry.require(.apply) }
      for (count, change) in plan.changes.enumerated() {
        do throws(JSONRPCError) { try await make(change, for: wanted.owner, grant) } catch {
          let message = "\(error.message); \(count) of \(plan.changes.count) changes were made, apply again to continue"
          throw JSONRPCError(code: error.code, message: message, data: error.data)
        }
        var subjects = [change.kind.rawValue: change.name, "action": change.action]
        if !change.secrets.isEmpty { subjects["secrets"] = change.secrets.joined(separator: " ") }
        audit?.changedInPart("config.apply", subjects, params, call, authenticator)
      }
    }
    return ["changes": .array(plan.changes.map(\.json)), "warnings": .array(plan.warnings.map { .string($0) })]
  }

  private func make(_ change: ApplyPlan.Change, for owner: Definitions.Owner, _ grant: Grant) async throws(JSONRPCError)
  {
    // The owner is recorded first, so that an interruption leaves nothing that cannot be pruned.
    try await changeRecord(change.kind.recordKind, change.name) { (known, _) throws(JSONRPCError) in
      let present = Definitions.Owner(known)
      if present == owner { return nil }
      guard present == change.formerOwner else {
        throw change.kind.conflict(change.name, "was changed by another call")
      }
      return .set(body: Array(owner.rawValue.utf8))
    }
    switch change.step {
    case .setRunner(let runner):
      try await registerRunner(runner.name, queue: runner.queue)
      try await updateOverrides(of: runner.name) { present in
        var overrides = runner.overrides
        overrides.isPaused = present.isPaused
        return overrides
      }
    case .setSchedule(let schedule):
      try await changeRecord(Schedule.kind, change.name) { (known, _) throws(JSONRPCError) in
        let present = known.flatMap { $0.isRemoved ? nil : Schedule(name: schedule.name, body: $0.body) }
        if let present { try grant.require(present.job.runner) }
        return .set(body: try schedule.following(present).checkedBody())
      }
      try await removeRecord(ScheduleNotes.sourceKind, change.name)
    case .deleteSchedule(let name): try await deleteSchedule(name)
    case .deleteRunner(let name):
      // One of its schedules may have fired since the plan was made.
      try await ApplyPlan.requireIdle(name, registry)
      try await changing(by: grant) { () async throws(SupervisorError) in try await removeRunner(name) }
    }
  }
}
