import EventLoop
import Logging

/// The runners that this node hosts and the jobs in its store. It makes no ownership decisions: `RunnerRegistry` tells
/// it what to host and release, and publishes the outcome to the cluster.
///
/// Job calls are in `LocalNode+Jobs.swift`, crash recovery in `LocalNode+Recovery.swift`, and job transfer in
/// `LocalNode+Departure.swift` and `LocalNode+Arrival.swift`.
actor LocalNode {
  nonisolated let context: RunnerContext
  nonisolated var unownedExecutor: UnownedSerialExecutor { context.loop.asUnownedSerialExecutor() }
  /// The current runner ownership and cluster membership.
  nonisolated let view: ClusterView
  /// Calls the previous and next owners of runners.
  nonisolated let peers: Peers
  /// Settings of the runners that the configuration names.
  let configured: [RunnerName: RunnerSettings]
  var runners: [RunnerName: Runner] = [:]
  var queues: [QueueName: JobQueue] = [:]
  /// Runners that have another owner now, and of which jobs remain here.
  var departed: [RunnerName: Departure] = [:]
  /// The state of job transfers to and from other nodes (`JobTransfer.swift`).
  var outgoing = OutgoingTransfers()
  var incoming = IncomingTransfers()
  /// Asks former owners of runners for their jobs.
  var pulls: [Backlog.Transfer: (runner: Runner, task: Task<Void, Never>)] = [:]
  /// Retries transfers whose responses were lost.
  var resolving: Task<Void, Never>?
  /// Grows whenever something has happened that a transfer may wait for.
  var transferChange: UInt64 = 0
  /// The tasks that wait for departures and transfers to progress.
  let departures: Waiters
  var isClosing = false
  private(set) var isDraining = false
  /// Why this node must not run jobs at present, if so.
  var leaseLoss: String?
  /// The tasks that reload the backlogs of returned runners (`LocalNode+Departure.swift`).
  var returning: [RunnerName: Task<Void, Never>] = [:]
  /// Waits for the end of jobs that run elsewhere and take slots here (`LocalNode+Shared.swift`).
  var elsewhere: [JobID: Task<Void, Never>] = [:]
  /// Whether its runners may take jobs: the node knows what it owns.
  private(set) var hasOpened = false

  init(context: RunnerContext, configured: [RunnerName: RunnerSettings], view: ClusterView, peers: Peers) {
    self.context = context
    self.configured = configured
    self.view = view
    self.peers = peers
    departures = Waiters(on: context.loop)
  }

  /// The runner of this name that lives here.
  func runner(_ name: RunnerName) throws(SupervisorError) -> Runner {
    if let runner = runners[name] { return runner }
    if let leaseLoss { throw .store(.unavailable(leaseLoss, retryAfterMilliseconds: 1000)) }
    throw .runnerNotFound(name)
  }

  // MARK: Calls about runners

  /// - Returns: the runner, whose new state the caller must publish.
  func startRunner(_ name: RunnerName) async throws(SupervisorError) -> Runner {
    let runner = try runner(name)
    guard !isDraining else { throw .draining }
    try await record(runner, isStopped: false)
    await runner.startRunner()
    return runner
  }

  /// Returns when its running jobs have ended; with `force` it stops them.
  /// - Returns: the runner, whose new state the caller must publish.
  func stopRunner(_ name: RunnerName, force: Bool) async throws(SupervisorError) -> Runner {
    let runner = try runner(name)
    // Stop first, so that it works even if the disk refuses writes; the caller then learns that it was not persisted.
    try await runner.stopRunner(force: force)
    try await record(runner, isStopped: true)
    return runner
  }

  func status(_ name: RunnerName) async throws(SupervisorError) -> RunnerStatus {
    let runner = try runner(name)
    return await counted([await runner.status(queued: await runner.queue.count)])[0]
  }

  func statuses() async -> [RunnerStatus] { await counted(await ownStatuses()) }

  /// Returns the runners' statuses, counting only jobs that ended since each runner came to this node.
  func ownStatuses() async -> [RunnerStatus] {
    // Runners that share a queue all report its full length.
    var queued: [QueueName: Int] = [:]
    for queue in queues.values { queued[queue.name] = await queue.count }
    var statuses: [RunnerStatus] = []
    for runner in runners.values { statuses.append(await runner.status(queued: queued[runner.queue.name] ?? 0)) }
    return statuses
  }

  // MARK: Hosting

  /// The runners that live here, with their epochs, and those of which jobs are on their way to another owner.
  var residents: (hosted: [RunnerName: UInt64], departed: [RunnerName: RegisteredRunner]) {
    (runners.mapValues(\.epoch), departed.mapValues(\.entry))
  }

  /// Returns a runner's effective settings, with overrides applied and its requirements checked against this node.
  private func settingsHere(_ settings: RunnerSettings) -> RunnerSettings {
    var settings = context.overrides[settings.name].applied(to: settings, withheld: context.executors.withheld)
    settings.isMisplaced = !settings.nodes.isMet(by: context.labels[context.node])
    if settings.isMisplaced {
      context.logger.warning(
        "this node lacks what a runner requires, and starts none of its jobs",
        metadata: ["runner": "\(settings.name)", "requires": "\(settings.nodes.text)"])
    }
    return settings
  }

  /// Returns a runner's configured settings if name and queue match, otherwise the defaults.
  func settings(for name: RunnerName, queue: QueueName) -> RunnerSettings {
    if let settings = configured[name], settings.queue == queue { return settings }
    return RunnerSettings(name: name, queue: queue)
  }

  /// Takes ownership of runners: commits it to the store, then hosts them.
  /// - Returns: those that it really owns; where the nodes share a store, the store decides.
  /// - Parameter giver: their present owner, which agrees.
  func host(_ entries: [RegisteredRunner], from giver: NodeName?) async throws(SupervisorError) -> [RegisteredRunner] {
    if let shared = context.shared { return try await host(entries, consented: giver != nil, in: shared) }
    let store = context.store
    // End departures before saving ownership, so that a departure's last write cannot come after it.
    var formers: [RunnerName: Departure] = [:]
    for entry in entries { formers[entry.name] = await endDeparture(entry.name) }
    do throws(SupervisorError) {
      try await withEach(entries) { (entry) async throws(SupervisorError) in try await storing(await store.save(entry))
      }
    } catch {
      for former in formers.values { depart(former.entry, runner: former.runner, isRecorded: former.isRecorded) }
      throw error
    }
    for entry in entries where runners[entry.name] == nil {
      let former = formers[entry.name]
      let settings = settings(for: entry.name, queue: entry.queue)
      let runner = await add(
        settings, isStopped: entry.isStopped, epoch: entry.epoch, isRead: former == nil && giver == nil)
      if let giver {
        await beginPull(runner, from: giver)
        if former == nil { await runner.queue.setRead(runner.name) }
      }
      if let former { await takeBack(runner, from: former) }
    }
    return entries
  }

  @discardableResult
  func add(
    _ settings: RunnerSettings, isStopped: Bool, epoch: UInt64, isOpen: Bool = true, isRead: Bool = true
  ) async -> Runner {
    let queue =
      queues[settings.queue]
      ?? JobQueue(name: settings.queue, context: context)
    queues[settings.queue] = queue
    let runner = Runner(
      settingsHere(settings), queue: queue, context: context, isStopped: isStopped, epoch: epoch)
    runners[settings.name] = runner
    await queue.add(runner, isOpen: isOpen && !isStopped, isRead: isRead)
    return runner
  }

  /// Reapplies a runner's effective settings after a change.
  func adjust(_ name: RunnerName) async {
    guard let runner = runners[name] else { return }
    let settings = settingsHere(settings(for: name, queue: runner.queue.name))
    await runner.adjust(settings)
    await runner.queue.adjust(runner)
    context.logger.info(
      "runner adjusted",
      metadata: [
        "runner": "\(name)", "concurrency": "\(settings.concurrency)", "paused": "\(context.overrides[name].isPaused)",
      ])
  }

  /// Returns all effective settings of a hosted runner.
  func present(_ name: RunnerName) throws(SupervisorError) -> RunnerOverrides {
    RunnerOverrides(try runner(name).settings, isPaused: context.overrides[name].isPaused)
  }

  /// Forgets a runner and ends its jobs.
  func forget(_ name: RunnerName) async throws(SupervisorError) {
    let runner = try runner(name)
    try await storing(await context.store.forget(name))
    guard runners[name] === runner else { throw .runnerNotFound(name) }
    runners[name] = nil
    await runner.queue.remove(name)
    let reason = "its runner \(name) was removed"
    await runner.remove(reason)
    await dropIfUnused(runner.queue)
    for status in [JobStatus.created, .queued, .running] { try await stopJobs(of: runner, status, reason) }
    try await runner.stopRunner(force: true, reason: reason)
    context.logger.info("runner removed", metadata: ["runner": "\(name)"])
  }

  /// Forgets a queue that has no runners and cancels its timers.
  func dropIfUnused(_ queue: JobQueue) async {
    guard await queue.runnerNames.isEmpty else { return }
    await queue.drain()
    queues[queue.name] = nil
  }

  /// Opens all runners that are not stopped: the node knows now what it owns.
  func open() async {
    hasOpened = true
    for runner in runners.values where await runner.state == .running { await runner.startRunner() }
  }

  /// Sets whether these runners take jobs; stopped runners stay stopped.
  func setOpen(_ names: [RunnerName], _ isOpen: Bool) async {
    for name in names {
      guard let runner = runners[name], await runner.state == .running else { continue }
      await runner.queue.setOpen(name, isOpen)
    }
  }

  /// The node is stopping: nothing starts any more.
  func stopStarting() async {
    isDraining = true
    for queue in queues.values { await queue.drain() }
  }

  /// Stops starting jobs and gives the running ones `time` to finish.
  func drain(for time: Duration) async {
    await stopStarting()
    await withDiscardingTaskGroup { group in
      for runner in await context.held.runners { group.addTask { await runner.drain(for: time) } }
    }
  }

  // MARK: Parts

  /// Writes whether it is stopped, so that a restart finds it as it was.
  private func record(_ runner: Runner, isStopped: Bool) async throws(SupervisorError) {
    let entry = RegisteredRunner(
      name: runner.name, queue: runner.settings.queue, isStopped: isStopped, epoch: runner.epoch)
    try await storing(await context.store.save(entry))
  }

  /// Ends all jobs of a runner that are in this state, wherever they wait or run.
  private func stopJobs(
    of runner: Runner, _ status: JobStatus, _ reason: String
  ) async throws(SupervisorError) {
    var query = JobQuery(limit: 256, parts: [])
    query.runner = runner.name
    query.status = status
    while true {
      let page = try await storing(await context.store.query(query))
      await withDiscardingTaskGroup { group in
        // One that has meanwhile ended stays as it is.
        for record in page.jobs { group.addTask { try? await runner.stop(record.job.id, reason: reason) } }
      }
      guard let next = page.next else { return }
      query.cursor = next
    }
  }

  /// Fails many jobs, several in one commit. One that has meanwhile ended stays as it is.
  func fail(_ ids: [JobID], _ reason: String) async throws(SupervisorError) {
    let context = self.context
    var next = ids.startIndex
    while next < ids.endIndex {
      let part = ids[next..<min(next + 256, ids.endIndex)]
      next = part.endIndex
      await withDiscardingTaskGroup { group in
        for id in part {
          group.addTask {
            let step = JobTransition.finish(.failed, .error(reason), nil, at: .now)
            if let record = try? await context.store.transition(id, step) { context.logEnd(of: record, reason: reason) }
          }
        }
      }
    }
  }
}

/// Runs `body` for all elements concurrently, so that they share costs such as a commit; throws the first failure in
/// element order.
func withEach<Element: Sendable, Failure: Error>(
  _ elements: [Element], _ body: @escaping @Sendable (Element) async throws(Failure) -> Void
) async throws(Failure) {
  for failure in await failures(of: elements, body) { if let failure { throw failure } }
}

/// Runs `body` for all elements, at most `maximum` at a time.
/// - Parameter executor: the executor on which the tasks start in element order; `nil` for any.
/// - Returns: each element's error, or `nil` on success.
func failures<Element: Sendable, Failure: Error>(
  of elements: [Element], atOnce maximum: Int = .max, on executor: (any TaskExecutor)? = nil,
  _ body: @escaping @Sendable (Element) async throws(Failure) -> Void
) async -> [Failure?] {
  await withTaskGroup(of: (Int, Failure?).self) { group in
    var failures = [Failure?](repeating: nil, count: elements.count)
    for (place, element) in elements.enumerated() {
      if place >= maximum, let (done, failure) = await group.next() { failures[done] = failure }
      group.addTask(executorPreference: executor) {
        do throws(Failure) {
          try await body(element)
          return (place, nil)
        } catch {
          return (place, error)
        }
      }
    }
    for await (place, failure) in group { failures[place] = failure }
    return failures
  }
}
