import Cluster
import Distributed
import EventLoop
import Gossip
import Logging

// Connects the rules in `Ownership` to the cluster: applies cluster events, executes the resulting placement actions
// and announces this node's claims.

extension RunnerRegistry {
  /// The revision for a new claim. It is wall-clock time, so an owner's later claim wins even across restarts.
  static var revision: UInt64 { UInt64(Timestamp.now.milliseconds) }

  // MARK: Joining

  /// Joins a cluster. Returns once this node knows what it owns and its runners accept jobs.
  public func join(_ cluster: ClusterNode) async {
    self.cluster = cluster
    await cluster.join()
    guard await !cluster.hasToStop else { return }
    let members = await cluster.members
    for member in members { view.learn(member) }
    metWhenJoining = Set(members.map(\.name))
    await settle()
    guard state == .joining else { return }
    state = .open
    if let shared = context.shared {
      // Record that this node's port is open. The store remembers the address even if this write fails.
      let address = await cluster.member(node.member)?.profile.address.rawValue ?? ""
      do { try await shared.noteJoined(at: address) } catch {
        context.logger.warning("cannot note in the store that this node has joined", metadata: ["reason": "\(error)"])
      }
      await adoptShared(shared)
    }
    await local.open()
    planReview()
  }

  /// Reclaims the runners that this node owned before its restart, and releases those that peers have taken since.
  private func settle() async {
    var claims: [RunnerClaim] = []
    for mine in await hosted() {
      if let theirs = await cluster?.claim(of: mine.runner), theirs.overrides(mine) {
        view.learn(theirs)
        await yield(theirs)
      } else {
        claims.append(mine)
      }
    }
    await publish(claims)
  }

  /// Returns the claims for the runners that this node hosts.
  func hosted() async -> [RunnerClaim] {
    var claims: [RunnerClaim] = []
    for runner in await local.runners.values { claims.append(await runner.claim) }
    return claims
  }

  // MARK: Cluster events

  /// Applies a cluster event. Must be called on the loop.
  public nonisolated func happened(_ event: ClusterNode.Event) {
    assumeIsolated { me in
      switch event {
      case .claim(let claim): me.learn(claim)
      case .member(let member):
        me.view.learn(member)
        me.noticed(member)
        me.noticeReturn(of: member)
        me.planReview()
      case .faults(let faults):
        me.tellPeers(faults)
        me.chore { await me.warnOfIsolation() }
      case .mustStop: break
      }
      me.view.changed()
    }
  }

  private func learn(_ claim: RunnerClaim) {
    let before = (try? RunnerName(claim.runner)).flatMap { view.claim(of: $0) }
    view.learn(claim)
    if state == .open || state == .draining {
      if claim.owner != node.member || claim.state == .removed {
        Task(executorPreference: context.loop) { await self.yield(claim) }
      } else if before?.epoch != claim.epoch {
        planReview(isUrgent: false)
      }
      if before?.owner != claim.owner { planReview(isUrgent: false) }
    }
  }

  /// Releases a local runner that another node now owns or has removed.
  private func yield(_ claim: RunnerClaim) async {
    guard let name = try? RunnerName(claim.runner) else { return }
    await carryOut(claim.state == .removed ? .end(name) : .release(name, to: claim.ownerName, epoch: claim.epoch))
  }

  /// Stops serving: ends calls that wait for updates, and leaves nothing pending on the loop.
  public func end() async {
    view.end()
    await context.workspaces.close()
  }

  // MARK: Announcing

  /// Announces that a local runner was started or stopped.
  func publish(_ runner: Runner, isStopped: Bool) async {
    var claim = await runner.claim
    claim.state = isStopped ? .stopped : .running
    await publish([claim])
  }

  /// Announces claims, and returns once the peers know them.
  func publish(_ claims: [RunnerClaim]) async {
    guard !claims.isEmpty else { return }
    let claims = claims.map { claim in
      var claim = claim
      // The later claim must win even if the clock was set back.
      if let known = (try? RunnerName(claim.runner)).flatMap({ view.claim(of: $0) }), known.owner == claim.owner {
        claim.revision = max(claim.revision, known.revision + 1)
      }
      return claim
    }
    if let cluster { return await cluster.announce(claims) }
    for claim in claims { view.learn(claim) }
    view.changed()
  }

  // MARK: Owning

  /// Accepts runners that another node transfers, unless this node is drained.
  func takeOver(_ entries: [RegisteredRunner], from giver: NodeName) async throws(SupervisorError) {
    if ownership.isDrained { throw .nodeUnavailable(node, "it is drained and takes no runners") }
    try await host(entries, from: giver)
  }

  /// Takes ownership of runners and announces the claims.
  /// - Parameter giver: the current owner, if it consents to the transfer.
  func host(_ entries: [RegisteredRunner], from giver: NodeName? = nil) async throws(SupervisorError) {
    try requireOpen()
    // Skip runners that another node claimed first. A shared store checks this itself.
    let wanted = context.shared != nil ? entries : entries.filter { $0.epoch >= ownership.nextEpoch($0.name) }
    guard !wanted.isEmpty else { return }
    let owned = try await local.host(wanted, from: giver)
    if owned.count < wanted.count, let shared = context.shared { try await learnOwners(shared) }
    await publish(
      owned.map {
        RunnerClaim(
          runner: $0.name.rawValue, queue: $0.queue.rawValue, owner: node.member, epoch: $0.epoch,
          revision: Self.revision, state: $0.isStopped ? .stopped : .running)
      })
    // Another node's claim that came in the meantime may have won.
    for entry in owned {
      if let claim = view.claim(of: entry.name), claim.owner != node.member { await yield(claim) }
    }
  }

  /// Schedules a reconciliation of what this node owns with what it should own.
  /// - Parameter isUrgent: bypasses throttling. Pass `false` for single-runner updates, which may come in thousands.
  func planReview(isUrgent: Bool = true) {
    isReviewDue = true
    if isUrgent, !isReviewUrgent {
      isReviewUrgent = true
      changes.resumeAll()
    }
    guard review == nil, isClustered || context.shared != nil, state == .open else { return }
    review = Task(executorPreference: context.loop) { await self.reviewAll() }
  }

  /// Drops the members that the cluster has forgotten, along with their fault reports.
  func keep(_ members: [Member]) {
    view.keep(members)
    faultReports = faultReports.filter { $0.key == node || ownership.members[$0.key.member] != nil }
    awaySince = awaySince.filter { ownership.members[$0.key] != nil }
  }

  private func reviewAll() async {
    while isReviewDue, await isReviewTime() {
      let start = ContinuousClock.now
      (isReviewDue, isReviewUrgent) = (false, false)
      if let members = await cluster?.members { keep(members) }
      view.setIsolated(await cluster?.isolatedMembers ?? [])
      if let shared = context.shared {
        if leaseLoss != nil { break }
        await giveAwayIfIsolated(shared)
        await adoptShared(shared)
      }
      await placeRunners()
      limitPlacing()
      nextReview = .now + min(start.duration(to: .now) * 9, .milliseconds(500))
      // Retry: an adopter may have died before adopting, an unknown member may appear soon, and a joining member may be
      // able to take a queue by then.
      if ownership.hasOrphans && context.shared == nil || isIncomplete || !ownership.misfits.isEmpty {
        guard (try? await context.loop.sleep(for: .milliseconds(500))) != nil else { break }
        isReviewDue = true
      }
    }
    review = nil
  }

  /// Waits for the next reconciliation. Each one scans all runners, so one per registration would be quadratic. Unless
  /// urgent, they are throttled to a tenth of the time, with pauses of at most 500 ms.
  /// - Returns: whether the node is still serving.
  private func isReviewTime() async -> Bool {
    let rest = ContinuousClock.now.duration(to: nextReview)
    if rest > .zero { await changes.waitUnlessCancelled(while: { !isReviewUrgent && state == .open }, atMost: rest) }
    return state == .open && !Task.isCancelled
  }

  /// Whether a configured runner has no owner yet.
  private var isIncomplete: Bool { !unplaced.isEmpty }

  /// The configured runners that have no owner yet.
  var unplaced: [RunnerName] { ownership.unplaced(configuredQueues).keys.sorted() }

  private var configuredQueues: [RunnerName: QueueName] {
    Dictionary(configured.map { ($0.name, $0.queue) }, uniquingKeysWith: { $1 })
  }

  /// Stops waiting for unplaced runners after `placingTime`: their designated node may have a different configuration.
  private func limitPlacing() {
    guard !hasWaitedForConfigured, let opened, opened.duration(to: .now) > Self.placingTime else { return }
    hasWaitedForConfigured = true
    let names = unplaced.map(\.rawValue).joined(separator: ", ")
    guard !names.isEmpty else { return }
    context.logger.warning(
      "no node has these runners of the configuration; do all nodes have the same?", metadata: ["runners": "\(names)"])
  }

  /// How long unplaced configured runners may delay the node's readiness.
  private static var placingTime: Duration { .seconds(30) }

  // MARK: Placement

  /// Collects the local inputs to placement.
  func placementState() async -> PlacementState {
    var state = PlacementState(removing: removing, isShared: context.shared != nil, configured: configuredQueues)
    (state.hosted, state.departed) = await local.residents
    // Nodes that start at about the same time share the configured runners, whichever came first. After that, runners
    // stay with their owner. Members' start times are not compared, because clocks differ.
    if begun.duration(to: .now) < Self.timeToSpread {
      state.newcomers = Set(ownership.members.keys).subtracting(metWhenJoining)
    }
    return state
  }

  private static var timeToSpread: Duration { .seconds(30) }

  /// Computes the pending `PlacementAction`s and executes them.
  func placeRunners() async {
    var state = await placementState()
    if !unplaced.isEmpty { state.leaseholders = try? await context.shared?.leaseholders() }
    for action in ownership.actions(state, at: .now) { await carryOut(action) }
  }

  private func carryOut(_ action: PlacementAction) async {
    switch action {
    case .release(let name, let owner, let epoch):
      guard view.claim(of: name)?.owner != node.member else { return }
      await local.giveUp(name, to: owner, epoch: epoch)
    case .end(let name):
      guard view.claim(of: name)?.owner != node.member else { return }
      try? await local.forget(name)
      try? await local.abandon(name)
    case .host(let entries, let cause): await host(entries, as: cause)
    case .move(let queue, let target): try? await moveHere(queue, to: target)
    }
  }

  private func host(_ entries: [RegisteredRunner], as cause: PlacementAction.Cause) async {
    do throws(SupervisorError) {
      guard cause == .adopted else { return try await host(entries) }
      try await host(inParts: entries)
      let adopted = entries.filter { view.claim(of: $0.name)?.owner == node.member }.map(\.name.rawValue).sorted()
      guard !adopted.isEmpty else { return }
      context.measurements.adopted(adopted.count)
      context.logger.notice("runners adopted", metadata: ["runners": "\(adopted.joined(separator: ", "))"])
    } catch {
      let what =
        switch cause {
        case .missing: "have its own runners again"
        case .adopted: "adopt runners"
        case .configured: "start runners of the configuration"
        }
      context.logger.error("cannot \(what), trying again", metadata: ["reason": "\(error)"])
    }
  }

  /// The batch size for hosting many runners. Runners that no call is waiting for go last.
  private static var part: Int { 256 }

  /// Like `host`, but in batches, starting with the runners that calls are waiting for.
  func host(inParts entries: [RegisteredRunner]) async throws(SupervisorError) {
    var rest = Dictionary(entries.map { ($0.name, $0) }, uniquingKeysWith: { $1 })
    while !rest.isEmpty {
      let asked = wanted.keys.compactMap { rest[$0] }
      let part = asked.isEmpty ? Array(rest.values.prefix(Self.part)) : asked
      for entry in part { rest[entry.name] = nil }
      // An owner may have returned since the runners were chosen. A shared store checks this itself.
      try await host(context.shared != nil ? part : part.filter { ownership.isOrphan($0.name) })
      for entry in part { wanted[entry.name] = nil }
    }
    wanted = [:]
  }

  /// Prioritizes the adoption of a runner that a call is waiting for. If the next owner is a peer, notifies it.
  func want(_ name: RunnerName) {
    // The name may come from a peer, so it may be unknown here.
    guard let queue = view.claim(of: name).map(\.queueName),
      let heir = ownership.owner(of: queue) ?? ownership.place(queue),
      // The expected owner changes once the previous owner's death is known.
      wanted.updateValue(heir, forKey: name) != heir, heir != node
    else { return }
    chore { try? await self.ask(heir, within: .seconds(1), "") { try await $0.want(name) } }
  }

  // MARK: Moving

  /// Moves a runner, with all others of its queue, to another node, without losing or repeating a job.
  public func move(_ name: RunnerName, to target: NodeName) async throws(SupervisorError) {
    try requireOpen()
    guard let claim = view.claim(of: name) else { throw .runnerNotFound(name) }
    guard view.isPresent(target.member) else {
      throw .nodeUnavailable(target, "it is not a live member of the cluster")
    }
    let queue = claim.queueName
    try await askOwner(of: name, within: nil) { try await $0.move(queue, to: target) }
  }

  func moveHere(_ queue: QueueName, to target: NodeName) async throws(SupervisorError) {
    guard target != node else { return }
    let mine = ownership.claims.filter { $0.value.queue == queue.rawValue && $0.value.owner == node.member }
    guard !mine.isEmpty else { return }
    let names = Array(mine.keys)
    let entries = mine.map { name, claim in
      RegisteredRunner(name: name, queue: queue, isStopped: claim.state == .stopped, epoch: claim.epoch + 1)
    }
    // Stop starting jobs here before the target can start them.
    await local.setOpen(names, false)
    do throws(SupervisorError) {
      let node = self.node
      try await ask(target, "moving queue \(queue)") { try await $0.takeOver(entries, from: node) }
    } catch {
      // The target may have taken over despite the error. Its claim will then arrive and close the runners again.
      await local.setOpen(names, true)
      throw error
    }
    // The new owner's claims have normally arrived by now. Apply them here in case the update was lost.
    for entry in entries where view.claim(of: entry.name)?.owner == node.member {
      let claim = RunnerClaim(
        runner: entry.name.rawValue, queue: queue.rawValue, owner: target.member, epoch: entry.epoch,
        revision: 0, state: entry.isStopped ? .stopped : .running)
      learn(claim)
      await yield(claim)
    }
    await local.departuresEnded(names)
  }

  // MARK: Draining

  /// Gives the runners of a node to its peers; the node stays, and takes none until this is undone.
  public func drainNode(_ target: NodeName, undo: Bool) async throws(SupervisorError) {
    try requireOpen()
    guard view.isPresent(target.member) else {
      throw .nodeUnavailable(target, "it is not a live member of the cluster")
    }
    try await ask(target, within: nil, "draining node \(target)") { try await $0.drainNode(undo: undo) }
  }

  func drainHere(undo: Bool) async throws(SupervisorError) {
    if !undo, ownership.peers.isEmpty {
      throw .nodeUnavailable(nil, "there is no other node that could take the runners")
    }
    await setNodeDrained(!undo)
    guard !undo else { return planReview() }
    do throws(SupervisorError) { try await moveAll() } catch .nodeUnavailable(nil, let reason) {
      // The drain is rejected as a whole, so do not leave the node marked as draining.
      await setNodeDrained(false)
      throw .nodeUnavailable(nil, reason)
    }
  }

  private func setNodeDrained(_ isDrained: Bool) async {
    await cluster?.setDraining(isDrained)
    if let me = await cluster?.member(node.member) { view.learn(me) }
  }

  /// Gives every queue of this node to another.
  private func moveAll() async throws(SupervisorError) {
    let queues = Set(ownership.claims.values.filter { $0.owner == node.member }.map(\.queue))
    try await withEach(Array(queues)) { (text) async throws(SupervisorError) in
      let queue = QueueName(trusted: text)
      guard let target = await self.ownership.place(queue, besides: self.node) else {
        throw .nodeUnavailable(nil, "there is no other node that could take the queue \(queue)")
      }
      try await self.moveHere(queue, to: target)
    }
  }

  /// Shuts down gracefully: transfers runners to peers, gives running jobs `time` to end, then leaves the cluster.
  public func drain(for time: Duration) async {
    let deadline = ContinuousClock.now + time
    let wasOpen = state == .open
    state = .draining
    view.changed()
    // Abandon pending writes after this timeout, because a store outage may last long.
    let patience = Task(executorPreference: context.loop) { [loop = context.loop, shared = context.shared] in
      let limit = max(.zero, deadline - ContinuousClock.now) + self.context.settings.killGrace + .seconds(2)
      if (try? await loop.sleep(for: limit)) != nil { await shared?.giveUp() }
    }
    review?.cancel()
    await review?.value
    if let cluster, wasOpen, await !cluster.isClosed, !ownership.peers.isEmpty {
      await cluster.setDraining(true)
      let moving = Task(executorPreference: context.loop) { try await self.moveAll() }
      let clock = Task(executorPreference: context.loop) { [loop = context.loop] in
        if (try? await loop.sleep(for: max(.milliseconds(500), time))) != nil { moving.cancel() }
      }
      do { try await moving.value } catch {
        context.logger.warning("not all runners could be moved", metadata: ["reason": "\(error)"])
      }
      clock.cancel()
    }
    await local.drain(for: max(.zero, deadline - ContinuousClock.now))
    patience.cancel()
    await patience.value
    await endChores()
    if let cluster {
      await cluster.leave()
      await cluster.close()
    }
    await local.close()
  }
}
