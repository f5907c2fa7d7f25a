import ExactText
import Gossip
import JSONRPC
import Supervisor

/// The changes that bring the cluster to some definitions. Planning checks all of them, and changes nothing.
struct ApplyPlan {
  enum Step {
    case setRunner(Definitions.Runner)
    case setSchedule(Schedule)
    case deleteSchedule(ScheduleName)
    case deleteRunner(RunnerName)
  }

  struct Change {
    let kind: AppliedKind
    let name: String
    let step: Step
    /// The owner when the plan was made.
    let formerOwner: Definitions.Owner?
    let before: JSON?
    let after: JSON?
    /// The secrets that are deleted with it.
    var secrets: [String] = []

    var action: String { after == nil ? "delete" : before == nil ? "create" : formerOwner == nil ? "adopt" : "update" }

    var json: JSON {
      var object: JSONObject = [
        "kind": .string(kind.rawValue), "name": .string(name), "action": .string(action), "before": before ?? .null,
        "after": after ?? .null,
      ]
      if !secrets.isEmpty { object["secrets"] = .array(secrets.map { .string($0) }) }
      return .object(object)
    }
  }

  /// In this order, no schedule is ever without its runner.
  private(set) var changes: [Change] = []
  private(set) var warnings: [String] = []
  private let wanted: Definitions
  private let registry: RunnerRegistry
  private let grant: Grant
  private var owners: [AppliedKind: [ExactText: Definitions.Owner]] = [:]

  init(
    _ wanted: Definitions, prunes: Bool, _ registry: RunnerRegistry, records: [Record], secrets: SecretVault,
    _ grant: Grant
  )
    async throws(JSONRPCError)
  {
    (self.wanted, self.registry, self.grant) = (wanted, registry, grant)
    for kind in [AppliedKind.runner, .schedule] {
      for record in records where record.kind == kind.recordKind {
        owners[kind, default: [:]][record.name] = Definitions.Owner(record)
      }
    }
    let configured: Set<RunnerName>
    do throws(SupervisorError) { configured = try await registry.configuredRunners() } catch {
      throw JSONRPCError(error)
    }
    for runner in wanted.runners { try plan(runner, isConfigured: configured.contains(runner.name)) }
    for schedule in wanted.schedules { try await plan(schedule) }
    let added = changes.count { $0.kind == .schedule && $0.before == nil }
    guard added == 0 || registry.schedules.all.count + added <= SupervisorAPI.maximumSchedules else {
      throw .wrongState("The limit of \(SupervisorAPI.maximumSchedules) schedules would be exceeded", data: [:])
    }
    try await planLeftovers(prunes: prunes, configured: configured, secrets: secrets)
  }

  private func owner(_ kind: AppliedKind, _ name: some Name) -> Definitions.Owner? {
    owners[kind]?[ExactText(name.rawValue)]
  }

  private func present(_ name: RunnerName) -> Definitions.Runner? {
    var overrides = registry.overrides[name]
    overrides.isPaused = false
    return registry.queue(of: name).map { Definitions.Runner(name: name, queue: $0, overrides: overrides) }
  }

  private func isConfigured(_ name: ScheduleName) -> Bool {
    registry.schedules[name] != nil && registry.schedules.notes(of: name).source == .config
  }

  private mutating func add(_ step: Step, _ kind: AppliedKind, _ name: some Name, from before: JSON?, to after: JSON?)
    throws(JSONRPCError)
  {
    let former = owner(kind, name)
    if before != nil, let former, former != wanted.owner {
      throw kind.conflict(name.rawValue, "was applied under the name \"\(former)\"")
    }
    guard before != after || former == nil else { return }
    changes.append(
      Change(kind: kind, name: name.rawValue, step: step, formerOwner: former, before: before, after: after))
  }

  private mutating func plan(_ runner: Definitions.Runner, isConfigured: Bool) throws(JSONRPCError) {
    try grant.require(runner.name)
    try grant.require(runner.queue)
    let (name, present) = (runner.name.rawValue, present(runner.name))
    if isConfigured { throw AppliedKind.runner.conflict(name, "is defined in a node's configuration") }
    try add(.setRunner(runner), .runner, runner.name, from: present?.json, to: runner.json)
    if let present, present.queue != runner.queue {
      throw AppliedKind.runner.conflict(name, "has the queue \"\(present.queue)\"; remove the runner to change that")
    }
  }

  private mutating func plan(_ schedule: Schedule) async throws(JSONRPCError) {
    let (name, job, present) = (schedule.name, schedule.job, registry.schedules[schedule.name]?.schedule)
    try grant.require(job)
    if let present, !grant.allows(present.job.runner) {
      throw AppliedKind.schedule.conflict(name.rawValue, "exists for another runner")
    }
    if isConfigured(name) { throw AppliedKind.schedule.conflict(name.rawValue, "is defined in a node's configuration") }
    let defined = wanted.runners.first { $0.name == job.runner }
    guard let runner = defined ?? self.present(job.runner) else { throw .notFound("runner", job.runner.rawValue) }
    if runner.overrides.executors?.contains(job.executor) == false {
      throw AppliedKind.schedule.conflict(name.rawValue, "uses executor \"\(job.executor)\", which its runner excludes")
    }
    if let problem = await registry.problem(of: job, queue: runner.queue, overrides: runner.overrides) {
      // Another node may have other executors.
      guard registry.hasPeers else { throw AppliedKind.schedule.conflict(name.rawValue, "cannot run: \(problem)") }
      warnings.append("schedule \(name) could not run on this node: \(problem)")
    }
    if case .cron(let cron, _) = schedule.timing, let warning = cron.warning {
      warnings.append("schedule \(name): \(warning)")
    }
    try add(
      .setSchedule(schedule), .schedule, name, from: present?.definition, to: schedule.following(present).definition)
  }

  /// Deletes, or warns of, what was applied under this name and is no longer wanted.
  private mutating func planLeftovers(prunes: Bool, configured: Set<RunnerName>, secrets: SecretVault)
    async throws(JSONRPCError)
  {
    var remaining = wanted.schedules
    let names = Set(remaining.map(\.name))
    for schedule in registry.schedules.all.map(\.schedule) where !names.contains(schedule.name) {
      if owner(.schedule, schedule.name) != wanted.owner || isConfigured(schedule.name) {
        remaining.append(schedule)
      } else if prunes {
        try grant.require(schedule.job.runner)
        try add(.deleteSchedule(schedule.name), .schedule, schedule.name, from: schedule.definition, to: .none)
      } else if grant.allows(schedule.job.runner) {
        warnings.append("schedule \(schedule.name) is no longer in the file; it remains until it is pruned")
      }
    }
    let kept = configured.union(wanted.runners.map(\.name))
    for name in await registry.list where owner(.runner, name) == wanted.owner && !kept.contains(name) {
      guard prunes else {
        if grant.allows(name) {
          warnings.append("runner \(name) is no longer in the file; it remains until it is pruned")
        }
        continue
      }
      try grant.require(name)
      if let user = remaining.first(where: { $0.job.runner == name }) {
        throw AppliedKind.runner.conflict(name.rawValue, "cannot be pruned, because schedule \"\(user.name)\" uses it")
      }
      try await Self.requireIdle(name, registry)
      try add(.deleteRunner(name), .runner, name, from: present(name)?.json, to: .none)
      changes[changes.count - 1].secrets = secrets.list(of: name).map(\.secret.name)
    }
  }

  /// Throws if a runner has, or may have, unfinished jobs.
  static func requireIdle(_ name: RunnerName, _ registry: RunnerRegistry) async throws(JSONRPCError) {
    var query = JobQuery()
    (query.runner, query.limit, query.parts) = (name, 1, [])
    // This follows a job that moves on between two queries, even into a retry.
    for status in [JobStatus.created, .queued, .running, .queued] {
      query.status = status
      let page: RunnerRegistry.Page
      do throws(SupervisorError) { page = try await registry.query(query) } catch { throw JSONRPCError(error) }
      if page.jobs.isEmpty, page.unreachable.isEmpty { continue }
      let reason = page.jobs.isEmpty ? "node \(page.unreachable[0]), which is down, may have" : "it has"
      throw .wrongState(
        "The runner \"\(name)\" cannot be pruned, because \(reason) unfinished jobs",
        data: ["runner": .string(name.rawValue)])
    }
  }
}
