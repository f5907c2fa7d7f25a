import JSONRPC
import Supervisor

// Recurring jobs: `schedule.…`. A schedule is a replicated record; the owner of its runner creates its jobs.

extension SupervisorAPI {
  var scheduleMethods: [String: Method<APICall>] {
    [
      "schedule.create": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let (grant, name) = try authorizeChange(params, call, fields: ["job"] + Schedule.fields)
        let wanted = try writers.schedules.definition(name, params, grant, over: nil)
        try await mapCatalogErrors { try await writers.schedules.save([wanted], from: .api) }
        return await json(of: try schedule(name, grant), warning: await registry.earlyWarning(about: wanted))
      },
      "schedule.update": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let (grant, name) = try authorizeChange(params, call, fields: ["job"] + Schedule.fields)
        return try await update(name, params, grant)
      },
      "schedule.pause": pauseMethod(isPaused: true),
      "schedule.resume": pauseMethod(isPaused: false),
      "schedule.delete": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let (grant, name) = try authorizeChange(params, call)
        if try await writers.schedules.deleteUnreadable(name, grant) { return .null }
        try await writers.schedules.delete([try schedule(name, grant).schedule])
        return .null
      },
      "schedule.trigger": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let (grant, name) = try authorizeChange(params, call)
        var schedule = try schedule(name, grant).schedule
        try grant.require(schedule.job)
        try authenticator.countCall(creating: CollectionOfOne(schedule.job))
        schedule.jitterSeconds = 0
        return .string(try await trigger(schedule, grant).rawValue)
      },
      "schedule.backfill": backfillMethod,
      "schedule.get": Method(parameters: ["name", "runs"], byName: ["secret"]) {
        (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(params, call)
        return await json(of: [try schedule(try params.name("name"), grant)], runs: try params.runCount())[0]
      },
      "schedule.list": Method(parameters: ["runs"], byName: ["secret"]) { (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(params, call)
        let entries = registry.schedules.all.filter { $0.schedule.runners.allSatisfy(grant.allows) }
        return .array(await json(of: entries, runs: try params.runCount()))
      },
    ]
  }

  /// Starts a run of the schedule, and returns its id.
  ///
  /// An id names a second. If this second's run has ended or has another definition, the next second is tried.
  private func trigger(_ schedule: Schedule, _ grant: Grant) async throws(JSONRPCError) -> JobID {
    var secondsLeft = 5
    while true {
      let (now, lastFiring) = (registry.scheduleTime, registry.schedules[schedule.name]?.last?.jobTime)
      let isUsed = lastFiring == now || registry.schedules.notes(of: schedule.name).triggers.contains(now)
      let unfinished = try await mapCatalogErrors {
        try await registry.unfinishedRuns(of: schedule, including: isUsed ? now : nil)
      }
      if !isUsed || unfinished.contains(now) || secondsLeft == 0 {
        try await mapCatalogErrors { try await writers.schedules.note(triggers: unfinished + [now], of: schedule.name) }
        let run = try await schedule.run(at: now, of: registry.catalog.templates)
        let isStarted = try await changing(by: grant) { [secondsLeft] () async throws(SupervisorError) in
          do throws(SupervisorError) {
            if schedule.overlap == .replace {
              try await registry.replaceRuns(of: schedule, including: lastFiring, by: run)
            }
            try await registry.runControl.submit(run: run, starts: schedule.startsImmediately)
            return true
          } catch {
            guard case .store(.conflict(let id)) = error, secondsLeft > 0, run.jobs.contains(where: { $0.id == id })
            else { throw error }
            return false
          }
        }
        if isStarted { return run.root.id }
      }
      secondsLeft -= 1
      try await mapCatalogErrors { try await registry.waitForScheduleTime(after: now) }
    }
  }

  private func update(_ name: ScheduleName, _ params: Params, _ grant: Grant) async throws(JSONRPCError) -> JSON {
    try await mapCatalogErrors { try await writers.schedules.update(schedule(name, grant).schedule, params, grant) }
    let source = registry.schedules.notes(of: name).source
    let reverted = "the schedule is defined in the configuration, so the next node start reverts this change"
    let entry = try schedule(name, grant)
    let warning = source == .config ? reverted : await registry.earlyWarning(about: entry.schedule)
    return await json(of: entry, warning: warning)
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
      !entry.schedule.runners.allSatisfy(grant.allows)
    else { return }
    throw .conflict("The id \"\(job.id)\" is reserved for a schedule", data: ["job": .string(job.id.rawValue)])
  }

  /// Checks the key and returns the schedule's name. Rejects parameters not in `fields`, except `secret` and `name`.
  func authorizeChange(
    _ params: Params, _ call: APICall, fields: [String] = []
  ) throws(JSONRPCError) -> (Grant, ScheduleName) {
    let grant = try authenticator.admit(params, call)
    try grant.refuseWorkerService()
    let name: ScheduleName = try params.name("name")
    try params.refuseOthers(than: ["secret", "name"] + fields)
    return (grant, name)
  }

  /// Looks up a schedule. One that the key may not see is reported as not found.
  func schedule(_ name: ScheduleName, _ grant: Grant) throws(JSONRPCError) -> ScheduleDirectory.Entry {
    guard let entry = registry.schedules[name], entry.schedule.runners.allSatisfy(grant.allows) else {
      throw .notFound("schedule", name.rawValue)
    }
    return entry
  }

  private func pauseMethod(isPaused: Bool) -> Method<APICall> {
    Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
      let (grant, name) = try authorizeChange(params, call)
      let job = try schedule(name, grant).schedule.job
      if !isPaused { try grant.require(job) }
      try await writers.schedules.setPaused(isPaused, name)
      if isPaused { await informOwner(of: job.runner, about: .schedule, name.rawValue) }
      return .null
    }
  }
}
