import Cluster
import EventLoop
import Gossip
import Synchronization

/// The executing side of `workers: "cluster"`: keeps one call open at each owner, and orders the jobs that are offered
/// when this node has slots for them.
package actor ClusterWorker {
  nonisolated let loop: EventLoop
  package nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let local: LocalNode
  private let execution: NodeExecution
  private let view: ClusterView
  private let peers: Peers
  private let holder: LeaseCalls
  private let spool: ResultSpool
  private nonisolated let received: ReceivedLeases
  private let lifecycle: NodeLifecycle
  private let tasks: BackgroundTasks
  private var slots: NodeSlots { execution.slots }
  /// What this node can execute; `nil` until `start`.
  private var me: ExecutingNode?
  private var owners: [NodeName: Owner] = [:]
  /// The orders that are being collected or are in flight. A runner has one at a time, so that a silent owner does not
  /// tie up every slot that becomes free.
  private var orders: [SlotClaim: Order] = [:] {
    didSet { execution.peerJobs.store(jobCount, ordering: .relaxed) }
  }
  /// The jobs whose outcome is neither delivered nor in the spool yet.
  private var jobs: [WorkLease: Stage] = [:] {
    didSet { execution.peerJobs.store(jobCount, ordering: .relaxed) }
  }
  private var sources: [WorkLease: PeerSource] = [:]
  private let changes: Waiters

  private struct Owner {
    /// The runners that have jobs for this node.
    var offered: [RunnerName: SizeOffer] = [:]
    var wait: Task<Void, Never>?
  }

  private enum Order {
    /// Each slot has room for any of `sizes`, which were chosen from `offer`.
    case collecting([Slot], sizes: [ResourceAmounts], offer: SizeOffer)
    case sent
  }

  private enum Stage {
    case executing(Slot)
    /// It waits for its turn in a window, or to be reported.
    case slotless
  }

  /// The pause after a failed call. It is short because a node that joins should take work within a second.
  private static var retryDelay: Duration { .milliseconds(250) }

  package init(
    _ local: LocalNode, view: ClusterView, peers: Peers, holder: LeaseCalls, spool: ResultSpool,
    received: ReceivedLeases, lifecycle: NodeLifecycle,
    on loop: EventLoop
  ) {
    self.local = local
    execution = local.execution
    self.view = view
    self.peers = peers
    (self.holder, self.spool, self.received) = (holder, spool, received)
    self.lifecycle = lifecycle
    self.loop = loop
    tasks = BackgroundTasks(on: loop)
    changes = Waiters(on: loop)
  }

  /// The jobs that this node executes for other owners, or has ordered.
  private var jobCount: Int { jobs.count + orders.count }

  // MARK: Lifecycle

  package func start(as node: ExecutingNode) {
    me = node
    received.assumeIsolated { $0.start(as: node.run) }
    if slots.total > 0 { tasks.start { await self.followCluster() } }
  }

  /// Takes no more jobs, and gives the running ones `time` to finish before it interrupts them.
  package func shutDown(within time: Duration) async {
    await execution.work.declineLeases()
    tasks.cancelAll()
    await changes.waitUnlessCancelled(while: { jobCount > 0 }, atMost: time)
    await execution.work.interruptLeasedJobs("the node was stopped", kills: false)
    var patience = execution.stoppingTime
    while await !changes.waitUnlessCancelled(while: { jobCount > 0 }, atMost: patience), !Task.isCancelled {
      await execution.work.abandonLeases()
      patience = Self.retryDelay
    }
    await tasks.cancelAndWait()
  }

  private var takesWork: Bool {
    lifecycle.unreadiness == nil && !lifecycle.isPausedForRestart && !lifecycle.isImpaired && !view.ownership.isDrained
  }

  private func followCluster() async {
    while !Task.isCancelled {
      let seen = view.changeCount
      let wanted = takesWork ? view.ownership.workOwners : []
      for name in owners.keys where !wanted.contains(name) {
        for runner in owners[name]!.offered.keys { setOffer(SizeOffer(), of: runner, by: name) }
        owners.removeValue(forKey: name)?.wait?.cancel()
      }
      for name in wanted where owners[name] == nil {
        owners[name] = Owner()
        renewWait(at: name)
      }
      // Finding the owners scans all claims, so do it once for a burst of changes.
      try? await loop.sleep(for: .milliseconds(50))
      if seen == view.changeCount, await !view.change(within: takesWork ? nil : Self.retryDelay) { return }
    }
  }

  // MARK: Offers

  /// Replaces the open call at an owner, which ignores the runners that were offered when it was sent.
  private func renewWait(at owner: NodeName, after delay: Duration? = nil) {
    owners[owner]?.wait?.cancel()
    owners[owner]?.wait = tasks.start { await self.awaitOffers(of: owner, after: delay) }
  }

  private func awaitOffers(of owner: NodeName, after delay: Duration?) async {
    if let delay { try? await loop.sleep(for: delay) }
    while !Task.isCancelled, let me, let offered = owners[owner]?.offered {
      let limit = WorkOffers.longestWait + ClusterSystem.defaultLimit
      let known = offered.map { RunnerOffer(runner: $0.key, offer: $0.value) }
      let (capacity, room) = (slots.allocator.capacity.amounts, slots.allocator.room)
      let offers = try? await peers.ask(owner, within: limit, "work") {
        try await $0.call(Calls.awaitSizes, (me, capacity, room, known))
      }
      if offers == nil { try? await loop.sleep(for: Self.retryDelay) }
      // An owner that does not respond could not end a reservation.
      let unreserved = known.filter { $0.offer.reserved != nil }.map {
        RunnerOffer(runner: $0.runner, offer: SizeOffer())
      }
      for change in offers ?? unreserved where !Task.isCancelled {
        setOffer(change.offer, of: change.runner, by: owner)
        reserveSlots(for: change.runner, of: owner)
      }
    }
  }

  private func setOffer(_ offer: SizeOffer, of runner: RunnerName, by owner: NodeName) {
    guard owners[owner] != nil else { return }
    owners[owner]?.offered[runner] = offer.sizes.isEmpty ? nil : offer
    slots.reserve(offer, for: SlotClaim(runner, clusterOwner: owner))
  }

  /// Records an offer that the open call does not know of.
  private func replaceOffer(
    of runner: RunnerName, by owner: NodeName, with offer: SizeOffer, retryingAfter delay: Duration?
  ) {
    guard offer.differs(from: owners[owner]?.offered[runner] ?? SizeOffer()) else { return }
    setOffer(offer, of: runner, by: owner)
    renewWait(at: owner, after: delay)
  }

  // MARK: Orders

  /// `nil` if the runner has no jobs for this node, or this node lacks its code.
  private nonisolated func offer(of runner: RunnerName, by owner: NodeName) -> SizeOffer? {
    assumeIsolated { $0.takesWork && !$0.local.lacksCode(of: runner) ? $0.owners[owner]?.offered[runner] : nil }
  }

  private func reserveSlots(for runner: RunnerName, of owner: NodeName) {
    guard let offer = offer(of: runner, by: owner) else { return }
    let claim = SlotClaim(runner, clusterOwner: owner)
    // Each start may change which jobs can pass a reservation.
    let maximum = offer.reserved == nil ? WorkOrder.maximum : 1
    while case .collecting(let held, let chosen, _) = orders[claim] ?? .collecting([], sizes: [], offer: offer),
      held.count < maximum
    {
      let sizes = slots.sizesWithRoom(
        in: offer, for: claim,
        orWake: handler { $0.reserveSlots(for: runner, of: owner) },
        while: { self.offer(of: runner, by: owner)?.sizes.contains($0) == true })
      guard !sizes.isEmpty, held.isEmpty || sizes == chosen else { return }
      orders[claim] = .collecting(held + [slots.take(claim.covering(sizes))], sizes: sizes, offer: offer)
      guard held.isEmpty else { continue }
      // The order is not attributed to the client whose call has freed a slot.
      ClusterSystem.$origin.withValue(nil) {
        _ = Task(executorPreference: loop) { await self.order(claim, from: owner) }
      }
    }
  }

  /// Sends an order. It is never cancelled, because its response may already carry leases.
  private func order(_ claim: SlotClaim, from owner: NodeName) async {
    guard case .collecting(let held, let sizes, let offer)? = orders.updateValue(.sent, forKey: claim), let me else {
      return
    }
    let (order, requestedAt) = (WorkOrder(node: me, runner: claim.runner, count: held.count), ContinuousClock.now)
    let subject = "jobs of runner \(claim.runner)"
    if let size = offer.onlySize {
      let leased = try? await peers.ask(owner, subject) { (node) async throws -> [LeasedJob] in
        if size.isEmpty { return try await node.call(Calls.takeWork, order) }
        return try await node.call(Calls.takeSizedWork, (order, size: size))
      }
      orders[claim] = nil
      begin(leased, in: held, from: owner, requestedAt: requestedAt)
    } else {
      let delivery = try? await peers.ask(owner, subject) {
        try await $0.call(Calls.takeFittingWork, (order, sizes, offer))
      }
      let next = delivery?.offer ?? SizeOffer()
      replaceOffer(of: claim.runner, by: owner, with: next, retryingAfter: delivery == nil ? Self.retryDelay : nil)
      begin(delivery?.jobs, in: slots.shrink(held, to: delivery?.sizes ?? []), from: owner, requestedAt: requestedAt)
      // The same order would get nothing again.
      if delivery?.jobs.isEmpty == true, !next.differs(from: offer) { try? await loop.sleep(for: Self.retryDelay) }
      orders[claim] = nil
    }
    reserveSlots(for: claim.runner, of: owner)
    changes.resumeAll()
  }

  /// Starts the jobs of an order, and frees the slots that got none.
  /// - Parameter leased: `nil` if the call failed.
  func begin(_ leased: [LeasedJob]?, in held: [Slot], from owner: NodeName, requestedAt: ContinuousClock.Instant) {
    let windows = (leased ?? []).windows(by: \.lease)
    for (granted, slot) in zip(windows, held) {
      let accepted = granted.filter { job in received.assumeIsolated { $0.accept(job.lease) } }
      guard let first = accepted.first?.lease else {
        slots.release(slot)
        continue
      }
      let window = AttemptWindow(count: accepted.count, on: loop, host(of: accepted.map(\.lease), from: owner))
      let slot = slots.assign(slot, to: first.job.rawValue)
      for (index, job) in accepted.enumerated() {
        jobs[job.lease] = index == 0 ? .executing(slot) : .slotless
        Task(executorPreference: loop) {
          await self.execute(job, at: window[index], holding: slot.resources, from: owner, requestedAt: requestedAt)
        }
      }
    }
    let unused = held.dropFirst(windows.count)
    guard let runner = unused.first?.claim.runner else { return }
    replaceOffer(of: runner, by: owner, with: SizeOffer(), retryingAfter: leased == nil ? Self.retryDelay : nil)
    slots.release(all: unused)
  }

  private func execute(
    _ job: LeasedJob, at place: AttemptWindow.Place, holding resources: NodeResources?, from owner: NodeName,
    requestedAt: ContinuousClock.Instant
  ) async {
    let source = PeerSource(
      leased: job, owner: owner, worker: self, view: view, peers: peers, holder: holder, spool: spool,
      maxResultBytes: execution.settings.maxResultBytes, place: place)
    sources[job.lease] = source
    defer { sources[job.lease] = nil }
    await execution.work.run(
      job.record.job, by: job.lease, lasting: .seconds(job.seconds), requestedAt: requestedAt, from: source,
      holding: resources)
    await received.finish(job.lease)
    if case .executing(let slot)? = jobs.removeValue(forKey: job.lease) { slots.release(slot) }
    changes.resumeAll()
  }

  // MARK: Windows

  private func host(of leases: [WorkLease], from owner: NodeName) -> AttemptWindow.Host {
    AttemptWindow.Host(
      mayContinue: { [self] in assumeIsolated { $0.takesWork && !$0.local.catalog[leases[0].runner].isPaused } },
      passSlot: { [self] index in assumeIsolated { $0.passSlot(from: leases[index - 1], to: leases[index]) } },
      deliver: { [self] reports, vacated in
        await deliver(
          reports.map { LeaseEnd(leases[$0.index], $0.report) }, vacating: vacated.map { leases[$0] }, to: owner)
      })
  }

  private func passSlot(from previous: WorkLease, to next: WorkLease) {
    guard jobs[next] != nil, case .executing(let slot)? = jobs[previous] else { return }
    jobs[previous] = .slotless
    jobs[next] = .executing(slots.assign(slot, to: next.job.rawValue))
  }

  /// Sends a window's reports, and orders the next window if its slot has become free.
  /// - Returns: which reports are recorded.
  private func deliver(_ ends: [LeaseEnd], vacating last: WorkLease?, to owner: NodeName) async -> [Bool] {
    guard view.isPresent(owner.member), !view.silentLeases.nodes.contains(owner),
      view.ownership.supports(.windows, owner)
    else { return [] }
    let next = last.flatMap { vacateSlot(of: $0, from: owner, after: nil) }
    let requestedAt = ContinuousClock.now
    let answer = await spool.exchange(ends, at: holder) { [peers] in
      let answer = try? await peers.ask(owner, "leased jobs") { try await $0.call(Calls.exchangeWork, (ends, next?.0)) }
      return answer ?? LeaseExchange(failing: ends)
    }
    if let (_, slot) = next {
      begin(
        answer.recorded.contains(true) || !answer.jobs.isEmpty ? answer.jobs : nil, in: [slot], from: owner,
        requestedAt: requestedAt)
    }
    return answer.recorded
  }

  func freeSlot(of lease: WorkLease) {
    guard case .executing(let slot)? = jobs[lease] else { return }
    jobs[lease] = .slotless
    slots.release(slot)
  }

  /// Frees the slot of a job whose processes are gone, or reserves it for the runner's next job.
  /// - Returns: the order to send with the report. `begin` must follow.
  func vacateSlot(of lease: WorkLease, from owner: NodeName, after obstacle: AttemptReport.Obstacle?) -> (
    WorkOrder, Slot
  )? {
    guard case .executing(let slot)? = jobs.updateValue(.slotless, forKey: lease) else { return nil }
    if let obstacle { execution.pauseClusterWork(after: obstacle, of: lease.job) }
    guard takesWork, owners[owner] != nil, owners[owner]?.offered[lease.runner]?.isPlain != false,
      slots.allocator.mayKeep(slot.claim), !local.lacksCode(of: lease.runner), let me
    else {
      slots.release(slot)
      return nil
    }
    return (WorkOrder(node: me, runner: lease.runner, count: 1), slot)
  }
}

extension Ownership {
  /// The live peers that own runners.
  fileprivate var workOwners: Set<NodeName> {
    Set(Set(claims.values.lazy.map(\.owner)).filter { $0 != me && isPresent($0) }.map(\.nodeName))
  }
}

// MARK: Restart in place

extension ClusterWorker {
  /// Names what is being ordered, started or reported, which a restart would lose.
  func unsettledWork() async -> String? {
    let engine = execution.work.execution
    for lease in jobs.keys {
      guard let attempt = await engine.attempt(under: lease), await engine.canKeep(attempt) else {
        return "job \(lease.job)"
      }
    }
    return orders.keys.first.map { "a job of runner \($0.runner)" }
  }

  var runningExecutors: [ExecutorName] { sources.values.map(\.leased.record.job.executor) }

  /// Acts on the offers that were ignored during a pause, or for lack of code.
  package func reviewOffers() {
    for (name, owner) in owners { for runner in owner.offered.keys { reserveSlots(for: runner, of: name) } }
  }

  /// Gives each lease a full period for the restart.
  func renewLeases() async {
    _ = await Array(sources).concurrentMap(on: loop) { [execution] in await execution.work.renew($0.key, at: $0.value) }
  }

  func keep() -> [KeptPeerJob] {
    sources.compactMap { lease, source in
      guard case .executing(let slot)? = jobs[lease],
        let start = execution.work.assumeIsolated({ $0.start(of: lease) }),
        let attempt = execution.work.execution.assumeIsolated({ $0.attempt(under: lease) })?.keep(in: slot)
      else { return nil }
      return KeptPeerJob(attempt: attempt, leased: source.leased, owner: source.owner, renewedAt: KeptInstant(start))
    }
  }
}
