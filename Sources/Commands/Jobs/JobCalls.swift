import JSONRPC
import Supervisor
import SupervisorAPI
import Terminal

/// Calls a method for many jobs with bounded concurrency, and reports the results in job order.
struct JobCalls {
  let node: NodeConnection
  let printsJSON: Bool
  /// Extra parameters that `apply` sends with each call of its action, in addition to `job_id`.
  var fields: JSONObject = [:]
  /// Whether `apply` prints a line for each job.
  var listsJobs = true

  /// The limit on concurrent calls: enough for a store's group commit, without overloading a node.
  private static let maxConcurrent = 64

  /// Returns all matching jobs, grouped by state.
  func matching(
    _ filter: JobFilter, in states: [JobStatus]
  ) async throws(CommandFailure) -> (jobs: [JSON], missing: MissingMembers) {
    var found = JobQueryResults()
    var query = filter.query()
    query["fields"] = ["runner", "status", "context_id"]
    for state in states {
      query["status"] = .string(state.rawValue)
      try await found.fetch(query, from: node)
    }
    // A job that changes state between two queries, for example from queued to running, may be found twice.
    var seen: Set<String> = []
    return (found.jobs.filter { seen.insert($0[cell: "id"]).inserted }, found.missing)
  }

  /// Looks up jobs by id.
  func lookUp(_ ids: [String]) async throws(CommandFailure) -> [JSON] {
    var answers: [Result<JSON, CommandFailure>] = []
    await forEach(ids, "job.get") { answers.append($1) }
    return try answers.map { (answer) throws(CommandFailure) in try answer.get() }
  }

  /// Applies `action` to each job and prints the outcomes. Continues after a refusal, and throws at the end.
  /// - Parameter isFromFilter: whether a filter selected the jobs; if so, one that has changed since is not an error.
  func apply(_ action: JobAction, to ids: [String], isFromFilter: Bool = false) async throws(CommandFailure) {
    let ordered = try await stages(of: ids, action.order, sparing: isFromFilter && spares(action))
    var tally = JobTally(total: ordered.joined().count)
    if tally.total == 0, !ids.isEmpty { return }
    var (lastRefusal, connectionFailure): (CommandFailure?, CommandFailure?)
    for stage in ordered where connectionFailure == nil {
      await forEach(stage, action.method, fields) { id, answer in
        switch answer {
        case .success(let result):
          tally.done += 1
          if listsJobs { StandardStreams.out(printsJSON ? result.pretty() : "\(action.done) \(id)\n") }
        case .failure(let failure) where failure.status != .refused: connectionFailure = connectionFailure ?? failure
        case .failure(let failure)
        where isFromFilter && [ErrorCode.notFound, ErrorCode.wrongState].contains(failure.code):
          tally.changed += 1
        case .failure(let failure):
          tally.refused += 1
          lastRefusal = failure
          if ids.count > 1 { StandardStreams.error(failure.rendered) }
        }
      }
    }
    if let summary = tally.summary(action) { StandardStreams.error("\(summary)\n") }
    if let connectionFailure { throw connectionFailure }
    if let failure = tally.failure(action, last: lastRefusal) { throw failure }
  }

  /// Returns those of a filter's jobs that `apply` would change.
  func affected(among jobs: [JSON], by action: JobAction) async throws(CommandFailure) -> [JSON] {
    guard spares(action) else { return jobs }
    let ids = Set(try await stages(of: jobs.map { $0[cell: "id"] }, .any, sparing: true).joined())
    return jobs.filter { ids.contains($0[cell: "id"]) }
  }

  private func spares(_ action: JobAction) -> Bool {
    action.method == JobAction.stop.method && fields["force"] != .bool(true)
  }

  /// Groups jobs into stages, each of which must be complete before the next begins.
  /// - Parameter sparing: whether to leave out the `always` steps, with a notice.
  private func stages(of ids: [String], _ order: JobOrder, sparing: Bool) async throws(CommandFailure) -> [[String]] {
    guard sparing || order != .any && ids.count > 1 else { return [ids] }
    var entries: [JobOrder.Entry] = []
    var connectionFailure: CommandFailure?
    await forEach(ids, "job.get") { id, answer in
      // A job that the node will not return stays in the list, so that the action reports why.
      if case .failure(let failure) = answer, failure.status != .refused { connectionFailure = failure }
      let job = (try? answer.get()) ?? JSON.null
      if sparing, job["always"] == .bool(true), job["status"] == "queued" || job["status"] == "running" {
        return StandardStreams.error("note: \(id) has always, so it still runs; `job stop --force` stops it\n")
      }
      entries.append(
        (JobID(trusted: id), job["status"] == "running", (job["after"]?.elements ?? []).map { JobID(trusted: $0.cell) })
      )
    }
    if let connectionFailure { throw connectionFailure }
    return order.stages(of: entries).map { $0.map(\.rawValue) }
  }

  /// Calls `method` for each job, at most `maxConcurrent` at a time.
  /// - Parameter body: receives the responses in job order. Once no node is reachable, no further calls start, because
  ///   they would fail too.
  private func forEach(
    _ ids: [String], _ method: String, _ fields: JSONObject = [:],
    _ body: (String, Result<JSON, CommandFailure>) -> Void
  ) async {
    var answers: [Int: Result<JSON, CommandFailure>] = [:]
    var (started, reported, isDisconnected) = (0, 0, false)
    await withTaskGroup(of: (Int, Result<JSON, CommandFailure>).self) { group in
      while true {
        while !isDisconnected, started < ids.count, started - reported < Self.maxConcurrent {
          let (index, id) = (started, ids[started])
          started += 1
          group.addTask {
            let params = JSON.object(JSONObject(members: [("job_id", .string(id))] + fields.members))
            let answer = await Result.of { () async throws(CommandFailure) in try await node.call(method, params) }
            return (index, answer)
          }
        }
        guard let (index, answer) = await group.next() else { break }
        if case .failure(let failure) = answer, failure.status != .refused { isDisconnected = true }
        answers[index] = answer
        while let next = answers.removeValue(forKey: reported) {
          body(ids[reported], next)
          reported += 1
        }
      }
    }
  }
}
