import EventLoop
import JSONRPC
import Supervisor

// `jobs.stop`, `jobs.retry` and `jobs.delete`. `ChangePlanner` decides what they cover.

extension SupervisorAPI {
  func changeMethod(_ kind: ChangeRequest.Kind) -> Method<APICall> {
    Method(parameters: ["params"], tooBigHint: "use a narrower filter") {
      (params, call) async throws(JSONRPCError) -> Answer.Pieces in
      let selectors = kind == .delete ? ["filter", "ids"] : ["filter", "ids", "plan"]
      let planning = kind == .delete ? [] : kind == .retry ? ["limit", "skip_stopped"] : ["limit"]
      let further = planning + ChangeRequest.fields(of: kind)
      let grant = try authenticator.admit(params, call, fields: ["secret", "dry_run"] + selectors + further)
      try grant.refuseWorkerService()
      let change = try ChangeRequest(kind, params)
      let isDryRun = try params.bool("dry_run", default: false)
      let given = selectors.filter { params.optional($0) != nil }
      if given.count > 1 { throw .invalidField(params.field(given[1]), "cannot be combined with \(given[0])") }
      let limit = try params.optionalInt("limit", in: 1...ChangePlanner.maximumJobs)
      if limit != nil, !isDryRun { throw .invalidField(params.field("limit"), "requires dry_run") }
      if given == ["plan"], isDryRun { throw .invalidField(params.field("plan"), "cannot be combined with dry_run") }
      if given == ["plan"], try params.bool("skip_stopped", default: false) {
        throw .invalidField(params.field("skip_stopped"), "cannot be combined with plan; pass it to the dry run")
      }
      let planner = ChangePlanner(
        registry.runControl, templates: registry.catalog.templates, of: grant.jobs,
        caller: kind == .retry ? grant.caller?.rawValue : nil,
        limit: limit ?? Self.maximumBulkJobs)
      var plan =
        given == ["plan"] ? try params.confirmedPlan() : try await self.plan(kind, params, change, grant, by: planner)
      if !isDryRun {
        if kind == .retry {
          do throws(SupervisorError) { try await planner.recheckRetry(&plan) } catch { throw JSONRPCError(error) }
        }
        plan.refused += await attributed(to: grant) { [plan] in await carryOut(plan, kind, change, of: grant.jobs) }
      }
      call.add(unreachable: Array(plan.unreachable))
      return plan.pieces(listsEntries: isDryRun && kind != .delete, on: registry.loop)
    }
  }

  private func plan(
    _ kind: ChangeRequest.Kind, _ params: Params, _ change: ChangeRequest, _ grant: Grant, by planner: ChangePlanner
  ) async throws(JSONRPCError) -> ChangePlan {
    let selector: ChangePlanner.Selector =
      params.optional("ids") != nil ? .ids(try params.bulkIDs("ids")) : .filter(try filter(kind, params, grant))
    let skipsStopped = try params.bool("skip_stopped", default: false)
    return try await mapErrors { () async throws(SupervisorError) in
      if kind == .delete { return try await planner.deletion(of: selector) }
      if kind == .stop { return try await planner.stop(selector, force: change.force) }
      return try await planner.retry(selector, skipsStopped: skipsStopped)
    }
  }

  /// For a retry, a key bound to a `caller_id` selects only that caller's jobs.
  private func filter(_ kind: ChangeRequest.Kind, _ params: Params, _ grant: Grant) throws(JSONRPCError)
    -> ChangePlanner.Filter
  {
    let filter = try params.params("filter")
    try filter.refuseOthers(than: Params.jobFilters + ["search", "ran_on"] + (kind == .stop ? [] : ["ended_from"]))
    var others = filter.object
    if others["status"]?.arrayValue != nil { others["status"] = Optional.none }
    var query = try Params(others, path: filter.path).jobFilter(grant)
    if kind == .retry, let caller = grant.caller {
      if let requested = query.callerID { try grant.require(callerID: requested) }
      query.callerID = caller.rawValue
    }
    let expected = "one of \(kind.statuses.map(\.rawValue).joined(separator: ", "))"
    var statuses = query.status.map { [$0] }
    if statuses == nil {
      statuses = try filter.list("status", count: 1...JobStatus.allCases.count, expected: "\(expected), or a list") {
        $0.stringValue.flatMap { JobStatus(exactly: $0) }
      }
    }
    guard statuses?.allSatisfy(kind.statuses.contains) != false else {
      throw filter.invalid("status", expected: expected)
    }
    // A stop must take queued jobs before running ones, or it would miss those that start meanwhile.
    let ordered = statuses.map { kind.statuses.filter($0.contains) }
    return ChangePlanner.Filter(query, statuses: ordered, search: try filter.jobSearch(grant))
  }

  /// Returns the refusals.
  private func carryOut(_ plan: ChangePlan, _ kind: ChangeRequest.Kind, _ change: ChangeRequest, of scope: JobScope)
    async -> [(id: JobID, error: SupervisorError)]
  {
    var refused: [(id: JobID, error: SupervisorError)] = []
    // Unlike a job that a filter has selected, one that is named may be deleted while it waits.
    let filtered = Set(plan.entries.lazy.filter { kind == .delete && $0.status != nil }.map(\.id))
    for stage in plan.stages {
      let errors = await registry.submissions.forEachJob(stage) { (id) async throws(SupervisorError) in
        switch kind {
        case .stop: try await registry.jobs.stop(id, of: scope, force: change.force)
        case .retry: try await registry.jobs.retry(id, of: scope, timeout: change.timeout, isPlanned: true)
        case .delete:
          // The job may have been retried since it was selected.
          if filtered.contains(id), case let status = try await registry.jobs.summary(id).status,
            status == .queued || status == .running
          {
            throw .store(.wrongState(id, status))
          }
          try await registry.jobs.delete(id, of: scope)
        }
      }
      for case (let id, let error?) in zip(stage, errors) { refused.append((id, error)) }
    }
    return refused
  }

  /// Keeps a trigger-only key from skipping the clean-up of a run.
  func checkTriggerStop(of id: JobID, _ change: ChangeRequest, _ grant: Grant) async throws(JSONRPCError) {
    if change.force { throw .unauthorized("a trigger-only key cannot force a stop") }
    let details = try await mapErrors { () async throws(SupervisorError) in
      try await registry.jobs.details(id, of: grant.jobs)
    }
    if details.record.job.rules.always { throw .unauthorized("a trigger-only key cannot stop a step with always") }
  }
}
