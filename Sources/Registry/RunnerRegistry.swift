import Cluster
import EventLoop
import Gossip
import Logging

/// The entry point to a node's runners and jobs. It wires the parts of one node, starts and stops them, and has no
/// state of its own.
///
/// Each subject has a part of its own, such as `JobControl`.
public actor RunnerRegistry {
  package nonisolated let context: RunnerContext
  package nonisolated let view: ClusterView
  package nonisolated let leaseholders = LeaseholderCache()
  nonisolated let snapshots = ClusterSnapshots()
  package nonisolated let local: LocalNode
  nonisolated let ownership: any RunnerOwnership
  nonisolated let hosting: RunnerHosting
  nonisolated let placement: PlacementLoop
  private nonisolated let healthRouting: HealthRouting
  nonisolated let faultReports: FaultReports
  nonisolated let nodeMaintenance: NodeMaintenance
  package nonisolated let webhookRelay: WebhookRelay
  package nonisolated let space: SpaceKeeper
  nonisolated let localLeases: LocalLeases
  package nonisolated let localJobs: LocalJobs
  private nonisolated let leaseCalls: LeaseCalls
  private nonisolated let ownResults: OwnResults
  private nonisolated let peerNames: PeerNames?
  nonisolated let clusterWork: ClusterWork
  nonisolated let clusterWorker: ClusterWorker
  package nonisolated let router: Router
  package nonisolated let routing: any JobRouting
  package nonisolated let files: ClusterFiles
  package nonisolated let membership: Membership
  package nonisolated let runners: RunnerControl
  package nonisolated let submissions: JobSubmitter
  package nonisolated let lists: JobLists
  package nonisolated let jobs: JobControl
  package nonisolated let runControl: RunControl
  package nonisolated let eventLogs: EventLogs
  package nonisolated let leases: WorkerLeases
  package nonisolated let exports: ClusterExport
  package nonisolated let moves: ClusterMove
  package nonisolated let restarts: ClusterRestarts
  package nonisolated let workKeeper: WorkKeeper
  package nonisolated let maintenance: ClusterMaintenance
  package nonisolated let survey: ClusterSurvey
  package nonisolated let services: ServiceControl
  package nonisolated let releases: ReleaseControl
  package nonisolated let problems: ProblemMonitor
  /// How long calls to other nodes take.
  public nonisolated let peerCalls: Histogram
  package nonisolated var node: NodeName { context.node }
  package nonisolated var loop: EventLoop { context.loop }
  package nonisolated var store: any FullJobStore { context.store }
  public nonisolated var unownedExecutor: UnownedSerialExecutor { context.loop.asUnownedSerialExecutor() }

  /// Creates a registry that does not serve yet; call `recover` next.
  /// - Parameters:
  ///   - preferences: the configured placement preferences.
  ///   - system: the cluster's actor system, or `nil` for a standalone node.
  public init(
    context: RunnerContext, configured: [RunnerSettings] = [], preferences: [QueueName: NodeName] = [:],
    system: ClusterSystem? = nil
  ) {
    let isClustered = system != nil
    let system =
      system
      ?? ClusterSystem(node: context.node.member, loop: context.loop, errors: SupervisorError.self) {
        (peer, _, _) throws(ClusterError) in throw .unreachable(peer, reason: "this node is not in a cluster")
      }
    let peers = Peers(system)
    self.context = context
    peerCalls = peers.latencies
    view = ClusterView(Ownership(me: context.node, preferences: preferences), on: context.loop)
    let reconciliation = ReconciliationSchedule(on: context.loop)
    local = LocalNode(context, configured: configured)
    let core = NodeCore(
      context: context, local: local, view: view, peers: peers, reconciliation: reconciliation)
    // Kept here, since a dynamic cast of `ownership` would make each start scan all protocol conformances.
    var (transfers, leases): (GossipOwnership?, PeerLeases?)
    switch context.store.kind {
    case .shared(let store):
      let leased = LeasedOwnership(core, store)
      (ownership, leases) = (leased, leased.leases)
    case .embedded(let store):
      let gossiped = GossipOwnership(core, store)
      (ownership, transfers) = (gossiped, gossiped)
    }
    let admission = isClustered ? transfers.map { ClusterAdmission(core, $0.names, $0.duplicates) } : nil
    let offers = WorkOffers(local, view: view, tasks: context.tasks, on: context.loop)
    let executing = ExecutingPeers(
      view: view, peers: peers, shared: context.store.asShared, tasks: context.tasks, on: context.loop,
      logger: context.logger)
    clusterWork = ClusterWork(
      offers, executing, execution: context.execution, local: local, view: view, events: context.events)
    let jobs = LocalJobs(core, ownership, admission: admission, reasons: WaitReasons(core, offers: offers))
    localLeases = LocalLeases(core, ownership, jobs)
    localJobs = jobs
    hosting = RunnerHosting(core, ownership)
    placement = PlacementLoop(core, ownership, hosting)
    healthRouting = HealthRouting(core, hosting, offers, localLeases)
    faultReports = FaultReports(core)
    let spool = ResultSpool(tasks: context.tasks, on: context.loop, logger: context.logger)
    nodeMaintenance = NodeMaintenance(core, hosting, spool, transfers: transfers)
    space = SpaceKeeper(core: core)
    let (handlers, webhooks) = (TransferHandlers(on: context.loop), LocalWebhooks(on: context.loop))
    restarts = ClusterRestarts(core)
    let reported = ReportedProblems()
    var calls = CallTable()
    reported.serve(in: &calls)
    restarts.serve(in: &calls)
    core.serviceKeeper.serve(in: &calls)
    placement.serve(in: &calls, hosting, faultReports)
    calls.serveOwnership(transfers: transfers, leases: leases)
    jobs.serveJobs(in: &calls)
    jobs.serveFiles(in: &calls)
    localLeases.serve(in: &calls, clusterWork)
    clusterWork.serve(in: &calls)
    spool.serve(in: &calls)
    let received = ReceivedLeases(spool, on: context.loop)
    received.serve(in: &calls)
    nodeMaintenance.serve(in: &calls, jobs)
    handlers.serve(in: &calls)
    webhooks.serve(in: &calls)
    core.serveFigures(in: &calls)
    let deployments = DeploymentRecords(core)
    let code = CodeKeeper(core)
    calls.serveReleases(deployments, code)
    router = Router(core, placement, calls, isClustered: isClustered)
    switch context.store.kind {
    case .shared(let store): routing = SharedRouting(core, store, placement, router, jobs)
    case .embedded: routing = EmbeddedRouting(core, router, jobs)
    }
    files = ClusterFiles(router, routing, limits: context.settings.fileLimits)
    membership = Membership(core, router, placement, ownership, faultReports)
    runners = RunnerControl(core, router, routing, hosting)
    submissions = JobSubmitter(core, router, routing)
    lists = JobLists(core, router, routing)
    runControl = RunControl(
      router: router, routing: routing, submissions: submissions, lists: lists, schedules: context.schedules)
    self.jobs = JobControl(core, router, routing, runControl, submissions)
    eventLogs = EventLogs(core, router, routing)
    leaseCalls = LeaseCalls(core: core, router: router, routing: routing, files: files)
    self.leases = WorkerLeases(leaseCalls, localLeases, spool)
    ownResults = OwnResults(core, spool, files)
    peerNames = transfers?.names.ofPeers
    exports = ClusterExport(core, router, routing, handlers)
    moves = ClusterMove(core, router, ownership, nodeMaintenance, handlers)
    maintenance = ClusterMaintenance(core, router, routing, hosting, nodeMaintenance, membership)
    webhookRelay = WebhookRelay(router: router, own: webhooks)
    survey = ClusterSurvey(core, router, clusterWork)
    services = ServiceControl(core, router)
    clusterWorker = ClusterWorker(
      local, view: view, peers: peers, holder: leaseCalls, spool: spool, received: received,
      lifecycle: context.lifecycle, on: context.loop)
    releases = ReleaseControl(core, router, deployments, code, clusterWorker, lists)
    problems = ProblemMonitor(
      core, router, reported, membership, context.schedules, jobs.reasons, localLeases, spool,
      parts: [hosting.health, releases, core.serviceKeeper, OutdatedMembers(core, ownership)])
    workKeeper = WorkKeeper(core, clusterWork, clusterWorker)
  }

  // MARK: Lifecycle

  /// Lets the node keep undelivered results and its peers' names on disk. Call it before `recover`.
  package func use(dataDirectory: String) async {
    await leases.openSpool(at: "\(dataDirectory)/spool")
    await peerNames?.use(directory: "\(dataDirectory)/names")
    context.execution.outbox = ownResults
    // After a crash, peers would run these jobs again. A shared store's node lease has to last too, while voters need
    // the proof of a crash.
    await leases.spool.observe { [view, isShared = store.asShared != nil] in
      if isShared { view.cluster?.setProvesExit($0.isEmpty) } else { view.cluster?.setHeldResults($0) }
    }
  }

  /// What a worker service's fetch tells the owner about its node; `nil` if no other node could take over.
  package nonisolated var workerHost: NodeRun? { router.isClustered || store.asShared != nil ? clusterWork.run : nil }

  /// Restores the runners and jobs of the node's previous run. Call it once, before the API listens. No job starts
  /// until `open` or, in a cluster, `join`.
  public func recover() async throws(SupervisorError) {
    await prepare()
    do { try await ownership.recover(isStandalone: !router.isClustered, adopting: nil, results: ownResults) } catch {
      await local.shutDown(within: .zero)
      await context.tasks.cancelAndWait()
      await context.workspaces.close()
      throw error
    }
    for claim in await hosting.claims() { view.learn(claim) }
  }

  /// Like `recover`, after a restart in place. If it throws, the process must exit.
  package func recover(_ kept: KeptWork) async throws {
    await prepare()
    try await workKeeper.adopt(kept, ownership, isStandalone: !router.isClustered, results: ownResults)
    await context.workspaces.startSweep()
    for claim in await hosting.claims() { view.learn(claim) }
  }

  private func prepare() async {
    let responder = LookupResponder(loop: context.loop) { [weak self] (id, waits) async throws(SupervisorError) in
      guard let self else { throw .stopping }
      guard waits else { return try await self.jobs.summary(id).status }
      return if case .success = try await self.jobs.result(id) { .completed } else { .failed }
    }
    context.tasks.start { [events = context.dependencies.lookups.events] in await responder.answer(events) }
    let outcomes = RunOutcomes(routing: routing, loop: context.loop)
    context.tasks.start(context.dependencies.runOutcomes.answering { await outcomes.variables(for: $0) })
    let sources = BranchSources(routing: routing, loop: context.loop)
    context.tasks.start(context.dependencies.branches.answering { await sources.finding(for: $0) })
    await context.execution.work.execution.provideFiles { [weak self] job, lease, number in
      self.map { SpooledFiles(of: job, by: lease, number: number, own: $0.ownResults, leased: $0.leaseCalls) }
    }
    context.tasks.start { [localJobs] in await localJobs.files.sweepPeriodically() }
    context.tasks.start { [healthRouting] in await healthRouting.run() }
    context.tasks.start { [hosting] in await hosting.health.probePeriodically() }
    await placement.observeSettings()
    local.runNotes.observe { [weak local, view, loop] in
      loop.execute { [weak local] in
        local?.assumeIsolated { $0.readmitWithheld() }
        view.changed()
      }
    }
  }

  /// Leaves each runner that a move of the store has imported to its importer, for a while. Call it before `join`.
  package func keepImportedOwners(for time: Duration) async { await local.keepImportedOwners(until: .now + time) }

  /// Reports it if this directory, which has the node's own store, refuses writes or hangs.
  package func watchDisk(of directory: String) async { await hosting.health.watchDisk(of: directory) }

  /// Lets the runners of a standalone node take jobs. Call it before the API listens.
  public func open() async { await placement.open(at: nil) }

  /// Joins a cluster. Returns once this node knows what it owns and its runners accept jobs.
  public func join(_ cluster: ClusterNode) async {
    await placement.join(cluster)
    await membership.noteJoin()
    await workKeeper.resumePeerJobs()
    await clusterWorker.start(as: clusterWork.profile(labels: context.labels[node]))
  }

  /// Applies a cluster event. Must be called on the loop.
  public nonisolated func handle(_ event: ClusterNode.Event) {
    if case .faults(let faults) = event { faultReports.assumeIsolated { $0.publish(faults) } }
    placement.assumeIsolated { $0.handle(event) }
  }

  /// Shuts down gracefully: transfers runners to peers, gives running jobs `time` to end, then leaves the cluster.
  public func shutDown(within time: Duration) async {
    let deadline = ContinuousClock.now + time
    let wasOpen = context.lifecycle.phase == .open
    await local.leave()
    await releases.finishMigrations(by: deadline)
    await view.cluster?.majorityKeeper?.beginStop()
    view.changed()
    // A store outage may last long, so pending writes get only a little longer than the jobs.
    context.tasks.start { [context, ownership] in
      let limit = time + context.settings.killGrace + .seconds(2)
      if (try? await context.loop.sleep(for: limit)) != nil { await ownership.abandonWrites() }
    }
    let peerJobs = Task(executorPreference: context.loop) { await self.clusterWorker.shutDown(within: time) }
    let (keeper, jobsEnd) = (router.core.serviceKeeper, deadline + context.settings.killGrace)
    let workers = Task(executorPreference: context.loop) { await keeper.shutDown(onlyWorkers: true, by: jobsEnd) }
    await placement.stop()
    if let cluster = view.cluster, wasOpen, await !cluster.isClosed, !view.ownership.peers.isEmpty {
      await cluster.setDraining(true)
      await context.loop.withTimeout(max(.milliseconds(500), time)) { [context, hosting] in
        do { try await hosting.moveAll() } catch {
          context.logger.warning("not all runners could be moved", metadata: ["reason": "\(error)"])
        }
      }
    }
    await local.shutDown(within: max(.zero, deadline - ContinuousClock.now))
    await peerJobs.value
    // Workers report their last results through this node.
    await workers.value
    await leases.spool.flush(by: jobsEnd)
    // Jobs may have needed the other services. The unit and the chart wait 25 s longer than the jobs can take.
    let copies = Task(executorPreference: context.loop) {
      await keeper.shutDown(onlyWorkers: false, by: jobsEnd + .seconds(15))
    }
    await context.rates.flush()
    if wasOpen, await view.cluster?.isClosed == false { await ownership.handOver() }
    await copies.value
    await context.tasks.cancelAndWait()
    // The jobs of undelivered results have to wait for this node's return, for as long as their leases last.
    if await leases.spool.resultCount > 0 {
      await store.asShared?.keepLease()
      view.cluster?.setProvesExit(false)
    }
    await nodeMaintenance.leave()
    await view.cluster?.close()
    await ownership.close()
  }

  /// Stops serving: ends calls that wait for updates, and leaves nothing pending on the loop.
  public func end() async {
    view.end()
    context.execution.outbox = nil
    await context.workspaces.close()
  }

  // MARK: Status

  /// Workspaces and payload files of ended jobs that could not be removed so far.
  public var workspacesNotRemoved: Int { get async { await context.workspaces.notRemoved } }

  /// How many jobs were handed to a launcher that had run another (docs/internals/decisions/0011).
  public var launcherReuses: Int { context.processes.pool?.reuses ?? 0 }

  /// The number of this node's runners that have more blocked jobs than they watch (docs/internals/decisions/0022).
  public var runnersWithParkedJobs: Int {
    local.assumeIsolated { $0.queues.values.reduce(0) { $0 + $1.assumeIsolated { $0.runnersWithParkedJobs } } }
  }

  /// Which queues of this node may start jobs, and which are on hold.
  public nonisolated var gate: StartGate { context.gate }

  /// The runner settings that were changed at run time.
  public nonisolated var catalog: CatalogDirectory { context.catalog }

  /// The schedules of the cluster.
  public nonisolated var schedules: ScheduleDirectory { context.schedules }
}
