import ExactText
import Gossip
import JSONRPC
import JobModel

extension Schedule {
  /// Such a schedule is an application's own, unless a file or a configuration defines it.
  var callsTask: Bool { template == nil && job.executor == .task }

  init(entry: Params, at now: Int64) throws {
    self = try entry.schedule(named: try entry.name("name"), over: nil, at: now)
    try entry.refuseMisleadingCron(of: self)
    do throws(JSONRPCError) { _ = try checkedBody() } catch {
      throw entry.invalid(
        template == nil ? "job" : "params", expected: error.data?["expected"]?.stringValue ?? error.message)
    }
  }
}

extension ScheduleWriter: DefinitionWriter {
  func stored() -> [Schedule] { host.schedules.all.map(\.schedule) }

  func configured() -> [ExactText] {
    stored().filter { host.schedules.notes(of: $0.name).source == .config }.map(\.key)
  }

  func isApplications(_ name: ExactText, present: Schedule?) async -> Bool {
    if let present { return present.callsTask }
    guard let record = await records.keeper?.record(.schedule, name.rawValue) else { return false }
    return record.isRemoved && record.body == Self.applicationTombstone
  }

  func authorize(_ schedule: Schedule, _ access: any CatalogAccess) throws {
    if schedule.template == nil { try access.require(schedule.job) }
  }

  func check(_ schedule: Schedule, over present: Schedule?, in plan: inout ApplyPlan) async throws -> Schedule {
    if let scheduled = schedule.template {
      let template: Template? = plan.outcome(.template, ExactText(scheduled.name.rawValue))
      _ = try schedule.bound(to: template, plan.access)
      if let problem = scheduled.problem(with: template) {
        throw DefinitionKind.schedule.conflict(schedule.key, "cannot run: \(problem)")
      }
    } else {
      guard let runner: RunnerDefinition = plan.outcome(.runner, ExactText(schedule.runner.rawValue)) else {
        throw JSONRPCError.notFound("runner", schedule.runner.rawValue)
      }
      plan.warnings += try await DefinitionKind.schedule.doubts(about: schedule.job, of: schedule.key, on: runner, host)
    }
    if case .cron(let cron, _) = schedule.timing, let warning = cron.warning {
      plan.warnings.append("schedule \(schedule.name): \(warning)")
    }
    let lacksDefaults = try await schedule.job.hasDefaults ? !records.mayAdopt(.newDefaults, of: host) : false
    return (lacksDefaults ? schedule.withoutDefaults : schedule).following(present)
  }

  func apply(_ schedules: [Schedule], _ access: any CatalogAccess) async throws {
    try await save(schedules, from: .apply(access))
  }
}
