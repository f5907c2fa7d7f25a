import ExactText
import Gossip
import JSONRPC
import JobModel

// Plans the releases of runners, and what follows from them for services.

extension ApplyPlan {
  private var host: any CatalogHost { writers.releases.host }

  /// Call it before the releases are stored, with or without a plan.
  package func requireDefaults() async throws {
    if releases.storesDefaults { try await writers.records.require(.newDefaults, of: host) }
  }

  /// Sets the releases without a plan. The runners must exist by then.
  package func makeReleases() async throws {
    try await requireDefaults()
    for runner in releases.changed.sorted() {
      try await writers.releases.set(releases.wanted[runner] ?? .empty, of: runner)
    }
  }

  /// Gives new commands the defaults. Code that is already stored keeps what it has.
  private func withDefaults(_ release: Release, over known: Deployment) async throws -> Release {
    guard var code = release.code, code.hasCommands else { return release }
    if code.rules.strict == nil, try await writers.records.mayAdopt(.newDefaults, of: host) {
      (code.rules.errexit, code.rules.grace) = (true, true)
    }
    let stored = [known.current.code, known.next?.release.code].first { $0 == code }
    return Release(code: stored ?? code, variables: release.variables)
  }

  mutating func planRelease(of value: RunnerDefinition, isNew: Bool) async throws {
    let runner = value.runner
    let known = (isNew ? nil : host.catalog.deployments[runner]) ?? Deployment(of: runner)
    try releases.add(await withDefaults(value.release, over: known), over: known)
    guard releases.changes(runner) else { return }
    try writers.releases.authorize(runner, access)
    guard let reason = writers.releases.missingSecret(of: value.release, runner) else { return }
    // Only an existing runner can have secrets.
    guard isNew else { throw ReleaseWriter.refusal(runner, reason) }
    if value.release.code == nil { warnings.append("runner \(runner) \(reason), or its jobs fail") }
  }

  func checkReleases(of runners: [RunnerDefinition], changedQueues: Set<QueueName>) throws(JSONRPCError) {
    let byQueue = Dictionary(grouping: runners, by: \.queue)
    for value in runners where changedQueues.contains(value.queue) && !value.release.isEmpty {
      let settings = host.settings(of: value.runner, queue: value.queue, overrides: value.overrides)
      if let refusal = value.releaseRefusal(settings, among: byQueue[value.queue] ?? []) {
        throw ReleaseWriter.refusal(value.runner, refusal.reason)
      }
    }
  }

  /// Returns the changes of the services that are not in the request, but whose runner gets another release.
  func followingServices() -> [Change] {
    guard releases.changesAny else { return [] }
    let noun = DefinitionKind.service.noun
    // A service that is about to be pruned may not work with the new code.
    let others = (request.definitions[noun] ?? []) + (request.leftovers == .prune ? leftovers[noun] ?? [] : [])
    let excluded = Set(others.map { $0.key })
    return host.catalog.services.all.compactMap { present in
      guard releases.changes(present.runner), !excluded.contains(present.key),
        let release = releases.wanted[present.runner],
        let changed = present.following(release, isSettled: true)
      else { return nil }
      var change = Change(
        noun: noun, value: changed, formerOwner: nil, owner: nil, before: present.definition, after: changed.definition,
        present: present, outcome: changed)
      (change.followsRunner, change.restarts) = (true, present.shouldRun && present.count > 0)
      return change
    }
  }

  func passOnReleases(_ batch: Batch) async throws {
    for (runner, changes) in Dictionary(grouping: batch.changes, by: { $0.value.runners[0] }) {
      try await writers.services.setRelease(releases.wanted[runner] ?? .empty, of: changes.map(\.name))
    }
  }
}
