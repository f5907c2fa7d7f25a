import ArgumentParser
import JSONRPC
import Supervisor
import Terminal

/// `hero-supervisor schedule logs`: the output of a schedule's last run.
struct ScheduleLogs: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "logs", abstract: "Print the output of a schedule's last run.",
    discussion: """
      Prints the latest run that has started, and names it on standard error.
      The steps of a template are printed one after another.

      EXAMPLES
        hero-supervisor schedule logs nightly
        hero-supervisor schedule logs nightly --follow --tail 20
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The schedule.", completion: .scheduleName) var name: String
  @Flag(name: .shortAndLong, help: "Follow the output until the run ends.") var follow = false
  @Option(help: "Only stdout or only stderr.", completion: .list(["stdout", "stderr"])) var stream: String?
  @Option(help: ArgumentHelp("Start with this many trailing lines. (default: all)", valueName: "lines")) var tail: Int?
  @Flag(help: "Show when each line was written.") var timestamps = false
  @OptionGroup var partial: PartialFlag

  func validate() throws { try JobLogs.check(tail: tail, stream: stream) }

  func run() async throws {
    let node = try NodeConnection.open(client)
    let schedule = try await node.call("schedule.get", ["name": .string(name), "runs": 20])
    let doubt = "there may be a later run"
    let gaps = MissingMembers(names: schedule["unreachable"]?.strings ?? []).gaps(one: doubt, several: doubt)
    try await Shortfall(gaps, isAllowed: partial.allowPartial).check {
      try await print(lastJob(of: schedule, on: node), from: node)
    }
  }

  private func print(_ job: JSON, from node: NodeConnection) async throws {
    let copy = JobLogCopy(
      node: node, streams: ["stdout", "stderr"].filter { stream == nil || $0 == stream }, follows: follow,
      showsTimes: timestamps, printsJSON: client.json)
    defer { copy.finish() }
    if let run = RunLogs(job: job) {
      return try await run.print(by: copy, tail: tail, allowsPartial: partial.allowPartial)
    }
    let id = job[cell: "id"]
    let missing = try await copy.run(id, tail: tail).missing
    try copy.report(missing: missing, of: id, allowsPartial: partial.allowPartial)
  }

  /// Finds the latest run that has started, and reports it and any later firing.
  private func lastJob(of schedule: JSON, on node: NodeConnection) async throws(CommandFailure) -> JSON {
    let runs = schedule["runs"]?.elements ?? []
    for run in runs {
      let (time, outcome) = (run[cell: "at"], run[cell: "outcome"])
      var reason: String?
      if let id = run["job_id"]?.stringValue {
        let job = try await node.details(ofJob: id)
        if job["attempt"] != .int(0) || job["run"]?["role"] == "closing" && job["status"] != "created" {
          return announced(job)
        }
        reason = job["waiting"]?.stringValue ?? job["result"]?["error"]?.stringValue
      } else if JobStatus(rawValue: outcome) != nil {
        throw .failed("the job of the run at \(time) (\(outcome)) was deleted or cannot be reached")
      }
      if run == runs.first { StandardStreams.error("the run at \(time) has not started: \(reason ?? outcome)\n") }
    }
    // More firings than a schedule remembers may have been queued or skipped behind one long run.
    var query: JSONObject = ["search": .string("\(name)@"), "min_attempts": 1, "fields": ["status"]]
    query["runner"] = schedule["job"]?["runner"]
    query["caller_id"] = schedule["job"]?["caller_id"]
    var older = JobQueryResults()
    if !runs.isEmpty { try await older.fetch(query, from: node, limit: 100) }
    if let job = older.jobs.first(where: { $0[cell: "id"].hasPrefix("\(name)@") }) { return announced(job) }
    throw .failed(
      "no run of schedule \(name) has started",
      hints: runs.isEmpty ? ["`hero-supervisor schedule trigger \(shellWord(name))` runs it now"] : [])
  }

  private func announced(_ job: JSON) -> JSON {
    RunLogs.announce(job)
    // The output cannot explain why a command did not start.
    if job["status"] == "failed", job["run"] == nil, let error = job["result"]?["error"]?.stringValue,
      ![.exit, .signal].contains(MessageText.cause(ofJobError: error))
    {
      StandardStreams.error("  \(JobShow.summary(error).printable())\n")
    }
    return job
  }
}
