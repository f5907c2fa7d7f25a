import ExactText
import JSONRPC
import JobModel

/// Makes the plan that undoes a runner's changes since an entry of its history. It changes nothing itself.
struct Rollback {
  private let known: Deployment
  private let author: PlanAuthor
  private let writers: CatalogWriters
  /// `nil` if the runner has no history, and returns to its previous release.
  private let target: Int?
  private let release: Release
  /// The successful plans after the target, the newest first.
  private let undone: [DeploymentPlan]

  private var host: any CatalogHost { writers.releases.host }
  private var runner: RunnerName { known.runner }

  /// - Parameter number: `nil` for the parent of the current entry.
  init(of known: Deployment, to number: Int?, by author: PlanAuthor, _ writers: CatalogWriters) throws(JSONRPCError) {
    (self.known, self.author, self.writers) = (known, author, writers)
    let (runner, successes) = (known.runner, known.history.filter(\.isSuccess))
    func refusal(_ reason: String) -> JSONRPCError {
      .wrongState("Runner \"\(runner)\" \(reason)", data: ["runner": .string(runner.rawValue)])
    }
    guard let first = successes.first, let latest = successes.last else {
      if let number { throw refusal("has no successful deployment \(number)") }
      guard let previous = known.previous else { throw Deployment.lacksEarlierState(runner) }
      (target, release, undone) = (nil, previous, [])
      return
    }
    guard let target = number ?? latest.parent else { throw Deployment.lacksEarlierState(runner) }
    guard successes.contains(where: { $0.number == target }) || target == first.follows && first.parent != nil else {
      throw refusal("has no successful deployment \(target) in its history; `runner history \(runner)` lists them")
    }
    if target == latest.number { throw refusal("is at deployment \(target) already") }
    let directory = writers.releases.host.catalog.deployments
    var plans: [DeploymentPlan] = []
    for entry in successes.reversed() where entry.number > target {
      guard let plan = directory.plan(entry.plan), plan.part(of: runner) != nil else {
        throw refusal("has no record of what deployment \(entry.number) has changed; apply the earlier file")
      }
      plans.append(plan)
    }
    let own = successes.first { $0.number == target }.flatMap { directory.plan($0.plan)?.part(of: runner) }
    (self.target, undone) = (target, plans)
    release = own?.after ?? plans.last?.part(of: runner)?.before ?? .empty
  }

  func plan(_ terms: DeploymentPlan.Terms) async throws -> DeploymentPlan {
    if let reason = writers.releases.missingSecret(of: release, runner) { throw ReleaseWriter.refusal(runner, reason) }
    var changes: [PlannedChange] = []
    for kind in [DefinitionKind.runner, .template, .schedule] {
      changes += try await self.changes(of: kind, kind.writer(writers))
    }
    try requireIntactSchedules(after: changes)
    changes += try await serviceChanges()
    var part = DeploymentPlan.Part(
      runner: runner, number: known.nextNumber, parent: known.history.first { $0.number == target }?.parent,
      before: known.current, after: release)
    part.restores = target
    var terms = terms
    terms.commit = known.history.first { $0.number == target }
      .flatMap { host.catalog.deployments.plan($0.plan)?.terms.commit }
    var plan = DeploymentPlan(terms, .rollback, by: author, at: .now, parts: [part])
    plan.changes = changes
    return plan
  }

  /// The undone changes of each of the runner's definitions, the newest first.
  private func history(of kind: DefinitionKind) -> [(name: ExactText, changes: [PlannedChange])] {
    let own = undone.flatMap(\.changes).filter { $0.noun == kind.noun && $0.runners.contains(runner) }
    return Dictionary(grouping: own, by: \.name).sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
  }

  private func changes<Writer: DefinitionWriter>(of kind: DefinitionKind, _ writer: Writer) async throws
    -> [PlannedChange]
  {
    let all = Dictionary(await writer.stored().map { ($0.key, $0) }) { $1 }
    var changes: [PlannedChange] = []
    for (name, history) in history(of: kind) {
      guard let earliest = history.last else { continue }
      let (present, wanted): (Writer.Value?, Writer.Value?) = (all[name], try earliest.load(earliest.original))
      let stored = present.flatMap { Writer.Value(stored: $0.stored, named: name) }
      if stored?.definition == wanted?.definition || wanted == nil && present is RunnerDefinition { continue }
      guard earliest.runners.allSatisfy(author.allows) else { throw Self.beyondRights }
      changes.append(try await change(kind, writer, name, from: present, to: wanted, earliest))
    }
    return changes
  }

  private func serviceChanges() async throws -> [PlannedChange] {
    let (kind, directory) = (DefinitionKind.service, host.catalog.services)
    let histories = Dictionary(history(of: kind).map { ($0.name, $0.changes.filter { !$0.followsRunner }) }) { $1 }
    var changes: [PlannedChange] = []
    for name in Set(histories.keys).union(directory.services(of: runner).map(\.key)).sorted() {
      let (present, history) = (directory[ServiceName(trusted: name.rawValue)], histories[name] ?? [])
      var wanted = present
      for change in history { wanted = try Self.reverting(change, in: wanted) }
      // It only takes this runner's jobs, or its name has passed to another runner's service.
      guard [present, wanted].allSatisfy({ $0?.runner ?? runner == runner }) else { continue }
      if let program = wanted?.current.program {
        wanted?.current = ServiceRevision(number: 1, program: program)
        wanted?.current.program.release = release.share(of: program)
        wanted?.current.hasTrial = false
      }
      if present?.definition == wanted?.definition { continue }
      if let present, wanted?.current.program.isSame(as: present.current.program) == true {
        wanted?.current = present.current
      }
      var change = try await change(kind, writers.services, name, from: present, to: wanted, history.last)
      change.followsRunner = history.isEmpty
      changes.append(change)
    }
    return changes
  }

  /// Keeps what the change has not touched, such as a later scale.
  private static func reverting(_ change: PlannedChange, in service: Service?) throws -> Service? {
    guard var former: Service = try change.load(change.original) else { return nil }
    guard var result = service else {
      // Its logs and its site were deleted with it.
      (former.id, former.pin.formerNodes) = (.random(in: 1..<1 << 53), [])
      return former
    }
    let edit = ServiceEdit(from: try change.load(change.after), to: former)
    result.current.program = edit.program(over: result)
    edit.changeSettings(of: &result, sparesOthers: false, site: ServiceSite(serviceID: result.id))
    return result
  }

  /// Checks that the author could make a change, and that its runners still exist.
  private func change<Writer: DefinitionWriter>(
    _ kind: DefinitionKind, _ writer: Writer, _ name: ExactText, from present: Writer.Value?, to wanted: Writer.Value?,
    _ earliest: PlannedChange?
  ) async throws -> PlannedChange {
    let runners = ((present?.runners ?? []) + (wanted?.runners ?? [])).filter { !$0.rawValue.isEmpty }
    guard runners.allSatisfy(author.allows) else { throw Self.beyondRights }
    if let wanted { try writer.authorize(wanted, author) }
    if let missing = wanted?.neededRunners.first(where: { host.queue(of: $0) == nil }) {
      throw kind.conflict(name, "cannot be restored, because runner \"\(missing)\" no longer exists")
    }
    if let settings = wanted as? RunnerDefinition, let limit = await writers.runners.limit(for: author),
      try limit.limiting(settings.overrides.executors, over: host.catalog[runner].executors)
        != settings.overrides.executors
    {
      throw JSONRPCError.unauthorized("the rollback restores an executor that only an admin key can allow")
    }
    let owner = await kind.owner(of: name, writers)
    var change = PlannedChange(
      kind.noun, name, action: present == nil ? "create" : wanted == nil ? "delete" : "update", from: present,
      to: wanted, owners: (owner, present == nil ? earliest?.original.owner : owner))
    change.isPruned = wanted == nil
    change.runners = Set(change.runners + (earliest?.runners ?? [])).sorted()
    return change
  }

  private static var beyondRights: JSONRPCError {
    .unauthorized("the rollback also restores what this key may not change")
  }

  /// A schedule that no plan has made may run one of the templates.
  private func requireIntactSchedules(after changes: [PlannedChange]) throws {
    var templates: [ExactText: Template?] = [:]
    var schedules = Dictionary(writers.schedules.stored().map { ($0.key, $0) }) { $1 }
    var changed: Set<ExactText> = []
    for change in changes {
      if change.noun == DefinitionKind.template.noun { templates[change.name] = .some(try change.load(change.after)) }
      guard change.noun == DefinitionKind.schedule.noun else { continue }
      schedules[change.name] = try change.load(change.after)
      changed.insert(change.name)
    }
    for (key, schedule) in schedules.sorted(by: { $0.key < $1.key }) {
      guard let name = schedule.template?.name else { continue }
      let restored = templates[ExactText(name.rawValue)]
      guard restored != nil || changed.contains(key) else { continue }
      let template = restored ?? host.catalog.templates[name]
      try schedule.requireIntact(with: template)
      if changed.contains(key) { _ = try schedule.bound(to: template, author) }
    }
  }
}
