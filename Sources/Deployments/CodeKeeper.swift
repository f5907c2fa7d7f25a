import Cluster
import EventLoop
import JobFiles
import Logging

/// Prepares the trees that this node needs, and deletes those that no record names and no process uses.
package actor CodeKeeper: NodeActor {
  /// A tree that this node must have.
  private struct Need {
    let code: RunnerCode
    /// The id of the running plan that needs it.
    var plan: String?
  }

  /// The tries to prepare one tree.
  private struct Build {
    var need: Need
    var task: Task<Void, Never>?
    var delay = RetryDelay(from: .seconds(TestDelays.capped(5)), upTo: .seconds(TestDelays.capped(300)))
    var dueAt = ContinuousClock.now
  }

  package nonisolated let core: NodeCore
  private var builds: [String: Build] = [:]
  private var removing: Set<String> = []
  /// When a deletion that has failed is tried again.
  private var removalDueAt: [String: ContinuousClock.Instant] = [:]
  /// The file sets that this node's own store has.
  private var copied: Set<String> = []
  private var isCopying = false
  /// The trees whose files are getting the present time.
  private var touching: Set<String> = []
  /// The plan for which each ready tree was last checked for damage.
  private var checked: [String: String] = [:]

  /// For how long a preparation waits for the store or a peer.
  private static let patience = Duration.seconds(60)

  package init(_ core: NodeCore) { self.core = core }

  private nonisolated var trees: CodeTrees { local.trees }

  /// Runs until it is cancelled. Start it once the node has the cluster's records and has resumed its processes.
  func run(waking worker: ClusterWorker) async {
    let wake: @Sendable () -> Void = { [changes = trees.changes, loop = core.loop] in
      loop.execute { changes.signal() }
    }
    local.catalog.deployments.observe(wake)
    local.catalog.services.observe { _ in wake() }
    var hasTrees = true
    while !Task.isCancelled {
      let seen = trees.changes.count
      // A service has code only through its runner, so most clusters need not look at their services.
      let isIdle =
        !hasTrees && builds.isEmpty
        && (local.catalog.deployments.all.isEmpty || local.catalog.namedCode?.isEmpty != false)
      if !isIdle { hasTrees = await reconcile(worker) }
      await trees.changes.wait(after: seen, atMost: isIdle ? nil : .seconds(2))
      // Records may change in thousands.
      try? await core.loop.sleep(for: .milliseconds(20))
    }
  }

  /// Returns whether any tree is on disk.
  private func reconcile(_ worker: ClusterWorker) async -> Bool {
    let onDisk = await trees.survey()
    guard core.lifecycle.phase == .open else { return true }
    checked = checked.filter { onDisk.contains($0.key) }
    startBuilds(needs)
    for deployment in local.catalog.deployments.all { refresh(deployment) }
    if let named = local.catalog.namedCode {
      for tree in onDisk.subtracting(keptTrees) { evict(tree) }
      copyFiles(of: named)
    }
    for name in local.catalog.deployments.all.map(\.runner) {
      if await local.runners[name]?.settings.lacksCode == !local.lacksCode(of: name) { await local.adjust(name) }
    }
    await worker.reviewOffers()
    return !onDisk.isEmpty
  }

  /// A service's `earlier` revision keeps only its files, or each service could add a tree of its own.
  private var keptTrees: [String] {
    let ofServices = local.catalog.services.all.flatMap {
      [$0.current.program.release, $0.previous?.program.release]
    }
    let kept = (local.catalog.deployments.all.flatMap(\.releasesWithTrees) + ofServices).compactMap { $0?.code?.tree }
    return kept + kept.compactMap(trees.layer(of:))
  }

  /// A previous release is only kept. A node that never had it prepares it when a rollback or a step asks for it.
  private var needs: [String: Need] {
    let (deployments, directory) = (local.catalog.deployments.all, local.catalog.services)
    var all = deployments.compactMap { deployment -> Need? in
      guard let next = deployment.next, ![.locked, .undoing, .halted].contains(next.stage) else { return nil }
      return next.release.code.map { Need(code: $0, plan: next.plan) }
    }
    var releases = deployments.map(\.current)
    releases += deployments.flatMap(\.releases).filter { $0.code.map { trees.isWanted($0.tree) } == true }
    for service in directory.all where service.shouldRun {
      let revisions = [service.current, directory.isSettled(service) ? nil : service.previous]
      releases += revisions.compactMap { $0?.program.release }
    }
    // `prepare` is a command of the restored cluster, like the jobs that a paused restore holds back.
    if !local.catalog.isHeld { all += releases.compactMap(\.code).map { Need(code: $0) } }
    let wanted = all.filter { local.preparesCode(of: $0.code.runner) }
    return Dictionary(wanted.map { ($0.code.tree, $0) }) { first, _ in first }
  }

  // MARK: Returning to a tree

  /// A tree that returns to use must look newer than the others, or caches and `collectstatic` would keep their files.
  private func isOutdated(_ tree: String, of deployment: Deployment) -> Bool {
    touching.contains(tree) || trees.isOlder(tree, thanAnyOf: deployment.releases.compactMap { $0.code?.tree })
  }

  private func refresh(_ deployment: Deployment) {
    let plan = deployment.next.flatMap { $0.stage == .undoing ? nil : $0 }
    guard plan?.stage != .halted, let tree = (plan?.release ?? deployment.current).code?.tree, trees.isReady(tree),
      !touching.contains(tree)
    else { return }
    let needsCheck = plan != nil && checked[tree] != plan?.plan
    // A step's older tree may have been prepared last.
    let needsTimes = deployment.next != nil && isOutdated(tree, of: deployment)
    guard needsCheck || needsTimes else { return }
    touching.insert(tree)
    core.tasks.start { await self.refresh(tree, checkingFor: needsCheck ? plan?.plan : nil, touches: needsTimes) }
  }

  private func refresh(_ tree: String, checkingFor plan: String?, touches: Bool) async {
    if plan != nil { _ = await damaged(among: [tree]) }
    if touches, trees.isReady(tree) { await trees.touch(tree) }
    checked[tree] = plan ?? checked[tree]
    touching.remove(tree)
    trees.changes.signal()
  }

  /// Returns the damaged trees, which are then built again.
  func damaged(among candidates: [String]) async -> [String] {
    var found: [String] = []
    for tree in candidates where await trees.discardIfDamaged(tree) {
      core.logger.warning("a runner's code cannot be read any more; preparing it again", metadata: ["tree": "\(tree)"])
      found.append(tree)
    }
    return found
  }

  // MARK: Preparing

  private func startBuilds(_ needs: [String: Need]) {
    for (tree, build) in builds where needs[tree] == nil || trees.isReady(tree) {
      build.task?.cancel()
      guard build.task == nil else { continue }
      builds[tree] = nil
      if trees.failure(of: tree) != nil { trees.setFailure(nil, of: tree) }
    }
    let limit = max(2, local.execution.slots.allocator.capacity.amounts.wholeCPUs)
    for (tree, need) in needs where !trees.isReady(tree) {
      var build = builds[tree] ?? Build(need: need)
      // A new `apply` deserves a new try, and must not be told of an old failure.
      if need.plan != nil, need.plan != build.need.plan {
        build = Build(need: need, task: build.task)
        trees.setFailure(nil, of: tree)
      }
      build.need = need
      let hasTurn = build.dueAt <= .now && builds.values.count { $0.task != nil } < limit
      if build.task == nil, hasTurn, !removing.contains(tree) {
        build.task = core.tasks.start { await self.build(need.code) }
      }
      builds[tree] = build
    }
  }

  private func build(_ code: RunnerCode) async {
    let (tree, logger) = (code.tree, core.logger)
    let metadata: Logger.Metadata = ["runner": "\(code.runner)", "tree": "\(tree)"]
    logger.info("preparing a runner's code", metadata: metadata)
    do {
      let queue = view.claim(of: code.runner)?.queueName ?? QueueName(trusted: code.runner.rawValue)
      let allowed = local.allowedExecutors(of: code.runner, queue: queue, overrides: local.catalog[code.runner])
      try await TreeBuilder(local.execution.work.execution).build(code, from: listing(of: code), allowed: allowed) {
        names in
        try await insisting { try await files.chunks(names, ofSet: code.files ?? "") }.map(\.bytes)
      }
      checked[tree] = builds[tree]?.need.plan
      logger.info("prepared a runner's code", metadata: metadata)
    } catch  where !Task.isCancelled {
      logger.warning("cannot prepare a runner's code", metadata: metadata.merging(["reason": "\(error)"]) { $1 })
      if let delay = builds[tree]?.delay.next() { builds[tree]?.dueAt = .now + delay }
      trees.setFailure("\(error)", of: tree)
    } catch {}
    builds[tree]?.task = nil
    trees.changes.signal()
  }

  private func listing(of code: RunnerCode) async throws -> FileTree {
    guard let id = code.files else { return FileTree([]) }
    guard let set = try await insisting({ try await files.gatheredSet(id, of: code.runner) }) else {
      throw FileError("no reachable node has its files; start the other nodes, or apply the file again")
    }
    return set.tree
  }

  private func insisting<Value>(_ call: () async throws -> Value) async throws -> Value {
    let deadline = ContinuousClock.now + Self.patience
    while true {
      try Task.checkCancellation()
      do { return try await call() } catch let error as SupervisorError where error.isTransient && .now < deadline {}
      try await core.loop.sleep(for: .milliseconds(500))
    }
  }

  /// With a store for each node, every node keeps the files, so that any survivor can pass them on.
  private func copyFiles(of named: [RunnerCode]) {
    copied.formIntersection(named.fileSets)
    let missing = named.filter { code in
      code.files.map { !copied.contains($0) } == true && builds[code.tree]?.task == nil
    }
    guard core.store.asEmbedded != nil, !missing.isEmpty, !exchange(&isCopying, with: true) else { return }
    core.tasks.start { await self.copy(missing) }
  }

  private func copy(_ missing: [RunnerCode]) async {
    var hasFailed = false
    for code in missing {
      guard let id = code.files, !copied.contains(id) else { continue }
      if (try? await files.gather(id, of: code.runner)) == true { copied.insert(id) } else { hasFailed = true }
    }
    if hasFailed { try? await core.loop.sleep(for: .seconds(10)) }
    isCopying = false
  }

  // MARK: Deleting

  private func evict(_ tree: String) {
    guard builds[tree] == nil, !trees.isUsed(tree), removalDueAt[tree] ?? .now <= .now, removing.insert(tree).inserted
    else { return }
    core.tasks.start { await self.remove(tree) }
  }

  private func remove(_ tree: String) async {
    removalDueAt[tree] = nil
    do throws(FileError) { try await trees.remove(tree) } catch {
      core.logger.warning("cannot delete a runner's old code", metadata: ["reason": "\(error)"])
      removalDueAt[tree] = .now + .seconds(3600)
    }
    removing.remove(tree)
    trees.changes.signal()
  }

  // MARK: Reports

  /// Reports how far this node is with a plan's tree.
  func progress(of runner: RunnerName, in plan: String) -> CodeProgress {
    guard local.preparesCode(of: runner) else { return CodeProgress(node: node, state: .ineligible) }
    let deployment = local.catalog.deployments[runner]
    if let next = deployment?.next, next.plan == nil, deployment?.history.isEmpty == true,
      local.catalog.deployments.plan(plan) == nil
    {
      // The caller has version 0.6.0.
      return CodeProgress(node: node, state: .failed, error: "code can be deployed only once all nodes are upgraded")
    }
    guard let deployment, let next = deployment.next, next.plan == plan, let tree = next.release.code?.tree
    else { return CodeProgress(node: node, state: .waiting) }
    if trees.isReady(tree) {
      return CodeProgress(
        node: node, state: checked[tree] != plan || isOutdated(tree, of: deployment) ? .preparing : .ready)
    }
    guard let build = builds[tree], build.need.plan == plan else { return CodeProgress(node: node, state: .waiting) }
    if let error = trees.failure(of: tree) { return CodeProgress(node: node, state: .failed, error: error) }
    return CodeProgress(node: node, state: build.task == nil ? .waiting : .preparing)
  }

  /// The failure of a deployment's tree is no problem: its plan reports it, and the old release keeps serving.
  var problems: [Problem] {
    builds.compactMap { tree, build in
      let runner = build.need.code.runner
      guard build.need.plan == nil || local.catalog.deployments.current(of: runner).code?.tree == tree,
        let lines = trees.failure(of: tree)?.fields(separatedBy: "\n")
      else { return nil }
      let reason = (lines.prefix(1) + lines.dropFirst().suffix(3)).joined(separator: "; ").shortened(toBytes: 600)
      return Problem(
        .codeFailing, subject: runner.rawValue, runner: runner, cause: "on \(node), \(reason)",
        remedy: "correct that cause, which the node's log shows in full; the node keeps trying")
    }
  }
}
