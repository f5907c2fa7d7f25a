import EventLoop
import JSONRPC
import Supervisor

// `schedule.backfill` stores the request; the owner of the schedule's runner carries it out.

extension SupervisorAPI {
  private static let backfillFields = ["from", "to", "parallel", "rerun", "dry_run", "confirm"]

  var backfillMethod: Method<APICall> {
    Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
      let (grant, name) = try authorizeChange(params, call, fields: Self.backfillFields + ["cancel"])
      let entry = try schedule(name, grant)
      try grant.require(entry.schedule.job)
      var result = JSONObject()
      if try params.bool("cancel", default: false) {
        if let field = Self.backfillFields.first(where: { params.optional($0) != nil }) {
          throw .invalidField(params.field(field), "cannot be combined with cancel")
        }
        try await writers.schedules.cancelBackfill(of: name)
        await informOwner(of: entry.schedule.job.runner, about: .backfill, name.rawValue)
      } else {
        result = try await startBackfill(of: entry, params)
      }
      result["backfill"] = registry.schedules.notes(of: name).backfill?.json(of: name) ?? .null
      return .object(result)
    }
  }

  private func startBackfill(of entry: ScheduleDirectory.Entry, _ params: Params) async throws(JSONRPCError)
    -> JSONObject
  {
    let (schedule, terms, now) = (entry.schedule, try Backfill.Terms(params), registry.scheduleTime)
    let (isDryRun, isConfirmed) = (
      try params.bool("dry_run", default: false), try params.bool("confirm", default: false)
    )
    let name = schedule.name
    if !isDryRun, let present = registry.schedules.notes(of: name).backfill, !present.isOver {
      guard present.state == .running, present.backfill.terms == terms else { throw present.conflict(of: name) }
      return ["attached": true]
    }
    if let reason = schedule.refusalOfBackfill ?? schedule.template?.problem(in: registry.catalog.templates) {
      throw .wrongState("Schedule \"\(name)\" \(reason)", data: ["schedule": .string(name.rawValue)])
    }
    let times = await SideThreads.requests.run { schedule.firings(in: terms, until: now) }
    guard (1...Backfill.maximumFirings).contains(times.count) else {
      let fault = times.isEmpty ? "no past firing" : "over \(Backfill.maximumFirings) firings"
      let remedy = times.isEmpty ? "choose earlier dates, or more of them" : "backfill it in parts"
      throw .invalidField(
        params.field("from"), "is \(terms.dates.from), and up to \(terms.dates.to) the schedule has \(fault); \(remedy)"
      )
    }
    try authenticator.countCall(creating: CollectionOfOne(schedule.job))
    // Only firings since the schedule's creation can need consent.
    let examined = isDryRun ? times : isConfirmed || terms.reruns ? [] : times.filter { $0 > schedule.createdAt }
    let actions = try await mapErrors { () async throws(SupervisorError) in
      try await registry.plan(backfilling: examined, of: entry, reruns: terms.reruns)
    }
    if isDryRun {
      let plan = zip(times, actions).map { time, action -> JSON in
        [
          "job_id": .string(Schedule.id(of: name, at: time).rawValue),
          "scheduled_at": .string(schedule.scheduledTime(time).text), "action": .string(action.rawValue),
        ]
      }
      return ["plan": .array(plan)]
    }
    let unknown = zip(examined, actions).filter { $0.1 == .unknown }.map { schedule.scheduledTime($0.0).date }
    if let first = unknown.first, let last = unknown.last {
      throw .wrongState(
        "No record remains of \(unknown.count) of these runs (\(first) to \(last)), so they may have completed before",
        data: ["schedule": .string(name.rawValue), "unknown": .int(Int64(unknown.count))])
    }
    let backfill = Backfill(terms, firings: times, timing: schedule.timingText, at: now)
    try await mapCatalogErrors { try await writers.schedules.start(backfill, of: name) }
    await informOwner(of: schedule.job.runner, about: .backfill, name.rawValue)
    return ["attached": .bool(registry.schedules.notes(of: name).backfill?.backfill.id != backfill.id)]
  }
}

extension ScheduledTemplate {
  fileprivate func problem(in templates: TemplateDirectory) -> String? {
    problem(with: templates[name]).map { "cannot fire: \($0)" }
  }
}

extension BackfillStatus {
  func json(of name: ScheduleName) -> JSON {
    func ids(_ times: [Int64]) -> JSON { JSON(strings: times.map { Schedule.id(of: name, at: $0).rawValue }) }
    let (terms, dates) = (backfill.terms, backfill.terms.dates)
    var object: JSONObject = [
      "id": .string(String(backfill.id, radix: 16)), "state": .string(state.rawValue), "from": .string(dates.from),
      "to": .string(dates.to), "rerun": .bool(terms.reruns),
      "requested_at": .time(Timestamp(milliseconds: backfill.requestedAt * 1000)),
    ]
    let counts: KeyValuePairs = [
      "parallel": terms.parallel, "total": backfill.total, "completed": progress.completed, "failed": progress.failed,
      "kept": progress.kept,
    ]
    for (key, count) in counts { object[key] = .int(Int64(count)) }
    (object["active_runs"], object["failed_runs"]) = (ids(progress.active), ids(progress.failures))
    object["waiting"] = (isOver ? nil : progress.obstacle).map(JSON.string) ?? JSON.null
    return .object(object)
  }
}
