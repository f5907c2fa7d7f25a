import ArgumentParser
import JSONRPC
import Supervisor
import Terminal

/// The options that `schedule create` and `schedule update` share.
struct ScheduleOptions: ParsableArguments {
  @Option(help: "A cron expression.") var cron: String?
  @Option(help: ArgumentHelp("A fixed interval, instead of --cron.", valueName: "time")) var every: TimeSpan?
  @Option(help: ArgumentHelp("The time zone of --cron, such as Europe/Berlin. (default: UTC)", valueName: "zone"))
  var timeZone: String?
  @Option(help: ArgumentHelp("The maximum random delay of each job.", valueName: "time")) var jitter: TimeSpan?
  @Option(help: "If the previous job is still running: queue, skip, replace, allow. (default: queue)") var overlap:
    String?
  @Option(help: "How many missed firings to run: none, one, all. (default: one)") var catchUp: String?
  @Option(
    help: ArgumentHelp("Report a problem if a run waits this long. (default: 15m)", valueName: "time"))
  var lateAfter: TimeSpan?
  @Option(
    help: ArgumentHelp("Report a run that takes this long, without stopping it; 0 turns this off.", valueName: "time"))
  var warnAfter: TimeSpan?
  @Option(help: ArgumentHelp("Run this template instead of a payload.", valueName: "name"), completion: .templateName)
  var template: String?
  @Option(help: ArgumentHelp("Set a parameter of the template; may be repeated.", valueName: "name=value"))
  var param: [String] = []

  var namesTemplate: Bool { template != nil || !param.isEmpty }

  func refuseTemplate(besideJob hasJob: Bool) throws {
    guard hasJob, namesTemplate else { return }
    throw ValidationError("--template and --param cannot be combined with a payload, --runner or other job options")
  }

  /// Returns the values of `--param`, added to those that an existing schedule gives to the same template.
  func values(over schedule: JSON = .null) throws(CommandFailure) -> JSONObject {
    let isSame = template == nil || schedule["template"]?.stringValue == template
    var values: JSONObject = isSame ? schedule["params"]?.objectValue ?? [:] : [:]
    var given = JSONObject()
    for text in param {
      guard let (name, value) = (try? JobFlags.variables([text], over: [:]))?.members.first else {
        throw .usage("--param: expected NAME=VALUE, got \(quoted(text))")
      }
      guard given[name] == nil else { throw .usage("--param: \(quoted(name)) is given twice") }
      (given[name], values[name]) = (value, value)
    }
    return values
  }

  func validate() throws {
    let spans = [("--every", every), ("--jitter", jitter), ("--late-after", lateAfter), ("--warn-after", warnAfter)]
    for (flag, span) in spans {
      // Allows for binary rounding, as in 1.1h.
      guard let seconds = span?.seconds, abs(seconds - seconds.rounded()) > 1e-6 else { continue }
      throw ValidationError("\(flag): must be a whole number of seconds, got \(seconds) s")
    }
  }

  /// Calls a method with the options that were given, and prints the schedule's next time and any warnings.
  /// - Parameters:
  ///   - fields: what the options add to.
  ///   - before: the schedule that is updated, if it is known.
  /// - Returns: the schedule.
  @discardableResult
  func send(
    _ method: String, name: String, job: JSONObject?, values: JSONObject? = nil, over fields: JSONObject = [:],
    before: JSON? = .none, _ client: ClientOptions
  ) async throws -> JSON {
    var params = fields
    params["name"] = .string(name)
    if let job { params["job"] = .object(job) }
    if let template { params["template"] = .string(template) }
    if let values { params["params"] = .object(values) }
    if let cron { params["cron"] = .string(cron) }
    if let every { params["every_seconds"] = .int(Int64(every.seconds.rounded())) }
    if let timeZone { params["time_zone"] = .string(timeZone) }
    if let jitter { params["jitter_seconds"] = .int(Int64(jitter.seconds.rounded())) }
    if let lateAfter { params["late_after_seconds"] = .int(Int64(lateAfter.seconds.rounded())) }
    if let warnAfter { params["warn_after_seconds"] = .int(Int64(warnAfter.seconds.rounded())) }
    if let overlap { params["overlap"] = .string(overlap) }
    if let catchUp { params["catch_up"] = .string(catchUp) }
    let node = try NodeConnection.open(client)
    let schedule = try await node.call(method, .object(params))
    UpdateReport("schedule \(name)").print(
      from: before.map(Self.settings), to: Self.settings(schedule), fields: Schedule.fields + ["job"])
    if client.json {
      StandardStreams.out(json: schedule)
    } else if schedule["paused"] == true {
      StandardStreams.out("\(name) is paused\n")
    } else {
      StandardStreams.out("\(name) fires next at \(schedule["next"]?[0]?.cell ?? "-")\n")
    }
    if cron != nil, timeZone == nil, let zone = schedule["time_zone"]?.stringValue, zone != "UTC" {
      StandardStreams.error("time zone: \(zone)\n")
    }
    ScheduleCommand.printWarnings(of: schedule)
    var entry = schedule.objectValue ?? [:]
    if let cron, timeZone == nil, schedule["time_zone"] == "UTC", CronExpression.splittingZone(cron).zone == nil {
      entry["time_zone"] = Optional.none
    }
    await node.warn(about: entry, of: .schedule, before: before, except: schedule["warnings"]?.strings ?? [])
    return schedule
  }

  /// The job of a schedule with a template is only a placeholder.
  private static func settings(_ schedule: JSON) -> JSON {
    guard schedule["template"] != nil, var object = schedule.objectValue else { return schedule }
    object["job"] = Optional.none
    return .object(object)
  }
}
