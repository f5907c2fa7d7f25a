import EventLoop
import JSONRPC
import Supervisor
import Terminal

/// `--resume`: deletes those jobs of a run that must run again, so that the next submission replaces them.
struct Resumption: Sendable {
  /// The flags that go with `--resume`.
  struct Choices: Sendable {
    let isConfirmed: Bool
    let isDryRun: Bool
    let printsJSON: Bool
    /// The steps, or members of array steps, that run again in any case.
    let from: [String]
    let keepsCompleted: Bool
  }

  let node: NodeConnection
  let run: JobGraph.Run
  let choices: Choices
  /// `nil` for a pipeline file.
  var template: String?
  /// All jobs that the run had, if its closing job tells.
  var roster: [String]?
  /// The fields that differ between commands without being a change, such as relative times.
  var ignoredFields: [String] = []

  private static let maximumConcurrent = 16

  /// - Parameters:
  ///   - jobs: the present definition, which a node has validated.
  ///   - admit: throws unless the cluster would accept the jobs once those with these ids are deleted.
  /// - Returns: the ids of the jobs that are kept.
  func clear(for jobs: [JSONObject], admit: (JSON) async throws(CommandFailure) -> Void) async throws(CommandFailure)
    -> Set<String>
  {
    let wanted = try jobs.map { (job) throws(CommandFailure) in try comparable(job) }
    let stored = try await storedJobs(beside: wanted)
    let plan = ResumePlan(
      wanted: wanted, stored: stored, roster: roster.map { Set($0.map { JobID(trusted: $0) }) },
      requested: try requested(among: wanted))
    guard plan.running.isEmpty else {
      // A context of the user's choice may hold other jobs.
      let target = run.context == run.prefix ? run.prefix : plan.running[0].rawValue
      throw CommandFailure(
        message: "cannot resume \(quoted(run.prefix)) while a step is running: \(run.names(plan.running))",
        hints: ["wait for it, or stop it with `hero-supervisor job stop \(shellWord(target))`"],
        status: .refused)
    }
    try requireChoice(about: plan.ofOtherReleases)
    let later = wanted.filter { $0.branch?.itemFrom?.index ?? 1 > 1 }.map(\.id)
    let unused = Set(later + stored.map(\.job.id)).subtracting(stored.filter { !$0.isUnused }.map(\.job.id))
    let report = ResumeReport(plan: plan, run: run, knowsRoster: roster != nil, unused: unused)
    if !choices.isDryRun { StandardStreams.error(report.text) }
    let needsConsent = !choices.isConfirmed && !choices.isDryRun
    if needsConsent, !Question.canBeAsked, let first = report.doubts.first {
      // --yes answers them all, so all are named.
      throw .usage(first.text, hints: [first.remedy] + report.doubts.dropFirst().map { "\($0.text); \($0.remedy)" })
    }
    try await admit(JSON(strings: plan.deletions.joined().map(\.rawValue)))
    if choices.isDryRun {
      report.print(asJSON: choices.printsJSON)
      return Set(plan.kept.map(\.rawValue))
    }
    if needsConsent, Question.canBeAsked, let question = report.question, !Question.isConfirmed(question) {
      throw .failed("cancelled; no jobs were changed")
    }
    for stage in plan.deletions { try await delete(stage) }
    return Set(plan.kept.map(\.rawValue))
  }

  /// Only the user knows whether the results of other code or variables still stand.
  private func requireChoice(about steps: [JobID]) throws(CommandFailure) {
    if steps.isEmpty || choices.keepsCompleted || !choices.from.isEmpty { return }
    let text = "these steps of \(quoted(run.prefix)) have completed under another release: \(run.names(steps))"
    if choices.isDryRun { return StandardStreams.error("note: \(text)\n") }
    throw .usage(
      text, hints: ["pass --keep-completed if their results still stand, or --from STEP to repeat from there"])
  }

  /// Returns the jobs that `--from` names, and their conditions.
  private func requested(among wanted: [Job]) throws(CommandFailure) -> Set<JobID> {
    let steps = wanted.map { $0.environment[VariableName(trusted: "HERO_STEP")] }
    var ids: Set<JobID> = []
    for name in choices.from {
      let found = zip(wanted, steps).filter {
        $1 == name || $0.rules.isCondition && $1 == "\(name).if" || $0.id.rawValue == "\(run.prefix).\(name)"
      }
      guard !found.isEmpty else {
        let hint = didYouMean(name, among: Set(steps.compactMap(\.self)).sorted())
        throw .usage("--from: \(quoted(run.prefix)) has no step \(quoted(name))", hints: [hint].compactMap(\.self))
      }
      ids.formUnion(found.map(\.0.id))
    }
    return ids
  }

  private func delete(_ ids: [JobID]) async throws(CommandFailure) {
    let answers = await ids.concurrentMap(atOnce: Self.maximumConcurrent) { id in
      await Result.of { () async throws(CommandFailure) in
        try await node.call("job.delete", ["job_id": .string(id.rawValue)])
      }
    }
    for case .failure(var failure) in answers where failure.code != ErrorCode.notFound {
      failure.hints = ["no step was submitted; repeat the command with --yes"]
      throw failure
    }
  }

  private func storedJobs(beside wanted: [Job]) async throws(CommandFailure) -> [ResumePlan.Stored] {
    var found = JobQueryResults(withUnused: true)
    try await found.fetch(["context_id": .string(run.context), "fields": ["env_vars"]], from: node)
    try found.requireAll(of: run.prefix)
    let ids = Set(found.jobs.filter(isStep).map { $0[cell: "id"] }).union(wanted.map(\.id.rawValue))
    var releases: [RunnerName: JSON] = [:]
    for runner in Set(wanted.map(\.runner)) {
      // A key that may only run a template cannot read its runners.
      releases[runner] = await node.lookUp("runner.get", name: runner.rawValue).map { $0["release"] ?? .null }
    }
    let answers = await ids.sorted().concurrentMap(atOnce: Self.maximumConcurrent) { [releases] id in
      await Result.of { () async throws(CommandFailure) in try await storedJob(id, beside: releases) }
    }
    return try answers.map { (answer) throws(CommandFailure) in try answer.get() }.compactMap { $0 }
  }

  /// - Parameter releases: the current one of each runner, or null.
  private func storedJob(_ id: String, beside releases: [RunnerName: JSON]) async throws(CommandFailure) -> ResumePlan
    .Stored?
  {
    guard let job = try await node.existingJob(id) else { return nil }
    try requireOwn(job)
    guard let status = JobStatus(exactly: job[cell: "status"]) else { throw .unexpected("job.get", job) }
    var stored = ResumePlan.Stored(try comparable(job.objectValue ?? [:]), status)
    stored.isUnused = job["item_from"]?["index"]?.intValue ?? 1 > 1 && job["item"] == nil
    guard status == .completed else { return stored }
    // The attempts of a worker name no release.
    let attempt = job["attempts"]?.elements.last
    let isSkipped = job["skipped"] == true
    if let current = releases[stored.job.runner], !isSkipped, stored.job.executor != .echo, attempt?["worker"] == nil {
      stored.hasOtherRelease = attempt?["release"] ?? .null != current
    }
    let history = try await node.call("job.history", ["job_id": .string(id)]).elements
    stored.formerEnds = Array(
      history.compactMap { JobStatus(exactly: $0[cell: "status"]) }.filter(\.isFinal).dropLast())
    if isSkipped, let end = history.last(where: { $0["event"] == "job.completed" }) {
      stored.ended = Timestamp(rfc3339: end[cell: "at"]).map { (end[cell: "node"], $0) }
      stored.started = stored.ended
      return stored
    }
    guard let start = history.lastIndex(where: { $0["event"] == "job.started" }),
      let end = history[start...].firstIndex(where: { $0["event"] == "job.completed" })
    else { return stored }
    // A start names the executing node, but has the time of the owner, which also records the end unless the job moves.
    let owner = history[end][cell: "node"]
    stored.ended = Timestamp(rfc3339: history[end][cell: "at"]).map { (owner, $0) }
    if end == start + 1 { stored.started = Timestamp(rfc3339: history[start][cell: "at"]).map { (owner, $0) } }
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
      throw .usage("--resume: job \(id) has another context; pass --context \(shellWord(job[cell: "context_id"]))")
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
