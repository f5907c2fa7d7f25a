import ExactText
import Gossip
import JSONRPC
import JobModel

// Parses and encodes schedules, for the API, `apply` and the configuration.

extension Schedule {
  /// Parses a schedule from the configuration, which uses the fields of `schedule.create`.
  /// - Parameter path: its location in the configuration, for error messages.
  public init(configured json: JSON, path: String) throws(JSONRPCError) {
    guard case .object(let object) = json else { throw .invalidParams(field: path, expected: "an object", got: json) }
    let params = Params(object, path: path)
    try params.refuseOthers(than: ["name", "job"] + Schedule.fields)
    self = try params.schedule(named: try params.name("name"), over: nil, at: Timestamp.now.milliseconds / 1000)
    _ = try checkedBody()
  }

  /// The fields that a call may set besides `name` and `job`.
  package static let fields = [
    "cron", "every_seconds", "time_zone", "jitter_seconds", "overlap", "catch_up", "late_after_seconds",
    "warn_after_seconds", "template", "params",
  ]

  /// - Throws: -32602 (invalid params) if the schedule and its job do not fit in a record.
  func checkedBody() throws(JSONRPCError) -> [UInt8] {
    let body = body
    if template != nil, body.count > Self.maximumBodyBytes {
      throw .invalidParams(field: "params", expected: "at most \(Self.maximumPayloadBytes) bytes of names and values")
    }
    for (size, limit, what) in [
      (job.payload.utf8.count, Self.maximumPayloadBytes, "of payload"),
      (body.count, Self.maximumBodyBytes, "with its schedule"),
    ] where size > limit {
      throw .invalidParams(
        field: "job",
        expected:
          "a job of at most \(limit) bytes \(what), not \(size); put a long script into a file, or into an executor")
    }
    return body
  }
}

extension Params {
  /// - Parameter present: the existing schedule, which supplies the omitted fields.
  func schedule(named name: ScheduleName, over present: Schedule?, at now: Int64) throws(JSONRPCError) -> Schedule {
    let job: Job
    let template = try scheduledTemplate(over: present?.template)
    if let template {
      job = template.placeholder(for: name)
    } else if let present, optional("job") == nil {
      job = present.job
    } else {
      job = try params("job").scheduledJob(name, runner: present?.template == nil ? present?.job.runner : nil)
    }
    let timing = try timing(over: present?.timing)
    var schedule = Schedule(
      name: name, timing: timing,
      // A changed timing resets `createdAt`, from which firings count, so that no past times are caught up on.
      createdAt: present?.timing == timing ? present!.createdAt : now, job: job)
    schedule.template = template
    schedule.isPaused = present?.isPaused ?? false
    schedule.jitterSeconds = Int(
      try duration("jitter_seconds", in: Schedule.jitters) ?? Int64(present?.jitterSeconds ?? 0))
    let overlap: Schedule.Overlap? = try choice("overlap")
    schedule.overlap = overlap ?? present?.overlap ?? .queue
    schedule.hasDefaultOverlap = overlap == nil && present?.hasDefaultOverlap != false
    schedule.catchUp = try choice("catch_up") ?? present?.catchUp ?? .one
    schedule.lateAfterSeconds =
      try duration("late_after_seconds", in: Schedule.intervals) ?? (present ?? schedule).lateAfterSeconds
    let warnAfter = try duration("warn_after_seconds", in: 0...Schedule.intervals.upperBound)
    schedule.warnAfterSeconds = warnAfter == 0 ? nil : warnAfter ?? present?.warnAfterSeconds
    return schedule
  }

  private func duration(_ name: String, in range: ClosedRange<Int64>) throws(JSONRPCError) -> Int64? {
    try wholeSeconds(name, in: Int(range.lowerBound)...Int(range.upperBound)).map { Int64($0) }
  }

  private func timing(over present: Schedule.Timing?) throws(JSONRPCError) -> Schedule.Timing {
    if optional("cron")?.arrayValue != nil {
      throw rejection("cron", CronExpression.adviceForSeveral, expected: "a string")
    }
    let cron = try optionalString("cron")
    var zone: String?
    if let name = try optionalString("time_zone") { zone = try self.zone(name, in: "time_zone") }
    if let seconds = try duration("every_seconds", in: Schedule.intervals) {
      guard cron == nil, zone == nil else {
        throw rejection(
          "every_seconds", "cannot be combined with a cron expression or a time zone",
          expected: "no cron and no time_zone beside it")
      }
      return .every(seconds: seconds)
    }
    // Start from the existing expression and zone, since a call may change only one of them.
    var (known, knownZone): (CronExpression?, String) = (nil, "UTC")
    if case .cron(let expression, let zone)? = present { (known, knownZone) = (expression, zone) }
    if let present, cron == nil, zone == nil { return present }
    if let (text, prefix) = cron.map(CronExpression.splittingZone) {
      do throws(CronExpression.Invalid) { known = try CronExpression(text) } catch {
        throw rejection(
          "cron", CronExpression.adviceForAWS(text) ?? error.message, expected: "a cron expression: it \(error.reason)")
      }
      if let prefix {
        let named = try self.zone(prefix, in: "cron")
        if let zone, !zone.isExactly(named) {
          throw rejection("time_zone", "\(zone) conflicts with \(named) in the cron expression", expected: named)
        }
        zone = named
      }
    }
    guard let known else { throw invalid("cron", expected: "a cron expression, or every_seconds") }
    return .cron(known, zone: zone ?? knownZone)
  }

  private func zone(_ name: String, in field: String) throws(JSONRPCError) -> String {
    if let zone = Schedule.spelling(ofZone: name) { return zone }
    throw rejection(
      field,
      "unknown time zone \"\(name.shortened(toBytes: 64))\"; use a name such as Europe/Berlin or UTC"
        + " (former names such as Asia/Calcutta need the package tzdata-legacy on every node)",
      expected: "a zone of the tz database, such as Europe/Berlin")
  }

  /// Rejects a well-formed expression that would not fire when its author expects. Stored and configured ones still load.
  func refuseMisleadingCron(of schedule: Schedule) throws(JSONRPCError) {
    guard case .cron(let cron, let zone) = schedule.timing else { return }
    if let advice = CronExpression.adviceForAWS(cron.text) {
      throw rejection("cron", advice, expected: "a cron expression: \(advice)")
    }
    guard schedule.next(after: schedule.createdAt) == nil else { return }
    throw rejection("cron", "no time in \(zone) matches \"\(cron.text)\"", expected: "a cron expression that can fire")
  }

  /// Like `invalid(_:expected:)`, with a message of its own.
  private func rejection(_ name: String, _ message: String, expected: String) -> JSONRPCError {
    .invalidParams(field: field(name), expected: expected, problem: message)
  }

  /// Parses a job template, which has no id or times. `caller_id` defaults to `schedule:NAME`.
  /// - Parameter runner: that of the job which this one replaces.
  private func scheduledJob(_ name: ScheduleName, runner: RunnerName?) throws(JSONRPCError) -> Job {
    try refuseOthers(than: JobField.names(in: .schedule))
    var job = object.withJobDefaults(caller: Schedule.caller(of: name))
    if optional("runner") == nil { job["runner"] = .string((runner ?? .fallback).rawValue) }
    job["id"] = .string(name.rawValue)
    return try Params(job, path: path).asJob(defaults: true)
  }
}

extension Schedule: Definition {
  var key: ExactText { ExactText(name.rawValue) }
  var runner: RunnerName { job.runner }
  /// A template speaks for itself, and may be changing its runners.
  var neededRunners: [RunnerName] { template == nil ? [runner] : [] }

  /// The fields of `schedule.create`, except the name.
  package var definition: JSON { .object(JSONObject(members: timingMembers.members + workMembers.members)) }

  /// Either `job`, or `template` and `params`.
  package var workMembers: JSONObject {
    guard let template else { return ["job": jobJSON] }
    return ["template": .string(template.name.rawValue), "params": .object(template.params)]
  }

  package var timingMembers: JSONObject {
    var object = JSONObject()
    switch timing {
    case .cron(let expression, let zone):
      object["cron"] = .string(expression.text)
      object["time_zone"] = .string(zone)
    case .every(let seconds): object["every_seconds"] = .int(seconds)
    }
    object["jitter_seconds"] = .int(Int64(jitterSeconds))
    object["overlap"] = .string(overlap.rawValue)
    object["catch_up"] = .string(catchUp.rawValue)
    if lateAfterSeconds != Self.defaultLateAfterSeconds { object["late_after_seconds"] = .int(lateAfterSeconds) }
    if let warnAfterSeconds { object["warn_after_seconds"] = .int(warnAfterSeconds) }
    return object
  }

  package var jobJSON: JSON {
    let shown: JSONObject = [
      "runner": .string(job.runner.rawValue), "executor": .string(job.executor.rawValue),
      "payload": .string(job.payload), "timeout": .double(job.timeoutSeconds), "caller_id": .string(job.callerID),
      "context_id": .string(job.contextID),
      "env_vars": JSON.environment(job.environment),
    ]
    return .object(JSONObject(members: shown.members + job.statedOptions.members))
  }
}
