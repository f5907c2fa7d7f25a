import Cluster
import EventLoop
import Gossip
import Logging

/// Changes which runners this node owns, and announces each change to the cluster as a claim. Operators and the
/// `PlacementLoop` decide on the changes.
package actor RunnerHosting: NodeActor {
  package nonisolated let core: NodeCore
  private let ownership: any RunnerOwnership
  package nonisolated let health: HealthGossip
  /// Runners that are being registered, started, stopped or moved, and the calls that wait for their turn.
  private var changing: Set<RunnerName> = []
  private let changeEnds: Waiters
  private var unsavedStops: Set<RunnerName> = []
  /// Configured queues that an operator has moved here. This node does not pass them on to members that join.
  private(set) var pinned: Set<QueueName> = []

  package init(_ core: NodeCore, _ ownership: any RunnerOwnership) {
    self.core = core
    self.ownership = ownership
    health = HealthGossip(core)
    changeEnds = Waiters(on: core.loop)
  }

  // MARK: Claims

  /// Returns the claims for the runners that this node hosts.
  package func claims() async -> [RunnerClaim] {
    var claims: [RunnerClaim] = []
    for runner in await local.runners.values { claims.append(RunnerClaim(await runner.registration, owner: node)) }
    return claims
  }

  /// Reclaims the runners that this node owned before its restart, and releases those that peers have taken since.
  func reclaim() async {
    var claims: [RunnerClaim] = []
    for mine in await self.claims() {
      if let theirs = await view.cluster?.claim(of: mine.runner), theirs.overrides(mine) {
        view.learn(theirs)
        await yield(theirs)
      } else if let tombstone = await missedRemoval(of: mine) {
        core.logger.warning("a runner was removed while this node was away", metadata: ["runner": "\(mine.runner)"])
        view.learn(tombstone)
        await yield(tombstone)
        claims.append(tombstone)
      } else {
        claims.append(mine)
      }
    }
    await publish(claims)
  }

  /// Returns the claim that removes a runner whose removal is so old that the peers have dropped theirs.
  private func missedRemoval(of claim: RunnerClaim) async -> RunnerClaim? {
    guard case .embedded = core.store.kind, let name = claim.runnerName, local.configured[name] == nil,
      local.catalog.missedRemoval(of: name), await view.cluster?.claim(of: claim.runner) == nil
    else { return nil }
    var tombstone = claim
    tombstone.epoch += 1
    tombstone.state = .removed
    return tombstone
  }

  /// Announces claims, and returns once the linked peers have acknowledged them, or after a second at most.
  private func publish(_ claims: [RunnerClaim]) async {
    guard !claims.isEmpty else { return }
    let claims = claims.map { claim in
      var claim = claim
      // Revisions are wall-clock times. An owner's later claim must win even if the clock was set back.
      if let known = claim.runnerName.flatMap({ view.claim(of: $0) }), known.owner == claim.owner {
        claim.revision = max(claim.revision, known.revision + 1)
      }
      return claim
    }
    if let cluster = view.cluster { return await cluster.announce(claims) }
    for claim in claims { view.learn(claim) }
    view.changed()
  }

  /// Takes ownership of runners and announces the claims.
  /// - Parameter former: the current owner, if it is releasing the runners to this node; otherwise `nil`.
  func host(_ entries: [RegisteredRunner], from former: NodeName? = nil) async throws(SupervisorError) {
    try core.lifecycle.requireOpen()
    guard !entries.isEmpty else { return }
    let owned = try await acquire(entries, from: former)
    await publish(owned.map { RunnerClaim($0, owner: node) })
    // Another node's claim that came in the meantime may have won.
    for entry in owned {
      if let claim = view.claim(of: entry.name), claim.owner != node.member { await yield(claim) }
    }
  }

  /// Records this node as the owner of runners, and returns those that it now owns.
  ///
  /// `moveAll` waits for acquisitions to end and then reads the claims to find the runners that it must move. Although
  /// the acquisition ends here, before `host` announces the new claims, `moveAll` does not miss them: both run on one
  /// event loop, so it cannot resume until `host` suspends.
  private func acquire(
    _ entries: [RegisteredRunner], from former: NodeName?
  ) async throws(SupervisorError) -> [RegisteredRunner] {
    let names = entries.map(\.name)
    await local.beginAcquisition(names)
    defer { local.endAcquisition(names) }
    return try await ownership.acquire(entries, from: former)
  }

  /// Releases or ends a local runner that another node now owns or has removed.
  func yield(_ claim: RunnerClaim) async {
    guard let name = claim.runnerName else { return }
    if claim.state == .removed { await end(name) } else { await release(name, to: claim.ownerName, epoch: claim.epoch) }
  }

  /// Releases a runner, unless it has returned to this node meanwhile.
  func release(_ name: RunnerName, to owner: NodeName, epoch: UInt64) async {
    if view.claim(of: name)?.owner != node.member { await ownership.release(name, to: owner, epoch: epoch) }
  }

  /// Cleans up after a removed runner, unless it was registered here again meanwhile.
  func end(_ name: RunnerName) async {
    guard view.claim(of: name)?.owner != node.member, await !local.removing.contains(name) else { return }
    try? await local.forget(name)
    // Withdraw before listing the running jobs, or one that another runner starts in between would not be stopped.
    await ownership.withdrawJobs(of: name)
    // Jobs that were running when the runner moved away are still here, some on other runners of the queue.
    let running = await local.held.jobs(of: name).union(local.held.jobs(lentBy: name))
    var ending: [(id: JobID, holder: Runner)] = []
    // The claim is checked again because the name may have been registered here meanwhile.
    for id in running where view.claim(of: name)?.owner != node.member {
      guard let holder = await local.held.holder(of: id) else { continue }
      if await !holder.end(id, reason: "its runner \(name) was removed") { ending.append((id, holder)) }
    }
    // An attempt that was too far on to be stopped may queue its job again. `abandon` sees that only once it is stored.
    for (id, holder) in ending { _ = try? await holder.attemptEndsJob(id) }
    do { try await ownership.abandon(name) } catch {
      core.logger.warning(
        "cannot fail the waiting jobs of a removed runner", metadata: ["runner": "\(name)", "reason": "\(error)"])
    }
  }

  // MARK: Calls of operators

  /// Returns whether a runner is registered on any node.
  /// - Throws: `queueConflict` if it is registered with another queue.
  package nonisolated func isRegistered(_ name: RunnerName, _ queue: QueueName) throws(SupervisorError) -> Bool {
    guard let claim = view.claim(of: name) else { return false }
    guard claim.queueName == queue else { throw .queueConflict(name, claim.queueName) }
    return true
  }

  /// Changes of one runner take turns until `endChange`. A move would otherwise carry the state from before a stop.
  private func beginChange(of names: [RunnerName]) async {
    await changeEnds.wait(while: { names.contains(where: changing.contains) })
    changing.formUnion(names)
  }

  private func endChange(of names: [RunnerName]) {
    changing.subtract(names)
    changeEnds.resumeAll()
  }

  package func register(_ name: RunnerName, queue: QueueName) async throws(SupervisorError) {
    try core.lifecycle.requireOpen()
    await beginChange(of: [name])
    defer { endChange(of: [name]) }
    if try isRegistered(name, queue) { return }
    guard await !local.removing.contains(name) else {
      throw .store(
        .unavailable("the jobs of the removed runner \(name) are still ending", retryAfterMilliseconds: 1000))
    }
    try await host([RegisteredRunner(name: name, queue: queue, epoch: view.ownership.nextEpoch(name))])
    // Another node may have registered it first, with another queue.
    _ = try isRegistered(name, queue)
    // The registration has failed if the claim was rejected, or lost to the claim of an absent node.
    guard let owner = view.claim(of: name)?.owner, view.isPresent(owner) else {
      throw .store(.unavailable("another claim on runner \(name) has won, try again", retryAfterMilliseconds: 1000))
    }
    core.logger.info("runner registered", metadata: ["runner": "\(name)", "queue": "\(queue)"])
  }

  func remove(_ name: RunnerName) async throws(SupervisorError) {
    guard let claim = view.claim(of: name), await local.beginRemoval(name) else { throw .runnerNotFound(name) }
    defer { local.endRemoval(name) }
    try await local.forget(name) { await self.publishRemoval(of: name, after: claim) }
  }

  private func publishRemoval(of name: RunnerName, after claim: RunnerClaim) async {
    var tombstone = claim
    tombstone.owner = node.member
    // Ending the waiting jobs takes time, in which the runner may have got another owner.
    tombstone.epoch = max(tombstone.epoch + 1, view.ownership.nextEpoch(name))
    tombstone.revision = RunnerClaim.newRevision
    tombstone.state = .removed
    await publish([tombstone])
  }

  func start(_ name: RunnerName) async throws(SupervisorError) {
    await beginChange(of: [name])
    defer { endChange(of: [name]) }
    await publish([RunnerClaim(try await local.startRunner(name), owner: node)])
  }

  /// Saves and announces the stop, and then waits for the runner's jobs.
  func stop(_ name: RunnerName, force: Bool) async throws(SupervisorError) {
    let runner = try await beginStop(of: name, force: force)
    let stopped = force ? await runner.runningRecords.map(\.job) : []
    try await notingSlowStop(of: stopped) { () async throws(SupervisorError) in try await runner.waitUntilStopped() }
    // The caller repeats the stop at the next owner, which may have been started or have jobs of its own.
    guard await local.runners[name] === runner else { throw .runnerNotFound(name) }
  }

  private func beginStop(of name: RunnerName, force: Bool) async throws(SupervisorError) -> Runner {
    await beginChange(of: [name])
    defer { endChange(of: [name]) }
    let runner = try await local.runner(name)
    do throws(SupervisorError) {
      await publish([RunnerClaim(try await local.beginStop(of: runner, force: force), owner: node)])
    } catch {
      if unsavedStops.insert(name).inserted { core.tasks.start { await self.saveStopLater(of: name) } }
      throw error
    }
    return runner
  }

  /// Saves a stop that the store has refused. The runner shows as stopped, and the next restart must not undo that.
  private func saveStopLater(of name: RunnerName) async {
    defer { unsavedStops.remove(name) }
    while (try? await core.loop.sleep(for: .seconds(1))) != nil {
      await beginChange(of: [name])
      defer { endChange(of: [name]) }
      guard let runner = await local.runners[name], await runner.state != .running else { return }
      if let entry = try? await local.beginStop(of: runner, force: false) {
        return await publish([RunnerClaim(entry, owner: node)])
      }
    }
  }

  // MARK: Moving

  /// Accepts runners that another node transfers, unless this node is drained.
  func takeOver(_ entries: [RegisteredRunner], from giver: NodeName) async throws(SupervisorError) {
    if view.ownership.isDrained { throw .nodeUnavailable(node, "it is drained and takes no runners") }
    try await host(entries, from: giver)
  }

  /// Notes that an operator wants a queue on this node, so that it stays here when members join (`pinned`).
  /// A move that has begun ends first, so that the operator's move then goes to the new owner.
  func pin(_ queue: QueueName) async {
    let runners = local.configured.values.filter { $0.queue == queue }.map(\.name)
    guard !runners.isEmpty else { return }
    pinned.insert(queue)
    await beginChange(of: runners)
    endChange(of: runners)
  }

  /// Transfers the local runners of a queue to another node. Returns once the backlog has arrived there too.
  package func move(_ queue: QueueName, to target: NodeName) async throws(SupervisorError) {
    let mine = view.ownership.claims.filter { $0.value.queue == queue.rawValue && $0.value.owner == node.member }
    try await move(Array(mine.keys), of: queue, to: target)
  }

  /// Transfers those of a queue's runners that this node still owns.
  private func move(_ runners: [RunnerName], of queue: QueueName, to target: NodeName) async throws(SupervisorError) {
    await ownership.waitForTransfers(of: try await handOver(runners, of: queue, to: target))
  }

  /// - Returns: the runners that the target has taken.
  private func handOver(_ runners: [RunnerName], of queue: QueueName, to target: NodeName)
    async throws(SupervisorError) -> [RunnerName]
  {
    await beginChange(of: runners)
    defer { endChange(of: runners) }
    let entries = runners.compactMap { name in
      view.claim(of: name).flatMap { $0.owner == node.member ? RegisteredRunner(next: $0, name) : nil }
    }
    guard target != node, !entries.isEmpty else { return [] }
    let names = entries.map(\.name)
    // Stop starting jobs here before the target can start them.
    await local.setOpen(names, false)
    await flushRates()
    do throws(SupervisorError) {
      try await peers.ask(target, "moving queue \(queue)") { try await $0.call(Calls.takeOver, (entries, from: node)) }
    } catch {
      // The target may have taken over despite the error. Its claim will then arrive and close the runners again.
      await local.setOpen(names, true)
      throw error
    }
    // The new owner's claims have normally arrived by now. In case they were lost, announce them on its behalf, unless
    // a claim with a later epoch is known: the runner may already be back. Revision 0 lets the new owner's own claims
    // override these.
    let inferred = entries.filter { view.ownership.nextEpoch($0.name) <= $0.epoch }.map {
      RunnerClaim($0, owner: target, revision: 0)
    }
    await publish(inferred)
    for claim in inferred { await yield(claim) }
    return names
  }

  /// Transfers all runners to peers and accepts no new ones; with `undo`, accepts runners again.
  package func drain(undo: Bool) async throws(SupervisorError) {
    if !undo, view.ownership.peers.isEmpty {
      throw .nodeUnavailable(nil, "there is no other node that could take the runners")
    }
    await setNodeDrained(!undo)
    guard !undo else { return reconciliation.request() }
    await health.survey()
    do throws(SupervisorError) { try await moveAll() } catch .nodeUnavailable(nil, let reason) {
      // The drain is rejected as a whole, so do not leave the node marked as draining.
      await setNodeDrained(false)
      throw .nodeUnavailable(nil, reason)
    }
  }

  private func setNodeDrained(_ isDrained: Bool) async {
    await view.cluster?.setDraining(isDrained)
    if let me = await view.cluster?.member(node.member) { view.learn(me) }
  }

  /// Moves each queue that this node owns to the peer that placement chooses for it.
  package func moveAll() async throws(SupervisorError) {
    await local.waitForAcquisitions()
    let mine = view.ownership.claims.filter { $0.value.owner == node.member }
    let queues = Dictionary(grouping: mine.keys) { mine[$0]!.queueName }
    try await withEach(Array(queues.keys)) { (queue) async throws(SupervisorError) in
      try await self.moveAway(queues[queue]!, of: queue)
    }
  }

  /// Moves runners to the best peer whose store accepts them.
  private func moveAway(_ runners: [RunnerName], of queue: QueueName) async throws(SupervisorError) {
    var candidates = Set(view.ownership.peers)
    var refusals: [String] = []
    // A peer behind a broken link comes last. The queue starts nothing while the call to it waits.
    let unlinked = await view.cluster?.pathFaults.filter { $0.kind == .noLink }.map(\.peer.nodeName) ?? []
    while let target = view.ownership.place(queue, among: candidates.subtracting(unlinked))
      ?? view.ownership.place(queue, among: candidates)
    {
      do throws(SupervisorError) { return try await move(runners, of: queue, to: target) } catch {
        guard case .store(.unavailable(let reason, _)) = error else { throw error }
        candidates.remove(target)
        refusals.append("node \(target) cannot take the queue \(queue): \(reason)")
      }
    }
    guard refusals.isEmpty else { throw .store(.unavailable(refusals.joined(separator: "; "))) }
    throw .nodeUnavailable(nil, "there is no other node that could take the queue \(queue)")
  }
}
