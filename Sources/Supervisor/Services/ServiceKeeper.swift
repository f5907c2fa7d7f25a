import Cluster
import EventLoop
import ExactText
import Gossip
import Logging

/// Keeps this node's share of all services in line with their definitions and the cluster's members.
actor ServiceKeeper {
  private nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let node: NodeName
  private let local: LocalNode
  private let view: ClusterView
  private let peers: ServicePeers
  private let lifecycle: NodeLifecycle
  private let tasks: BackgroundTasks
  private let logger: Logger
  /// Both are `nil` until `start`.
  private var factory: CopyFactory?
  private var records: RolloutRecords?
  private var kept: [ServiceName: LocalService] = [:]
  private var packing = ServicePacking()

  init(
    node: NodeName, local: LocalNode, peers: ServicePeers, lifecycle: NodeLifecycle, tasks: BackgroundTasks,
    logger: Logger
  ) {
    loop = local.loop
    view = peers.view
    self.node = node
    self.local = local
    self.peers = peers
    self.lifecycle = lifecycle
    self.tasks = tasks
    self.logger = logger
  }

  private var directory: ServiceDirectory { local.overrides.services }
  var logs: ServiceLogs? { factory?.logs }

  // MARK: Lifecycle

  func start(_ factory: CopyFactory, keeper: RecordKeeper) async {
    // A service may have been deleted while this node was down.
    await removeOrphans(from: factory.logs)
    self.factory = factory
    records = RolloutRecords(keeper: keeper, directory: directory)
    directory.observe { [loop, view] _ in loop.execute { view.changed() } }
    tasks.start { await self.run() }
  }

  private func run() async {
    while true {
      let seen = view.changeCount
      await reconcile()
      // Changes of runners may come in thousands.
      guard (try? await loop.sleep(for: .milliseconds(20))) != nil else { return }
      if view.changeCount != seen { continue }
      // Labels and leases change without notice.
      guard await view.change(within: kept.isEmpty ? nil : Duration.seconds(1)) else { return }
    }
  }

  private func reconcile() async {
    guard let factory, let records, lifecycle.phase == .open else { return }
    packing = ServicePacking(ownership: view.ownership, local: local)
    var promised = ResourceAmounts()
    for service in directory.bySeniority {
      let copies =
        kept[service.name]
        ?? LocalService(
          service, node: node, factory: factory, slots: local.execution.slots, records: records, peers: peers,
          tasks: tasks, on: loop, logger: logger)
      kept[service.name] = copies
      let isFenced = service.nodes == .one && lifecycle.isSuspended
      let runsHere = lifecycle.phase == .open && !isFenced && sites(of: service).nodes.contains(node)
      await copies.keep(runsHere ? service.count : 0, of: service, leaving: promised)
      promised = promised.adding(await copies.unclaimed)
      if isFenced || awaitsRunner(service) {
        let capacity = local.execution.slots.allocator.capacity.amounts
        promised = promised.adding(service.footprint(copies: service.count, within: capacity))
      }
    }
    local.execution.slots.promise(promised)
    for (name, copies) in kept where directory[name] == nil {
      await copies.stopAll(kills: false)
      guard await !copies.isOccupied, kept[name] === copies else { continue }
      kept[name] = nil
      await removeOrphans(from: factory.logs)
    }
  }

  /// After a restart of all nodes, a runner may be unknown until its owner returns or that node's lease ends.
  private func awaitsRunner(_ service: Service) -> Bool {
    guard view.claim(of: service.runner) == nil, let opened = lifecycle.opened else { return false }
    return opened.duration(to: .now) < .seconds(30)
  }

  /// A missing record proves no deletion: this node's records may be lost or outdated while its peers are down.
  private func removeOrphans(from logs: ServiceLogs) async {
    let abandoned = await logs.names(unchangedForDays: 30)
    let names = abandoned.union(directory.takeObsoleteLogs(except: Set(kept.keys)))
    for name in names.subtracting(directory.all.map(\.logName)) { await logs.remove(service: name) }
  }

  private func sites(of service: Service) -> ServiceSites {
    ServiceSites(service, ownership: view.ownership, local: local, held: packing.holdings(before: service.name))
  }

  /// Waits for the end of the copies that should no longer run here.
  /// - Parameter names: `nil` for all services.
  func waitForStops(of names: [ServiceName]?) async {
    await reconcile()
    for name in names ?? Array(kept.keys) { await kept[name]?.waitForStops() }
    await reconcile()
  }

  /// Stops all copies, and kills those that are left after `time`. The node must have left its open phase.
  func shutDown(within time: Duration) async {
    let deadline = ContinuousClock.now + time
    for copies in kept.values { await copies.stopAll(kills: false) }
    for copies in kept.values { await copies.waitForStops(atMost: deadline - ContinuousClock.now) }
    for copies in kept.values { await copies.stopAll(kills: true) }
    for copies in kept.values { await copies.waitForStops() }
  }

  // MARK: The node's lease

  /// Begins to kill the copies that another node starts once this node's lease has ended.
  func fence() async {
    for copies in kept.values { await copies.fence() }
  }

  func hasExclusiveCopies() async -> Bool {
    for copies in kept.values where await copies.hasExclusiveCopies { return true }
    return false
  }

  func waitForExclusiveCopies() async {
    for copies in kept.values where lifecycle.isSuspended { await copies.waitForExclusiveCopies() }
  }

  // MARK: Status

  func occupies(_ name: ServiceName) async -> Bool { await kept[name]?.isOccupied ?? false }

  /// The services with confined copies here; `nil` if this node confines nothing.
  func confinedServices() async -> [ServiceName]? {
    let confined = local.execution.executors.names(isolatedAs: .ofConfinement)
    if confined.isEmpty { return nil }
    var names: [ServiceName] = []
    for service in directory.all where confined.contains(service.current.program.job.executor) {
      if await occupies(service.name) { names.append(service.name) }
    }
    return names
  }

  func reports(of names: [ServiceName], measuresMemory: Bool) async -> [CopyReport] {
    var reports: [CopyReport] = []
    for name in names { reports += await kept[name]?.reports(measuresMemory: measuresMemory) ?? [] }
    return reports
  }

  func status(of service: Service, copies: [CopyReport], unreachable: [NodeName]) async -> ServiceStatus {
    let halt = await records?.rollout(of: service).halt
    return ServiceStatus(
      service, copies: copies, sites: sites(of: service), isSettled: directory.isSettled(service), halt: halt,
      unreachable: unreachable)
  }

  func log(of name: ServiceName, id: Int, replica: Int?, after cursor: Int?, tail: Int) async throws(SupervisorError)
    -> NodeLogPage
  {
    guard let logs else { throw .joining }
    let logName = Service.logName(name, id: id)
    let page = await logs.read(service: logName, after: cursor.map { Int64($0) }, tail: tail, replica: replica)
    return NodeLogPage(
      node: node, lines: page.lines, next: Int(page.next), skippedBytes: Int(page.skippedBytes),
      droppedBytes: await logs.droppedBytes(of: logName), tailStart: page.tailStart)
  }

  func problems() async -> [Problem] {
    var problems: [Problem] = []
    for service in directory.all where service.shouldRun && service.count > 0 && !local.overrides.isHeld {
      var found: [(kind: Problem.Kind, cause: String, remedy: String)] = []
      let halt = await records?.rollout(of: service).halt
      if let halt { found.append((.serviceHalted, halt.cause, "correct the service, or retry with `service restart`")) }
      let copies = await reports(of: [service.name], measuresMemory: false)
      if let bad = copies.first(where: { $0.isFailing && $0.restarts >= 2 && $0.revisionID != halt?.revisionID }) {
        found.append((.serviceFailing, RolloutHalt(at: bad).cause, "see `service logs \(service.name)`"))
      }
      let (delay, shortage) = (await kept[service.name]?.obstacle, await kept[service.name]?.shortage)
      if let cause = sites(of: service).obstacle ?? delay ?? shortage {
        found.append((.serviceUnplaced, cause, "check its runner and nodes, or stop the service"))
      }
      problems += found.map {
        Problem($0.kind, subject: service.name.rawValue, runner: service.runner, cause: $0.cause, remedy: $0.remedy)
      }
    }
    return problems
  }
}
