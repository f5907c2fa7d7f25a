import EventLoop
import JSONRPC
import Logging

/// Drives the plans whose first runner this node owns, and tidies up after them.
actor PlanKeeper: NodeActor {
  nonisolated let core: NodeCore
  /// The drivers that are at work, by the ids of their plans.
  private var drivers: [String: PlanDriver] = [:]
  /// Since when each plan has been in no history, or each lock has had no plan that would end it.
  private var strays: [String: ContinuousClock.Instant] = [:]
  /// Since when this node has known each of its runners to be halted.
  private var halts: [RunnerName: ContinuousClock.Instant] = [:]

  /// Records reach the nodes in any order, and a client may still ask for a withdrawn plan.
  private static let strayTime = Duration.seconds(3 * TestDelays.capped(20))

  init(_ core: NodeCore) { self.core = core }

  private var directory: DeploymentDirectory { local.catalog.deployments }

  /// Runs until it is cancelled.
  func run(in cluster: LiveCluster) async {
    let changes = ChangeSignal(on: core.loop)
    directory.observe { [loop = core.loop] in loop.execute { changes.signal() } }
    while !Task.isCancelled {
      let seen = changes.count
      let open = directory.plans.filter { PlanDriver.hasWork($0, in: cluster) }
      for plan in open where drivers[plan.id] == nil && cluster.drives(plan) {
        drivers[plan.id] = PlanDriver()
        core.tasks.start { await self.drive(plan.id, in: cluster) }
      }
      await tidy(in: cluster)
      // Owners and leases change without notice.
      await changes.wait(
        after: seen, atMost: !open.isEmpty ? .milliseconds(250) : strays.isEmpty ? nil : Self.strayTime / 6)
      try? await core.loop.sleep(for: .milliseconds(10))
    }
  }

  private func drive(_ id: String, in cluster: LiveCluster) async {
    defer { drivers[id] = nil }
    while var driver = drivers[id], let plan = directory.plan(id), PlanDriver.hasWork(plan, in: cluster),
      cluster.drives(plan), !Task.isCancelled
    {
      let next = await driver.advance(plan, in: cluster)
      if let reason = driver.obstacle?.reason, drivers[id]?.obstacle == nil {
        core.logger.warning("a deployment cannot continue", metadata: ["deployment": "\(id)", "reason": "\(reason)"])
      }
      drivers[id] = driver
      if next != plan, cluster.drives(plan), !Task.isCancelled, await store(next, after: plan, in: cluster) { continue }
      let isWatching = ![.preparing, .migrating].contains(plan.progress.step) || driver.obstacle != nil
      try? await core.loop.sleep(
        for: .milliseconds(isWatching ? 150 : 50) + .milliseconds(10) * view.ownership.peers.count)
    }
  }

  private func store(_ plan: DeploymentPlan, after former: DeploymentPlan, in cluster: LiveCluster) async -> Bool {
    var metadata: Logger.Metadata = ["deployment": "\(plan.id)", "runner": "\(plan.parts[0].runner)"]
    do throws(JSONRPCError) { try await cluster.writers.plans.replace(former, with: plan) } catch {
      metadata["reason"] = "\(CatalogWriters.reason(for: error))"
      core.logger.warning("cannot save the progress of a deployment", metadata: metadata)
      try? await core.loop.sleep(for: .seconds(1))
      return false
    }
    guard let outcome = plan.progress.finalOutcome else { return true }
    metadata["outcome"] = "\(outcome.rawValue)"
    core.logger.log(level: outcome == .succeeded ? .info : .warning, "a deployment has ended", metadata: metadata)
    return true
  }

  // MARK: Tidying up

  private func tidy(in cluster: LiveCluster) async {
    let deployments = directory.all
    let named = Set(deployments.flatMap { $0.history.map(\.plan) + [$0.next?.plan].compactMap(\.self) })
    let unnamed = directory.plans.filter { $0.progress.step == .ended && !named.contains($0.id) }
    // A former driver may have taken a lock after its plan had withdrawn.
    let locks = deployments.compactMap { known -> (runner: RunnerName, id: String, isWithdrawn: Bool)? in
      guard let id = known.next?.plan else { return nil }
      let plan = directory.plan(id)
      return plan == nil || plan?.progress.finalOutcome == .withdrawn ? (known.runner, id, plan != nil) : nil
    }
    strays = Dictionary((unnamed.map(\.id) + locks.map(\.id)).map { ($0, strays[$0] ?? .now) }) { $1 }
    let due = Set(strays.filter { $0.value + Self.strayTime < .now }.keys)
    for (runner, id, isWithdrawn) in locks where cluster.owner(of: runner) == node && (isWithdrawn || due.contains(id))
    {
      _ = try? await cluster.change(runner) { isWithdrawn ? $0.unlock(id, as: .withdrawn) : $0.orphan(id) }
    }
    guard directory.unreadable.isEmpty else { return }
    // The next round tries again.
    try? await cluster.writers.plans.remove(unnamed.filter { due.contains($0.id) && cluster.drives($0) }.map(\.id))
  }

  // MARK: Problems

  /// - Parameter known: the runners for which this problem is open, perhaps from a former owner.
  func problems(known: Set<String>) -> [Problem] {
    let halted = directory.all.filter { $0.next?.stage == .halted && view.claim(of: $0.runner)?.ownerName == node }
    halts = Dictionary(halted.map { ($0.runner, halts[$0.runner] ?? .now) }) { $1 }
    var problems = halted.compactMap { deployment -> Problem? in
      let (runner, lock) = (deployment.runner, deployment.next)
      let undoError = lock?.plan.flatMap(directory.plan)?.progress.undoError
      // Whoever has kept a failure is probably looking at it.
      let patience = Duration.seconds(lock?.release.code?.timeoutSeconds ?? RunnerCode.defaultTimeoutSeconds)
      guard undoError != nil || known.contains(runner.rawValue) || halts[runner, default: .now] + patience <= .now
      else { return nil }
      return Problem(
        .deploymentUnfinished, subject: runner.rawValue, runner: runner,
        cause:
          "its deployment \(undoError == nil ? "is halted" : "could not be undone"); `runner history \(runner)` says why",
        remedy: "apply the file again, or undo the deployment with `runner rollback \(runner)`")
    }
    for (id, driver) in drivers {
      guard let (reason, since) = driver.obstacle, since + .seconds(60) < .now,
        let runner = directory.plan(id)?.parts[0].runner
      else { continue }
      problems.append(
        Problem(
          .deploymentUnfinished, subject: runner.rawValue, runner: runner,
          cause: "its deployment cannot continue: \(reason)",
          remedy: "correct that cause; the deployment then continues by itself"))
    }
    return problems
  }
}
