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
  func act(_ action: JobAction, _ client: ClientOptions, fields: JSONObject = [:]) async throws {
    let states = try action.states(filter.status)
    let isConfirmed = !ids.isEmpty || all || dryRun
    guard isConfirmed || Question.canBeAsked else {
      throw CommandFailure.usage(
        "filters may match many jobs, and there is no terminal to confirm on",
        hints: ["--dry-run shows them; use --all to \(action.verb) them without confirmation"])
    }
    let calls = JobCalls(node: try NodeConnection.open(client), printsJSON: client.json, fields: fields)
    var filter = filter
    let isRetry = action.method == JobAction.retry.method && !dryRun
    if !ids.isEmpty {
      let stale = await StaleSteps(contexts: isRetry && ids.count == 1 ? ids : [], on: calls.node)
      do throws(CommandFailure) {
        if dryRun { return show(try await calls.lookUp(ids), client) }
        try await calls.apply(action, to: ids)
        // The node has retried the `always` steps of a run.
        _ = await stale.report(afterRetryOf: stale.failedSteps(ofRun: ids[0]))
        return
      } catch {
        guard await calls.node.isGroup(ids, after: error) else { throw error }
        filter.contextID = ids[0]
      }
    }
    let (jobs, missing) = try await calls.matching(filter, in: states)
    missing.warn(one: "its jobs were skipped", several: "their jobs were skipped")
    if dryRun {
      show(try await calls.affected(among: jobs, by: action), client)
    } else {
      if !isConfirmed, !jobs.isEmpty {
        StandardStreams.error(table(Array(jobs.prefix(10))))
        if jobs.count > 10 { StandardStreams.error("and \(jobs.count - 10) more\n") }
        guard Question.isConfirmed("\(action.verb) \(counted(jobs.count, "job"))?") else {
          throw CommandFailure.failed("cancelled; no jobs were changed")
        }
      }
      // Queries return the newest job first, but retries should keep the order of submission.
      let ordered = action.order == .dependenciesFirst ? Array(jobs.reversed()) : jobs
      let selected = ordered.map { $0[cell: "id"] }
      let contexts = filter.contextID.map { [$0] } ?? StaleSteps.pipelines(of: jobs)
      let stale = await StaleSteps(contexts: isRetry ? contexts : [], on: calls.node)
      try await stale.refuseDuringCleanUp(after: selected)
      let cleanUps = await stale.report(afterRetryOf: selected)
      try await calls.apply(action, to: selected + cleanUps, isFromFilter: true)
    }
    // Fail if a member was unreachable, because its matching jobs were left out.
    if !missing.isEmpty { throw ExitCode(ExitStatus.failed.rawValue) }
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
