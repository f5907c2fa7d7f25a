import Cluster
import ExactText
import Gossip
import JSONRPC
import Supervisor

// Recurring jobs: `schedule.…`. A schedule is a replicated record; the owner of its runner creates its jobs.

extension SupervisorAPI {
  static let maximumSchedules = 2000

  var scheduleMethods: [String: Method<APICall>] {
    [
      "schedule.create": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let (grant, name) = try authorizeChange(params, call, fields: ["job"] + Schedule.fields)
        return try await create(name, params, grant)
      },
      "schedule.update": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let (grant, name) = try authorizeChange(params, call, fields: ["job"] + Schedule.fields)
        return try await update(name, params, grant)
      },
      "schedule.pause": pauseMethod(isPaused: true),
      "schedule.resume": pauseMethod(isPaused: false),
      "schedule.delete": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let (grant, name) = try authorizeChange(params, call)
        _ = try schedule(name, grant)
        try await deleteSchedule(name)
        return .null
      },
      "schedule.trigger": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let (grant, name) = try authorizeChange(params, call)
        var schedule = try schedule(name, grant).schedule
        try grant.require(schedule.job)
        try authenticator.countCall(creating: CollectionOfOne(schedule.job))
        schedule.jitterSeconds = 0
        let now = registry.scheduleTime
        try await noteTrigger(of: schedule, at: now)
        let job = schedule.job(at: now)
        if let error = await attributed(to: grant, { await registry.submit([job], starts: true) })[0] {
          throw JSONRPCError(error)
        }
        return .string(job.id.rawValue)
      },
      "schedule.get": Method(parameters: ["name", "runs"], byName: ["secret"]) {
        (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(.jobReading, params, call)
        return await json(of: [try schedule(try params.name("name"), grant)], runs: try params.runCount())[0]
      },
      "schedule.list": Method(parameters: ["runs"], byName: ["secret"]) { (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(.jobReading, params, call)
        let entries = registry.schedules.all.filter { grant.allows($0.schedule.job.runner) }
        return .array(await json(of: entries, runs: try params.runCount()))
      },
    ]
  }

  func deleteSchedule(_ name: ScheduleName) async throws(JSONRPCError) {
    for kind in [Schedule.kind, Schedule.firingKind, AppliedKind.schedule.recordKind] + ScheduleNotes.kinds {
      try await removeRecord(kind, name.rawValue)
    }
  }

  /// Creates a schedule. Repeating the call changes nothing.
  private func create(_ name: ScheduleName, _ params: Params, _ grant: Grant) async throws(JSONRPCError) -> JSON {
    let wanted = try definition(name, params, grant, over: nil)
    let isNew = registry.schedules[name] == nil
    let conflict = JSONRPCError.conflict(
      "Schedule \"\(name)\" already exists with different settings; update or delete it",
      data: ["schedule": .string(name.rawValue)])
    if isNew { try await requireSupport(for: wanted) }
    try await changeRecord(Schedule.kind, name.rawValue) { (known, all) throws(JSONRPCError) in
      if let known, !known.isRemoved {
        guard let present = Schedule(name: name, body: known.body), wanted.repeats(present) else { throw conflict }
        return nil
      }
      guard isNew else { throw .unavailable("the schedule is being deleted", retryAfterMilliseconds: 100) }
      guard all.liveCount(of: Schedule.kind) < Self.maximumSchedules else {
        throw .wrongState("The limit of \(Self.maximumSchedules) schedules is reached", data: [:])
      }
      return .set(body: try wanted.checkedBody())
    }
    // Version 0.1.0 leaves this note behind when it deletes a schedule.
    if isNew { try await removeRecord(ScheduleNotes.sourceKind, name.rawValue) }
    return await json(of: try schedule(name, grant), warning: await registry.earlyWarning(about: wanted))
  }

  private func update(_ name: ScheduleName, _ params: Params, _ grant: Grant) async throws(JSONRPCError) -> JSON {
    try await requireSupport(for: try definition(name, params, grant, over: try schedule(name, grant).schedule))
    try await change(name) { present throws(JSONRPCError) in try definition(name, params, grant, over: present) }
    let source = registry.schedules.notes(of: name).source
    if source == .removedFromConfig { try await removeRecord(ScheduleNotes.sourceKind, name.rawValue) }
    let reverted = "the schedule is defined in the configuration, so the next node start reverts this change"
    let entry = try schedule(name, grant)
    let warning = source == .config ? reverted : await registry.earlyWarning(about: entry.schedule)
    return await json(of: entry, warning: warning)
  }

  /// Parses and checks the schedule that a call asks for.
  private func definition(
    _ name: ScheduleName, _ params: Params, _ grant: Grant, over present: Schedule?
  ) throws(JSONRPCError) -> Schedule {
    let schedule = try params.schedule(named: name, over: present, at: registry.scheduleTime)
    if schedule.timing != present?.timing { try params.refuseMisleadingCron(of: schedule) }
    try grant.require(schedule.job)
    guard schedule.job.runner == present?.job.runner || registry.isKnown(schedule.job.runner) else {
      throw .notFound("runner", schedule.job.runner.rawValue)
    }
    _ = try schedule.checkedBody()
    return schedule
  }

  private func requireSupport(for schedule: Schedule) async throws(JSONRPCError) {
    try await mapErrors { () async throws(SupervisorError) in try await registry.requireSupport(for: schedule) }
  }

  /// Tells the runner's owner about a triggered run, so that the overlap policy applies to it.
  private func noteTrigger(of schedule: Schedule, at time: Int64) async throws(JSONRPCError) {
    let unfinished = try await mapErrors { () async throws(SupervisorError) in
      try await registry.unfinishedRuns(of: schedule, including: nil)
    }
    try await changeRecord(ScheduleNotes.triggersKind, schedule.name.rawValue) { (_, _) throws(JSONRPCError) in
      .set(body: ScheduleNotes.body(triggers: unfinished + [time]))
    }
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
      if !isPaused {
        try grant.require(job)
        try await changeRecord(Schedule.firingKind, name.rawValue) { (_, _) throws(JSONRPCError) in
          registry.firing(forResuming: name).map { .set(body: $0.body) }
        }
      }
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
