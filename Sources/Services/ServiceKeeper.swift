import Cluster
import EventLoop
import ExactText
import Gossip
import Logging
import Synchronization

/// Keeps this node's share of all services in line with their definitions and the cluster's members.
package actor ServiceKeeper {
  private nonisolated let loop: EventLoop
  package nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  let node: NodeName
  let local: LocalNode
  let view: ClusterView
  let peers: ServicePeers
  let lifecycle: NodeLifecycle
  private let tasks: BackgroundTasks
  let logger: Logger
  /// Both are `nil` until `start`.
  private(set) var factory: CopyFactory?
  private(set) var records: RolloutRecords?
  private(set) var kept: [ServiceName: LocalService] = [:]
  private var packing = ServicePacking()
  /// The services whose copies here have been in a crash loop.
  var seenFailing: Set<ServiceName> = []
  /// Whether the node has lost its lease at any time.
  private var wasFenced = false
  /// The copies from before a restart in place, until `start`.
  private var adopted: [(kept: KeptReplica, copy: AdoptedCopy)] = []
  private var isReviewing = false
  /// When peers may next be asked to take the services that cannot run here.
  var nextSearch = ContinuousClock.now

  package init(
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

  var directory: ServiceDirectory { local.catalog.services }
  package var logs: ServiceLogs? { factory?.logs }

  // MARK: Lifecycle

  package func start(_ factory: CopyFactory, keeper: RecordKeeper) async {
    // A service may have been deleted while this node was down.
    await removeOrphans(from: factory.logs)
    self.factory = factory
    let records = RolloutRecords(keeper: keeper, directory: directory)
    self.records = records
    let resumed = adopted
    for (replica, copy) in resumed { await copies(of: replica.service, factory, records).resume(replica, copy) }
    adopted = []
    if wasFenced { await fence() }
    if !resumed.isEmpty { await reconcile() }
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
    if lifecycle.phase > .open { return await stopUnwanted() }
    guard let factory, let records, lifecycle.phase == .open else { return }
    packing = ServicePacking(ownership: view.ownership, local: local)
    var promised = ResourceAmounts()
    let isFinishing = await view.ownership.isDrained ? hasWork() : false
    for service in directory.bySeniority {
      let copies = copies(of: service, factory, records)
      let lingers = await isFinishing ? copies.canLinger(as: service) : false
      // From here on, `shutDown` decides when each copy stops.
      guard lifecycle.phase == .open else { return }
      let isFenced = service.isFloating && lifecycle.lacksLease
      let runsHere = !isFenced && (lingers || sites(of: service).nodes.contains(node))
      await copies.keep(runsHere ? service.count : 0, of: service, leaving: promised)
      promised = promised.adding(await copies.unclaimed)
      if isFenced || awaitsRunner(service) {
        let capacity = local.execution.slots.allocator.capacity.amounts
        promised = promised.adding(service.footprint(copies: service.count, within: capacity))
      }
    }
    local.execution.slots.promise(promised)
    if !kept.isEmpty, !exchange(&isReviewing, with: true) { tasks.start { await self.review(records) } }
    for (name, copies) in kept where directory[name] == nil {
      await copies.stopAll(kills: false)
      guard await !copies.isOccupied, kept[name] === copies else { continue }
      kept[name] = nil
      seenFailing.remove(name)
      await removeOrphans(from: factory.logs)
    }
  }

  private func copies(of service: Service, _ factory: CopyFactory, _ records: RolloutRecords) -> LocalService {
    let copies =
      kept[service.name]
      ?? LocalService(
        service, node: node, factory: factory, slots: local.execution.slots, records: records, peers: peers,
        tasks: tasks, on: loop, logger: logger)
    kept[service.name] = copies
    return copies
  }

  /// A stopping node starts nothing, but keeps its copies for as long as its jobs run, unless a user stops them.
  private func stopUnwanted() async {
    for (name, copies) in kept {
      if let service = directory[name], service.shouldRun, service.count > 0 { continue }
      await copies.stopAll(kills: directory[name]?.runnerStop == .forced)
    }
  }

  /// Whether jobs or workers run here, which may need the other services.
  private func hasWork() async -> Bool {
    if await local.held.count + local.execution.peerJobs.load(ordering: .relaxed) > 0 { return true }
    for copies in kept.values where await copies.hasWorkers { return true }
    return false
  }

  /// It may wait for peers and disks, which must not delay starts and stops.
  private func review(_ records: RolloutRecords) async {
    await reviewPlacements(records)
    for copies in kept.values { await copies.concludeTrial() }
    isReviewing = false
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
    for name in names.subtracting(directory.all.map(\.logName)) where !directory.isOfUnreadable(logName: name) {
      await logs.remove(service: name)
    }
  }

  func sites(of service: Service, heir: NodeName? = nil) -> ServiceSites {
    ServiceSites(
      service, ownership: view.ownership, local: local, held: packing.holdings(before: service.name), heir: heir)
  }

  /// The services that would change their node if a queue moved, by queue.
  package func followers(of moves: [QueueName: NodeName]) -> [QueueName: [ServiceName]] {
    var followers: [QueueName: [ServiceName]] = [:]
    for service in directory.all where service.isFloating {
      guard let queue = view.claim(of: service.runner)?.queueName, let heir = moves[queue],
        sites(of: service).nodes != sites(of: service, heir: heir).nodes
      else { continue }
      followers[queue, default: []].append(service.name)
    }
    return followers
  }

  /// Waits for the end of the copies that should no longer run here.
  /// - Parameter names: `nil` for all services.
  package func waitForStops(of names: [ServiceName]?) async {
    // After a restart in place, peers may call before the copies are resumed.
    while !adopted.isEmpty, (try? await loop.sleep(for: .milliseconds(50))) != nil {}
    // On a drained node, the other services stop only after the workers.
    for _ in 0..<(names == nil ? 2 : 1) {
      await reconcile()
      for name in names ?? Array(kept.keys) { await kept[name]?.waitForStops() }
    }
    await reconcile()
  }

  /// Stops copies, and kills those that are left at the deadline. The node must have left its open phase.
  package func shutDown(onlyWorkers: Bool, by deadline: ContinuousClock.Instant) async {
    var chosen: [LocalService] = []
    for copies in kept.values where await copies.hasWorkers || !onlyWorkers { chosen.append(copies) }
    for copies in chosen { await copies.stopAll(kills: false) }
    let lastCall = deadline - CopyProgram.interruptionTime
    for copies in chosen { await copies.waitForStops(atMost: lastCall - ContinuousClock.now) }
    for copies in chosen { await copies.interruptWorkers() }
    for copies in chosen { await copies.waitForStops(atMost: deadline - ContinuousClock.now) }
    for copies in chosen { await copies.stopAll(kills: true) }
    for copies in chosen { await copies.waitForStops() }
  }

  // MARK: Restart in place

  package func executors() -> [ExecutorName] { kept.values.flatMap { $0.assumeIsolated { $0.executors } } }

  package func suspendOutput() async {
    _ = await Array(kept.values).concurrentMap(on: loop) { await $0.suspendOutput() }
  }

  package func keptReplicas() -> [KeptReplica] { kept.values.flatMap { $0.assumeIsolated { $0.keptReplicas() } } }

  /// Takes over the processes and resources of copies, which `start` continues.
  package func adopt(_ replicas: [KeptReplica]) async throws(UVError) {
    for replica in replicas {
      if let slot = replica.slot { local.execution.slots.restore(slot) }
      let copy = try await local.execution.work.execution.adopt(replica.copy, isExclusive: replica.isExclusive)
      adopted.append((replica, copy))
    }
  }

  private func isAdopted(_ name: ServiceName) -> Bool { adopted.contains { $0.kept.service.name == name } }

  // MARK: The node's lease

  /// Begins to kill the copies that another node starts once this node's lease has ended.
  package func fence() async {
    wasFenced = true
    for copies in kept.values { await copies.fence() }
  }

  package func hasExclusiveCopies() async -> Bool {
    for copies in kept.values where await copies.hasExclusiveCopies { return true }
    return adopted.contains { $0.kept.isExclusive }
  }

  package func waitForExclusiveCopies() async {
    for copies in kept.values where lifecycle.isSuspended { await copies.waitForExclusiveCopies() }
  }

  // MARK: Calls of peers

  func hasLeft(_ name: ServiceName, pinID: Int) async -> Bool {
    guard directory[name]?.pin.id == pinID, !isAdopted(name) else { return false }
    return await kept[name]?.copyCount ?? 0 == 0
  }

  func send(_ signal: String, to name: ServiceName, id: Int, replica: Int?) async -> [SignalOutcome] {
    guard directory[name]?.id == id, let signal = ServiceSignal.all.first(where: { $0.name == signal }) else {
      return []
    }
    return await kept[name]?.send(signal, replica: replica) ?? []
  }

  func occupies(_ name: ServiceName) async -> Bool { await kept[name]?.mayRun ?? isAdopted(name) }
}
