import ExactText
import Gossip
import JSONRPC
import JobModel

/// Writes the definitions of a stored plan, and writes the former ones back. Each call can be repeated.
package struct PlanWriter: Sendable {
  private let plan: DeploymentPlan
  private let writers: CatalogWriters
  private var access: PlanAuthor { plan.author }
  private var host: any CatalogHost { writers.releases.host }

  /// What an undo does to a definition.
  private enum Fate: String, CaseIterable {
    case restored
    case deleted = "deleted again"
    case unwritten = "not applied"
    case spared = "changed by someone else since"
    case inUse = "new, and may be in use"
  }

  /// - Parameter isInCharge: whether this node still drives the plan. Nothing is written otherwise, or once another
  ///   node has moved the plan on.
  package init(_ plan: DeploymentPlan, _ writers: CatalogWriters, isInCharge: @escaping @Sendable () -> Bool) {
    let (subject, body) = (PlanRecords.subject(plan.id), plan.body)
    self.plan = plan
    self.writers = writers.fenced(by: subject) { isInCharge() && $0?.isRemoved == false && $0?.body == body }
  }

  package func write(_ step: PlanProgress.Step) async throws {
    let changes = plan.changes(of: step)
    if step == .pruning { try await passOnReleases(except: Set(changes.filter(\.isPruned).map(\.title))) }
    for kind in step == .pruning ? DefinitionKind.all.reversed() : DefinitionKind.all {
      let own = changes.filter { $0.noun == kind.noun }
      for start in stride(from: 0, to: own.count, by: kind.batchSize) {
        try await write(Array(own[start...].prefix(kind.batchSize)), kind, kind.writer(writers))
      }
    }
  }

  /// A service that was created during the plan still has the former release.
  private func passOnReleases(except pruned: Set<String>) async throws {
    for part in plan.parts where part.before.id != part.after.id || plan.inherited != nil {
      let others = host.catalog.services.services(of: part.runner).map(\.key)
        .filter { !pruned.contains("\(DefinitionKind.service.noun) \($0.rawValue)") }
      try await writers.services.setRelease(part.after, of: others)
    }
  }

  private func write<Writer: DefinitionWriter>(_ changes: [PlannedChange], _ kind: DefinitionKind, _ writer: Writer)
    async throws
  {
    let present = try await present(changes, kind, writer)
    let (deleted, set) = (changes.filter(\.isPruned), changes.filter { !$0.isPruned && !$0.followsRunner })
    try await kind.setOwners(set.map { ($0.name, $0.before.owner, $0.after.owner) }, writers)
    let written = changes.filter { !$0.isPruned && $0.action != "disown" }
    if kind.noun == DefinitionKind.service.noun {
      try await writers.services.edit(written.map { (try $0.serviceEdit(), !$0.followsRunner) }, access)
    } else if !written.isEmpty {
      try await writer.apply(written.compactMap { try $0.load($0.after, as: Writer.Value.self) }, access)
    }
    var gone: [Writer.Value] = []
    for change in deleted where await kind.owner(of: change.name, writers) == change.before.owner {
      if let value = present[change.name] { gone.append(value) }
    }
    if !gone.isEmpty { try await writer.prune(gone, access) }
  }

  /// Throws if one of the names has passed to a runner that the author may not access.
  private func present<Writer: DefinitionWriter>(_ changes: [PlannedChange], _ kind: DefinitionKind, _ writer: Writer)
    async throws -> [ExactText: Writer.Value]
  {
    let all = Dictionary(await writer.stored().map { ($0.key, $0) }) { $1 }
    for change in changes where all[change.name]?.runners.allSatisfy(access.allows) == false {
      throw kind.conflict(change.name, "exists for another runner")
    }
    return all
  }

  /// Those of these services that someone has deleted, or has given another program.
  package static func replaced(among changes: [PlannedChange], in directory: ServiceDirectory) -> [PlannedChange] {
    changes.filter { change in
      guard let edit = try? change.serviceEdit() else { return false }
      return directory[edit.to.name].map { !edit.isInForce(in: $0) } ?? !change.followsRunner
    }
  }

  // MARK: Undoing

  /// Returns the lines that report it.
  package func undo() async throws -> [String] {
    let begun = plan.begun
    var fates: [String: Fate] = [:]
    // What is restored may need an earlier kind, and what is deleted may be needed by a later one.
    for (kinds, deletes) in [(DefinitionKind.all, false), (DefinitionKind.all.reversed(), true)] {
      for kind in kinds {
        let own = begun.filter { $0.noun == kind.noun && ($0.original.definition == nil) == deletes }
        if !own.isEmpty { fates.merge(try await undo(own, kind, kind.writer(writers))) { $1 } }
      }
    }
    return Fate.allCases.compactMap { fate in
      let titles = plan.changes.map(\.title).filter { fates[$0] ?? .unwritten == fate }
      if titles.isEmpty { return nil }
      let names =
        titles.prefix(100).joined(separator: ", ") + (titles.count > 100 ? " and \(titles.count - 100) more" : "")
      return fate == .spared || fate == .inUse
        ? "not restored: \(names) (\(fate.rawValue))" : "\(fate.rawValue): \(names)"
    }
  }

  private func undo<Writer: DefinitionWriter>(_ changes: [PlannedChange], _ kind: DefinitionKind, _ writer: Writer)
    async throws -> [String: Fate]
  {
    let all = Dictionary(await writer.stored().map { ($0.key, $0) }) { $1 }
    var fates: [String: Fate] = [:]
    var (restored, deleted): ([Writer.Value], [Writer.Value]) = ([], [])
    var services: [ServiceEdit] = []
    var owners: [DefinitionKind.OwnerChange] = []
    for change in changes {
      let present = all[change.name]
      let (original, after): (Writer.Value?, Writer.Value?) = (
        try change.load(change.original), try change.load(change.after)
      )
      let before: Writer.Value? = try change.load(change.before)
      let isPermitted = present?.runners.allSatisfy(access.allows) != false
      let isOwn =
        isPermitted
        && [after, before, original].contains { Self.isInForce($0, as: present, beside: original ?? after) }
      if original == nil, present is RunnerDefinition {
        fates[change.title] = .inUse
        continue
      }
      fates[change.title] = !isOwn ? .spared : original == nil ? .deleted : .restored
      if let original = original as? Service, let after = after as? Service, isPermitted {
        // The program of a halted plan is in force if this one has failed before its own.
        let isHalted = Self.isInForce(before, as: present, beside: original as? Writer.Value)
        services.append(ServiceEdit(from: change.isInherited && isHalted ? before as? Service : after, to: original))
      } else if isOwn, let present {
        if let original { restored.append(original) } else { deleted.append(present) }
      }
      let owner = await kind.owner(of: change.name, writers)
      if isOwn, !change.followsRunner, owner == change.after.owner || owner == change.before.owner {
        owners.append((change.name, owner, change.original.owner))
      }
    }
    if !services.isEmpty { try await writers.services.restore(services, access) }
    if !restored.isEmpty { try await writer.apply(restored, access) }
    if !deleted.isEmpty { try await writer.prune(deleted, access) }
    try await kind.setOwners(owners, writers)
    return fates
  }

  /// Whether the present definition is this one, as far as a plan is concerned with it.
  /// - Parameter other: for a service, the state from which this one differs.
  private static func isInForce<Value: Definition>(_ value: Value?, as present: Value?, beside other: Value?) -> Bool {
    guard let value, let present else { return value == nil && present == nil }
    guard let wanted = value as? Service, let found = present as? Service else {
      return Value(stored: present.stored, named: present.key)?.definition == value.definition
    }
    let former = (other as? Service).flatMap { $0 == wanted ? nil : $0 }
    return ServiceEdit(from: former, to: wanted).isInForce(in: found)
  }
}
