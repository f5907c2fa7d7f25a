import JSONRPC
import Supervisor

extension SupervisorAPI {
  /// Returns a schedule as the API shows it.
  /// - Parameter warning: about the current call, in addition to those about the schedule.
  func json(of entry: ScheduleDirectory.Entry, warning: String? = nil) async -> JSON {
    await json(of: [entry], runs: 0, warning: warning)[0]
  }

  /// Returns schedules, each with its last run and, unless `count` is 0, a list of that many.
  func json(of entries: [ScheduleDirectory.Entry], runs count: Int, warning: String? = nil) async -> [JSON] {
    let found = await registry.runs(of: entries.map(\.schedule), limit: max(count, 1))
    var list: [JSON] = []
    for entry in entries {
      var object = await members(of: entry, warning: warning)
      let runs = (found.runs[entry.schedule.name] ?? []).map { $0.json(of: entry.schedule.name) }
      object["last_run"] = runs.first ?? JSON.null
      if count > 0, let durations = RunDurations(found.runs[entry.schedule.name] ?? []) {
        object["durations"] = durations.json
      }
      if count > 0 { object["runs"] = .array(runs) }
      // Not in the header, about which clients warn: the schedule itself is complete.
      if !found.unreachable.isEmpty { object["unreachable"] = .nodeNames(found.unreachable) }
      if entry.schedule.runsOnResume(after: entry.last, at: registry.scheduleTime) { object["runs_on_resume"] = true }
      list.append(.object(object))
    }
    return list
  }

  private func members(of entry: ScheduleDirectory.Entry, warning: String?) async -> JSONObject {
    let schedule = entry.schedule
    let last = entry.last?.jobTime == Firing.noJob ? nil : entry.last
    let problem = await registry.problem(of: schedule)
    var object: JSONObject = ["name": .string(schedule.name.rawValue)]
    for (key, value) in schedule.timingMembers.members { object[key] = value }
    object["paused"] = .bool(schedule.isPaused)
    object["state"] = .string(schedule.isPaused ? "paused" : problem == nil ? "active" : "failing")
    object["problem"] = problem.map(JSON.string) ?? JSON.null
    let warnings = registry.warnings(about: schedule) + (warning.map { [$0] } ?? [])
    object["warnings"] = .array(warnings.map(JSON.string))
    object["source"] = .string(registry.schedules.notes(of: schedule.name).source.rawValue)
    // Show the next three firings.
    var next: [JSON] = []
    var time = max(registry.scheduleTime, schedule.createdAt)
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
    object["backfill"] = registry.schedules.notes(of: schedule.name).backfill?.json(of: schedule.name) ?? JSON.null
    // Older clients expect a job in every schedule.
    object["job"] = schedule.jobJSON
    for (key, value) in schedule.workMembers.members { object[key] = value }
    object["owner"] = await owner(.schedule, schedule.name.rawValue)
    object["command"] = .string(ShortCommand.text(of: schedule.job.payload))
    return object
  }
}

extension ScheduleRun {
  fileprivate func json(of name: ScheduleName) -> JSON {
    [
      "at": .time(Timestamp(milliseconds: time * 1000)), "outcome": .string(outcome),
      "job_id": hasJob ? .string(Schedule.id(of: name, at: time).rawValue) : JSON.null,
      "seconds": milliseconds.map { JSON.double(Double($0) / 1000) } ?? JSON.null,
    ]
  }
}

extension Params {
  /// Parses how many runs of each schedule to return.
  func runCount() throws(JSONRPCError) -> Int { try optionalInt("runs", in: 0...ScheduleRun.maximumKept) ?? 0 }
}
