import Cluster
import ExactText
import Gossip
import JSONRPC
import Supervisor

// Recurring jobs: `schedule.…`. A schedule is a replicated record; the owner of its runner creates its jobs.

extension SupervisorAPI {
  private static let maximumSchedules = 2000

  var scheduleMethods: [String: Method<APICall>] {
    [
      "schedule.create": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let (grant, name) = try authorizeChange(params, call, fields: ["job"] + Schedule.fields)
        let schedule = try params.schedule(named: name, over: nil)
        try grant.require(schedule.job)
        guard registry.isKnown(schedule.job.runner) else {
          throw .notFound("runner", schedule.job.runner.rawValue)
        }
        try await changeRecord(Schedule.kind, name.rawValue) { (known, all) throws(JSONRPCError) in
          if let known, !known.isRemoved {
            throw .conflict("Schedule \"\(name)\" exists already", data: ["schedule": .string(name.rawValue)])
          }
          guard all.all(of: Schedule.kind).count(where: { !$0.isRemoved }) < Self.maximumSchedules else {
            throw .wrongState("There are \(Self.maximumSchedules) schedules, which is the maximum", data: [:])
          }
          return .set(body: try schedule.checkedBody())
        }
        return .schedule(schedule, last: nil)
      },
      "schedule.update": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let (grant, name) = try authorizeChange(params, call, fields: ["job"] + Schedule.fields)
        _ = try schedule(name, grant)
        try await change(name) { present throws(JSONRPCError) in
          let schedule = try params.schedule(named: name, over: present)
          try grant.require(schedule.job)
          guard schedule.job.runner == present.job.runner || registry.isKnown(schedule.job.runner) else {
            throw .notFound("runner", schedule.job.runner.rawValue)
          }
          return schedule
        }
        let entry = try schedule(name, grant)
        return .schedule(entry.schedule, last: entry.last)
      },
      "schedule.pause": pauseMethod(isPaused: true),
      "schedule.resume": pauseMethod(isPaused: false),
      "schedule.delete": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let (grant, name) = try authorizeChange(params, call)
        _ = try schedule(name, grant)
        for kind in [Schedule.kind, Schedule.firingKind] { try await removeRecord(kind, name.rawValue) }
        return .null
      },
      "schedule.trigger": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let (grant, name) = try authorizeChange(params, call)
        var schedule = try schedule(name, grant).schedule
        try grant.require(schedule.job)
        try authenticator.countCall(creating: CollectionOfOne(schedule.job))
        schedule.jitterSeconds = 0
        let job = schedule.job(at: Timestamp.now.milliseconds / 1000)
        if let error = await attributed(to: grant, { await registry.submit([job], starts: true) })[0] {
          throw JSONRPCError(error)
        }
        return .string(job.id.rawValue)
      },
      "schedule.get": Method(parameters: ["name"], byName: ["secret"]) { (params, call) throws(JSONRPCError) in
        let grant = try authenticator.admit(.jobReading, params, call)
        let entry = try schedule(try params.name("name"), grant)
        return .schedule(entry.schedule, last: entry.last)
      },
      "schedule.list": Method(byName: ["secret"]) { (params, call) throws(JSONRPCError) in
        let grant = try authenticator.admit(.jobReading, params, call)
        return .array(
          registry.schedules.all.filter { grant.allows($0.schedule.job.runner) }
            .map { .schedule($0.schedule, last: $0.last) })
      },
    ]
  }

  /// Checks that a key may create a job.
  ///
  /// A schedule's job ids are predictable (`NAME@TIME`), and a firing cannot create its job if the id is taken. So a
  /// key that may not access the schedule's runner must not create a job with such an id.
  func authorize(_ job: Job, _ grant: Grant) throws(JSONRPCError) {
    try grant.require(job)
    let id = job.id.rawValue.utf8
    guard grant.runners != nil, let at = id.lastIndex(of: UInt8(ascii: "@")),
      let entry = registry.schedules[ScheduleName(trusted: String(decoding: id[..<at], as: UTF8.self))],
      !grant.allows(entry.schedule.job.runner)
    else { return }
    throw .conflict("The id \"\(job.id)\" is reserved for a schedule", data: ["job": .string(job.id.rawValue)])
  }

  /// Checks the key and returns the schedule's name. Rejects parameters not in `fields`, except `secret` and `name`.
  private func authorizeChange(
    _ params: Params, _ call: APICall, fields: [String] = []
  ) throws(JSONRPCError) -> (Grant, ScheduleName) {
    let grant = try authenticator.require([.user], params, call)
    let name: ScheduleName = try params.name("name")
    try params.refuseOthers(than: ["secret", "name"] + fields)
    return (grant, name)
  }

  /// Looks up a schedule. One that the key may not see is reported as not found.
  private func schedule(_ name: ScheduleName, _ grant: Grant) throws(JSONRPCError) -> ScheduleDirectory.Entry {
    guard let entry = registry.schedules[name], grant.allows(entry.schedule.job.runner) else {
      throw .notFound("schedule", name.rawValue)
    }
    return entry
  }

  private func pauseMethod(isPaused: Bool) -> Method<APICall> {
    Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
      let (grant, name) = try authorizeChange(params, call)
      let job = try schedule(name, grant).schedule.job
      if !isPaused { try grant.require(job) }
      try await change(name) { present in
        var schedule = present
        schedule.isPaused = isPaused
        return schedule
      }
      return .null
    }
  }

  /// Updates an existing schedule.
  private func change(
    _ name: ScheduleName, _ change: @escaping @Sendable (Schedule) throws(JSONRPCError) -> Schedule
  ) async throws(JSONRPCError) {
    try await changeRecord(Schedule.kind, name.rawValue) { (known, _) throws(JSONRPCError) in
      guard let known, !known.isRemoved, let present = Schedule(name: name, body: known.body) else {
        throw .notFound("schedule", name.rawValue)
      }
      let body = try change(present).checkedBody()
      return known.body == body ? nil : .set(body: body)
    }
  }
}

extension Schedule {
  /// Parses a schedule from the configuration, which uses the fields of `schedule.create`.
  /// - Parameter path: its location in the configuration, for error messages.
  public init(configured json: JSON, path: String) throws(JSONRPCError) {
    guard case .object(let object) = json else { throw .invalidParams(field: path, expected: "an object", got: json) }
    let params = Params(object, path: path)
    try params.refuseOthers(than: ["name", "job"] + Schedule.fields)
    self = try params.schedule(named: try params.name("name"), over: nil)
    _ = try checkedBody()
  }

  /// The fields that a call may set besides `name` and `job`.
  static let fields = ["cron", "every_seconds", "time_zone", "jitter_seconds", "overlap", "catch_up"]

  /// - Throws: -32602 (invalid params) if the schedule and its job do not fit in a record.
  fileprivate func checkedBody() throws(JSONRPCError) -> [UInt8] {
    let body = body
    guard body.count <= Record.maximumBodyBytes else {
      throw .invalidParams(
        field: "job",
        expected: "a job of at most \(Record.maximumBodyBytes) bytes with its schedule, not \(body.count); "
          + "put a long script into a file, or into an executor")
    }
    return body
  }
}

extension Params {
  /// - Parameter present: the existing schedule, which supplies the omitted fields.
  fileprivate func schedule(named name: ScheduleName, over present: Schedule?) throws(JSONRPCError) -> Schedule {
    let job: Job
    if let present, optional("job") == nil { job = present.job } else { job = try params("job").scheduledJob(name) }
    let timing = try timing(over: present?.timing)
    var schedule = Schedule(
      name: name, timing: timing,
      // A changed timing resets `createdAt`, from which firings count, so that no past times are caught up on.
      createdAt: present?.timing == timing ? present!.createdAt : Timestamp.now.milliseconds / 1000, job: job)
    schedule.isPaused = present?.isPaused ?? false
    schedule.jitterSeconds = Int(
      try int("jitter_seconds", in: Schedule.jitters, default: Int64(present?.jitterSeconds ?? 0)))
    schedule.overlap = try choice("overlap") ?? present?.overlap ?? .queue
    schedule.catchUp = try choice("catch_up") ?? present?.catchUp ?? .one
    return schedule
  }

  private func timing(over present: Schedule.Timing?) throws(JSONRPCError) -> Schedule.Timing {
    let cron = try optionalString("cron")
    let zone = try optionalString("time_zone")
    if optional("every_seconds") != nil {
      guard cron == nil, zone == nil else {
        throw invalid("every_seconds", expected: "no cron and no time_zone beside it")
      }
      return .every(seconds: try int("every_seconds", in: Schedule.intervals, default: 1))
    }
    // Start from the existing expression and zone, since a call may change only one of them.
    var (known, knownZone): (CronExpression?, String) = (nil, "UTC")
    if case .cron(let expression, let zone)? = present { (known, knownZone) = (expression, zone) }
    if let present, cron == nil, zone == nil { return present }
    if let cron {
      do throws(CronExpression.Invalid) { known = try CronExpression(cron) } catch {
        throw invalid("cron", expected: "a cron expression: it \(error.reason)")
      }
    }
    guard let known else { throw invalid("cron", expected: "a cron expression, or every_seconds") }
    guard Schedule.isKnown(zone: zone ?? knownZone) else {
      throw invalid("time_zone", expected: "a zone of the tz database, such as Europe/Berlin")
    }
    return .cron(known, zone: zone ?? knownZone)
  }

  /// Parses a job template, which has no id or times. `caller_id` defaults to `schedule:NAME`.
  private func scheduledJob(_ name: ScheduleName) throws(JSONRPCError) -> Job {
    let allowed = ["runner", "payload", "executor", "timeout", "env_vars", "caller_id", "context_id"]
    let options = JobOptions.fields.filter {
      !["run_at", "start_before", "after", "on_failure", "traceparent"].containsExactly($0)
    }
    try refuseOthers(than: allowed + options)
    var job = object
    // `asJob` requires the two timestamps but ignores their values.
    let defaults: JSONObject = [
      "id": .string(name.rawValue), "executor": "shell", "timeout": 0, "env_vars": [:],
      "caller_id": .string("schedule:\(name)"), "context_id": "", "created_at": "", "updated_at": "",
    ]
    for (key, value) in defaults.members where job[key] == nil { job[key] = value }
    return try Params(job, path: path).asJob()
  }
}

extension JSON {
  fileprivate static func schedule(_ schedule: Schedule, last: Firing?) -> JSON {
    var object: JSONObject = ["name": .string(schedule.name.rawValue)]
    switch schedule.timing {
    case .cron(let expression, let zone):
      object["cron"] = .string(expression.text)
      object["time_zone"] = .string(zone)
    case .every(let seconds): object["every_seconds"] = .int(seconds)
    }
    object["jitter_seconds"] = .int(Int64(schedule.jitterSeconds))
    object["overlap"] = .string(schedule.overlap.rawValue)
    object["catch_up"] = .string(schedule.catchUp.rawValue)
    object["paused"] = .bool(schedule.isPaused)
    // Show the next three firings.
    var next: [JSON] = []
    var time = Timestamp.now.milliseconds / 1000
    while next.count < 3, !schedule.isPaused, let following = schedule.next(after: time) {
      next.append(.time(Timestamp(milliseconds: following * 1000)))
      time = following
    }
    object["next"] = .array(next)
    object["last"] =
      last.map {
        [
          "at": .time(Timestamp(milliseconds: $0.jobTime * 1000)),
          "job_id": .string(Schedule.id(of: schedule.name, at: $0.jobTime).rawValue),
        ]
      } ?? .null
    let job = schedule.job
    let shown: JSONObject = [
      "runner": .string(job.runner.rawValue), "executor": .string(job.executor.rawValue),
      "payload": .string(job.payload), "timeout": .double(job.timeoutSeconds), "caller_id": .string(job.callerID),
      "context_id": .string(job.contextID),
      "env_vars": environment(job.environment),
    ]
    object["job"] = .object(JSONObject(members: shown.members + (job.options?.members ?? [])))
    return .object(object)
  }
}
