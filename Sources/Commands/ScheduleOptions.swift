import ArgumentParser
import JSONRPC
import Terminal

/// The options that `schedule create` and `schedule update` share.
struct ScheduleOptions: ParsableArguments {
  @Option(name: .shortAndLong, help: "How the payload is run. (default: shell)") var executor: String?
  @Option(help: "The caller of its jobs. (default: schedule:NAME)") var callerID: String?
  @Option(help: "When, as a cron expression.") var cron: String?
  @Option(help: ArgumentHelp("A fixed interval, instead of --cron.", valueName: "time")) var every: TimeSpan?
  @Option(help: ArgumentHelp("The time zone of --cron, such as Europe/Berlin. (default: UTC)", valueName: "zone"))
  var timeZone: String?
  @Option(help: ArgumentHelp("The maximum random delay of each job.", valueName: "time")) var jitter: TimeSpan?
  @Option(help: "If the previous job is still running: queue, skip, replace. (default: queue)") var overlap: String?
  @Option(help: "How many missed firings to run: none, one, all. (default: one)") var catchUp: String?
  @Option(name: .shortAndLong, help: ArgumentHelp("Each job's time limit.", valueName: "time"))
  var timeout: TimeSpan?

  /// Whether an option was given that belongs to the job rather than to its timing.
  var changesJob: Bool { executor != nil || callerID != nil || timeout != nil }

  /// Calls a method with the options that were given, and prints the schedule's next time.
  /// - Parameter job: the fields of the job, which the options override; `nil` sends no job.
  func send(_ method: String, name: String, job: JSONObject?, _ client: ClientOptions) async throws {
    var params: JSONObject = ["name": .string(name)]
    if var job {
      if let executor { job["executor"] = .string(executor) }
      if let callerID { job["caller_id"] = .string(callerID) }
      if let timeout { job["timeout"] = .double(timeout.seconds) }
      params["job"] = .object(job)
    }
    if let cron { params["cron"] = .string(cron) }
    if let every { params["every_seconds"] = .int(Int64(every.seconds.rounded())) }
    if let timeZone { params["time_zone"] = .string(timeZone) }
    if let jitter { params["jitter_seconds"] = .int(Int64(jitter.seconds.rounded())) }
    if let overlap { params["overlap"] = .string(overlap) }
    if let catchUp { params["catch_up"] = .string(catchUp) }
    let schedule = try await client.call(method, .object(params))
    if client.json { return StandardStreams.out(json: schedule) }
    StandardStreams.out("\(name) fires next at \(schedule["next"]?[0]?.cell ?? "-")\n")
  }
}
