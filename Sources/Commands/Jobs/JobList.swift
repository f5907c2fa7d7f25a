import ArgumentParser
import JSONRPC
import Supervisor
import Terminal

/// `hero-supervisor job list`: the newest jobs first, by `jobs.query`, a page at a time.
struct JobList: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "list", abstract: "List jobs, newest first.",
    discussion: """
      EXAMPLES
        hero-supervisor job list
        hero-supervisor job list --status failed,timeout --runner nightly --limit 10
        hero-supervisor job list --since 12h --node n3
        hero-supervisor job list --status failed,timeout --ended-since 1h
        hero-supervisor job list --status created -o name
        hero-supervisor job list --search 'connection refused'
        hero-supervisor job list --runner nightly --watch
        hero-supervisor job list --all --json | jq -r '.[].payload'
      """)

  @OptionGroup var client: ClientOptions
  @OptionGroup var filter: JobFilter
  @Option(name: .shortAndLong, help: ArgumentHelp("The maximum number of jobs. (default: 50)", valueName: "jobs"))
  var limit: Int?
  @Flag(help: "List all matching jobs.") var all = false
  @OptionGroup var lists: ListOptions
  @Flag(name: .shortAndLong, help: "Also print executors, attempts and full timestamps (same as -o wide).")
  var wide = false

  @OptionGroup var partial: PartialFlag
  @OptionGroup var redraw: WatchFlag
  @Flag(help: "With --json: include payload, env_vars and result, as by default.") var full = false
  @Flag(help: "With --json: omit payload, env_vars and result.") var summary = false

  func validate() throws {
    if full, !lists.isJSON(client) { throw ValidationError("--full requires --json") }
    if full, summary { throw ValidationError("--full cannot be combined with --summary") }
    if all, limit != nil { throw ValidationError("--all cannot be combined with --limit") }
    if let limit, limit < 1 { throw ValidationError("--limit must be at least 1, got \(limit)") }
    try redraw.check(isForScripts: lists.isJSON(client) || lists.isNamesOnly)
  }

  func run() async throws {
    let window = try filter.window()
    let node = try NodeConnection.open(client)
    let limit = all ? Int.max : self.limit ?? 50
    if redraw.watch {
      return try await Watch(node: node, runner: filter.runner).run { (_) throws(CommandFailure) in
        // Leave two rows for the time and the table header.
        let found = try await list(node.silent, in: window, limit: min(limit, max(1, Screen.size.rows - 2)))
        return (found.missing.text() ?? "") + table(found.jobs)
      }
    }
    let found = try await list(node, in: window, limit: limit)
    if !lists.print(.array(found.jobs), client, name: { $0["id"] }) { StandardStreams.out(table: table(found.jobs)) }
    for job in found.jobs where lists.isJSON(client) {
      guard let fields = job["omitted"]?.elements.map(\.cell).joined(separator: ", ") else { continue }
      StandardStreams.error("warning: job \(job[cell: "id"]) is too large for a list; omitted: \(fields)\n")
    }
    if found.hasMore {
      StandardStreams.error("showing the newest \(counted(found.jobs.count, "job")); use --all or --limit for more\n")
    }
    guard found.missing.isEmpty else { return try partial.check(found.missing) }
    await filter.noteTimeouts(beside: filter.query(in: window), on: node)
    await filter.noteOlderFailures(in: window, states: filter.statuses, on: node)
  }

  private func list(_ node: NodeConnection, in window: JobFilter.Window, limit: Int) async throws(CommandFailure)
    -> JobQueryResults
  {
    var query = filter.query(in: window)
    if lists.isJSON(client) || lists.isNamesOnly {
      query["view"] = lists.isJSON(client) && !summary ? "full" : "summary"
    } else {
      query["fields"] = [
        "runner", "executor", "status", "attempt", "created_at", "started_at", "completed_at", "command", "not_run",
      ]
    }
    var found = JobQueryResults()
    try await found.fetch(query, from: node, limit: limit)
    return found
  }

  private func table(_ jobs: [JSON]) -> String {
    wide || lists.isWide ? Self.wideTable(jobs) : Self.narrowTable(jobs)
  }

  /// In a pipe, the status is one word, so that scripts find their columns.
  private static func status(of job: JSON) -> String {
    Screen.isTerminal ? JobShow.status(of: job) : job[cell: "status"]
  }

  private static func remark(on job: JSON) -> String {
    status(of: job) == JobShow.status(of: job) ? "" : " (\(JobShow.status(of: job)))"
  }

  /// Renders the compact table, meant for 80 columns.
  private static func narrowTable(_ jobs: [JSON]) -> String {
    let rows = jobs.map { job in
      job.cells("id", "runner")
        + [
          status(of: job), ShortTime.since(job["created_at"]),
          ShortTime.between(job["started_at"], job["completed_at"]),
        ]
    }
    let header = ["JOB", "RUNNER", "STATUS", "AGE", "TOOK"]
    let used = Table(header, rightAligned: ["TOOK"], rows: rows).rendered.prefix { $0 != "\n" }.count + 2
    let room = max(12, (Screen.isTerminal ? Screen.size.columns : 80) - used)
    let lines = zip(rows, jobs).map { $0 + [$1[cell: "command"].cut(toWidth: room) + remark(on: $1)] }
    return Table(header + ["COMMAND"], rightAligned: ["AGE", "TOOK"], rows: lines).rendered
  }

  private static func wideTable(_ jobs: [JSON]) -> String {
    let header = ["JOB", "RUNNER", "EXECUTOR", "STATUS", "ATTEMPT", "CREATED", "COMPLETED", "COMMAND"]
    let rows = jobs.map { job -> [String] in
      job.cells("id", "runner", "executor") + [status(of: job)]
        + job.cells("attempt", "created_at", "completed_at") + [job[cell: "command"] + remark(on: job)]
    }
    return Table(header, rightAligned: ["ATTEMPT"], rows: rows).rendered
  }
}
