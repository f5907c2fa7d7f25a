import Cluster
import Distributed
import EventLoop
import Gossip
import Synchronization

/// The executing side of `workers: "cluster"`: keeps one call open at each owner, and orders the jobs that are offered
/// when this node has slots for them.
actor ClusterWorker {
  nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let execution: NodeExecution
  private let view: ClusterView
  private let peers: Peers
  private let routing: any JobRouting
  private let lifecycle: NodeLifecycle
  private let tasks: BackgroundTasks
  private var slots: NodeSlots { execution.slots }
  /// What this node can execute; `nil` until `start`.
  private var me: ExecutingNode?
  private var owners: [NodeName: Owner] = [:]
  /// The orders that are being collected or are in flight. A runner has one at a time, so that a silent owner does not
  /// tie up every slot that becomes free.
  private var orders: [NodeSlots.Claim: Order] = [:] {
    didSet { execution.peerJobs.store(jobCount, ordering: .relaxed) }
  }
  /// The jobs whose outcome is not delivered yet.
  private var jobs: [WorkLease: Stage] = [:] {
    didSet { execution.peerJobs.store(jobCount, ordering: .relaxed) }
  }
  private let changes: Waiters

  private struct Owner {
    /// The runners that have jobs for this node.
    var offered: Set<RunnerName> = []
    var wait: Task<Void, Never>?
  }

  private enum Order {
    case collecting(slots: Int)
    case sent
  }

  private enum Stage {
    /// The job has a slot.
    case executing
    case reporting
  }

  /// The pause after a failed call. It is short because a node that joins should take work within a second.
  private static var retryDelay: Duration { .milliseconds(250) }

  init(
    _ execution: NodeExecution, view: ClusterView, peers: Peers, routing: any JobRouting, lifecycle: NodeLifecycle,
    on loop: EventLoop
  ) {
    self.execution = execution
    self.view = view
    self.peers = peers
    self.routing = routing
    self.lifecycle = lifecycle
    self.loop = loop
    tasks = BackgroundTasks(on: loop)
    changes = Waiters(on: loop)
    execution.membersReadSeals.withLock {
      $0 = { [weak view] in view?.ownership.allPresentSupport(.attemptReports) == true }
    }
  }

  /// The jobs that this node executes for other owners, or has ordered.
  private var jobCount: Int { jobs.count + orders.count }

  // MARK: Lifecycle

  func start(as node: ExecutingNode) {
    me = node
    if slots.total > 0 { tasks.start { await self.followCluster() } }
  }

  /// Takes no more jobs, and gives the running ones `time` to finish before it interrupts them.
  func shutDown(within time: Duration) async {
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

  private var takesWork: Bool { lifecycle.unreadiness == nil && !view.ownership.isDrained }

  private func followCluster() async {
    while !Task.isCancelled {
      let seen = view.changeCount
      // The guard is about to kill every job on this node.
      if lifecycle.isSuspended {
        await execution.work.interruptLeasedJobs("the lease of its node is over", kills: true)
      }
      let wanted = takesWork ? view.ownership.workOwners : []
      for name in owners.keys where !wanted.contains(name) { owners.removeValue(forKey: name)?.wait?.cancel() }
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
    while !Task.isCancelled, let me, let known = owners[owner]?.offered {
      let limit = WorkOffers.longestWait + ClusterSystem.defaultLimit
      let offered = try? await peers.ask(owner, within: limit, "work") {
        try await $0.awaitWork(me, known: Array(known))
      }
      if offered == nil { try? await loop.sleep(for: Self.retryDelay) }
      for runner in offered ?? [] where !Task.isCancelled {
        owners[owner]?.offered.insert(runner)
        reserveSlots(for: runner, of: owner)
      }
    }
  }

  private func forgetOffer(of runner: RunnerName, by owner: NodeName, retryingAfter delay: Duration? = nil) {
    if owners[owner]?.offered.remove(runner) != nil { renewWait(at: owner, after: delay) }
  }

  // MARK: Orders

  private func reserveSlots(for runner: RunnerName, of owner: NodeName) {
    let claim = NodeSlots.Claim(runner, clusterOwner: owner)
    guard takesWork, owners[owner]?.offered.contains(runner) == true else { return }
    while case .collecting(let count) = orders[claim] ?? .collecting(slots: 0), count < WorkOrder.maximum,
      slots.mayTake(claim, orWake: handler { $0.reserveSlots(for: runner, of: owner) })
    {
      slots.take(claim)
      orders[claim] = .collecting(slots: count + 1)
      guard count == 0 else { continue }
      // The order is not attributed to the client whose call has freed a slot.
      ClusterSystem.$origin.withValue(nil) {
        _ = Task(executorPreference: loop) { await self.order(claim, from: owner) }
      }
    }
  }

  /// Sends an order. It is never cancelled, because its response may already carry leases.
  private func order(_ claim: NodeSlots.Claim, from owner: NodeName) async {
    guard case .collecting(let count)? = orders.updateValue(.sent, forKey: claim), let me else { return }
    let (order, requestedAt) = (WorkOrder(node: me, runner: claim.runner, count: count), ContinuousClock.now)
    let leased = try? await peers.ask(owner, "jobs of runner \(claim.runner)") { try await $0.takeWork(order) }
    orders[claim] = nil
    begin(leased, of: order, from: owner, requestedAt: requestedAt)
    reserveSlots(for: claim.runner, of: owner)
    changes.resumeAll()
  }

  /// Starts the jobs of an order, and frees the slots that got none.
  /// - Parameter leased: `nil` if the call failed.
  func begin(_ leased: [LeasedJob]?, of order: WorkOrder, from owner: NodeName, requestedAt: ContinuousClock.Instant) {
    let received = (leased ?? []).prefix(order.count)
    for job in received {
      jobs[job.lease] = .executing
      Task(executorPreference: loop) { await self.execute(job, from: owner, requestedAt: requestedAt) }
    }
    guard received.count < order.count else { return }
    forgetOffer(of: order.runner, by: owner, retryingAfter: leased == nil ? Self.retryDelay : nil)
    slots.release(NodeSlots.Claim(order.runner, clusterOwner: owner), count: order.count - received.count)
  }

  private func execute(_ job: LeasedJob, from owner: NodeName, requestedAt: ContinuousClock.Instant) async {
    let source = PeerSource(
      leased: job, owner: owner, worker: self, view: view, peers: peers, routing: routing, lifecycle: lifecycle,
      maxResultBytes: execution.settings.maxResultBytes)
    await execution.work.run(
      job.record.job, by: job.lease, lasting: .seconds(job.seconds), requestedAt: requestedAt, from: source)
    if jobs.removeValue(forKey: job.lease) == .executing {
      slots.release(NodeSlots.Claim(job.lease.runner, clusterOwner: owner))
    }
    changes.resumeAll()
  }

  /// Frees the slot of a job whose processes are gone, or reserves it for the runner's next job.
  /// - Returns: the order to send with the report. `begin` must follow.
  func vacateSlot(of lease: WorkLease, from owner: NodeName, after report: AttemptReport) -> WorkOrder? {
    guard jobs.updateValue(.reporting, forKey: lease) == .executing else { return nil }
    if let obstacle = report.obstacle { execution.pauseClusterWork(after: obstacle, of: lease.job) }
    let claim = NodeSlots.Claim(lease.runner, clusterOwner: owner)
    guard takesWork, owners[owner] != nil, slots.mayKeep(claim), let me else {
      slots.release(claim)
      return nil
    }
    return WorkOrder(node: me, runner: lease.runner, count: 1)
  }
}

extension Ownership {
  /// The live peers that own runners. There are none while a member could inherit a lease that it cannot serve.
  fileprivate var workOwners: Set<NodeName> {
    guard allPresentSupport(.attemptReports) else { return [] }
    return Set(Set(claims.values.lazy.map(\.owner)).filter { $0 != me && isPresent($0) }.map(\.nodeName))
  }
}
