import ArgumentParser
import JSONRPC
import Supervisor
import Terminal

/// The jobs that `job stop`, `job delete` and `job retry` act on: some by their ids, or all that match filters.
struct JobSelection: ParsableArguments {
  @Argument(help: "The job ids, or the context of an array or pipeline; omit them to use filters.", completion: .jobID)
  var ids: [String] = []
  @OptionGroup var filter: JobFilter
  @Flag(help: "Apply to all jobs that match the filters, without confirmation.") var all = false
  @Flag(name: [.long, .customShort("n")], help: "List the selected jobs without changing them.") var dryRun = false

  func validate() throws {
    if !ids.isEmpty, all || !filter.isEmpty { throw ValidationError("pass either job ids or filters, not both") }
    guard ids.isEmpty, filter.isEmpty else { return }
    throw ValidationError(
      all
        ? "--all needs a filter, such as --runner or --status; --older-than 0 matches every job"
        : "pass job ids, or a filter such as --status failed")
  }

  /// Applies `action` to the selected jobs, or only lists them with `--dry-run`.
  /// - Parameter fields: further parameters of the action's method.
  /// - Parameter arrays: if given, an array that is named is checked for missing members.
  /// - Parameter acceptsUndoneSteps: whether a named run is retried after its clean-up without a question. Filters have
  ///   their own confirmation.
  func act(
    _ action: JobAction, _ client: ClientOptions, fields: JSONObject = [:], arrays: ArrayFlags? = nil,
    acceptsUndoneSteps: Bool = false
  ) async throws {
    if arrays?.mustExist == true, ids.isEmpty, filter.context == nil {
      throw CommandFailure.usage("--must-exist needs the name of an array, or --context")
    }
    if filter.endedSince != nil, !action.allowedStates.contains(where: \.isFinal) {
      throw CommandFailure.usage("cannot \(action.verb) jobs that have ended", hints: ["omit --ended-since"])
    }
    let states = try action.states(filter.statuses)
    let window = try filter.window()
    var query = filter.query(in: window)
    let isConfirmed = !ids.isEmpty || all || dryRun
    guard isConfirmed || Question.canBeAsked else {
      throw CommandFailure.usage(
        "filters may match many jobs, and there is no terminal to confirm on",
        hints: ["--dry-run shows them; use --all to \(action.verb) them without confirmation"])
    }
    let calls = JobCalls(node: try NodeConnection.open(client), printsJSON: client.json, fields: fields)
    if !ids.isEmpty {
      do throws(CommandFailure) { return try await actOnIDs(action, calls, client, acceptsUndoneSteps) } catch {
        guard await calls.node.isGroup(ids, after: error) else { throw error }
        query["context_id"] = .string(ids[0])
      }
    }
    // A context such as `cli` can be huge, so one that is only a filter is listed only on request.
    var shortfall = Shortfall()
    if let arrays, let context = ids.first ?? (arrays.mustExist ? filter.context : nil) {
      (_, shortfall) = try await arrays.check(on: calls.node).jobs(in: context)
    }
    await filter.noteTimeouts(beside: query, on: calls.node)
    await filter.noteOlderFailures(in: window, states: states, on: calls.node)
    let missing: MissingMembers
    if let plan = try await PlannedChange(action, ["filter": .object(query)], calls) {
      missing = plan.missing
      warn(of: missing)
      plan.printNotes()
      if dryRun {
        show(plan, action, calls, client)
      } else {
        if !isConfirmed { try confirm(action, plan.listing, stopped: plan.stoppedCount) }
        if !ids.isEmpty, !acceptsUndoneSteps { try await plan.confirmUndoneSteps(calls) }
        try await calls.carryOut(plan, action)
      }
    } else {
      missing = try await actWithoutPlan(action, query, in: states, calls, client, isConfirmed: isConfirmed)
    }
    // Fail if a member was unreachable, because its matching jobs were left out.
    if !missing.isEmpty, arrays?.allowPartial != true { throw ExitCode(ExitStatus.failed.rawValue) }
    try shortfall.check()
  }

  /// Each job gets a call of its own, which any key that may change it can make.
  private func actOnIDs(_ action: JobAction, _ calls: JobCalls, _ client: ClientOptions, _ acceptsUndoneSteps: Bool)
    async throws(CommandFailure)
  {
    let selector: JSONObject = ["ids": JSON(strings: ids)]
    if dryRun {
      let jobs = try await calls.lookUp(ids)
      guard let plan = try await PlannedChange(action, selector, calls) else { return show(jobs, client) }
      plan.printNotes()
      return show(plan, action, calls, client)
    }
    if ids.count == 1, action.order == .dependentsFirst {
      try await calls.apply(action, stages: [ids])
      // Only a run with clean-ups outlasts its stop.
      guard (try? await calls.node.silent.status(ofJob: ids[0])) == "queued" else { return }
      return (try? await PlannedChange(action, selector, calls))?.printNotes() ?? ()
    }
    var plan: PlannedChange?
    do throws(CommandFailure) { plan = try await PlannedChange(action, selector, calls) } catch {
      if !action.planFields.isEmpty { throw error }
    }
    let stages = if let plan { plan.stages } else { try await calls.stages(of: ids, action, isFromFilter: false) }
    plan?.printNotes()
    if !acceptsUndoneSteps { try await plan?.confirmUndoneSteps(calls) }
    try await calls.apply(action, stages: stages)
  }

  private func actWithoutPlan(
    _ action: JobAction, _ query: JSONObject, in states: [JobStatus], _ calls: JobCalls, _ client: ClientOptions,
    isConfirmed: Bool
  ) async throws(CommandFailure) -> MissingMembers {
    let (found, missing) = try await calls.matching(query, in: states, action)
    warn(of: missing)
    // Queries return the newest job first, but retries should keep the order of submission.
    let ordered = action.order == .dependenciesFirst ? Array(found.reversed()) : found
    let stages = calls.stages(ofListed: ordered, action, isFromFilter: true)
    let covered = Set(stages.joined())
    let jobs = found.filter { covered.contains($0[cell: "id"]) }
    if dryRun {
      show(jobs, client)
    } else if !jobs.isEmpty || found.isEmpty {
      if !isConfirmed { try confirm(action, jobs) }
      try await calls.apply(action, stages: stages, isFromFilter: true)
    }
    return missing
  }

  private func warn(of missing: MissingMembers) {
    missing.warn(one: "its jobs were skipped", several: "their jobs were skipped")
  }

  private func confirm(_ action: JobAction, _ jobs: [JSON], stopped: Int = 0) throws(CommandFailure) {
    if jobs.isEmpty { return }
    StandardStreams.error(table(Array(jobs.prefix(10))))
    if jobs.count > 10 { StandardStreams.error("and \(jobs.count - 10) more\n") }
    let remark = stopped > 0 ? ", including \(stopped) stopped on purpose" : ""
    guard Question.isConfirmed("\(action.verb) \(counted(jobs.count, "job"))\(remark)?") else {
      throw .failed("cancelled; no jobs were changed")
    }
  }

  private func show(_ plan: PlannedChange, _ action: JobAction, _ calls: JobCalls, _ client: ClientOptions) {
    for outcome in plan.refused {
      StandardStreams.error("warning: \(calls.failure(of: outcome, action).message.printable())\n")
    }
    show(plan.listing, client)
  }

  private func show(_ jobs: [JSON], _ client: ClientOptions) {
    guard client.json else { return StandardStreams.out(table(jobs)) }
    let summaries = jobs.map { job in ["id", "runner", "status"].map { (key: $0, value: JSON.string(job[cell: $0])) } }
    StandardStreams.out(json: .array(summaries.map { .object(JSONObject(members: $0)) }))
  }

  private func table(_ jobs: [JSON]) -> String {
    Table(["JOB", "RUNNER", "STATUS"], rows: jobs.map { $0.cells("id", "runner", "status") }).rendered
  }
}
