import EventLoop
import JSONRPC
import Supervisor
import Terminal

/// `--resume`: deletes those jobs of a run that must run again, so that the next submission replaces them.
struct Resumption: Sendable {
  let node: NodeConnection
  let run: JobGraph.Run
  let isConfirmed: Bool
  /// `nil` for a pipeline file.
  var template: String?
  /// All jobs that the run had, if its closing job tells.
  var roster: [String]?
  /// The fields that differ between commands without being a change, such as relative times.
  var ignoredFields: [String] = []

  private static let maximumConcurrent = 16

  /// - Parameter jobs: the present definition, which a node has validated.
  /// - Returns: the ids of the jobs that are kept.
  func clear(for jobs: [JSONObject]) async throws(CommandFailure) -> Set<String> {
    let wanted = try jobs.map { (job) throws(CommandFailure) in try comparable(job) }
    let plan = ResumePlan(
      wanted: wanted, stored: try await storedJobs(beside: wanted),
      roster: roster.map { Set($0.map { JobID(trusted: $0) }) })
    guard plan.running.isEmpty else {
      throw CommandFailure(
        message: "cannot resume \(quoted(run.prefix)) while a step is running: \(names(plan.running))",
        hints: ["wait for it, or stop it with `hero-supervisor job stop \(shellWord(plan.running[0].rawValue))`"],
        status: .refused)
    }
    for (verb, ids) in [("keep", plan.kept), ("run", plan.submitted), ("delete", plan.removed)] where !ids.isEmpty {
      StandardStreams.error("\(verb): \(names(ids))\n")
    }
    if !plan.missing.isEmpty, !isConfirmed { try confirm(plan.missing) }
    for stage in plan.deletions { try await delete(stage) }
    return Set(plan.kept.map(\.rawValue))
  }

  private func confirm(_ missing: [JobID]) throws(CommandFailure) {
    let fate = roster == nil ? "are new, or were deleted" : "were deleted"
    let problem = "these steps of \(quoted(run.prefix)) \(fate) and may have completed before: \(names(missing))"
    guard Question.canBeAsked else { throw .usage(problem, hints: ["pass --yes to run them"]) }
    guard Question.isConfirmed("\(problem)\nrun them?") else { throw .failed("cancelled; no jobs were changed") }
  }

  private func delete(_ ids: [JobID]) async throws(CommandFailure) {
    let answers = await ids.concurrentMap(atOnce: Self.maximumConcurrent) { id in
      await Result.of { () async throws(CommandFailure) in
        try await node.call("job.delete", ["job_id": .string(id.rawValue)])
      }
    }
    for case .failure(var failure) in answers where failure.code != ErrorCode.notFound {
      failure.hints = ["no step was submitted; repeat the command"]
      throw failure
    }
  }

  private func storedJobs(beside wanted: [Job]) async throws(CommandFailure) -> [ResumePlan.Stored] {
    var found = JobQueryResults()
    try await found.fetch(["context_id": .string(run.context), "fields": ["env_vars"]], from: node)
    try found.requireAll(of: run.prefix)
    let ids = Set(found.jobs.filter(isStep).map { $0[cell: "id"] }).union(wanted.map(\.id.rawValue))
    let awaited = Set(wanted.flatMap { $0.options?.after ?? [] }.map(\.rawValue))
    let answers = await ids.sorted().concurrentMap(atOnce: Self.maximumConcurrent) { id in
      await Result.of { () async throws(CommandFailure) in try await storedJob(id, isAwaited: awaited.contains(id)) }
    }
    return try answers.map { (answer) throws(CommandFailure) in try answer.get() }.compactMap { $0 }
  }

  private func storedJob(_ id: String, isAwaited: Bool) async throws(CommandFailure) -> ResumePlan.Stored? {
    guard let job = try await node.existingJob(id) else { return nil }
    try requireOwn(job)
    guard let status = JobStatus(exactly: job[cell: "status"]) else { throw .unexpected("job.get", job) }
    var stored = ResumePlan.Stored(try comparable(job.objectValue ?? [:]), status)
    stored.startedAt = Timestamp(rfc3339: job[cell: "started_at"])
    guard isAwaited, status == .completed else { return stored }
    // Only a user's retry follows an end.
    let history = try await node.call("job.history", ["job_id": .string(id)]).elements
    let afterEnd = history.drop { JobStatus(exactly: $0[cell: "status"])?.isFinal != true }
    stored.retriedAt = afterEnd.last { $0["status"] == "queued" }.flatMap { Timestamp(rfc3339: $0[cell: "at"]) }
    return stored
  }

  private func isStep(_ job: JSON) -> Bool { GraphPosition(of: job, in: run.prefix)?.step != nil }

  /// A mistaken id must not delete the jobs of something else.
  func requireOwn(_ job: JSON) throws(CommandFailure) {
    let (id, owner) = (quoted(job[cell: "id"]), job["run"]?["template"]?.stringValue)
    if let owner, owner != template { throw .usage("--resume: job \(id) belongs to the template \(quoted(owner))") }
    guard template == nil ? isStep(job) : job["run"]?["id"]?.stringValue == run.prefix else {
      throw .usage("--resume: job \(id) does not belong to a run of this \(template == nil ? "pipeline" : "template")")
    }
    guard template != nil || job[cell: "context_id"] == run.context else {
      throw .usage("--resume: job \(id) has another context; pass --context-id \(shellWord(job[cell: "context_id"]))")
    }
  }

  /// Parses a job as a node does, so that two spellings of a value are equal.
  private func comparable(_ fields: JSONObject) throws(CommandFailure) -> Job {
    var job = fields.withJobDefaults(caller: nil)
    for name in ignoredFields { job[name] = nil }
    // A colleague may resume the run.
    if template == nil, job["caller_id"]?.cell.hasPrefix("cli:") == true { job["caller_id"] = "cli" }
    do throws(JSONRPCError) { return try Params(job).asJob() } catch {
      throw .failed("cannot compare job \(quoted(job["id"]?.cell ?? "")) with its step: \(error.message)")
    }
  }

  private func names(_ ids: [JobID]) -> String {
    let shown = ids.prefix(20).map { String($0.rawValue.trimmingPrefix("\(run.prefix).")) }
    return shown.joined(separator: ", ") + (ids.count > shown.count ? " and \(ids.count - shown.count) more" : "")
  }
}

extension NodeConnection {
  /// Returns the result of `job.get`, or `nil` if there is no such job.
  func existingJob(_ id: String) async throws(CommandFailure) -> JSON? {
    do throws(CommandFailure) { return try await details(ofJob: id) } catch {
      guard error.code == ErrorCode.notFound else { throw error }
      return .none
    }
  }
}
