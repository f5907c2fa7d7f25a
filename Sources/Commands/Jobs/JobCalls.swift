import JSONRPC
import Supervisor
import SupervisorAPI
import Terminal

/// Applies an action to many jobs, and reports the results in job order.
struct JobCalls {
  let node: NodeConnection
  let printsJSON: Bool
  /// Extra parameters of each call of the action.
  var fields: JSONObject = [:]
  /// Whether a line is printed for each job.
  var listsJobs = true

  /// The limit on concurrent calls: enough for a store's group commit, without overloading a node.
  private static let maxConcurrent = 64
  /// The entries of a plan that one call carries out. The client's timeout must suffice for them.
  private static let entriesPerCall = 2500

  /// The outcomes so far.
  private struct Report {
    let action: JobAction
    /// Whether a filter selected the jobs; if so, one that has changed since is not an error.
    let isFromFilter: Bool
    var tally: JobTally
    var lastRefusal: CommandFailure?
    var connectionFailure: CommandFailure?

    /// - Parameter isOwnState: whether an error about a state is about this job, and not about its clean-up.
    mutating func add(_ failure: CommandFailure, isOwnState: Bool = true) {
      if failure.status != .refused {
        connectionFailure = connectionFailure ?? failure
      } else if isFromFilter, isOwnState, [ErrorCode.notFound, ErrorCode.wrongState].contains(failure.code) {
        tally.changed += 1
      } else {
        tally.refused += 1
        lastRefusal = failure
        if tally.total > 1 { StandardStreams.error(failure.rendered) }
      }
    }

    func finish() throws(CommandFailure) {
      if let summary = tally.summary(action) { StandardStreams.error("\(summary)\n") }
      if let connectionFailure { throw connectionFailure }
      if let failure = tally.failure(action, last: lastRefusal) { throw failure }
    }
  }

  /// Looks up jobs by id.
  func lookUp(_ ids: [String]) async throws(CommandFailure) -> [JSON] {
    var answers: [Result<JSON, CommandFailure>] = []
    await forEach(ids, "job.get") { answers.append($1) }
    return try answers.map { (answer) throws(CommandFailure) in try answer.get() }
  }

  /// Calls the action's method for each job. Continues after a refusal, and throws at the end.
  /// - Parameter stages: each must be complete before the next begins.
  func apply(_ action: JobAction, stages: [[String]], isFromFilter: Bool = false) async throws(CommandFailure) {
    var report = Report(action: action, isFromFilter: isFromFilter, tally: JobTally(total: stages.joined().count))
    for stage in stages where report.connectionFailure == nil {
      let rest = isFromFilter ? await applyInPages(action, to: stage, &report) : stage
      await forEach(rest, action.method, fields) { id, answer in
        switch answer {
        case .success(let result):
          report.tally.done += 1
          StandardStreams.out(line(action, id, result))
        case .failure(let failure): report.add(failure, isOwnState: failure.job ?? id == id)
        }
      }
    }
    try report.finish()
  }

  /// Applies an action to the jobs of one stage, with a call for each page of them.
  /// - Returns: the jobs that need calls of their own, as for a key that may not call the method for many.
  private func applyInPages(_ action: JobAction, to ids: [String], _ report: inout Report) async -> [String] {
    guard ids.count > 1, let (method, selector) = action.pageCall else { return ids }
    for start in stride(from: 0, to: ids.count, by: Self.entriesPerCall) {
      let page = Array(ids[start...].prefix(Self.entriesPerCall))
      do throws(CommandFailure) {
        let params = JSONObject(members: selector(page).members + fields.members)
        let result = try await node.call(method, .object(params))
        note(result, of: page.map { ($0, $0) }, action, &report)
      } catch {
        if error.code == ErrorCode.unauthorized { return Array(ids[start...]) }
        report.connectionFailure = error
        break
      }
    }
    return []
  }

  /// Counts and prints the outcomes of a call for many jobs.
  /// - Parameter jobs: each with the job whose outcome it shares, which for a step is its run.
  private func note(
    _ result: JSON, of jobs: [(id: String, callee: String)], _ action: JobAction, _ report: inout Report
  ) {
    let outcomes = result["refused"]?.elements ?? []
    let failures = Dictionary(outcomes.map { ($0[cell: "id"], failure(of: $0, action)) }) { $1 }
    var lines = ""
    for (id, callee) in jobs {
      guard let failure = failures[callee] else {
        report.tally.done += 1
        lines += line(action, id, .null)
        continue
      }
      // A run's refusal is reported once, and not for each step.
      if id == callee { report.add(failure, isOwnState: failure.job ?? id == id) }
    }
    StandardStreams.out(lines)
  }

  /// Has the node carry out the plan of a filter, and nothing else.
  func carryOut(_ plan: PlannedChange, _ action: JobAction) async throws(CommandFailure) {
    guard let method = action.planMethod else { return }
    let total = plan.entries.count + plan.refused.count
    var report = Report(action: action, isFromFilter: true, tally: JobTally(total: total, stopped: plan.stoppedCount))
    for outcome in plan.refused { report.add(failure(of: outcome, action), isOwnState: false) }
    for part in plan.parts(of: Self.entriesPerCall) where report.connectionFailure == nil {
      let params = JSONObject(members: [("plan", .array(Array(part)))] + fields.members)
      do throws(CommandFailure) {
        let result = try await node.call(method, .object(params))
        note(result, of: part.map { ($0[cell: "id"], ($0["run"] ?? $0["id"])?.cell ?? "") }, action, &report)
      } catch {
        report.connectionFailure = error
      }
    }
    try report.finish()
  }

  /// Stops the jobs of an array or pipeline, whose context may also hold those of an earlier command.
  func stop(members ids: [String], of context: String) async throws(CommandFailure) {
    guard var plan = try await PlannedChange(.stop, ["filter": ["context_id": .string(context)]], self) else {
      return try await apply(.stop, stages: stages(of: ids, .stop, isFromFilter: true), isFromFilter: true)
    }
    plan.keep(Set(ids))
    plan.printNotes()
    plan.missing.warn(one: "its jobs were skipped", several: "their jobs were skipped")
    try await carryOut(plan, .stop)
  }

  func failure(of outcome: JSON, _ action: JobAction) -> CommandFailure {
    let error = outcome["error"] ?? .null
    var failure = node.failure(
      .rpc(code: Int(error["code"]?.intValue ?? 0), message: error[cell: "message"], data: error["data"]),
      calling: action.method)
    if let other = failure.job, other != outcome[cell: "id"], failure.code == ErrorCode.wrongState {
      failure.message = "cannot \(action.verb) \(outcome[cell: "id"]) while the step \(other) is running"
      failure.hints = ["wait for it, or stop it"]
    }
    return failure
  }

  private func line(_ action: JobAction, _ id: String, _ result: JSON) -> String {
    !listsJobs ? "" : printsJSON ? result.pretty() : "\(action.done) \(id)\n"
  }

  /// Calls `method` for each job, at most `maxConcurrent` at a time.
  /// - Parameter body: receives the responses in job order. Once no node is reachable, no further calls start, because
  ///   they would fail too.
  func forEach(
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
