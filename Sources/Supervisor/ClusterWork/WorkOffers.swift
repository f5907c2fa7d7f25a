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

  private struct Wait {
    let node: ExecutingNode
    let known: Set<RunnerName>
    let offer: Promise<[RunnerName]>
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

  /// Waits until runners have a job that the node could start.
  /// - Parameter known: the runners for which the node awaits a slot already.
  func wait(_ node: ExecutingNode, known: [RunnerName]) async -> [RunnerName] {
    let offer = Promise<[RunnerName]>(on: loop)
    nodes[node.run.node] = node
    waits.append(Wait(node: node, known: Set(known), offer: offer))
    defer { waits.removeAll { $0.offer === offer } }
    scheduleReview()
    return await offer.valueUnlessCancelled(atMost: Self.longestWait) ?? []
  }

  /// Leases the jobs that can start now, and records them as started.
  func take(_ order: WorkOrder) async -> [LeasedJob] {
    guard let runner = clusterRunner(order.runner), Self.matches(order.node, runner) else { return [] }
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
    nodes.filter { Self.matches($1, runner) && $1.executors(for: runner.name).contains(job.executor) }.map(\.key)
  }

  private func clusterRunner(_ name: RunnerName) -> Runner? {
    local.assumeIsolated { $0.runners[name] }.flatMap { $0.settings.workers == .cluster ? $0 : nil }
  }

  /// The runners of a queue execute each other's jobs, so a node needs the labels of all of them.
  private static func matches(_ node: ExecutingNode, _ runner: Runner) -> Bool {
    runner.queue.assumeIsolated { $0.demands }.values.allSatisfy { $0.isMet(by: NodeLabels(node.labels)) }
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
    var offers: [Int: [RunnerName]] = [:]
    for name in candidates {
      guard let runner = clusterRunner(name), case var rest = runner.queue.assumeIsolated({ $0.startable(by: name) }),
        rest > 0
      else {
        candidates.remove(name)
        continue
      }
      for (index, wait) in waits.enumerated() where !wait.known.contains(name) && Self.matches(wait.node, runner) {
        guard rest > 0 else {
          scheduleRetry()
          break
        }
        let executors = wait.node.executors(for: name)
        guard runner.queue.assumeIsolated({ $0.hasJob(for: name, executors: executors, at: wait.node.run.node) }) else {
          continue
        }
        offers[index, default: []].append(name)
        rest -= 1
      }
    }
    for (index, names) in offers { waits[index].offer.resolve(names) }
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
