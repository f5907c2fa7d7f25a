import ArgumentParser
import JSONRPC
import Supervisor
import Terminal

/// `hero-supervisor schedule show`
struct ScheduleShow: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "show", abstract: "Show a schedule, its next times and its last 20 runs.",
    discussion: """
      Shows the names of the job's variables, but not their values. --json prints
      everything. `schedule status` is the same command.

      EXAMPLES
        hero-supervisor schedule show nightly
        hero-supervisor schedule show nightly --json | jq -r '.next[0]'
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The schedule.", completion: .scheduleName) var name: String

  private typealias Row = [String]
  /// The fields of the job that have a row of their own, or none.
  private static let ownFields: Set = ["runner", "executor", "payload", "timeout", "caller_id", "context_id"]

  func run() async throws {
    let node = try NodeConnection.open(client)
    let schedule = try await node.call("schedule.get", ["name": .string(name), "runs": 20])
    if client.json { return StandardStreams.out(json: schedule) }
    async let attention = try? node.silent.call("cluster.attention", ["schedule": .string(name)], timeout: .seconds(3))
    let work = await Self.work(of: schedule, on: node)
    var rows: [Row] = [["schedule", schedule[cell: "name"]], ["state", schedule[cell: "state"]]]
    if let problem = schedule["problem"]?.stringValue { rows.append(["problem", problem]) }
    rows += (schedule["warnings"]?.elements ?? []).map { ["warning", $0.cell] }
    rows += Self.timing(of: schedule) + work
    if let backfill = schedule["backfill"], !backfill.isNull {
      rows.append(["backfill", ScheduleBackfill.summary(of: backfill)])
      if let reason = backfill["waiting"]?.stringValue { rows.append(["backfill waits", reason]) }
    }
    if let owner = schedule["owner"]?.stringValue { rows.append(["applied from", owner]) }
    if schedule["source"] == "config" { rows.append(["source", "the node's configuration"]) }
    if let durations = schedule["durations"] {
      let parts = ["last", "median", "max"].map { "\($0) \(ShortTime.seconds(durations["\($0)_seconds"]))" }
      rows.append(["duration", parts.joined(separator: ", ")])
    }
    StandardStreams.out(table: Table(["FIELD", "VALUE"], rows: rows).rendered)
    StandardStreams.out("\n")
    StandardStreams.out(table: Self.runs(of: schedule))
    // The tables show the other kinds already.
    for item in await attention?["items"]?.elements ?? []
    where !["schedule_failing", "last_run_failed"].contains(item[cell: "kind"]) {
      StandardStreams.out("\n" + StatusCommand.describe(item))
    }
    MissingMembers(names: schedule["unreachable"]?.elements.map(\.cell) ?? [])
      .warn(one: "its runs may be missing", several: "their runs may be missing")
  }

  private static func timing(of schedule: JSON) -> [Row] {
    var rows: [Row] =
      schedule["cron"] == nil
      ? [["every", "\(schedule[cell: "every_seconds"]) s"]]
      : [["cron", schedule[cell: "cron"]], ["time zone", schedule[cell: "time_zone"]]]
    rows += (schedule["next"]?.elements ?? []).enumerated().map { [$0.offset == 0 ? "next" : "", $0.element.cell] }
    rows += [["overlap", schedule[cell: "overlap"]], ["catch up", schedule[cell: "catch_up"]]]
    for field in ["jitter", "late_after", "warn_after"] {
      guard let seconds = schedule["\(field)_seconds"]?.intValue, seconds > 0 else { continue }
      rows.append([field.replacing("_", with: " "), "\(seconds) s"])
    }
    return rows
  }

  /// What each run executes: a template with its parameters, or a job.
  private static func work(of schedule: JSON, on node: NodeConnection) async -> [Row] {
    let job = schedule["job"] ?? JSON.null
    if let template = schedule["template"]?.stringValue {
      let parameters = (schedule["params"]?.objectValue?.members ?? []).map {
        ["parameter", JobShow.summary("\($0.key)=\($0.value.cell)")]
      }
      return [["runner", job[cell: "runner"]], ["template", template]] + parameters
    }
    let timeout = await node.timeoutText(of: job)
    var rows: [Row] = [
      ["runner", job[cell: "runner"]], ["executor", job[cell: "executor"]],
      ["payload", JobShow.summary(job[cell: "payload"])], ["timeout", timeout],
    ]
    for (field, value) in job.objectValue?.members ?? [] where !ownFields.contains(field) {
      let text =
        switch field {
        case "env_vars": (value.objectValue?.members ?? []).map(\.key).joined(separator: ", ")
        case "resources": ResourceFlags.text(value)
        default: value.cell
        }
      if !text.isEmpty { rows.append([field.replacing("_", with: " "), JobShow.summary(text)]) }
    }
    return rows
  }

  private static func runs(of schedule: JSON) -> String {
    let rows = (schedule["runs"]?.elements ?? []).map { run in
      run.cells("at", "outcome") + [ShortTime.seconds(run["seconds"]), run[cell: "job_id"]]
    }
    if rows.isEmpty { return "no runs yet\n" }
    return Table(["SCHEDULED FOR", "OUTCOME", "TOOK", "JOB"], rightAligned: ["TOOK"], rows: rows).rendered
  }
}
