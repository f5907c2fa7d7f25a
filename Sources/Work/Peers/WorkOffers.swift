import EventLoop

/// The owner's side of `workers: "cluster"`: tells waiting nodes which runners have a job for them, and leases the jobs
/// that they then order.
///
/// An offer reserves neither a job nor a slot, so a node can wait at any number of owners.
package actor WorkOffers: ExecutingNodes {
  private nonisolated let loop: EventLoop
  package nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let local: LocalNode
  private let view: ClusterView
  private let tasks: BackgroundTasks
  /// The pending calls of `wait`, oldest first.
  private var waits: [Wait] = []
  /// The runners that may have a job to start.
  private var candidates: Set<RunnerName> = []
  private var isReviewDue = false
  private var isRetryDue = false
  /// What each node could execute when it last called.
  package private(set) var nodes: [NodeName: ExecutingNode] = [:]
  private var capacities: [NodeName: ResourceAmounts] = [:]
  /// What the nodes have last reported, and when.
  private var rooms: [NodeName: (room: NodeRoom, time: ContinuousClock.Instant)] = [:]
  /// The queues whose reservations are to be reviewed.
  private var reserving: [JobQueue] = []

  private struct Wait {
    let node: ExecutingNode
    let known: [RunnerName: SizeOffer]
    let offer: Promise<[RunnerOffer]>
  }

  /// How often a node that waits for resources reports its room.
  private static var roomInterval: Duration { .seconds(2) }
  /// How long `wait` lasts without an offer.
  static var longestWait: Duration { .seconds(30) }
  /// How long nodes have to act on an offer before others get it too.
  private static var patience: Duration { .milliseconds(20) }

  package init(_ local: LocalNode, view: ClusterView, tasks: BackgroundTasks, on loop: EventLoop) {
    self.local = local
    self.view = view
    self.tasks = tasks
    self.loop = loop
  }

  /// Waits until runners have a job that the node could start, or a known offer with a size no longer holds.
  /// - Parameter known: the offers for which the node awaits a slot already.
  func wait(_ node: ExecutingNode, capacity: ResourceAmounts, room: NodeRoom, known: [RunnerOffer]) async
    -> [RunnerOffer]
  {
    let offer = Promise<[RunnerOffer]>(on: loop)
    nodes[node.run.node] = node
    capacities[node.run.node] = capacity
    rooms[node.run.node] = (room, .now)
    waits.append(Wait(node: node, known: Dictionary(known.map { ($0.runner, $0.offer) }) { $1 }, offer: offer))
    defer { waits.removeAll { $0.offer === offer } }
    scheduleReview()
    // The node may be keeping resources idle for these.
    let sized = known.filter { !$0.offer.isPlain }
    let deadline = ContinuousClock.now + Self.roomInterval
    repeat {
      let time = sized.isEmpty ? Self.longestWait : NodeSlots.reviewInterval
      if let offers = await offer.valueUnlessCancelled(atMost: time) { return offers }
      let changed = sized.compactMap { old -> RunnerOffer? in
        let new = currentOffer(of: old.runner, to: node)
        return new.differs(from: old.offer) ? RunnerOffer(runner: old.runner, offer: new) : nil
      }
      if !changed.isEmpty { return changed }
    } while !sized.isEmpty && !Task.isCancelled && ContinuousClock.now < deadline
    return []
  }

  /// - Parameter shared: the runner's candidates, if the caller has them.
  private func currentOffer(of name: RunnerName, to node: ExecutingNode, among shared: Candidates? = nil) -> SizeOffer {
    guard let runner = clusterRunner(name), matches(node, runner) else { return SizeOffer() }
    if runner.queue.assumeIsolated({ $0.offersSizes(to: .peer(node.run.node)) }) {
      return (shared ?? runner.queue.assumeIsolated { $0.candidates(for: name) }).narrowed(
        to: workNode(node, for: name)
      ).offer
    }
    let executors = node.executors(for: name)
    let hasJob = runner.queue.assumeIsolated { $0.hasJob(for: name, executors: executors, at: node.run.node) }
    return SizeOffer(hasJob ? [runner.resources] : [])
  }

  /// Leases the jobs that can start now, and records them as started.
  /// - Parameter size: what the node has reserved for each. It gets none if the next job has another size.
  /// - Parameter window: the most jobs that it takes for one slot.
  func take(_ order: WorkOrder, size: ResourceAmounts = ResourceAmounts(), window: Int = 1) async -> [LeasedJob] {
    guard let runner = clusterRunner(order.runner), matches(order.node, runner) else { return [] }
    if await runner.queue.hasShapes {
      return await take(order, anyOf: [size], in: SizeOffer([size])).jobs
    }
    return runner.resources == size ? await lease(order, of: runner, room: .withoutShape, window: window) : []
  }

  /// Leases the first jobs that have one of some sizes.
  /// - Parameter known: the offer from which the node chose them. It gets no job if it might choose differently now.
  func take(_ order: WorkOrder, anyOf sizes: [ResourceAmounts], in known: SizeOffer) async -> WorkDelivery {
    var delivery = WorkDelivery()
    let deadline = ContinuousClock.now + .seconds(1)
    while let runner = clusterRunner(order.runner), matches(order.node, runner) {
      let jobs = await runner.queue.candidates(for: order.runner).narrowed(
        to: workNode(order.node, for: order.runner))
      let offer = jobs.offer
      guard offer.reservesLike(known), let first = offer.sizes.firstIndex(where: sizes.contains),
        offer.sizes[..<first].allSatisfy(known.sizes.contains)
      else { break }
      delivery.floor = runner.resources
      delivery.jobs = await lease(order, of: runner, room: jobs.room(for: sizes))
      // Jobs that are only in the store are read now that a node has room for them.
      guard delivery.jobs.isEmpty, ContinuousClock.now < deadline, await runner.queue.awaitPage() else { break }
    }
    delivery.offer = currentOffer(of: order.runner, to: order.node)
    return delivery
  }

  private func lease(_ order: WorkOrder, of runner: Runner, room: Backlog.Room, window: Int = 1) async -> [LeasedJob] {
    var request = WorkRequest(runner: order.runner, worker: WorkerName(trusted: order.node.run.node.rawValue))
    (request.executors, request.limit) = (order.node.executors(for: order.runner), order.count)
    request.window = window
    return (try? await runner.lease(request, to: order.node.run, room: room)) ?? []
  }

  /// Notes that a runner has waiting jobs that this node did not start.
  func noteWork(of runner: RunnerName) {
    candidates.insert(runner)
    scheduleReview()
  }

  package func nodes(for job: Backlog.Needs, of runner: Runner) -> [NodeName] {
    nodes.filter { matches($1, runner) && workNode($1, for: runner.name).suits(job) }.map(\.key)
  }

  private func workNode(_ node: ExecutingNode, for runner: RunnerName) -> WorkNode {
    WorkNode(.peer(node.run.node), executors: node.executors(for: runner), labels: labels(of: node))
  }

  private func labels(of node: ExecutingNode) -> NodeLabels {
    var labels = NodeLabels(node.labels)
    labels.resources = capacities[node.run.node] ?? ResourceAmounts()
    return labels
  }

  private func clusterRunner(_ name: RunnerName) -> Runner? {
    local.assumeIsolated { $0.runners[name] }.flatMap { $0.settings.workers == .cluster ? $0 : nil }
  }

  /// The runners of a queue execute each other's jobs, so a node needs the labels of all of them.
  private func matches(_ node: ExecutingNode, _ runner: Runner) -> Bool {
    runner.queue.assumeIsolated { $0.demands }.values.allSatisfy { $0.isMet(by: labels(of: node)) }
  }

  /// Waits for the next turn, so that a node that reports a job gets the next one before others are woken.
  private func scheduleReview() {
    guard !isReviewDue, !waits.isEmpty, !candidates.isEmpty else { return }
    isReviewDue = true
    loop.executeInNextTurn(handler { $0.review() })
  }

  /// Offers each runner to at most as many nodes as it has jobs to start.
  private func review() {
    isReviewDue = false
    var offers: [Int: [RunnerOffer]] = [:]
    for name in candidates {
      guard let runner = clusterRunner(name), case var rest = runner.queue.assumeIsolated({ $0.startable(by: name) }),
        rest > 0
      else {
        candidates.remove(name)
        continue
      }
      let shared = runner.queue.assumeIsolated { $0.hasShapes ? $0.candidates(for: name) : nil }
      for (index, wait) in waits.enumerated()
      where (shared != nil || wait.known[name] == nil) && matches(wait.node, runner) {
        guard rest > 0 else {
          scheduleRetry()
          break
        }
        let offer = currentOffer(of: name, to: wait.node, among: shared)
        guard offer.adds(to: wait.known[name] ?? SizeOffer()) else { continue }
        offers[index, default: []].append(RunnerOffer(runner: name, offer: offer))
        rest -= 1
      }
    }
    for (index, list) in offers { waits[index].offer.resolve(list) }
  }

  private func scheduleRetry() {
    guard !isRetryDue else { return }
    isRetryDue = true
    tasks.start { await self.retry() }
  }

  private func retry() async {
    guard (try? await loop.sleep(for: Self.patience)) != nil else { return }
    isRetryDue = false
    scheduleReview()
  }

  // MARK: Reservations

  func scheduleReservations(of queue: JobQueue) {
    if reserving.isEmpty { tasks.start { await self.reviewReservations() } }
    reserving.append(queue)
  }

  /// Lets the queues pick the nodes that reserve, and tells those nodes.
  private func reviewReservations() async {
    guard (try? await loop.sleep(for: NodeSlots.reviewInterval)) != nil else { return }
    let all = exchange(&reserving, with: []).map { queue in
      queue.assumeIsolated {
        $0.reviewReservations(delay: Allocator.patience, on: self.reservableNodes)
        return $0.reservations
      }
    }.filter(\.hasLeaders)
    // A runner at its limit makes no offers, so a node would neither hear of a reservation nor report its room.
    for wait in waits where !all.isEmpty {
      let name = wait.node.run.node
      let changed = all.filter { $0.reserves(.peer(name)) }.compactMap(\.runner)
        .map { RunnerOffer(runner: $0, offer: currentOffer(of: $0, to: wait.node)) }
        .filter { $0.offer.adds(to: wait.known[$0.runner] ?? SizeOffer()) }
      let isOutdated = rooms[name].map { $0.time + Self.roomInterval <= .now } ?? false
      if isOutdated || !changed.isEmpty { wait.offer.resolve(changed) }
    }
  }

  package func closestSite(for job: Backlog.Needs, size: ResourceAmounts, of runner: Runner) -> WorkSite? {
    reservableNodes(for: runner.name).filter { $0.node.suits(job) && size.fits(in: $0.room.attainable) }
      .min { $0.room.shortfall(for: size) < $1.room.shortfall(for: size) }?.node.site
  }

  /// This node comes first. A peer counts while it waits for offers, and briefly between two calls.
  private nonisolated func reservableNodes(for name: RunnerName) -> [ReservableNode] {
    assumeIsolated { offers in
      guard let runner = offers.clusterRunner(name) else { return [] }
      let own = runner.queue.assumeIsolated { $0.ownNode(for: name) }
      var found = own.map { [ReservableNode($0, room: offers.local.execution.slots.allocator.room)] } ?? []
      let waiting = Set(offers.waits.map(\.node.run.node))
      for (peer, report) in offers.rooms.sorted(by: { $0.key < $1.key }) {
        guard waiting.contains(peer) || .now < report.time + Self.roomInterval * 3, let node = offers.nodes[peer],
          offers.matches(node, runner), !offers.view.ownership.health(of: peer.member).lacksCode(of: name)
        else { continue }
        found.append(ReservableNode(offers.workNode(node, for: name), room: report.room))
      }
      return found
    }
  }
}
