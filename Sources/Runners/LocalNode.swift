import EventLoop
import Logging
import Synchronization

/// The runners and queues that this node hosts. It knows nothing of other nodes: a `RunnerOwnership` adds and detaches
/// runners.
package actor LocalNode {
  // What the runners share.
  package nonisolated let execution: NodeExecution
  package nonisolated let held: HeldJobs
  package nonisolated let gate: StartGate
  package nonisolated let dependencies: JobDependencies
  package nonisolated let ends: JobEndRecorder
  package nonisolated let rates: RateLedger
  package nonisolated let uniqueKeys: UniqueKeys
  package nonisolated let callers: CallerLimits
  package nonisolated let catalog: CatalogDirectory
  package nonisolated let labels: LabelDirectory
  package nonisolated let runNotes: RunNotes
  package nonisolated let measurements: JobMeasurements
  package nonisolated let failingJobs: FailingJobs
  package nonisolated let leaseLosses = Mutex(LeaseLosses())
  package nonisolated let dataLosses = Mutex(DataLosses())
  /// When this node last took runners whose owner had failed.
  package nonisolated let lastAdoption = Mutex<ContinuousClock.Instant?>(nil)
  package nonisolated let loop: EventLoop
  private nonisolated let node: NodeName
  package nonisolated let store: any FullJobStore
  private nonisolated let workspaces: Workspaces
  private nonisolated let events: RunnerEvents
  private nonisolated let lifecycle: NodeLifecycle
  private nonisolated let tasks: BackgroundTasks
  private nonisolated let logger: Logger

  /// Settings of the runners that the configuration names.
  package nonisolated let configured: [RunnerName: RunnerSettings]
  package private(set) var runners: [RunnerName: Runner] = [:]
  package private(set) var queues: [QueueName: JobQueue] = [:]
  /// Runners whose removal has begun, but has not been published to the cluster yet.
  package private(set) var removing: Set<RunnerName> = []
  /// Runners that this node is recording as its own in the store and beginning to host (`RunnerOwnership.acquire`).
  package private(set) var acquiring: Set<RunnerName> = []
  /// Runners that a shared store lists under another process with this node's name, as after a lost data directory.
  private var heldByPredecessor: Set<RunnerName> = []
  /// Until when placement leaves a runner that nobody has claimed since a move of the store to its former owner.
  package private(set) var importedOwnersEnd: ContinuousClock.Instant?
  private let acquisitionEnds: Waiters
  package nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }

  package nonisolated let tail: EventLogTail

  package init(_ context: RunnerContext, configured: [RunnerSettings]) {
    execution = context.execution
    held = context.held
    gate = context.gate
    dependencies = context.dependencies
    ends = context.ends
    failingJobs = context.failingJobs
    rates = context.rates
    uniqueKeys = context.uniqueKeys
    callers = context.callers
    catalog = context.catalog
    labels = context.labels
    runNotes = context.schedules.runNotes
    measurements = context.measurements
    loop = context.loop
    node = context.node
    store = context.store
    workspaces = context.workspaces
    events = context.events
    lifecycle = context.lifecycle
    tasks = context.tasks
    logger = context.logger
    tail = EventLogTail(
      node: node, store: store, retainedEvents: context.settings.retainedEvents, tasks: tasks, loop: loop)
    self.configured = Dictionary(configured.map { ($0.name, $0) }, uniquingKeysWith: { $1 })
    acquisitionEnds = Waiters(on: loop)
  }

  /// Returns the hosted runner of this name.
  package func runner(_ name: RunnerName) throws(SupervisorError) -> Runner {
    if let runner = runners[name] { return runner }
    // A node that has lost its lease hosts no runners. Report that, rather than that the runner does not exist.
    try lifecycle.refuseIfSuspended()
    throw notHosted(name)
  }

  /// The error for a runner that this node does not host.
  package func notHosted(_ name: RunnerName) -> SupervisorError {
    guard heldByPredecessor.contains(name) else { return .runnerNotFound(name) }
    return .nodeNotReached(node, "runner \(name) has no owner at present")
  }

  package func keepImportedOwners(until end: ContinuousClock.Instant) { importedOwnersEnd = end }

  package func setHeldByPredecessor(_ names: [RunnerName]) { heldByPredecessor = Set(names) }

  /// Returns those of the named runners that are hosted; all hosted runners if `names` is `nil`.
  package func runners(named names: [RunnerName]?) -> [Runner] {
    names?.compactMap { runners[$0] } ?? Array(runners.values)
  }

  // MARK: Status

  package func status(_ name: RunnerName) async throws(SupervisorError) -> RunnerStatus {
    let runner = try runner(name)
    return await withStoredCounts([await runner.status(queued: await runner.queue.count)])[0]
  }

  package func statuses() async -> [RunnerStatus] { await withStoredCounts(await ownStatuses()) }

  /// Returns the runners' statuses, counting only jobs that ended since each runner came to this node.
  package func ownStatuses() async -> [RunnerStatus] {
    // Runners that share a queue all report its full length.
    var queued: [QueueName: Int] = [:]
    for queue in queues.values { queued[queue.name] = await queue.countInMemory }
    // Ask for the others concurrently, since each may take a second while the store is blocked.
    let long = queues.values.filter { queued[$0.name] == nil }
    for (queue, count) in zip(long, await long.concurrentMap { await $0.count }) { queued[queue.name] = count }
    var statuses: [RunnerStatus] = []
    for runner in runners.values { statuses.append(await runner.status(queued: queued[runner.queue.name] ?? 0)) }
    return statuses
  }

  /// Replaces the in-memory counts of ended jobs with the store's. Keeps the in-memory counts if the store fails.
  private func withStoredCounts(_ statuses: [RunnerStatus]) async -> [RunnerStatus] {
    guard !statuses.isEmpty, let ended = try? await store.endedJobs(of: statuses.map(\.name)) else {
      return statuses
    }
    return statuses.map { $0.with(ended[$0.name] ?? EndedJobs()) }
  }

  /// Counts the ended jobs in this node's store for each of `names`, in order. Local runners count as zero, because
  /// their status already includes these jobs.
  package func endedJobs(of names: [RunnerName]) async throws(SupervisorError) -> [EndedJobs] {
    let ended = try await mappingStoreErrors(await store.endedJobs(of: names))
    return names.map { runners[$0] == nil ? ended[$0] ?? EndedJobs() : EndedJobs() }
  }

  /// Returns why a runner's queue is on hold; `nil` if it is not.
  package func holdReason(_ runner: RunnerName) async -> String? {
    guard let queue = runners[runner]?.queue else { return nil }
    return await gate.reason(of: queue.name)
  }

  // MARK: Settings

  /// Returns a runner's effective settings, with overrides applied and its requirements checked against this node.
  private func effective(_ settings: RunnerSettings) -> RunnerSettings {
    var settings = catalog[settings.name].applied(to: settings, withheld: execution.executors.withheld)
    // Remote workers can execute the jobs that are too large for this node.
    if settings.workers == .local || settings.workers == .cluster { settings.nodes.size = settings.resources }
    settings.isMisplaced = !settings.nodes.isMet(by: labels[node])
    settings.lacksCode = lacksCode(of: settings.name)
    if settings.workers == .cluster { settings.ownerLabels = labels[node] }
    // The runner moves to a node that fits. While that node is down, waiting jobs are reported as a problem.
    let wanted = settings.nodes
    if settings.isMisplaced, settings.workers != .cluster, !labels.all.contains(where: { wanted.isMet(by: $0) }) {
      logger.warning(
        "this node's labels do not meet a runner's requirements, so it starts none of that runner's jobs",
        metadata: ["runner": "\(settings.name)", "requires": "\(settings.nodes.text)"])
    }
    return settings
  }

  /// Returns a runner's configured settings if name and queue match, otherwise the defaults.
  package nonisolated func settings(for name: RunnerName, queue: QueueName) -> RunnerSettings {
    if let settings = configured[name], settings.queue == queue { return settings }
    return RunnerSettings(name: name, queue: queue)
  }

  /// Reapplies a runner's effective settings after a change.
  package func adjust(_ name: RunnerName) async {
    guard let runner = runners[name] else { return }
    let settings = effective(settings(for: name, queue: runner.queue.name))
    await runner.adjust(settings)
    await runner.queue.adjust(runner)
    logger.info(
      "runner adjusted",
      metadata: [
        "runner": "\(name)", "concurrency": "\(settings.concurrency)", "paused": "\(catalog[name].isPaused)",
      ])
  }

  /// Returns all effective settings of a hosted runner.
  package func effectiveSettings(of name: RunnerName) throws(SupervisorError) -> RunnerOverrides {
    // The runner gets a change in a task of its own, which the response to that change can overtake.
    let base = settings(for: name, queue: try runner(name).queue.name)
    let current = catalog[name].applied(to: base, withheld: execution.executors.withheld)
    return RunnerOverrides(current, isPaused: catalog[name].isPaused)
  }

  /// Validates a job against its runner's settings, including those changed at run time.
  package func check(_ job: Job, queue: QueueName) async throws(SupervisorError) {
    _ = try await unhostedRunner(RegisteredRunner(name: job.runner, queue: queue, isStopped: true)).check(job)
  }

  // MARK: Creating

  /// Returns an instance of a runner that takes no jobs from any queue.
  package nonisolated func unhostedRunner(_ entry: RegisteredRunner, with planned: RunnerOverrides? = nil) -> Runner {
    let settings = (planned ?? catalog[entry.name]).applied(
      to: settings(for: entry.name, queue: entry.queue), withheld: execution.executors.withheld)
    return makeRunner(settings, queue: makeQueue(entry.queue), isStopped: entry.isStopped, epoch: entry.epoch)
  }

  nonisolated func makeQueue(_ name: QueueName) -> JobQueue {
    JobQueue(
      name: name, settings: execution.settings, store: store, dependencies: dependencies, ends: ends, rates: rates,
      loop: loop, logger: logger, isWithheld: { [runNotes] in runNotes.withholding($0) != nil })
  }

  /// Lets the queues start the jobs that no `RunNote` withholds any more.
  package func readmitWithheld() {
    for queue in queues.values { queue.assumeIsolated { $0.readmitWithheld() } }
  }

  nonisolated func makeRunner(_ settings: RunnerSettings, queue: JobQueue, isStopped: Bool, epoch: UInt64 = 1) -> Runner
  {
    Runner(
      settings, queue: queue, isStopped: isStopped, epoch: epoch, store: store, execution: execution, held: held,
      gate: gate, dependencies: dependencies, ends: ends, uniqueKeys: uniqueKeys, callers: callers,
      catalog: catalog, events: events, lifecycle: lifecycle, measurements: measurements, tasks: tasks, loop: loop,
      logger: logger)
  }

  // MARK: Hosting

  /// Hosts a runner.
  /// - Parameters:
  ///   - isOpen: whether it may start jobs at once; ignored for a stopped runner.
  ///   - isLoaded: whether its backlog is loaded; if not, its queue starts no job yet.
  @discardableResult
  package func add(
    _ settings: RunnerSettings, isStopped: Bool, epoch: UInt64, isOpen: Bool = true, isLoaded: Bool = true
  ) async -> Runner {
    let queue = queues[settings.queue] ?? makeQueue(settings.queue)
    queues[settings.queue] = queue
    // An acquisition may have waited for the store until after `shutDown`, which would not wait for this queue's jobs.
    if lifecycle.phase == .stopping { await queue.close() }
    let runner = makeRunner(effective(settings), queue: queue, isStopped: isStopped, epoch: epoch)
    runners[settings.name] = runner
    await queue.add(runner, isOpen: isOpen && !isStopped, isLoaded: isLoaded)
    return runner
  }

  /// Stops hosting a runner that has a new owner. Its running jobs continue.
  /// - Returns: the runner, or `nil` if it was not hosted.
  package func detach(_ name: RunnerName, for owner: NodeName, epoch: UInt64) async -> Runner? {
    guard let runner = runners.removeValue(forKey: name) else { return nil }
    await tail.noteDetached(name)
    await runner.queue.setOpen(name, false)
    await runner.queue.remove(name)
    await dropIfUnused(runner.queue)
    logger.info(
      "runner has a new owner", metadata: ["runner": "\(name)", "node": "\(owner)", "epoch": "\(epoch)"])
    return runner
  }

  /// Stops hosting all runners and returns them. Their running jobs continue.
  package func detachAll() async -> [Runner] {
    let detached = Array(runners.values)
    (runners, queues) = ([:], [:])
    for runner in detached {
      await tail.noteDetached(runner.name)
      await runner.queue.close()
    }
    return detached
  }

  /// Marks runners as being acquired until `endAcquisition`, after any other acquisition of one of them has ended.
  package func beginAcquisition(_ names: [RunnerName]) async {
    await acquisitionEnds.wait(while: { names.contains(where: acquiring.contains) })
    acquiring.formUnion(names)
  }

  /// Clears the mark that `beginAcquisition` set, and wakes the calls that wait for that. Call it on the loop.
  package nonisolated func endAcquisition(_ names: [RunnerName]) {
    assumeIsolated { $0.acquiring.subtract(names) }
    acquisitionEnds.resumeAll()
  }

  /// Waits until a runner is not being acquired, even if the task is cancelled.
  package func waitForAcquisition(of name: RunnerName) async {
    await acquisitionEnds.wait(while: { acquiring.contains(name) })
  }

  /// Waits until no runner is being acquired, or the task is cancelled.
  package func waitForAcquisitions() async { await acquisitionEnds.waitUnlessCancelled(while: { !acquiring.isEmpty }) }

  /// Keeps placement from hosting a runner again until `endRemoval`.
  /// - Returns: `false` if another call is already removing it.
  package func beginRemoval(_ name: RunnerName) -> Bool { removing.insert(name).inserted }
  package nonisolated func endRemoval(_ name: RunnerName) { assumeIsolated { _ = $0.removing.remove(name) } }

  /// Forgets a runner and ends its jobs.
  /// - Parameter beforeWaiting: runs once the waiting jobs have ended, before the running ones are stopped.
  package func forget(_ name: RunnerName, beforeWaiting: (@Sendable () async -> Void)? = nil)
    async throws(SupervisorError)
  {
    let runner = try runner(name)
    try await mappingStoreErrors(await store.forget(name))
    guard runners[name] === runner else { throw .runnerNotFound(name) }
    runners[name] = nil
    await runner.queue.removeForGood(name)
    let outcome = await Result.of { () async throws(SupervisorError) in
      try await endJobs(ofRemoved: runner, beforeWaiting: beforeWaiting)
    }
    await runner.queue.forgetRemoval(of: name)
    try outcome.get()
    logger.info("runner removed", metadata: ["runner": "\(name)"])
  }

  private func endJobs(ofRemoved runner: Runner, beforeWaiting: (@Sendable () async -> Void)?)
    async throws(SupervisorError)
  {
    let reason = "its runner \(runner.name) was removed"
    await runner.remove(reason)
    await dropIfUnused(runner.queue)
    // A running job may be queued again, for a retry, before the running ones are listed. It then stays queued, since
    // the queue does not take it back, so the last pass finds it.
    for status in [JobStatus.created, .queued, .running, .queued] {
      if status == .running { await beforeWaiting?() }
      // The store has forgotten the runner, so no later call could end these jobs. Wait until it is available again.
      while let error = await stopJobs(of: runner, status, reason) {
        guard case .unavailable = error, lifecycle.phase < .leaving,
          (try? await loop.sleep(for: .milliseconds(200))) != nil
        else { throw .store(error) }
      }
    }
    try await runner.stopRunner(force: true, reason: reason)
  }

  /// Ends all jobs of a runner that are in this state, wherever they wait or run.
  /// - Returns: the store's error if some of them are left.
  private func stopJobs(of runner: Runner, _ status: JobStatus, _ reason: String) async -> JobStoreError? {
    var query = JobQuery(limit: 256, parts: [])
    query.runner = runner.name
    query.status = status
    while true {
      let page: JobPage
      do { page = try await store.query(query) } catch { return error }
      let outcomes = await page.jobs.concurrentMap { record in
        await Result.of { () async throws(SupervisorError) in try await runner.stop(record.job.id, reason: reason) }
      }
      for case .failure(.store(let error)) in outcomes {
        // Other errors mean that the job has ended meanwhile, and stays as it is.
        if case .unavailable = error { return error }
      }
      guard let next = page.next else { return nil }
      query.cursor = next
    }
  }

  /// Forgets a queue that has no runners and cancels its timers.
  private func dropIfUnused(_ queue: JobQueue) async {
    guard await !queue.hasRunners else { return }
    await queue.close()
    queues[queue.name] = nil
  }

  // MARK: Starting and stopping

  /// Kills the job processes left by this node's previous run, and begins to remove their workspaces.
  package func killOrphans(_ recorded: [ProcessIdentity], hadJobs: Bool = true) async {
    let instance = execution.settings.instance
    let killed =
      (try? await loop.blocking { Orphans.kill(instance: instance, recorded: recorded, hadJobs: hadJobs) }) ?? 0
    if killed > 0 {
      logger.warning("killed orphaned processes of the previous run", metadata: ["processes": "\(killed)"])
    }
    await workspaces.startSweep()
  }

  /// Lets all runners that are not stopped start jobs. Called once the node knows which runners it owns.
  package func open() async {
    for runner in runners.values where await runner.state == .running { await runner.startRunner() }
  }

  /// Sets whether these runners may start jobs from their queues; stopped runners stay stopped.
  package func setOpen(_ names: [RunnerName], _ isOpen: Bool) async {
    for name in names {
      guard let runner = runners[name], await runner.state == .running else { continue }
      await runner.queue.setOpen(name, isOpen)
    }
  }

  /// - Returns: the new registration, which the caller must announce.
  package func startRunner(_ name: RunnerName) async throws(SupervisorError) -> RegisteredRunner {
    let runner = try runner(name)
    try lifecycle.refuseIfStopping()
    let entry = try await saveRegistration(runner, isStopped: false)
    await runner.startRunner()
    return entry
  }

  /// Stops a runner without waiting for its running jobs; `force` stops them too.
  /// - Returns: the new registration, which the caller must announce.
  package func beginStop(of runner: Runner, force: Bool) async throws(SupervisorError) -> RegisteredRunner {
    // Stop first, so that it works even if the disk refuses writes; the caller then learns that it was not persisted.
    await runner.beginStop(force: force)
    return try await saveRegistration(runner, isStopped: true)
  }

  /// Persists whether a runner is stopped, so that the state survives a restart.
  private func saveRegistration(_ runner: Runner, isStopped: Bool) async throws(SupervisorError) -> RegisteredRunner {
    guard runners[runner.name] === runner, !removing.contains(runner.name) else { throw .runnerNotFound(runner.name) }
    let entry = RegisteredRunner(
      name: runner.name, queue: runner.settings.queue, isStopped: isStopped, epoch: runner.epoch)
    try await mappingStoreErrors(await store.save(entry))
    return entry
  }

  /// Makes the queues follow a change of the lifecycle that pauses or resumes all runners.
  package func reviewPauses() async {
    for runner in runners.values { await runner.queue.adjust(runner) }
  }

  /// Begins the shutdown. A job that started while the runners move would get only the rest of the time to finish.
  package func leave() async {
    lifecycle.enter(.leaving)
    await reviewPauses()
  }

  /// Stops starting jobs for the node's shutdown, gives the running ones `time` to finish, and then kills the rest.
  package func shutDown(within time: Duration) async {
    lifecycle.enter(.stopping)
    for queue in queues.values { await queue.close() }
    // Every runner with a job in progress, including released or replaced ones that are no longer in `runners`.
    _ = await held.runners.concurrentMap { await $0.shutDown(within: time) }
  }

  /// The executors that a runner with these overrides may use on this node; `nil` for the default ones.
  package nonisolated func allowedExecutors(of name: RunnerName, queue: QueueName, overrides: RunnerOverrides)
    -> Set<ExecutorName>?
  {
    overrides.applied(to: settings(for: name, queue: queue), withheld: execution.executors.withheld)
      .executors
  }
}
