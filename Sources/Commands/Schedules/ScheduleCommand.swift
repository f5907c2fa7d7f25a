import ArgumentParser
import JSONRPC
import Supervisor
import Terminal

/// `hero-supervisor schedule …`: manages recurring jobs.
struct ScheduleCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "schedule", abstract: "Manage recurring jobs.",
    discussion: """
      EXAMPLES
        hero-supervisor schedule create nightly --cron @daily /opt/backup
        hero-supervisor schedule list
        hero-supervisor schedule trigger nightly
      """,
    subcommands: [
      ScheduleCreate.self, ScheduleUpdate.self, ScheduleList.self, ScheduleShow.self, ScheduleLogs.self,
      SchedulePause.self, ScheduleResume.self, ScheduleTrigger.self, ScheduleBackfill.self, ScheduleDelete.self,
      ScheduleImportCrontab.self,
    ])

  /// Prints a schedule's problem and warnings on stderr.
  static func printWarnings(of schedule: JSON) {
    let prefix = "warning: schedule \(schedule[cell: "name"])"
    if let problem = schedule["problem"]?.stringValue { StandardStreams.error("\(prefix) is failing: \(problem)\n") }
    for warning in schedule["warnings"]?.elements ?? [] { StandardStreams.error("\(prefix): \(warning.cell)\n") }
  }
}

struct ScheduleCreate: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "create", abstract: "Create a schedule.",
    usage: "hero-supervisor schedule create <name> [<options>] <payload>",
    discussion: """
      Each firing creates a job with the id NAME@TIME.
      A cron expression has five fields (minute, hour, day, month, day of the week),
      or six with the second first; shortcuts such as @daily also work.

      EXAMPLES
        hero-supervisor schedule create nightly --cron '30 2 * * *' \\
          --time-zone Europe/Berlin /opt/backup.sh
        hero-supervisor schedule create pulse --every 5m -r default /opt/check
        hero-supervisor schedule create acme --cron @daily \\
          --template report --param TENANT=acme
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The schedule's name.") var name: String
  @Argument(help: "The payload, or - to read it from stdin.") var payload: String?
  @Option(name: .shortAndLong, help: "The runner that executes the job. (default: default)", completion: .runnerName)
  var runner: String?
  @OptionGroup var options: ScheduleOptions
  @OptionGroup var flags: JobFlags

  func validate() throws {
    guard (options.cron == nil) != (options.every == nil) else {
      throw ValidationError("specify either --cron or --every")
    }
    if options.template == nil, !options.param.isEmpty { throw ValidationError("--param requires --template") }
    try options.refuseTemplate(besideJob: payload != nil || runner != nil || !flags.isEmpty)
    try flags.check(payload: payload, isRequired: options.template == nil)
  }

  func run() async throws {
    if options.namesTemplate {
      let schedule = try await options.send("schedule.create", name: name, job: nil, values: options.values(), client)
      return await SchedulePlacement.report(templates: [schedule[cell: "template"]], client)
    }
    var job = JSONObject()
    if let runner { job["runner"] = .string(runner) }
    try flags.apply(to: &job, payload: payload)
    let node = try NodeConnection.open(client).silent
    try await node.completeRunner(of: &job)
    try await options.send("schedule.create", name: name, job: job, client)
    await flags.retry.warnIfReplacing(.none, of: "", job: job, on: node)
    guard !client.json else { return }
    await SchedulePlacement.report(runners: [JSON.object(job)[cell: "runner"]], client)
  }
}

struct ScheduleUpdate: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "update", abstract: "Change a schedule.",
    discussion: """
      Omitted options keep their values; the defaults shown apply to `schedule
      create`.

      EXAMPLES
        hero-supervisor schedule update nightly --cron '0 4 * * *' --overlap skip
        hero-supervisor schedule update nightly '/opt/backup.sh --full'
        hero-supervisor schedule update nightly --unset env.DEBUG --unset limit
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The schedule.", completion: .scheduleName) var name: String
  @Argument(help: "The payload, or - to read it from stdin.") var payload: String?
  @Option(name: .shortAndLong, help: "The runner that executes the job.", completion: .runnerName) var runner: String?
  @OptionGroup var options: ScheduleOptions
  @OptionGroup var flags: JobFlags
  @Option(help: ArgumentHelp("Remove the value of a parameter; may be repeated.", valueName: "name"))
  var unsetParam: [String] = []
  @Option(
    help: ArgumentHelp(
      "Reset an option, such as timeout, limit or env, or remove one variable with env.NAME; may be repeated.",
      valueName: "option"))
  var unset: [String] = []

  private static let jobFields = JobField.names(in: .schedule).filter { !["runner", "payload"].contains($0) }
  /// `schedule.update` keeps a field that is null, so these are reset by their defaults.
  private static let defaults: JSONObject = [
    "time_zone": "UTC", "jitter_seconds": 0, "overlap": "queue", "catch_up": "one",
    "late_after_seconds": .int(Schedule.defaultLateAfterSeconds), "warn_after_seconds": 0,
  ]

  func validate() throws {
    let hasJob = payload != nil || runner != nil || !flags.isEmpty
    if hasJob, !unsetParam.isEmpty { throw ValidationError("--unset-param cannot be combined with job options") }
    try options.refuseTemplate(besideJob: hasJob)
    try flags.check(payload: payload, isRequired: false)
  }

  func run() async throws {
    let unset = try UnsetFields(unset, among: Self.jobFields + Self.defaults.keys + ["params"])
    let changesValues = options.namesTemplate || !unsetParam.isEmpty || unset.affected.contains("params")
    let changesJob =
      payload != nil || runner != nil || !flags.isEmpty || unset.affected.contains(where: Self.jobFields.contains)
    if changesValues, changesJob {
      throw CommandFailure.usage("a template and its parameters cannot be changed together with job options")
    }
    let node = try NodeConnection.open(client)
    var (current, job, values): (JSON?, JSONObject?, JSONObject?) = (.none, nil, nil)
    if changesValues || changesJob {
      let schedule = try await node.call("schedule.get", ["name": .string(name)])
      current = schedule
      if changesJob {
        job = try self.job(over: schedule, unset)
      } else {
        values = try self.values(over: schedule, unset)
      }
    } else {
      // Resending the job could overwrite a concurrent change to it.
      current = await node.lookUp("schedule.get", name: name)
    }
    var reset = JSONObject(members: Self.defaults.members.filter { unset.fields.contains($0.key) })
    // An interval has no zone.
    if options.every != nil || options.cron == nil && current?["every_seconds"] != nil {
      reset["time_zone"] = Optional.none
    }
    try await options.send(
      "schedule.update", name: name, job: job, values: values, over: reset, before: current, client)
    await flags.retry.warnIfReplacing(current?["job"]?["retry_on"], of: "schedule \(name)", job: job, on: node)
    if let runner { await SchedulePlacement.report(runners: [runner], client) }
  }

  private func values(over schedule: JSON, _ unset: UnsetFields) throws(CommandFailure) -> JSONObject {
    var rest = schedule.objectValue ?? [:]
    try unset.remove(from: &rest, of: name)
    var values = try options.values(over: .object(rest))
    for key in unsetParam {
      guard values[key] != nil else { throw .usage("--unset-param: \(name) sets no \(quoted(key))") }
      values[key] = Optional.none
    }
    return values
  }

  /// `schedule.update` replaces the job as a whole, so this changes only the given fields of the current one.
  private func job(over schedule: JSON, _ unset: UnsetFields) throws(CommandFailure) -> JSONObject {
    var job = schedule["job"]?.objectValue ?? [:]
    if let template = schedule["template"]?.stringValue {
      guard payload != nil || flags.file != nil else {
        throw .usage("\(name) runs template \(template); change the template, or pass a payload to replace it")
      }
      job = ["runner": job["runner"] ?? JSON.null]
    }
    try unset.remove(from: &job, of: name)
    try flags.apply(to: &job, payload: payload)
    if let runner { job["runner"] = .string(runner) }
    return job
  }
}

struct ScheduleList: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "list", abstract: "List schedules with next times and last outcomes.",
    discussion: """
      EXAMPLES
        hero-supervisor schedule list
      """)

  @OptionGroup var client: ClientOptions
  @OptionGroup var lists: ListOptions

  func run() async throws {
    let schedules = try await client.call("schedule.list", .array([]))
    if lists.isNamesOnly, CompletionText.shell != nil {
      // The completion scripts of 0.2.0 and earlier run this command.
      let lines = CompletionText.lines(schedules.elements.map { $0[cell: "name"] })
      return StandardStreams.out(lines.map { $0 + "\n" }.joined())
    }
    if lists.print(schedules, client) { return }
    let rows = schedules.elements.map { schedule in
      let timing = schedule["cron"]?.cell ?? "every \(schedule[cell: "every_seconds"]) s"
      let next = schedule["paused"] == true ? "paused" : schedule["next"]?[0]?.cell ?? "-"
      let (runner, last) = (schedule["job"]?[cell: "runner"] ?? "-", schedule["last_run"]?[cell: "outcome"] ?? "-")
      return [schedule[cell: "name"], runner, timing, next, schedule[cell: "state"], last]
    }
    StandardStreams.out(table: Table(["SCHEDULE", "RUNNER", "WHEN", "NEXT", "STATE", "LAST"], rows: rows).rendered)
    if let nodes = schedules[0]?["unreachable"]?.elements.map(\.cell).joined(separator: ", ") {
      StandardStreams.error("warning: \(nodes) cannot be reached; LAST may be out of date\n")
    }
    for schedule in schedules.elements { ScheduleCommand.printWarnings(of: schedule) }
  }
}

struct SchedulePause: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "pause", abstract: "Pause a schedule.",
    discussion: """
      EXAMPLES
        hero-supervisor schedule pause nightly
      """)
  @OptionGroup var client: ClientOptions
  @Argument(help: "The schedule.", completion: .scheduleName) var name: String
  func run() async throws { try await client.change(name, by: "schedule.pause", "paused") }
}

struct ScheduleResume: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "resume", abstract: "Resume a paused schedule.",
    discussion: """
      EXAMPLES
        hero-supervisor schedule resume nightly
      """)
  @OptionGroup var client: ClientOptions
  @Argument(help: "The schedule.", completion: .scheduleName) var name: String

  func run() async throws {
    let node = try NodeConnection.open(client)
    let before = await node.lookUp("schedule.get", name: name)
    try await client.change(name, by: "schedule.resume", "resumed", on: node)
    guard let before, before["runs_on_resume"] == true else { return }
    let runs = before["catch_up"] == "all" ? "the missed runs start" : "one run starts"
    StandardStreams.error(
      "note: \(name.printable()) was due while it was paused, so \(runs) now; --catch-up none prevents that\n")
  }
}

struct ScheduleDelete: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "delete", abstract: "Delete a schedule, but not its jobs.",
    discussion: """
      EXAMPLES
        hero-supervisor schedule delete nightly
      """)
  @OptionGroup var client: ClientOptions
  @Argument(help: "The schedule.", completion: .scheduleName) var name: String
  func run() async throws {
    let node = try NodeConnection.open(client)
    let before = await node.lookUp("schedule.get", name: name)
    try await client.change(name, by: "schedule.delete", "deleted", on: node)
    UpdateReport("schedule \(name)").warnIfOwned(before)
  }
}

struct ScheduleTrigger: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "trigger", abstract: "Run a schedule's job now; prints the job's id.",
    discussion: """
      EXAMPLES
        hero-supervisor job result "$(hero-supervisor schedule trigger nightly)"
      """)
  @OptionGroup var client: ClientOptions
  @Argument(help: "The schedule.", completion: .scheduleName) var name: String

  func run() async throws {
    client.print(id: try await client.call("schedule.trigger", ["name": .string(name)]))
  }
}
