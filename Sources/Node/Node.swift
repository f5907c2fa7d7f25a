import Alerts
import Cluster
import EventLoop
import Glibc
import Gossip
import HTTPServer
import JSONRPC
import Logging
import NodeSettings
import PostgresJobStore
import StoreTransfer
import Supervisor
import SupervisorAPI
import TLS
import Terminal
import Webhooks

/// The composition root: the only type that knows all parts of a node and the order in which they start and stop.
package actor Node {
  private nonisolated let loop: EventLoop
  package nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  let configuration: NodeConfiguration
  private let logger: Logger
  let started = Timestamp.now
  /// SIGTERM comes first.
  private var signals: [SignalSource] = []
  /// The number of SIGTERM and SIGINT signals received.
  private var stopRequests = 0
  /// Suspends `serve` until the node has to stop.
  private let stopWaiters: Waiters
  private(set) var server: HTTPServer?
  private var apiPort: UInt16?
  private var lifecycle: NodeLifecycle?
  /// Measures the event loop's lag while the API listens.
  private(set) var lag: LoopLag?
  /// Records API calls and refused keys.
  private(set) var audit: AuditLog?
  private(set) var output: OutputFile?
  private let jobRoute: PendingNodeRoute
  /// The API's certificate; `nil` without `api.tls`.
  private(set) var certificate: APICertificate?
  /// The cluster layer; `nil` on a standalone node.
  let cluster: NodeCluster?
  private let secrets: NodeSecrets
  private(set) var webhooks: Webhooks?
  /// The jobs' control groups; `nil` if they are disabled or unavailable.
  private(set) var groups: ControlGroups?
  /// Why the node must stop although no signal asked it to (`mustStop`); `nil` otherwise.
  private var failure: CommandFailure?
  private let checkRestart: @Sendable () throws(CommandFailure) -> Void
  private var moves: MoveService?
  /// Whether a move of the store is committed, so that the node has to stop and start again.
  private var restartsForMove = false
  private let program: Reexecution
  /// Set while the node starts after a restart in place.
  private var handover: Handover?
  private var restartsInPlace = false
  /// Set if the previous program has just completed a move of the store.
  private let afterMove: AfterMove?
  /// The lease that a majority has granted the previous program.
  private let keptMajority: Majority.Kept?
  /// The PostgreSQL server that the previous program used.
  private let databaseServer: String?

  /// Runs a node until SIGTERM or SIGINT, then shuts it down. Blocks the calling thread.
  /// - Parameter reload: loads the configuration as a restart would.
  package static func run(
    _ configuration: NodeConfiguration, reload: @escaping @Sendable () throws(CommandFailure) -> Void
  ) throws {
    let logger = Logger(label: "node")
    var handover = try Handover.take()
    let (afterMove, server) = (AfterMove.take(), Reexecution.takeVariable(NodeStore.serverVariable))
    let keptLease = Reexecution.takeVariable(InPlaceRestart.leaseVariable).flatMap { Majority.Kept(text: $0) }
    let majority = handover == nil ? nil : keptLease ?? .fullLease(of: configuration.cluster.options.settings.nodeLease)
    let isOutputCut = Reexecution.takeVariable(OutputFile.cutVariable) != nil
    let program = handover.map { Reexecution(path: $0.program) } ?? .installed()
    do throws(FileBytes.Failure) { try DataDirectory.prepare(configuration.dataDirectory) } catch {
      throw CommandFailure.usage(
        "cannot use the data directory \(error.path): \(error.reason)",
        hints: ["choose another with --data-dir or HERO_DATA_DIR"])
    }
    try DecommissionMark(in: configuration.dataDirectory).refuseStart()
    if let note = try MoveNote.read(in: configuration.dataDirectory) {
      try MoveCompletion.run(note, configuration, logger: logger)
      throw program.execute(adding: [AfterMove(isDrained: note.isDrained).variable])
    }
    let processors = configuration.jobs.options.resources.completed().amounts.wholeCPUs
    let slots =
      configuration.jobs.options.slots ?? configuration.runners.reduce(processors) { $0 + $1.concurrency }
    let files = OpenFiles.raiseAndDivide(connections: configuration.api.server.maxConnections, slots: slots)
    if files.connections < configuration.api.server.maxConnections {
      logger.warning(
        "the open file limit is too low for api.max_connections; raise it with ulimit -n or LimitNOFILE=",
        metadata: [
          "limit": "\(files.limit)", "max_connections": "\(configuration.api.server.maxConnections)",
          "connections": "\(files.connections)", "kept_for_jobs": "\(files.reserved)",
        ])
    }
    files.preallocate()
    ChildProcess.reserveDescriptors()
    var configuration = configuration
    configuration.api.server.maxConnections = files.connections
    if let work = handover?.work {
      // Clients are waiting, and the guard allows only so much time.
      let limit: Duration = work.hasPeers ? .seconds(10) : .milliseconds(250)
      configuration.cluster.options.joinTimeout = min(configuration.cluster.options.joinTimeout, limit)
    }
    let loop = try EventLoop()
    let node = Node(
      configuration, program, handover.take(), afterMove, server: server, majority: majority, loop: loop, logger: logger
    ) {
      () throws(CommandFailure) in
      try program.check()
      try reload()
    }
    let (result, leaked) = loop.runToCompletion {
      let result = await Result.of { try await node.runUntilStopped(isOutputCut: isOutputCut) }
      await node.audit?.close()
      await node.output?.flush()
      return result
    }
    if !leaked.isEmpty {
      // Everything is on disk by now, so this must not fail an operator's restart. It does fail the tests.
      logger.warning("parts of the node were still active after it had stopped", metadata: ["handles": "\(leaked)"])
      assertionFailure("handles are open at the end of a node: \(leaked)")
    }
    if try result.get() == .restart { throw program.execute() }
  }

  /// What follows a shutdown.
  private enum Sequel { case exit, restart }

  private init(
    _ configuration: NodeConfiguration, _ program: Reexecution, _ handover: Handover?, _ afterMove: AfterMove?,
    server: String?, majority: Majority.Kept?, loop: EventLoop, logger: Logger,
    checkRestart: @escaping @Sendable () throws(CommandFailure) -> Void
  ) {
    (self.afterMove, databaseServer, keptMajority) = (afterMove, server, majority)
    self.checkRestart = checkRestart
    self.program = program
    self.handover = handover
    self.configuration = configuration
    self.loop = loop
    self.logger = logger
    cluster = NodeCluster(configuration.cluster, name: configuration.nodeName, on: loop, logger: logger)
    secrets = NodeSecrets(configuration, on: loop, logger: logger)
    stopWaiters = Waiters(on: loop)
    jobRoute = PendingNodeRoute(access: Promise(on: loop))
  }

  private func runUntilStopped(isOutputCut: Bool) async throws -> Sequel {
    let executors = try configuration.makeExecutors(logger)
    let createdKeys = KeyDirectory(confinement: executors.automatic)
    let auth = try configuration.makeAuthenticator(executors, createdKeys: createdKeys, on: loop, logger: logger)
    if configuration.auth.hasSubmitters { createdKeys.noteSubmitter() }
    audit = try AuditLog.open(configuration, on: loop)
    output = try OutputFile(configuration, on: loop)
    if isOutputCut { output?.file.endForeignLine() }
    loop.listeners.inherit(handover?.listeners.map { ($0.address, $0.socket.take()) } ?? [])
    if handover == nil { try await StartupWait.forAddress(configuration, on: loop, logger: logger) }
    let store = try await NodeStore.open(
      configuration, session: handover?.session.map { Int64($0) }, server: databaseServer, loop: loop, logger: logger)
    let processes = ProcessGuard(
      loop: loop, command: ["/proc/self/exe", GuardProcess.argument, store.instance], logger: logger)
    var keeper: RecordKeeper?
    var exports: ExportService?
    var startError: (any Error)?
    do {
      let records = try NodeRecords(
        configuration, createdKeys: createdKeys, secrets: secrets.vault, on: loop, logger: logger)
      keeper = records.keeper
      try await records.use(store)
      try secrets.start()
      await records.publishLabels(of: configuration.nodeName, configuration.cluster)
      await records.publishSubmitters(of: createdKeys)
      auth.logOpenMethods(to: logger)
      let system = cluster?.makeSystem()
      let registry = try await startRegistry(store, records, processes, executors, system)
      if afterMove != nil { await registry.keepImportedOwners(for: AfterMove.reservation) }
      let disk = if case .sqlite(let path) = configuration.store { path } else { configuration.dataDirectory }
      await registry.space.start(at: disk, maximumBytes: configuration.retention.maximumBytes)
      if store.embedded != nil, let slash = disk.lastIndex(of: "/") {
        await registry.watchDisk(of: String(disk[...slash]))
      }
      exports = ExportService(configuration, registry, embedded: store.embedded, on: loop, logger: logger)
      await exports?.start()
      moves = MoveService(
        configuration, registry, embedded: store.embedded, on: loop, logger: logger, checkRestart: checkRestart,
        onCommit: { [weak self] in await self?.stopForMove() })
      await moves?.start()
      if registry.catalog.isHeld { logger.warning("\(RestoreHold.notice)") }
      try await serve(registry, store, records, processes, auth, system)
    } catch {
      if handover != nil { InPlaceRestart.abandon(error, logger) }
      startError = error
    }
    await moves?.stop()
    await exports?.stop()
    await processes.close()
    await store.noteStop(on: loop, logger: logger)
    groups?.remove()
    await keeper?.close()
    await store.close()
    if let startError { throw startError }
    logger.info("node stopped")
    if let failure { throw failure }
    return restartsForMove && stopRequests == 0 ? .restart : .exit
  }

  /// Serves clients and peers until the node has to stop. Shuts `registry` down, also when it throws.
  private func serve(
    _ registry: RunnerRegistry, _ store: NodeStore, _ records: NodeRecords, _ processes: ProcessGuard,
    _ auth: Authenticator, _ system: ClusterSystem?
  ) async throws {
    do {
      // Start webhooks before the API listens and the node joins: a new webhook misses the jobs that ended earlier.
      let setup = WebhookSetup(configuration: configuration, vault: secrets.vault, loop: loop, logger: logger) {
        [weak self] in await self?.dashboardURL
      }
      webhooks = try await setup.start(store, registry)
      await registry.maintenance.prepareDecommissioning(webhooks: webhooks) { [weak self] in
        try await self?.stopForGood()
      }
      // The guard must precede the first job. It comes no earlier, because loading it keeps a processor busy.
      do throws(UVError) { try await processes.start() } catch {
        throw CommandFailure.failed("cannot start the guard process: \(error)")
      }
      if system == nil {
        await records.keeper.confirmDatabase()
        await records.excludeOutdatedReleases()
        await registry.open()
      }
      let renewal = CertificateRenewal(configuration, on: loop, logger: logger)
      await renewal?.renewIfDue()
      let (server, address, api) = try await listen(registry, store, records.keeper, auth)
      apiPort = address.port
      let workers = NodeWorkerAccess(
        configuration, server: server, address: address, keys: auth.workerKeys, leases: registry.leases, on: loop,
        logger: logger)
      // After a restart in place, clients wait until the node is ready.
      if handover != nil { await server.setAccepting(false) } else { jobRoute.access.resolve(workers) }
      let restart = InPlaceRestart(
        program, RestartTerms(configuration, registry.context.executors), registry, store, cluster,
        previous: handover?.report, logger: logger, onCommit: handler { $0.stopForRestart() })
      await registry.restarts.use(restart)
      lifecycle = registry.context.lifecycle
      try watchSignals()
      if let cluster, let system {
        // A node that issues its own certificate advertises a host that the certificate names.
        let host = renewal == nil ? "\(address.reachable(on: loop))" : "\(configuration.apiAddress(port: address.port))"
        let url = "\(certificate == nil ? "" : "https://")\(host)"
        try await cluster.join(
          registry, system, records: records.keeper, store: store, api: url,
          isDrained: handover?.work.isDrained == true || afterMove?.isDrained == true,
          kept: keptMajority, mustStop: eventHandler { $0.mustStop($1) })
        if lifecycle?.phase == .open { await records.excludeOutdatedReleases() }
      }
      let scheduler = Scheduler(registry, records.schedules, records.keeper, logger: logger)
      let alerts = AlertMonitor(
        webhooks, registry, AlertRecords(records.keeper, records.schedules, records.alerts),
        cluster: await cluster?.node, node: configuration.nodeName,
        dashboard: dashboardURL, on: loop, logger: logger)
      if let failure, handover != nil { throw failure }
      if let certificates = handover?.workerCertificates {
        try await workers.listen(with: certificates)
        await server.setAccepting(false)
      }
      jobRoute.access.resolve(workers)
      var hasSchedules = true
      if failure == nil {
        await alerts?.start()
        await webhooks?.deliverForOtherNodes()
        hasSchedules = await ConfiguredSchedules(registry, records.keeper, logger: logger).apply(
          configuration.schedules)
        await scheduler.start()
        await registry.leases.startSpool()
        await registry.services.startServices(
          logs: ServiceLogs(directory: "\(configuration.dataDirectory)/services", loop: loop), records: records.keeper,
          workerAccess: workers)
        await registry.releases.start(writers: api.writers)
        if let handover = handover.take() {
          if handover.mustStop { stopRequests += 1 }
          await restart.finish(server, hadPeers: handover.work.hasPeers)
        }
        await NameReservation.release(configuration.nodeName, in: records.keeper)
        announceReady(address)
        await store.nodeBecameReady()
      }
      let renewing = Task(executorPreference: loop) { await self.keepRenewing(renewal) }
      let absences = Task(executorPreference: loop) { await registry.membership.watchAbsences() }
      let runnerStops = Task(executorPreference: loop) { await api.completeRunnerStops() }
      let listed = Task(executorPreference: loop) { [logger, hasSchedules, schedules = configuration.schedules] in
        await ConfiguredSchedules(registry, records.keeper, logger: logger).keepListed(
          schedules, areApplied: hasSchedules)
      }
      let upkeep = Task(executorPreference: loop) { [loop, logger] in
        var upkeep = RecordUpkeep(keeper: records.keeper)
        await upkeep.run(in: registry.view.cluster, keys: auth.created, on: loop, logger: logger)
      }
      let checking = Task(executorPreference: loop) {
        await registry.problems.run(
          with: [
            NodeProblems(node: self, store: store, registry: registry, records: records),
            ConfinementProblems(context: registry.context),
          ],
          savingTo: records.problems, announced: { records.alerts.openProblems + Self.simulatedProblems })
      }
      await stopWaiters.wait(while: { stopRequests == 0 && failure == nil && !restartsForMove && !restartsInPlace })
      for task in [renewing, absences, runnerStops, listed, upkeep, checking] {
        task.cancel()
        await task.value
      }
      await scheduler.stop()
      await alerts?.stop()
      if restartsInPlace, stopRequests == 0, failure == nil, !restartsForMove {
        await webhooks?.stop()
        await restart.execute(server, api.waits, workers, audit, output) { self.assumeIsolated { $0.stopRequests > 0 } }
      }
      await restart.cancel()
      await stop(server, api.waits, registry)
      await webhooks?.stop()
    } catch {
      if handover != nil { throw error }
      jobRoute.access.resolve(nil)
      await registry.shutDown(within: .zero)
      await server?.shutdown(grace: .zero)
      await registry.end()
      await webhooks?.stop()
      stopWatching()
      throw error
    }
  }

  // MARK: Start

  /// Builds the runner registry and recovers this node's jobs.
  private func startRegistry(
    _ store: NodeStore, _ records: NodeRecords, _ processes: ProcessGuard, _ executors: Executors,
    _ system: ClusterSystem?
  ) async throws -> RunnerRegistry {
    let parts = try await ExecutionParts(
      configuration, executors: executors, instance: store.instance, in: configuration.dataDirectory,
      keptGroups: handover?.work.groupPaths ?? [], on: loop,
      logger: logger)
    groups = parts.groups
    var settings = parts.settings
    (settings.secrets, settings.outputSink, settings.nodeRoute) = (secrets.vault, output, jobRoute)
    settings.resources = settings.resources.completed()
    settings.resources.log(to: logger, executors: executors, groups: parts.groups)
    await records.publish(settings.resources, of: configuration.nodeName)
    let registry = RunnerRegistry(
      context: RunnerContext(
        loop: loop, store: store.jobs, executors: executors, settings: settings, processes: processes,
        launcher: parts.launcher, groups: parts.groups, workspaces: parts.workspaces, logger: logger,
        catalog: records.catalog, schedules: records.schedules, labels: records.labels),
      configured: configuration.runners, preferences: configuration.preferredNodes, system: system)
    registry.context.tasks.start { [keeper = records.keeper] in await NodeRecords.permitWindows(on: registry, keeper) }
    await registry.releases.load(records: records.keeper)
    await registry.use(dataDirectory: configuration.dataDirectory)
    registry.local.failingJobs.inherit(records.alerts.openProblems + records.problems.openOfRunners, at: .now) { _ in
      false
    }
    do { if let work = handover?.work { try await registry.recover(work) } else { try await registry.recover() } } catch
    {
      throw CommandFailure.failed("cannot recover the jobs of this node: \(error)")
    }
    return registry
  }

  private func listen(
    _ registry: RunnerRegistry, _ store: NodeStore, _ records: RecordKeeper, _ auth: Authenticator
  ) async throws -> (HTTPServer, SocketAddress, SupervisorAPI) {
    let api = configuration.api
    let trail = audit?.trail(hasOnlyLocalKey: !configuration.auth.hasKeys)
    var service = SupervisorAPI(
      registry: registry, authenticator: auth, records: records, maximumResponseBytes: api.maxResponseBytes,
      audit: trail, logger: logger, confirmClock: { await store.confirmClock() }
    )
    service.secrets = secrets.vault
    service.webhookTester = webhooks
    service.storeMover = moves
    service.joinSource = NodeJoinSource(configuration, on: loop)
    let methods = service.methods
    let metrics = Metrics(registry: registry, methods: Array(methods.keys)) { [weak self] in
      await auth.families + (self?.families(store, registry) ?? [])
    }
    var dispatcher = Dispatcher(
      methods: methods, maximumBatch: api.maxBatch, maximumResponseBytes: api.maxResponseBytes,
      observer: { metrics.count(method: $0, code: $1, time: $2) })
    dispatcher.pause = { [loop] in await loop.yieldToIO() }
    // HTTP and WebSocket share one thread of the pool for parsing, so that others stay free for the store.
    let parsing = SerialWork(on: loop)
    let endpoint = HTTPEndpoint(
      dispatcher: dispatcher, authenticator: auth, metrics: metrics, parsing: parsing,
      audit: trail, logins: DashboardLogins(service), members: { MemberSite.all(in: registry) },
      unreadiness: {
        if let reason = await registry.membership.unreadiness { return reason }
        return await store.jobs.unavailability()
      },
      notice: { [weak self] in
        // These report queues on hold, clock jumps, connectivity problems, TLS file problems and a paused import.
        let notices = [
          await registry.gate.summary, await store.clockNotice(), await registry.membership.remark,
          await self?.certificateNotice(), registry.catalog.isHeld ? RestoreHold.notice : nil,
          registry.moves.isPaused ? NodeLifecycle.moveNotice : nil,
        ].compactMap(\.self)
        return notices.isEmpty ? nil : notices.joined(separator: "; ")
      })
    endpoint.attach(service)
    var options = api.server
    let keys = RequestKeys(
      authenticator: auth, metrics: metrics, maximumBatch: api.maxBatch, audit: trail, scanning: SerialWork(on: loop))
    options.keyJudge = keys
    // With a store for each node, slow calls wait for members, and their responses must name those in a header.
    if case .shared = store.jobs.kind { options.makesProgress = { await store.jobs.unavailability() == nil } }
    options.webSockets =
      RPCWebSockets(
        loop: loop, dispatcher: dispatcher, authenticator: auth, keys: keys, parsing: parsing,
        members: { MemberSite.all(in: registry) }
      ).admission
    options.errorBody = HTTPEndpoint.errorBody(maxRequestBytes: options.maxRequestBytes)
    let server = HTTPServer(loop: loop, configuration: options, logger: logger, handler: endpoint.answer)
    if let files = api.tls {
      do throws(TLSFileFailure) { certificate = try APICertificate(files, on: loop, logger: logger) } catch {
        throw CommandFailure.usage("\(error)")
      }
    }
    do {
      let address = try await server.listen(on: try api.listen.socketAddress, tls: certificate?.context)
      try await listenLocally(server)
      self.server = server
      return (server, address, service)
    } catch let failure as CommandFailure {
      await server.shutdown(grace: .zero)
      throw failure
    } catch let error as UVError {
      await server.shutdown(grace: .zero)
      throw CommandFailure.failed(
        "cannot listen on \(api.listen): \(error.message)",
        hints: ["choose another address with --api or HERO_API_LISTEN"])
    }
  }

  /// Listens on the Unix socket that the command line uses.
  ///
  /// This node holds the data directory's lock, so a process that already listens there cannot be another node, and the
  /// start fails. A file system that does not support sockets causes only a warning.
  private func listenLocally(_ server: HTTPServer) async throws(CommandFailure) {
    let socket = DataDirectory.socket(in: configuration.dataDirectory)
    do throws(UVError) {
      try await server.listen(atSocket: socket, for: [geteuid()])
    } catch {
      if [UVError.addressInUse, UVError.notSocket].contains(error.code) {
        throw .failed(
          "cannot listen at \(socket): \(error.message)",
          hints: ["stop the process that listens there, or remove the file"])
      }
      logger.warning(
        "cannot create the Unix socket; the CLI on this machine needs an endpoint and a key",
        metadata: ["socket": "\(socket)", "reason": "\(error.message)"])
    }
  }

  /// The start of the links in alerts, without a final slash.
  private var dashboardURL: String {
    if let url = configuration.api.dashboardURL { return url.hasSuffix("/") ? String(url.dropLast()) : url }
    let address = configuration.apiAddress(port: apiPort ?? configuration.api.listen.port)
    return "\(configuration.api.tls == nil ? "http" : "https")://\(address)"
  }

  private func announceReady(_ api: SocketAddress) {
    logger.info(
      "node ready",
      metadata: [
        "node": "\(configuration.nodeName)", "api": "\(certificate == nil ? "http" : "https")://\(api)/",
        "data": "\(configuration.dataDirectory)",
        "socket": "\(DataDirectory.socket(in: configuration.dataDirectory))",
        "pid": "\(getpid())",
      ])
    if let socket = ServiceManager.socketPath, !ServiceManager.announceReady() {
      logger.warning(
        "cannot notify the service manager that the node is ready",
        metadata: ["socket": "\(socket)", "reason": "\(UVError(errno: errno, operation: "send").message)"])
    }
  }

  // MARK: Reload

  /// Reopens the audit and output files, and reloads certificates and encryption keys, on SIGHUP.
  private func reload() async {
    await audit?.reopen()
    await output?.file.reopen()
    let hasSecretKeys = await secrets.reload()
    if await cluster?.node == nil, certificate == nil, !hasSecretKeys {
      return logger.info("SIGHUP: nothing to reload; this node has no cluster and no api.tls")
    }
    if let certificate { await server?.use(certificate.reload()) }
    await cluster?.reload()
  }

  /// Puts each renewed certificate to use, until the task is cancelled.
  private func keepRenewing(_ renewal: CertificateRenewal?) async {
    while await renewal?.next() == true {
      if let certificate { await server?.use(certificate.reload()) }
      await cluster?.useRenewedCertificate()
    }
  }

  /// The notice in `/ready` about unusable or outdated TLS files. It names settings, never paths.
  private func certificateNotice() async -> String? {
    let linkFiles = await cluster?.linkFiles
    let failedToReload = Set(((linkFiles?.problems ?? []) + (certificate?.problems ?? [])).map(\.setting)).sorted()
    let now = Int64(time(nil))
    // `outOfForce` is non-nil for a certificate revocation list that is not valid at this time.
    let outdated = [
      ("cluster.tls.crl", linkFiles?.loaded.revocations), ("api.tls.client_crl", certificate?.revocations),
    ].filter { $0.1?.outOfForce(at: now) != nil }.map(\.0)
    let remarks = [("failed to reload, see the log", failedToReload), ("out of date", outdated)]
      .filter { !$0.1.isEmpty }.map { "\($0.0): \($0.1.joined(separator: ", "))" }
    return remarks.isEmpty ? nil : remarks.joined(separator: "; ")
  }

  // MARK: Stop

  /// Installs the handlers of SIGTERM, SIGINT and SIGHUP, and starts measuring loop lag.
  private func watchSignals() throws {
    lag = LoopLag(on: loop)
    signals = try [SIGTERM, SIGINT].map { signal in
      try SignalSource(signal, on: loop) { [unowned self] in self.assumeIsolated { $0.requestStop() } }
    }
    signals.append(
      try SignalSource(SIGHUP, on: loop) { [unowned self] in
        Task(executorPreference: self.loop) { await self.reload() }
      })
  }

  /// Stops watching signals, loop lag and certificate expiry.
  private func stopWatching() {
    lag?.close()
    for signal in signals { signal.close() }
    signals = []
    certificate?.close()
  }

  private func requestStop() {
    stopRequests += 1
    if stopRequests > 1 {
      // Exit immediately on a second signal. The guard kills the jobs, and the next start recovers them.
      logger.warning("stopping immediately; running jobs are killed")
      ProcessLog.flush()
      _exit(1)
    }
    // Interrupt a wait for DNS or for seeds. That closes the cluster's port, which peers take as proof that all processes
    // of this node are dead, so it must not happen once one may run.
    if lifecycle?.phase == .joining { cluster?.assumeIsolated { $0.cancelJoin() } }
    stopWaiters.resumeAll()
  }

  /// Shuts a decommissioned node down, and keeps it from starting again.
  private func stopForGood() async throws {
    let mark = DecommissionMark(in: configuration.dataDirectory)
    try await loop.blocking { try mark.write() }
    guard stopRequests == 0 else { return }
    // A service manager's SIGTERM may follow. As a second request, it would end the node before it has released its lease.
    signals.first?.close()
    signal(SIGTERM, SIG_IGN)
    requestStop()
  }

  private func stopForRestart() {
    restartsInPlace = true
    stopWaiters.resumeAll()
  }

  private func stopForMove() {
    restartsForMove = true
    stopWaiters.resumeAll()
  }

  /// Shuts the node down with a failure, because it cannot remain a member of its cluster.
  private func mustStop(_ reason: String) {
    guard failure == nil else { return }
    logger.critical("node stopping after a fatal error", metadata: ["reason": "\(reason)"])
    failure = CommandFailure.failed(reason)
    stopWaiters.resumeAll()
  }

  private func stop(_ server: HTTPServer, _ waits: JobWaits, _ registry: RunnerRegistry) async {
    // `failure` means that this node's name is taken or its store is not its peers'. Close the cluster layer first, so
    // that it neither announces a leave under that name nor transfers runners.
    // In a move of the store, all peers stop too, and each copies the jobs that it has.
    let isMoving = await moves?.isBound == true
    if failure != nil || isMoving {
      // Its jobs may still be running.
      await cluster?.node?.setProvesExit(false)
      await cluster?.node?.close()
    }
    let timeout = configuration.jobs.shutdownGrace
    logger.info("node stopping, waiting for running jobs", metadata: ["drain_seconds": "\(timeout / .seconds(1))"])
    await registry.shutDown(within: timeout)
    // Callers that wait for jobs which ended just now still get their answer.
    let interruption = Task(executorPreference: loop) { [loop] in
      if (try? await loop.sleep(for: .milliseconds(500))) != nil { waits.interrupt(because: "the node is stopping") }
    }
    await server.shutdown(grace: .seconds(1))
    interruption.cancel()
    await interruption.value
    await registry.end()
    stopWatching()
  }
}
