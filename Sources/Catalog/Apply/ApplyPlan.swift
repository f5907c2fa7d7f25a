import Cluster
import EventLoop
import ExactText
import Gossip
import JSONRPC
import JobModel

/// The changes that bring the cluster to some definitions. Planning checks all of them, and changes nothing.
package struct ApplyPlan: Sendable {
  /// Changes that are written together. Either all or none of them are about leftovers.
  package struct Batch: Sendable {
    package let kind: DefinitionKind
    package let changes: [Change]

    /// Whether it creates or changes runners, and so precedes their releases.
    package var precedesReleases: Bool {
      [DefinitionKind.runnerDefaults, .runner].contains { $0.noun == kind.noun } && changes[0].owner != nil
        && !changes[0].isPruned
    }
  }

  package private(set) var batches: [Batch] = []
  package var changes: [Change] { batches.flatMap(\.changes) }
  package internal(set) var warnings: [String] = []
  /// For each runner, a definition that remains and needs it, such as `schedule "nightly"`.
  private(set) var users: [RunnerName: String] = [:]
  package internal(set) var releases = ReleasePlan()
  let request: ApplyRequest
  let writers: CatalogWriters
  let access: any CatalogAccess
  /// By noun and name: the stored definitions, overlaid with the wanted ones.
  private var outcomes: [String: [ExactText: any Definition]] = [:]
  /// By noun: what was applied under this name and is no longer wanted.
  private(set) var leftovers: [String: [any Definition]] = [:]

  package init(_ request: ApplyRequest, _ writers: CatalogWriters, _ access: any CatalogAccess) async throws {
    (self.request, self.writers, self.access) = (request, writers, access)
    for kind in DefinitionKind.all { try await planWanted(kind, kind.writer(writers)) }
    if request.leftovers == .undecided { try requireNoUnlistedWork() }
    add(followingServices(), of: .service)
    for kind in DefinitionKind.all.reversed() {
      switch request.leftovers {
      case .prune: try await planDeletions(kind, kind.writer(writers))
      case .disown: try planDisowning(kind, kind.writer(writers))
      case .keep, .undecided:
        for value in leftovers[kind.noun] ?? [] where value.runners.allSatisfy(access.allows) {
          warnings.append("\(kind.noun) \(value.key.rawValue) is no longer in the file; it remains until it is pruned")
        }
      }
    }
    if let adopted = request.adopted, !changes.contains(where: { $0.action == "adopt" }), adopted != .application {
      warnings.append("no entry of the file was applied under the name \"\(adopted)\"")
    }
    try await checkScheduledTemplates()
    let runners = outcomes[DefinitionKind.runner.noun]?.values.compactMap { $0 as? RunnerDefinition } ?? []
    try writers.runners.requireEqualSizes(runners, in: Set(changedRunners.map(\.queue)))
    try checkReleases(of: runners, changedQueues: Set(changedRunners.map(\.queue)))
  }

  /// A schedule or service that was renamed would run under both names.
  private func requireNoUnlistedWork() throws(JSONRPCError) {
    let unlisted = [DefinitionKind.schedule, .service].map { kind in
      (kind, (leftovers[kind.noun] ?? []).filter { $0.runners.allSatisfy(access.allows) }.map { $0.key })
    }.filter { !$0.1.isEmpty }
    if unlisted.isEmpty { return }
    let names = unlisted.map { $0.naming($1) }.joined(separator: " and the ")
    throw .wrongState(
      "The \(names) would keep running, although \"\(request.owner)\" no longer lists that; set prune to true to delete "
        + "or false to keep it, or set disown",
      data: ["unlisted": JSON(strings: unlisted.flatMap { kind, names in names.map { "\(kind.noun) \($0.rawValue)" } })]
    )
  }

  private var changedRunners: [RunnerDefinition] { changes.compactMap { $0.value as? RunnerDefinition } }

  /// Checks the schedules that remain, whoever has defined them, against the templates that change.
  private func checkScheduledTemplates() async throws(JSONRPCError) {
    var pacer = Pacer(on: writers.schedules.host.loop)
    let changed = Set(changes.filter { $0.noun == DefinitionKind.template.noun && $0.before != nil }.map(\.name))
    let schedules = outcomes[DefinitionKind.schedule.noun, default: [:]].values.compactMap { $0 as? Schedule }
    for schedule in schedules.sorted(by: { $0.name < $1.name }) {
      guard let name = schedule.template.map({ ExactText($0.name.rawValue) }), changed.contains(name) else { continue }
      await pacer.pace()
      try schedule.requireIntact(with: outcome(.template, name))
    }
  }

  /// Returns a definition of an earlier kind as it will be.
  func outcome<Value: Definition>(_ kind: DefinitionKind, _ name: ExactText) -> Value? {
    outcome(of: kind, name) as? Value
  }

  func outcome(of kind: DefinitionKind, _ name: ExactText) -> (any Definition)? { outcomes[kind.noun]?[name] }

  private mutating func planWanted<Writer: DefinitionWriter>(_ kind: DefinitionKind, _ writer: Writer) async throws {
    let isRelevant = kind.isKnownToAllClients || request.defines(kind)
    let configured: Set<ExactText> = isRelevant ? Set(try await writer.configured()) : []
    let stored = await writer.stored()
    var all = Dictionary(stored.map { ($0.key, $0) }) { $1 }
    var (changes, skipped): ([Change], [ExactText]) = ([], [])
    var pacer = Pacer(on: writers.schedules.host.loop)
    var (mistakes, storedMistakes) = (JobMistakes(writers.schedules.host), JobMistakes(writers.schedules.host))
    for case (let index, let parsed as Writer.Value) in (request.definitions[kind.noun] ?? []).enumerated() {
      await pacer.pace()
      let value = writer.completed(parsed, over: all[parsed.key], in: self)
      let (name, present) = (value.key, all.updateValue(value, forKey: value.key))
      for runner in value.neededRunners { try access.require(runner) }
      try writer.authorize(value, access)
      if let present, !present.runners.allSatisfy(access.allows) {
        throw kind.conflict(name, "exists for another runner")
      }
      if configured.contains(name) { throw kind.conflict(name, "is defined in a node's configuration") }
      let former = await kind.owner(of: name, writers)
      if present != nil, let former, former != request.owner, former != request.adopted {
        throw JSONRPCError.conflict(
          "The \(kind.noun) \"\(name.rawValue)\" was applied under the name \"\(former)\"; adopt it from that name, "
            + "or rename it", data: [kind.noun: .string(name.rawValue), "owner": .string(former.rawValue)])
      }
      if former == nil, !request.owner.isOfApplication, request.adopted != .application,
        await writer.isApplications(name, present: present)
      {
        all[name] = present
        skipped.append(name)
        continue
      }
      let checked = try await writer.check(value, over: present, in: &self)
      all[name] = writer.outcome(of: value, checked: checked)
      let place = "params.\(kind.list)[\(index)]"
      try (value as? Template)?.refuseNewCodeParameters(over: present as? Template, at: place)
      for (path, job) in value.writtenJobs where JobMistakes.mayConcern(job) {
        try await mistakes.refuse(
          job, at: "\(place).\(path)", on: outcome(.runner, ExactText(job.runner.rawValue)),
          replacing: present?.payloads ?? [])
      }
      var before = present?.definition
      let after = checked.definition
      // What an export adds to a stored definition is no change.
      if let stored = before, stored != after, !value.writtenJobs.isEmpty {
        let stated = await storedMistakes.stating(stored)
        if stated != stored, stated.isSpelling(of: after) { before = after }
      }
      warnings += settingWarnings(about: all[name] ?? value, of: kind)
      var change = Change(
        noun: kind.noun, value: value, formerOwner: former, owner: request.owner, before: before, after: after,
        present: present, outcome: checked)
      if let old = present as? Service, let new = checked as? Service {
        change.restarts = old.current.id != new.current.id && old.shouldRun && min(old.count, new.count) > 0
        change.staleSecrets = writers.services.staleSecrets(of: old)
      }
      guard before != after || former != request.owner || change.restarts else { continue }
      changes.append(change)
    }
    if !skipped.isEmpty {
      warnings.append(
        "skipped the \(kind.naming(skipped)), which an application manages; remove such entries from the file, or "
          + "adopt them from the name \"\(ApplyRequest.Owner.application)\"")
    }
    guard all.count <= max(kind.limit, stored.count) else {
      throw JSONRPCError.wrongState("The limit of \(kind.limit) \(kind.list) would be exceeded", data: [:])
    }
    try await writer.checkRoom(for: changes.compactMap { $0.value as? Writer.Value })
    add(changes, of: kind)
    outcomes[kind.noun] = all
    guard let wanted = request.definitions[kind.noun] else { return }
    let kept = configured.union(wanted.map { $0.key })
    for value in stored where !kept.contains(value.key) {
      if await kind.owner(of: value.key, writers) == request.owner { leftovers[kind.noun, default: []].append(value) }
    }
  }

  private func settingWarnings(about value: any Definition, of kind: DefinitionKind) -> [String] {
    let finder = SettingWarnings(runner: { name in
      guard let runner: RunnerDefinition = value as? RunnerDefinition ?? outcome(.runner, ExactText(name)) else {
        return nil
      }
      let settings = writers.schedules.host.settings(
        of: runner.runner, queue: runner.queue, overrides: runner.overrides)
      return JSONObject(members: RunnerOverrides(settings, isPaused: false).members + runner.release.members.members)
    })
    if let template = value as? Template { return finder.about(template) }
    var entry = value.definition.objectValue ?? [:]
    entry["name"] = .string(value.key.rawValue)
    return finder.about(entry, of: kind)
  }

  private mutating func planDeletions<Writer: DefinitionWriter>(_ kind: DefinitionKind, _ writer: Writer) async throws {
    var changes: [Change] = []
    let values = (leftovers[kind.noun] ?? []).compactMap { $0 as? Writer.Value }
    // A runner's check reads the store.
    let checks = try await values.concurrentMapUntilFailure(atOnce: 100) {
      [plan = self] value -> (Writer.Value?, [String]) in
      for runner in value.runners { try plan.access.require(runner) }
      let rest = try await writer.remainder(of: value)
      let secrets = rest == nil ? try await writer.checkDeletion(of: value, in: plan) : []
      return (rest, secrets)
    }
    for (value, (rest, secrets)) in zip(values, checks) {
      if rest != nil, let runner = value as? RunnerDefinition, !runner.release.isEmpty {
        try writers.releases.authorize(runner.runner, access)
        releases.clearsRelease = true
      }
      if rest != nil {
        warnings.append("\(kind.noun) \(value.key.rawValue) remains, as the nodes' configuration defines it")
      } else if let warning = writer.warning(onDeleting: value) {
        warnings.append(warning)
      }
      changes.append(
        Change(
          noun: kind.noun, value: value, formerOwner: request.owner, owner: request.owner, before: value.definition,
          after: rest?.definition, present: value, outcome: rest,
          secrets: secrets, isPruned: true))
      outcomes[kind.noun]?[value.key] = rest
    }
    add(changes, of: kind)
    for (name, value) in outcomes[kind.noun, default: [:]].sorted(by: { $0.key > $1.key }) {
      for runner in value.neededRunners { users[runner] = "\(kind.noun) \"\(name.rawValue)\"" }
    }
  }

  private mutating func planDisowning<Writer: DefinitionWriter>(_ kind: DefinitionKind, _ writer: Writer) throws {
    var changes: [Change] = []
    for case let value as Writer.Value in leftovers[kind.noun] ?? [] {
      for runner in value.runners { try access.require(runner) }
      changes.append(
        Change(
          noun: kind.noun, value: value, formerOwner: request.owner, owner: nil, before: value.definition,
          after: value.definition, present: value, outcome: value))
    }
    add(changes, of: kind)
  }

  private mutating func add(_ changes: [Change], of kind: DefinitionKind) {
    for start in stride(from: 0, to: changes.count, by: kind.batchSize) {
      batches.append(Batch(kind: kind, changes: Array(changes[start...].prefix(kind.batchSize))))
    }
  }

  /// Makes a batch durable. The owner is recorded first, so that an interruption leaves nothing that cannot be pruned.
  package func make(_ batch: Batch) async throws {
    if batch.changes[0].followsRunner { return try await passOnReleases(batch) }
    try await batch.kind.setOwners(batch.changes.map { ($0.name, $0.formerOwner, $0.owner) }, writers)
    if batch.changes[0].owner != nil { try await write(batch.changes, batch.kind.writer(writers)) }
  }

  private func write<Writer: DefinitionWriter>(_ changes: [Change], _ writer: Writer) async throws {
    let values = changes.compactMap { $0.value as? Writer.Value }
    if changes[0].isPruned { try await writer.prune(values, access) } else { try await writer.apply(values, access) }
  }
}
