import JSONRPC
import Supervisor
import Terminal

// Selects and orders jobs without a `PlannedChange`: for a deletion, a restricted key, or too many jobs for one plan.

extension JobCalls {
  /// Returns the matching jobs, grouped by state, and the clean-ups that the node adds to a retry.
  func matching(_ filter: JSONObject, in states: [JobStatus], _ action: JobAction) async throws(CommandFailure) -> (
    jobs: [JSON], missing: MissingMembers
  ) {
    // A leftover member would count as skipped in a later run with the same id.
    var found = JobQueryResults(withUnused: action.order == .any)
    var query = filter
    query["fields"] = action.order == .any ? ["runner", "status"] : ["runner", "status", "after", "always"]
    for state in states {
      query["status"] = .string(state.rawValue)
      try await found.fetch(query, from: node)
    }
    // A job that changes state between two queries, for example from queued to running, may be found twice.
    var seen: Set<String> = []
    let jobs = found.jobs.filter { seen.insert($0[cell: "id"]).inserted }
    guard action.order == .dependenciesFirst, let method = action.planMethod, !jobs.isEmpty else {
      return (jobs, found.missing)
    }
    let result: JSON? = try? await node.silent.call(method, ["filter": .object(filter), "dry_run": true])
    if result?["more"] != false {
      StandardStreams.error("warning: the node has not planned this retry, so it may leave out jobs with always\n")
    }
    let added = try await lookUp((result?["ids"]?.strings ?? []).filter { !seen.contains($0) })
    return (added + jobs, found.missing)
  }

  /// Groups jobs into stages, each of which must be complete before the next begins.
  /// - Parameter isFromFilter: if so, a stop leaves out the `always` steps, with a notice.
  func stages(of ids: [String], _ action: JobAction, isFromFilter: Bool) async throws(CommandFailure) -> [[String]] {
    guard spares(action, isFromFilter) || action.order != .any && ids.count > 1 else { return [ids] }
    var jobs: [JSON] = []
    var connectionFailure: CommandFailure?
    await forEach(ids, "job.get") { id, answer in
      // A job that the node will not return stays in the list, so that the action reports why.
      if case .failure(let failure) = answer, failure.status != .refused { connectionFailure = failure }
      jobs.append((try? answer.get()) ?? ["id": .string(id)])
    }
    if let connectionFailure { throw connectionFailure }
    return stages(ofListed: jobs, action, isFromFilter: isFromFilter)
  }

  /// Likewise, for jobs whose `status`, `after` and `always` are known.
  func stages(ofListed jobs: [JSON], _ action: JobAction, isFromFilter: Bool) -> [[String]] {
    guard action.order != .any else { return [jobs.map { $0[cell: "id"] }] }
    let entries = jobs.compactMap { job -> JobOrder.Entry? in
      let (id, isRunning) = (job[cell: "id"], job["status"] == "running")
      if spares(action, isFromFilter), job["always"] == .bool(true), isRunning || job["status"] == "queued" {
        StandardStreams.error("note: \(id) has always, so it still runs; `job stop --force` stops it\n")
        return nil
      }
      return (JobID(trusted: id), isRunning, (job["after"]?.elements ?? []).map { JobID(trusted: $0.cell) })
    }
    return action.order.stages(of: entries).map { $0.map(\.rawValue) }
  }

  private func spares(_ action: JobAction, _ isFromFilter: Bool) -> Bool {
    isFromFilter && action.order == .dependentsFirst && fields["force"] != .bool(true)
  }
}
