import Cluster
import Configuration
import EventLoop
import Glibc
import Gossip
import HTTPServer
import JSONRPC
import Logging
import Supervisor
import SupervisorAPI
import Terminal
import Webhooks

/// The composition root: the only type that knows all parts of a node and the order in which they start and stop.
package actor Node {
  nonisolated let loop: EventLoop
  package nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  let configuration: NodeConfiguration
  let logger: Logger
  let started = Timestamp.now
  private var signals: [SignalSource] = []
  private var stopRequests = 0
  /// The DNS lookup of `cluster.advertise` at startup, kept so that a stop request can cancel it.
  var lookup: Task<SocketAddress?, any Error>?
  /// Suspends `live` until the node has to stop.
  let untilStop: Waiters
  private(set) var server: HTTPServer?
  /// Measures the event loop's lag while the API listens.
  private(set) var lag: LoopLag?
  /// Records API calls and refused keys.
  private(set) var audit: AuditLog?
  /// The API's certificate; `nil` without `api.tls`.
  private(set) var certificate: APICertificate?
  var cluster: ClusterNode?
  /// The keys that were made at run time.
  let createdKeys = KeyDirectory()
  /// The runner settings that were changed at run time.
  let runnerOverrides = RunnerDirectory()
  let schedules = ScheduleDirectory()
  let labels = LabelDirectory()
  var webhooks: Webhooks?
  /// The replicated records, persisted on this node's disk.
  private(set) var records: RecordKeeper?
  /// The peer links' current certificates and the problems found in the last reload; `nil` without `cluster.tls`.
  var linkFiles: (loaded: ClusterTLSFiles.Loaded, problems: [TLSFileProblem])?
  /// The jobs' control groups; `nil` if they are disabled or unavailable.
  private(set) var groups: ControlGroups?
  /// Why the node stops by itself.
  var failure: CommandFailure?

  /// Runs a node until SIGTERM or SIGINT, and drains it.
  package static func run(_ configuration: NodeConfiguration) async throws {
    let logger = Logger(label: "node")
    do throws(FileBytes.Failure) { try DataDirectory.prepare(configuration.dataDirectory) } catch {
      throw CommandFailure(
        message: "cannot use the data directory \(error.path): \(error.reason)",
        hints: ["name another with --data-dir or HERO_DATA_DIR"], status: .usage)
    }
    let slots = configuration.runners.reduce(0) { $0 + $1.concurrency }
    let files = OpenFiles.share(connections: configuration.api.server.maxConnections, slots: slots)
    if files.connections < configuration.api.server.maxConnections {
      logger.warning(
        "the limit of open files is lower than api.max_connections needs; raise it with ulimit -n or LimitNOFILE=",
        metadata: [
          "limit": "\(files.limit)", "max_connections": "\(configuration.api.server.maxConnections)",
          "connections": "\(files.connections)", "kept_for_jobs": "\(files.kept)",
        ])
    }
    var configuration = configuration
    configuration.api.server.maxConnections = files.connections
    let loop = try EventLoop()
    loop.start()
    let node = Node(configuration, loop: loop, logger: logger)
    let result = await Task(executorPreference: loop) { try await node.live() }.result
    await node.audit?.close()
    await loop.stop()
    try result.get()
  }

  private init(_ configuration: NodeConfiguration, loop: EventLoop, logger: Logger) {
    self.configuration = configuration
    self.loop = loop
    self.logger = logger
    untilStop = Waiters(on: loop)
  }

  private func live() async throws {
    let executors = try configuration.makeExecutors(logger)
    let auth = try authentication(executors)
    audit = try openAudit()
    let store = try await NodeStore.open(configuration, loop: loop, logger: logger)
    let processes = ProcessGuard(
      loop: loop, command: ["/proc/self/exe", GuardProcess.argument, store.instance], logger: logger)
    do {
      records = try openRecords()
      try await publishLabels()
      say(auth.openMethods)
      let system = configuration.cluster.isConfigured ? clusterSystem() : nil
      let registry = try await startDomain(store, processes, executors, system)
      do {
        // Start webhooks before any job can finish.
        try await startWebhooks(store, registry)
        let (server, address) = try await listen(registry, store, auth)
        try watchSignals()
        if let system { try await join(registry, system, api: address) }
        let scheduler = Scheduler(registry, schedules, records!, logger: logger)
        await publishSchedules()
        await scheduler.start()
        announceReady(address)
        await untilStop.wait(while: { stopRequests == 0 && failure == nil })
        await scheduler.stop()
        await stop(server, registry)
        await webhooks?.stop()
      } catch {
        await registry.drain(for: .zero)
        await server?.shutdown(grace: .zero)
        await registry.end()
        await webhooks?.stop()
        stopWatching()
        throw error
      }
    } catch {
      await processes.close()
      groups?.remove()
      await records?.close()
      await store.close()
      throw error
    }
    await processes.close()
    groups?.remove()
    await records?.close()
    await store.close()
    logger.info("node stopped")
    if let failure { throw failure }
  }

  // MARK: Start

  private func startDomain(
    _ store: NodeStore, _ processes: ProcessGuard, _ executors: Executors, _ system: ClusterSystem?
  ) async throws -> RunnerRegistry {
    do throws(UVError) { try await processes.start() } catch {
      throw CommandFailure(message: "cannot start the guard process: \(error)", status: .failed)
    }
    let parts = try await ExecutionParts(
      configuration, executors: executors, instance: store.instance, in: configuration.dataDirectory, on: loop,
      logger: logger)
    groups = parts.groups
    let registry = RunnerRegistry(
      context: RunnerContext(
        loop: loop, store: store.jobs, executors: executors, settings: parts.settings, processes: processes,
        launcher: parts.launcher, groups: parts.groups, workspaces: parts.workspaces, logger: logger,
        overrides: runnerOverrides, schedules: schedules, labels: labels),
      configured: configuration.runners, wishes: configuration.preferredNodes, system: system)
    do { try await registry.recover() } catch {
      throw CommandFailure(message: "cannot recover the jobs of this node: \(error)", status: .failed)
    }
    return registry
  }

  private func listen(
    _ registry: RunnerRegistry, _ store: NodeStore, _ auth: Authenticator
  ) async throws -> (HTTPServer, SocketAddress) {
    let api = configuration.api
    let document = SupervisorAPI.openRPCDocument
    let trail = audit?.trail(hasOnlyLocalKey: !configuration.auth.hasKeys)
    let methods = SupervisorAPI(
      registry: registry, authenticator: auth, records: records, maximumResponseBytes: api.maxResponseBytes,
      document: document,
      audit: trail, logger: logger, confirmClock: { await store.confirmClock() })
    let metrics = Metrics(registry: registry, methods: methods.methods.keys) { [weak self] in
      await auth.families + (self?.families(store, registry) ?? [])
    }
    let dispatcher = Dispatcher(
      methods: methods.methods, maximumBatch: api.maxBatch, maximumResponseBytes: api.maxResponseBytes,
      observer: { metrics.count(method: $0, code: $1, time: $2) })
    let endpoint = HTTPEndpoint(
      dispatcher: dispatcher, authenticator: auth, metrics: metrics, document: document,
      audit: trail, members: { MemberSite.all(in: registry) },
      unreadiness: {
        if let reason = await registry.unreadiness { return reason }
        return await store.jobs.unavailability()
      },
      notice: { [weak self] in
        let notices = [
          await registry.gate.summary, await store.remark(), await registry.remark, await self?.certificateRemark,
        ].compactMap(\.self)
        return notices.isEmpty ? nil : notices.joined(separator: "; ")
      })
    var options = api.server
    let keys = RequestKeys(authenticator: auth, metrics: metrics, maximumBatch: api.maxBatch, audit: trail)
    options.keyJudge = keys
    options.webSockets =
      RPCWebSockets(
        loop: loop, dispatcher: dispatcher, authenticator: auth, keys: keys, members: { MemberSite.all(in: registry) }
      ).admission
    options.errorBody = HTTPEndpoint.errorBody(maxRequestBytes: options.maxRequestBytes)
    let server = HTTPServer(loop: loop, configuration: options, logger: logger, handler: endpoint.answer)
    if let files = api.tls {
      do throws(TLSFileFailure) { certificate = try APICertificate(files, on: loop, logger: logger) } catch {
        throw CommandFailure(message: "\(error)", status: .usage)
      }
    }
    do {
      let address = try await server.listen(on: try api.listen.socketAddress, tls: certificate?.context)
      try await listenLocally(server)
      self.server = server
      return (server, address)
    } catch let failure as CommandFailure {
      await server.shutdown(grace: .zero)
      throw failure
    } catch let error as UVError {
      await server.shutdown(grace: .zero)
      throw CommandFailure(
        message: "cannot listen on \(api.listen): \(error.message)",
        hints: ["name another address with --api or HERO_API_LISTEN"], status: .failed)
    }
  }

  /// Listens on the Unix socket that the command line uses. This node holds the data directory's lock, so an existing
  /// listener is a foreign process, which is an error. A file system without sockets causes only a warning.
  private func listenLocally(_ server: HTTPServer) async throws(CommandFailure) {
    let socket = DataDirectory.socket(in: configuration.dataDirectory)
    do throws(UVError) {
      try await server.listen(atSocket: socket, for: [geteuid()])
    } catch {
      if [UVError.addressInUse, UVError.notSocket].contains(error.code) {
        throw CommandFailure(
          message: "cannot listen at \(socket): \(error.message)",
          hints: ["end whoever listens there, or remove the file"], status: .failed)
      }
      logger.warning(
        "there is no unix socket: the command line on this machine needs an endpoint and a key",
        metadata: ["socket": "\(socket)", "reason": "\(error.message)"])
    }
  }

  private func openAudit() throws(CommandFailure) -> AuditLog {
    let logger = Logger(label: "audit")
    guard let path = configuration.log.auditFile else { return AuditLog(logger, file: nil) }
    do throws(FileBytes.Failure) {
      return AuditLog(logger, file: try AuditFile(path, on: loop, logger: logger))
    } catch {
      throw CommandFailure(message: "cannot open log.audit_file \(error.path): \(error.reason)", status: .usage)
    }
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
    if let socket = processEnvironment()["NOTIFY_SOCKET"], !ServiceManager.announceReady(at: socket) {
      logger.warning(
        "cannot tell the service manager that the node is ready",
        metadata: ["socket": "\(socket)", "reason": "\(UVError(errno: errno, operation: "send").message)"])
    }
  }

  // MARK: Stop

  private func watchSignals() throws {
    lag = LoopLag(on: loop)
    signals = try [SIGTERM, SIGINT].map { signal in
      try SignalSource(signal, on: loop) { [unowned self] in self.assumeIsolated { $0.requestStop() } }
    }
    signals.append(
      try SignalSource(SIGHUP, on: loop) { [unowned self] in
        Task(executorPreference: self.loop) {
          await self.audit?.reopen()
          await self.reload()
        }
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
      logger.warning("stopped at once, running jobs are killed")
      _exit(1)
    }
    lookup?.cancel()
    if let cluster, untilStop.isEmpty {
      // The node is still starting: stop waiting for seeds.
      Task(executorPreference: loop) { await cluster.close() }
    }
    untilStop.resumeAll()
  }

  private func stop(_ server: HTTPServer, _ registry: RunnerRegistry) async {
    // A node that lost a name conflict must not announce a leave or transfer runners under that name.
    if failure != nil { await cluster?.close() }
    let timeout = configuration.jobs.drainTimeout
    logger.info("node stopping, running jobs may end", metadata: ["drain_seconds": "\(timeout / .seconds(1))"])
    await registry.drain(for: timeout)
    // Callers that wait for jobs which ended just now still get their answer.
    await server.shutdown(grace: .seconds(1))
    await registry.end()
    stopWatching()
  }
}
