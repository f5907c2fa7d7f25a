import EventLoop
import Gossip
import Logging

/// Finds other sites for the jobs that one cannot start. Only its owner executes the jobs of a local runner, so there
/// the whole queue moves.
package actor HealthRouting: NodeActor, SiteDirectory {
  package nonisolated let core: NodeCore
  nonisolated let hosting: RunnerHosting
  private nonisolated let offers: WorkOffers
  private nonisolated let leases: LocalLeases
  var moving: Set<QueueName> = []
  var isSeekingRoom = false
  /// Since when this node's own store has refused work for lack of space.
  private var fullSince: ContinuousClock.Instant?

  /// Retention or the end of a job may free space, so queues do not leave immediately.
  private static let fullDiskPatience = Duration.seconds(3)

  package init(_ core: NodeCore, _ hosting: RunnerHosting, _ offers: WorkOffers, _ leases: LocalLeases) {
    self.core = core
    self.hosting = hosting
    self.offers = offers
    self.leases = leases
  }

  private nonisolated var ownHealth: NodeHealth { hosting.health.assumeIsolated { $0.own } }

  /// Runs until it is cancelled.
  package func run() async {
    let detours = local.execution.detours
    await detours.use(self)
    while !Task.isCancelled {
      let seen = detours.ownFailures.count
      await hosting.health.read()
      await detours.review()
      if core.lifecycle.unreadiness == nil, view.cluster != nil {
        await moveStrandedQueues()
        await moveCrowdedQueues()
      }
      await detours.ownFailures.wait(after: seen, atMost: .seconds(1))
    }
  }

  // MARK: Sites

  package nonisolated func isRemoved(_ node: NodeName) -> Bool {
    !view.ownership.isMember(node) || view.ownership.replaced.contains(node.member)
  }

  package nonisolated func eligibleSites(for work: WorkKind, of runner: Runner) -> Set<WorkSite> {
    var sites = Set(workers(for: work, of: runner).map(WorkSite.worker))
    guard runner.workers != .remote else { return sites }
    let hasExecutor = runner.executors.contains(work.executor)
    if hasExecutor, local.execution.slots.total > 0, fits(node, runner), fits(node, work) { sites.insert(.owner) }
    if runner.workers == .cluster {
      sites.formUnion(capablePeers(for: work, of: runner).map(WorkSite.peer))
    } else if runner.workers == .local && !hasExecutor || hasExecutor && !ownHealth.mayStart(work) {
      sites.formUnion(successors(for: work, of: runner).map(WorkSite.peer))
    }
    if !sites.isEmpty, sites.allSatisfy({ isBroken(Detours.Place(site: $0, work: work)) }) {
      sites.formUnion(returningPeers(for: work, of: runner).map(WorkSite.peer))
    }
    return sites
  }

  /// The peers that have been down for no longer than a reboot takes. Otherwise a sick node would fail the whole queue
  /// while they restart.
  private nonisolated func returningPeers(for work: WorkKind, of runner: Runner) -> [NodeName] {
    let (ownership, earliest) = (view.ownership, GossipNode.now - .seconds(TestDelays.capped(300)))
    return ownership.missing.filter {
      ownership.members[$0.member].map { $0.since > earliest } == true && fits($0, runner) && fits($0, work)
        && hasExecutor($0, for: work) != false && ownership.health(of: $0.member).mayStart(work)
    }
  }

  package nonisolated func isBroken(_ place: Detours.Place) -> Bool {
    switch place.site {
    case .owner: !ownHealth.mayStart(place.work)
    case .peer(let name): !view.ownership.health(of: name.member).mayStart(place.work)
    case .worker: false
    }
  }

  private nonisolated func workers(for work: WorkKind, of runner: Runner) -> [WorkerName] {
    guard runner.workers == .remote || runner.workers == .both else { return [] }
    let busy = runner.assumeIsolated { Set($0.running.values.compactMap { $0.lease?.lease.worker }) }
    return leases.assumeIsolated { $0.workerContacts.workers(for: work, busy: busy, at: .now) }
  }

  private nonisolated func fits(_ name: NodeName, _ runner: Runner) -> Bool {
    runner.queue.assumeIsolated { $0.demands }.values.allSatisfy { $0.isMet(by: local.labels[name]) }
  }

  private nonisolated func fits(_ name: NodeName, _ work: WorkKind) -> Bool {
    work.shape?.isMet(by: local.labels[name]) != false
  }

  /// The peers that take work, and have the labels for a queue.
  nonisolated func fittingPeers(of runner: Runner) -> [NodeName] {
    let ownership = view.ownership
    return ownership.peers.filter {
      ownership.takesRunners($0.member) && !ownership.isolated.contains($0.member)
        && ownership.health(of: $0.member).hasSlots && fits($0, runner)
    }
  }

  /// A peer that has not told a new owner its executors yet is presumed to have this one.
  private nonisolated func capablePeers(for work: WorkKind, of runner: Runner) -> [NodeName] {
    fittingPeers(of: runner).filter { fits($0, work) && hasExecutor($0, for: work) != false }
  }

  private nonisolated func hasExecutor(_ peer: NodeName, for work: WorkKind) -> Bool? {
    offers.assumeIsolated { $0.nodes[peer]?.executors(for: work.runner).contains(work.executor) }
  }

  /// The peers to which a queue may move for such a job. Each that fails too says so, which ends the search.
  private nonisolated func successors(for work: WorkKind, of runner: Runner) -> [NodeName] {
    let ownership = view.ownership
    return capablePeers(for: work, of: runner).filter { ownership.health(of: $0.member).mayStart(work) }
  }

  // MARK: Moves

  private func moveStrandedQueues() async {
    let (runners, health) = (await local.runners, ownHealth)
    for work in await local.execution.detours.ownPauses {
      guard let runner = runners[work.runner], runner.workers == .local || runner.workers == .both else { continue }
      let eligible = eligibleSites(for: work, of: runner)
      let targets = view.ownership.peers.filter { eligible.contains(.peer($0)) && hasExecutor($0, for: work) == true }
      move(runner.queue.name, toOneOf: targets)
    }
    for name in local.unpreparedRunners {
      guard let runner = runners[name], runner.workers == .local || runner.workers == .both else { continue }
      // A preparation that is merely in progress is no reason to move an idle queue.
      let tree = local.catalog.deployments.current(of: name).code?.tree ?? ""
      if local.trees.failure(of: tree) == nil, await runner.queue.waitingNeeds.isEmpty { continue }
      let prepared = await preparedPeers(of: runner, tree: tree)
      move(runner.queue.name, toOneOf: equipped(prepared, for: runner))
    }
    let mustLeave = core.lifecycle.hasHungDisk ? true : await staysFull()
    guard health.grade != .healthy else { return }
    // A full store hands over its jobs with its reserve. One that fails otherwise cannot.
    if !mustLeave, await core.store.unavailability() != nil { return }
    for runner in runners.values {
      if !mustLeave, await !isStalled(runner) { continue }
      let worst = health.grade == .failsSomeStarts ? NodeHealth.Grade.healthy : .failsSomeStarts
      let better = fittingPeers(of: runner).filter { view.ownership.health(of: $0.member).grade <= worst }
      move(runner.queue.name, toOneOf: equipped(better, for: runner))
    }
  }

  private func preparedPeers(of runner: Runner, tree: String) async -> [NodeName] {
    // A peer's health lags behind a new release, so it must confirm that it has this very tree.
    let likely = fittingPeers(of: runner).filter {
      let health = view.ownership.health(of: $0.member)
      return health.grade < .noSlots && !health.lacksCode(of: runner.name)
    }
    let confirmed = await likely.concurrentMap { [peers] peer -> NodeName? in
      try? await peers.ask(peer, within: .seconds(1), "its code") {
        try await $0.call(Calls.hasTree, tree) ? peer : nil
      }
    }
    return confirmed.compactMap(\.self)
  }

  /// An owner fails or rejects the jobs of a local runner whose executor it lacks, so those had better wait here.
  /// Peers with all of the runner's executors are preferred, because a later job may need any of them.
  nonisolated func equipped(_ peers: [NodeName], for runner: Runner) -> [NodeName] {
    guard runner.workers == .local else { return peers }
    func having(_ executors: [ExecutorName]) -> [NodeName] {
      peers.filter { peer in
        executors.allSatisfy { hasExecutor(peer, for: WorkKind(runner: runner.name, executor: $0)) == true }
      }
    }
    let complete = having(runner.executors)
    guard complete.isEmpty else { return complete }
    let waiting = runner.queue.assumeIsolated { $0.waitingNeeds }.map(\.executor)
    let needed = runner.assumeIsolated { $0.usedExecutors }.union(waiting)
    return having(runner.executors.filter { needed.contains($0) })
  }

  private func staysFull() async -> Bool {
    guard case .embedded = core.store.kind, await core.ownSpace().store.isFull else {
      fullSince = nil
      return false
    }
    let since = fullSince ?? .now
    fullSince = since
    return since.duration(to: .now) >= Self.fullDiskPatience
  }

  /// Whether jobs wait because of a shortage here, or because this node executes none.
  private func isStalled(_ runner: Runner) async -> Bool {
    guard runner.workers == .local || runner.workers == .both else { return false }
    let queue = runner.queue
    if await local.gate.reason(of: queue.name) != nil { return true }
    guard local.execution.slots.total == 0, runner.workers == .local, view.ownership.preferences[queue.name] != node
    else { return false }
    return await queue.startable(by: runner.name) > 0
  }

  private func move(_ queue: QueueName, toOneOf nodes: [NodeName]) {
    guard let target = view.ownership.place(queue, among: Set(nodes)), moving.insert(queue).inserted else { return }
    core.tasks.start { await self.move(queue, to: target) }
  }

  private func move(_ queue: QueueName, to target: NodeName) async {
    defer { moving.remove(queue) }
    core.logger.notice(
      "moving a queue whose jobs cannot start here", metadata: ["queue": "\(queue)", "node": "\(target)"])
    // The target must not send the queue back.
    await hosting.health.publish()
    do throws(SupervisorError) { try await hosting.move(queue, to: target) } catch {
      core.logger.warning(
        "cannot move a queue, trying again", metadata: ["queue": "\(queue)", "reason": "\(error)"])
      core.loop.taskFailures.noteRetry(to: "move a queue whose jobs cannot start", "\(error)")
      try? await core.loop.sleep(for: .seconds(2))
    }
  }
}
