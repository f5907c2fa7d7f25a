import EventLoop

/// The owner's side of `workers: "cluster"`: tells waiting nodes which runners have a job for them, and leases the jobs
/// that they then order.
///
/// An offer reserves neither a job nor a slot, so a node can wait at any number of owners.
actor WorkOffers {
  private nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let local: LocalNode
  private let tasks: BackgroundTasks
  /// The pending calls of `wait`, oldest first.
  private var waits: [Wait] = []
  /// The runners that may have a job to start.
  private var candidates: Set<RunnerName> = []
  private var isReviewDue = false
  private var isRetryDue = false
  /// What each node could execute when it last called.
  private(set) var nodes: [NodeName: ExecutingNode] = [:]
  private var capacities: [NodeName: ResourceAmounts] = [:]

  private struct Wait {
    let node: ExecutingNode
    let known: Set<RunnerName>
    let offer: Promise<[WorkOffer]>
  }

  /// How long `wait` lasts without an offer.
  static var longestWait: Duration { .seconds(30) }
  /// How long nodes have to act on an offer before others get it too.
  private static var patience: Duration { .milliseconds(20) }

  init(_ local: LocalNode, tasks: BackgroundTasks, on loop: EventLoop) {
    self.local = local
    self.tasks = tasks
    self.loop = loop
  }

  /// Waits until runners have a job that the node could start, or a known offer with a size no longer holds.
  /// - Parameter known: the offers for which the node awaits a slot already.
  func wait(_ node: ExecutingNode, capacity: ResourceAmounts, known: [WorkOffer]) async -> [WorkOffer] {
    let offer = Promise<[WorkOffer]>(on: loop)
    nodes[node.run.node] = node
    capacities[node.run.node] = capacity
    waits.append(Wait(node: node, known: Set(known.map(\.runner)), offer: offer))
    defer { waits.removeAll { $0.offer === offer } }
    scheduleReview()
    // The node may be keeping resources idle for these.
    let sized = known.filter { $0.size?.isEmpty == false }
    let deadline = ContinuousClock.now + Self.longestWait
    repeat {
      let time = sized.isEmpty ? Self.longestWait : NodeSlots.reviewInterval
      if let offers = await offer.valueUnlessCancelled(atMost: time) { return offers }
      let outdated = sized.filter { !holds($0, for: node) }
      if !outdated.isEmpty { return outdated.map { WorkOffer(runner: $0.runner, size: nil) } }
    } while !sized.isEmpty && !Task.isCancelled && ContinuousClock.now < deadline
    return []
  }

  private func holds(_ offer: WorkOffer, for node: ExecutingNode) -> Bool {
    guard let runner = clusterRunner(offer.runner), runner.resources == offer.size, matches(node, runner) else {
      return false
    }
    let executors = node.executors(for: offer.runner)
    return runner.queue.assumeIsolated { $0.hasJob(for: offer.runner, executors: executors, at: node.run.node) }
  }

  /// Leases the jobs that can start now, and records them as started.
  /// - Parameter size: what the node has reserved for each. It gets none if the runner declares something else.
  func take(_ order: WorkOrder, size: ResourceAmounts = ResourceAmounts()) async -> [LeasedJob] {
    guard let runner = clusterRunner(order.runner), runner.resources == size, matches(order.node, runner) else {
      return []
    }
    var request = WorkRequest(runner: order.runner, worker: WorkerName(trusted: order.node.run.node.rawValue))
    (request.executors, request.limit) = (order.node.executors(for: order.runner), order.count)
    return (try? await runner.lease(request, to: order.node.run)) ?? []
  }

  /// Notes that a runner has waiting jobs that this node did not start.
  func noteWork(of runner: RunnerName) {
    candidates.insert(runner)
    scheduleReview()
  }

  /// Returns the peers that have the labels and the executor for a job.
  func nodes(for job: Backlog.Needs, of runner: Runner) -> [NodeName] {
    nodes.filter { matches($1, runner) && $1.executors(for: runner.name).contains(job.executor) }.map(\.key)
  }

  private func clusterRunner(_ name: RunnerName) -> Runner? {
    local.assumeIsolated { $0.runners[name] }.flatMap { $0.settings.workers == .cluster ? $0 : nil }
  }

  /// The runners of a queue execute each other's jobs, so a node needs the labels of all of them.
  private func matches(_ node: ExecutingNode, _ runner: Runner) -> Bool {
    runner.queue.assumeIsolated { $0.demands }.values.allSatisfy { demand in
      var labels = NodeLabels(node.labels)
      labels.resources = capacities[node.run.node] ?? ResourceAmounts()
      return demand.isMet(by: labels)
    }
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
    var offers: [Int: [WorkOffer]] = [:]
    for name in candidates {
      guard let runner = clusterRunner(name), case var rest = runner.queue.assumeIsolated({ $0.startable(by: name) }),
        rest > 0
      else {
        candidates.remove(name)
        continue
      }
      for (index, wait) in waits.enumerated() where !wait.known.contains(name) && matches(wait.node, runner) {
        guard rest > 0 else {
          scheduleRetry()
          break
        }
        let executors = wait.node.executors(for: name)
        guard runner.queue.assumeIsolated({ $0.hasJob(for: name, executors: executors, at: wait.node.run.node) }) else {
          continue
        }
        offers[index, default: []].append(WorkOffer(runner: name, size: runner.resources))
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
}
