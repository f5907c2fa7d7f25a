import ExactText
import JSONRPC
import JobModel

// Turns the changes of `apply` into a stored plan.

extension ApplyPlan {
  private var host: any CatalogHost { writers.releases.host }

  private var removedRunners: [RunnerName] {
    changes.filter { $0.value is RunnerDefinition && $0.after == nil }.flatMap { $0.value.runners }
  }

  private func record(of runner: RunnerName) -> Deployment {
    releases.known[runner] ?? host.catalog.deployments[runner] ?? Deployment(of: runner)
  }

  /// The batches that no plan holds or waits for: webhooks, and new runners with the defaults that they get.
  package var immediateBatches: [Batch] {
    let hasNewRunner = changes.contains { $0.value is RunnerDefinition && $0.before == nil }
    return batches.compactMap { batch in
      let own = batch.changes.filter { change in
        switch change.value {
        case is StoredWebhook: true
        case is RunnerDefaults: hasNewRunner && !change.isPruned
        default: change.value is RunnerDefinition && change.before == nil
        }
      }
      return own.isEmpty ? nil : Batch(kind: batch.kind, changes: own)
    }
  }

  /// The code whose files the cluster must have.
  package var newCode: [RunnerCode] {
    releases.changed.sorted().compactMap { releases.wanted[$0]?.code }.filter { $0.files != nil }
  }

  /// Throws unless the secrets of the new releases exist. Call it once the runners do.
  package func requireSecrets() throws(JSONRPCError) {
    for runner in releases.changed.sorted() {
      guard let release = releases.wanted[runner], release.code != nil,
        let reason = writers.releases.missingSecret(of: release, runner)
      else { continue }
      throw ReleaseWriter.refusal(runner, "\(reason), and apply again")
    }
  }

  /// Returns `nil` if the changes concern no runner that remains. It changes nothing.
  /// - Throws: if another plan holds one of the runners.
  package func deployment(_ terms: DeploymentPlan.Terms, by author: PlanAuthor) async throws -> DeploymentPlan? {
    var planned = storableChanges
    var runners = concernedRunners(of: planned)
    let halted = try haltedPlan(among: runners)
    if let halted {
      try writers.plans.authorize(halted, author)
      runners.formUnion(halted.parts.map(\.runner).filter { host.queue(of: $0) != nil })
      planned = try await inheriting(planned, from: halted)
    }
    if runners.isEmpty { return nil }
    let parts = runners.sorted().map { part(of: $0, planned, after: halted) }
    var plan = DeploymentPlan(terms, .apply, by: author, at: .now, parts: parts)
    (plan.name, plan.changes, plan.inherited) = (request.owner.rawValue, planned, halted?.id)
    plan.progress.broken = halted?.progress.broken ?? []
    return plan
  }

  private var storableChanges: [PlannedChange] {
    changes.filter { !($0.value is StoredWebhook) }.map { change in
      var after = change.outcome
      if let schedule = after as? Schedule, let name = schedule.template?.name {
        let template: Template? = outcome(.template, ExactText(name.rawValue))
        after = schedule.bound(to: template.map(ScheduledTemplate.Binding.init))
      }
      var planned = PlannedChange(
        change.noun, change.name, action: change.action, from: change.present, to: after,
        owners: (change.formerOwner, change.owner))
      (planned.isPruned, planned.followsRunner) = (change.isPruned, change.followsRunner)
      return planned
    }
  }

  /// A service's further runners only lend it their jobs.
  private func concernedRunners(of planned: [PlannedChange]) -> Set<RunnerName> {
    let others = planned.filter { $0.noun != DefinitionKind.service.noun }.flatMap(\.runners)
    let known = Set(changes.compactMap { ($0.value as? RunnerDefinition)?.runner })
    return runnersWithHistory.union(others).subtracting(removedRunners)
      .filter { known.contains($0) || host.queue(of: $0) != nil }
  }

  private func haltedPlan(among runners: Set<RunnerName>) throws(JSONRPCError) -> DeploymentPlan? {
    var found: DeploymentPlan?
    for runner in runners.sorted() {
      let known = record(of: runner)
      // It can take over only one.
      let name = found == nil || known.next?.plan == found?.id ? request.owner.rawValue : nil
      found = try writers.plans.requireFree(known, inheritingFrom: name) ?? found
    }
    return found
  }

  /// Gives the changes the former definitions of a halted plan, so that a failure returns to what last worked.
  private func inheriting(_ own: [PlannedChange], from halted: DeploymentPlan) async throws -> [PlannedChange] {
    var all = own
    for change in halted.begun {
      if let index = all.firstIndex(where: { $0.title == change.title }) {
        all[index].inherited = change.original
        all[index].followsRunner = all[index].followsRunner && change.followsRunner
      } else if let kind = change.kind, let present = outcome(of: kind, change.name) {
        let owner = await kind.owner(of: change.name, writers)
        var kept = PlannedChange(
          change.noun, change.name, action: "update", from: present, to: present, owners: (owner, owner))
        (kept.inherited, kept.followsRunner) = (change.original, change.followsRunner)
        all.append(kept)
      }
    }
    return all
  }

  private func part(of runner: RunnerName, _ planned: [PlannedChange], after halted: DeploymentPlan?)
    -> DeploymentPlan.Part
  {
    let known = record(of: runner)
    let release = releases.wanted[runner] ?? known.current
    var part = DeploymentPlan.Part(
      runner: runner, number: known.nextNumber,
      parent: known.parent(hasPast: !known.current.isEmpty || planned.hasPast(of: runner)), before: known.current,
      after: release)
    let earlier = halted?.part(of: runner)
    part.migrates =
      known.needsMigration(to: release) && !(earlier?.after == release && earlier?.migration?.state == .succeeded)
    return part
  }

  // MARK: Without a plan

  /// The runners whose histories get an entry if the changes are written immediately.
  private var runnersWithHistory: Set<RunnerName> {
    releases.changed.union(changes.compactMap { ($0.value as? Service)?.runner }).subtracting(removedRunners)
  }

  /// Throws unless the changes can be written immediately.
  /// - Parameter wantsPlan: whether the caller has asked for a plan, which the cluster cannot carry out at present.
  package func requireImmediate(wantsPlan: Bool) async throws {
    for runner in runnersWithHistory.sorted() {
      let known = record(of: runner)
      try writers.plans.requireFree(known)
      guard releases.changes(runner), known.needsPlan(for: releases.wanted[runner] ?? .empty) else { continue }
      if wantsPlan { try await writers.plans.requireAvailable() }
      throw JSONRPCError.wrongState(
        "Runner \"\(runner)\" gets new code or needs a migration, which takes the parameter deploy",
        data: ["runner": .string(runner.rawValue)])
    }
  }

  /// Call it once the changes are written.
  package func addToHistories(by author: PlanAuthor) async throws {
    let pairs = runnersWithHistory.map { runner -> (RunnerName, (before: Release, after: Release)) in
      let before = record(of: runner).current
      return (runner, (before, releases.wanted[runner] ?? before))
    }
    if pairs.isEmpty { return }
    try await writers.plans.addFinished(
      storableChanges, of: Dictionary(pairs) { $1 }, name: request.owner.rawValue, by: author)
  }
}

extension PlanRecords {
  /// Throws unless a key could write all of a plan. The caller checks the scopes, which are `register` and `user`.
  func authorize(_ plan: DeploymentPlan, _ access: PlanAuthor) throws(JSONRPCError) {
    // The error must not name the runners that the key may not read.
    guard plan.runners.allSatisfy(access.allows),
      access.isAdmin || !plan.changes.contains(where: { $0.kind?.scopes.contains("admin") == true })
    else { throw .unauthorized("the deployment also changes what this key may not change") }
    if access != plan.author { try access.requireAllCallers() }
  }
}
