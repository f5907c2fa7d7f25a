import EventLoop
import Glibc
import Gossip
import HTTPServer
import Logging
import Supervisor
import SupervisorAPI
import Terminal

/// Replaces a node's program while its jobs and services keep running (docs/internals/restart.md).
actor InPlaceRestart: NodeRestarter {
  private nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }

  private let program: Reexecution
  private let terms: RestartTerms
  private let registry: RunnerRegistry
  private let store: NodeStore
  private let cluster: NodeCluster?
  private let logger: Logger
  /// Tells the node that the restart is certain, so that it calls `execute`.
  private let onCommit: @Sendable () -> Void
  private var preparation: Task<RestartReport, Never>?
  private(set) var lastRestart: RestartReport?

  /// How long the API calls in flight may take. Clients repeat the ones that wait for longer.
  private static let grace = Duration.milliseconds(500)

  /// - Parameter previous: the restart that this program is finishing.
  init(
    _ program: Reexecution, _ terms: RestartTerms, _ registry: RunnerRegistry, _ store: NodeStore,
    _ cluster: NodeCluster?, previous: RestartReport?, logger: Logger, onCommit: @escaping @Sendable () -> Void
  ) {
    (self.program, self.terms, self.registry, self.store, self.logger) = (program, terms, registry, store, logger)
    (loop, self.cluster, lastRestart, self.onCommit) = (registry.loop, cluster, previous, onCommit)
  }

  /// Concurrent calls share one restart.
  func restart() async -> RestartReport {
    if let lastRestart, lastRestart.state == .pending { return lastRestart }
    let task = preparation ?? Task(executorPreference: loop) { await self.prepare() }
    preparation = task
    return await task.value
  }

  private func prepare() async -> RestartReport {
    defer { preparation = nil }
    var report = RestartReport(version: terms.version)
    do throws(RestartRefusal) {
      let next = try await RestartCheck.terms(of: program, store: store, on: loop)
      try terms.admit(next, using: [])
      if let cluster, registry.view.ownership.hasPeers { try next.requireCommonKey(with: await cluster.keys.reveal()) }
      try terms.admit(next, using: try await registry.workKeeper.freeze())
      report.version = next.version
      lastRestart = report
      logger.info("node restarting in place", metadata: ["program": "\(program.path)", "version": "\(next.version)"])
      onCommit()
    } catch {
      await registry.workKeeper.thaw()
      logger.warning("the restart in place was refused", metadata: ["reason": "\(error.reason)"])
      (report.state, report.error) = (error.needsFullRestart ? .incompatible : .failed, error.reason)
    }
    return report
  }

  /// Passes `Majority.Kept` to the next program.
  static let leaseVariable = "HERO_RESTART_LEASE"

  /// Gives up a restart, because the node stops instead.
  func cancel() async {
    preparation?.cancel()
    _ = await preparation?.value
    await registry.workKeeper.thaw()
  }

  /// Executes the installed program or, if that fails, the running one again.
  func execute(
    _ server: HTTPServer, _ waits: JobWaits, _ workers: NodeWorkerAccess, _ audit: AuditLog?, _ output: OutputFile?,
    mustStop: @Sendable () -> Bool
  )
    async -> Never
  {
    let sockets = loop.listeners.keep()
    waits.interrupt(because: "the node is restarting")
    await server.shutdown(grace: Self.grace)
    await registry.restarts.announce(begins: true)
    await audit?.close()
    await registry.workKeeper.flush()
    await store.shared?.renewLease()
    let lease = await registry.view.cluster?.majorityKeeper?.prepareRestart()
    replaceProgram(sockets, await workers.certificates, output, lease, mustStop: mustStop())
  }

  /// It does not suspend, so nothing changes between the snapshot and the exec.
  private func replaceProgram(
    _ sockets: [ListeningSockets.Socket], _ certificates: WorkerCertificates?, _ output: OutputFile?,
    _ lease: Majority.Kept?, mustStop: Bool
  )
    -> Never
  {
    var handover = Handover(
      report: lastRestart ?? RestartReport(version: terms.version), program: program.path,
      session: store.shared.map { Int($0.session) },
      listeners: sockets.map { Handover.Listener(address: $0.address, socket: KeptDescriptor($0.descriptor)) },
      workerCertificates: certificates, mustStop: mustStop, work: registry.workKeeper.assumeIsolated { $0.keep() })
    (handover.report.jobs, handover.report.copies) = (handover.work.allAttempts.count, handover.work.replicas.count)
    var variables = store.shared?.options.preferredServer.map { ["\(NodeStore.serverVariable)=\($0)"] } ?? []
    variables += output?.flush() ?? []
    if let lease { variables.append("\(Self.leaseVariable)=\(lease.text)") }
    // The jobs outlast the sockets of this program.
    registry.view.cluster?.setProvesExit(false)
    // The report stays pending, because the peers hold their calls only for that long.
    handover.report.error = handover.execute(program, adding: variables).message
    Self.abandon(handover.execute(.running, adding: variables), logger)
  }

  /// Ends the restart that this program was executed for, once the node is ready.
  func finish(_ server: HTTPServer, hadPeers: Bool) async {
    guard var report = lastRestart else { return }
    if report.state == .pending {
      report.state = report.error == nil ? .done : .failed
      if report.state == .done, hadPeers, await !findsPeer() {
        report.error = "it reaches none of its peers; check its cluster keys and certificates"
      }
    }
    report.version = terms.version
    lastRestart = report
    loop.listeners.closeUnclaimed()
    await registry.workKeeper.thaw()
    await server.setAccepting(true)
    Reexecution.block([])
    if let error = report.error {
      logger.error(
        report.state == .done ? "the node is alone after its restart" : "the node continues with its former program",
        metadata: ["reason": "\(error)"])
    }
    logger.info("node restarted in place", metadata: ["jobs": "\(report.jobs)", "copies": "\(report.copies)"])
    await registry.restarts.announce(begins: false)
  }

  /// A node without seeds ends its join at once, and its peers find it a moment later.
  private func findsPeer() async -> Bool {
    let deadline = ContinuousClock.now + .seconds(5)
    while !registry.view.ownership.hasPeers, deadline > .now, await registry.view.change(within: .milliseconds(100)) {}
    return registry.view.ownership.hasPeers
  }

  /// Exits as in a crash, so that the kept processes die and the next start recovers their jobs.
  static func abandon(_ error: any Error, _ logger: Logger) -> Never {
    let reason = (error as? CommandFailure)?.message ?? "\(error)"
    logger.critical("the restart in place has failed; running jobs are killed", metadata: ["reason": "\(reason)"])
    ProcessLog.flush()
    _exit(1)
  }
}
