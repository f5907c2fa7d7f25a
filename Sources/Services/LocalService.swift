import EventLoop
import Logging
import Synchronization

/// The copies of one service on this node.
actor LocalService {
  struct Replica {
    let copy: ServiceCopy
    let revision: ServiceRevision
    /// Whether the copy ends with the node's lease.
    var isExclusive: Bool
    /// It holds them also between its restarts.
    var resources: CopyResources?
    /// Whether it replaces a long-running program, and so works only once one process has lasted for `healthy_after`.
    var mustLast = false
    /// How long its first process must run to show that the program is long-running, if it has replaced no copy.
    var timeToProve = Duration.zero
    let createdAt = ContinuousClock.now
    var isStopping = false
    var isKilled = false
    /// What a rolling change starts once the copy has stopped.
    var successor: Successor?
  }

  struct Successor {
    let revision: ServiceRevision
    /// `nil` if it replaces no copy.
    var mustLast: Bool?
    var firstCall = CopyStatus.FirstCall.unknown
    /// Whether that is a guess after a restart in place, which must not halt a change.
    var isMustCallAssumed = false
    /// What it needs beyond the resources of the copy that it replaces.
    var extra: CopyResources?
  }

  /// This node's right to run a `one` service. A node counts as an occupant from before it queries the others, so at
  /// least one of two that try together sees the other.
  private enum Permit { case absent, requested, granted }

  nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  let node: NodeName
  let factory: CopyFactory
  let slots: NodeSlots
  let records: RolloutRecords
  let peers: ServicePeers
  private let tasks: BackgroundTasks
  let logger: Logger
  private let stops: Waiters
  private(set) var service: Service
  /// How many copies should run here.
  private(set) var count = 0
  private(set) var replicas: [Int: Replica] = [:]
  private var permit = Permit.absent
  private var isSeekingPermit = false
  var isRolling = false
  /// The next step of a rolling change, while the old copy still runs.
  var replacement: Replacement?
  /// The revision whose change has halted here before a launch, and continues once the obstacle is gone.
  var obstructedRevision: Int?
  /// Since when new copies wait, because they could take what an older service is about to claim.
  private(set) var deferredSince: ContinuousClock.Instant?
  /// Why the permit is overdue.
  private(set) var permitDelay: NodeCopies.Delay?
  /// For the log of the next copy that starts.
  private var notice: String?
  /// Since when no copy has been able to start.
  var blockedSince: ContinuousClock.Instant?
  /// The latest search for an obstacle to a start.
  var probe: (isRunning: Bool, obstacle: String?) = (false, nil)
  let probeEnds: Waiters

  /// How long a silent peer delays a start before that is reported.
  private static var patience: Duration { .seconds(5) }
  private static let lastRank = Atomic<UInt64>(0)

  init(
    _ service: Service, node: NodeName, factory: CopyFactory, slots: NodeSlots, records: RolloutRecords,
    peers: ServicePeers,
    tasks: BackgroundTasks, on loop: EventLoop, logger: Logger
  ) {
    self.service = service
    self.node = node
    self.factory = factory
    self.slots = slots
    self.records = records
    self.peers = peers
    self.tasks = tasks
    self.loop = loop
    self.logger = logger
    stops = Waiters(on: loop)
    probeEnds = Waiters(on: loop)
  }

  var isOccupied: Bool { !replicas.isEmpty || permit != .absent }
  /// Unlike `isOccupied`, it ignores stopped copies that only wait for the disk, which may hang.
  var mayRun: Bool {
    isOccupied
      && (count > 0 || permit != .absent || replicas.values.contains { !$0.copy.assumeIsolated { $0.hasEnded } })
  }
  var hasExclusiveCopies: Bool { replicas.values.contains { $0.isExclusive } }
  private var isExclusive: Bool { service.isFloating && (peers.shared != nil || peers.view.cluster != nil) }
  var copyCount: Int { replicas.count }
  var hasWorkers: Bool { replicas.values.contains { $0.revision.program.isWorker } }

  /// Whether copies run here that may stay although the node is drained.
  func canLinger(as latest: Service) -> Bool {
    count > 0 && !replicas.isEmpty && !hasWorkers && latest.shouldRun
      && (latest.id, latest.nodes, latest.pin.id) == (service.id, service.nodes, service.pin.id)
  }

  /// The states of the copies that are not being stopped.
  func statuses() async -> [CopyStatus] {
    var statuses: [CopyStatus] = []
    for replica in replicas.values where !replica.isStopping { statuses.append(await replica.copy.status) }
    return statuses
  }

  func send(_ signal: ServiceSignal, replica only: Int?) async -> [SignalOutcome] {
    var outcomes: [SignalOutcome] = []
    for (number, replica) in replicas.sorted(by: { $0.key < $1.key }) where number == only ?? number {
      let (pid, refusal) = await replica.copy.send(signal.number, named: signal.name)
      outcomes.append(SignalOutcome(node: node, replica: number, pid: pid.map { Int($0) }, refusal: refusal))
    }
    return outcomes
  }

  // MARK: Starting and stopping

  /// Begins to start and stop copies until `count` of them run.
  /// - Parameter promised: the `unclaimed` resources of older services.
  func keep(_ count: Int, of service: Service, leaving promised: ResourceAmounts) async {
    if service.pin.id != self.service.pin.id { permit = .absent }
    (self.count, self.service) = (count, service)
    let free = slots.allocator.capacity.amounts.subtracting(slots.allocator.declared)
    let isDeferred = unclaimed.exceeding(free.subtracting(promised)).names.contains { promised[$0] > 0 }
    deferredSince = isDeferred ? deferredSince ?? .now : nil
    if count == 0 || service.nodes == .all { (permit, blockedSince) = (.absent, nil) }
    for replica in replicas.values {
      await replica.copy.setHealthyAfter(service.healthyAfter)
      await replica.copy.setOutdated(replica.revision.id != service.current.id)
    }
    for (number, replica) in replicas where replica.isExclusive != isExclusive {
      guard peers.shared == nil || replica.isExclusive && service.pin.node == node else { continue }
      replicas[number]?.isExclusive = isExclusive
      if isExclusive { await replica.copy.bindToLease() } else { await replica.copy.releaseFromLease() }
    }
    for (number, replica) in replicas where number >= count || replica.isExclusive != isExclusive {
      stop(number, kills: service.runnerStop == .forced)
    }
    await startMissing()
  }

  func stopAll(kills: Bool) {
    (count, permit) = (0, .absent)
    for number in replicas.keys { stop(number, kills: kills) }
  }

  func interruptWorkers() async { for replica in replicas.values { await replica.copy.interruptWorker() } }

  /// Kills the copies that depend on the node's lease.
  func fence() {
    if isExclusive { (count, permit) = (0, .absent) }
    for (number, replica) in replicas where replica.isExclusive { stop(number, kills: true) }
  }

  /// Waits for the copies that stop without a successor.
  func waitForStops(atMost time: Duration? = nil) async {
    await stops.waitUnlessCancelled(
      while: { replicas.values.contains { $0.isStopping && $0.successor == nil } }, atMost: time)
  }

  func waitForExclusiveCopies() async { await stops.waitUnlessCancelled(while: { hasExclusiveCopies }) }

  private func startMissing() async {
    if needsPermit {
      if !isSeekingPermit { tasks.start { await self.seekPermit() } }
      isSeekingPermit = true
      return
    }
    if deferredSince != nil { return }
    for number in 0..<count { await start(number, Successor(revision: records.provenRevision(of: service))) }
    if needsRolling, !isRolling {
      isRolling = true
      tasks.start { await self.roll() }
    }
  }

  /// - Parameter inherited: the resources of the copy that it replaces, and its place among the copies that wait.
  private func start(_ number: Int, _ next: Successor, inheriting inherited: CopyResources? = nil) async {
    guard number < count, replicas[number] == nil, !needsPermit else { return }
    let (revision, size) = (next.revision, next.revision.program.resources)
    let copy = factory.copy(
      number, of: service, revision.program, isExclusive: isExclusive, firstCall: next.firstCall,
      isMustCallAssumed: next.isMustCallAssumed, logger: logger)
    let resources =
      CopyResources.combining([inherited, next.extra].compactMap(\.self), into: size) ?? request(size, like: inherited)
    replicas[number] = Replica(
      copy: copy, revision: revision, isExclusive: isExclusive, resources: resources, mustLast: next.mustLast == true,
      timeToProve: next.mustLast == nil ? service.healthyAfter : .zero)
    if let text = notice.take() { await copy.note(text) }
    logger.info(
      "service copy starting",
      metadata: ["service": "\(service.name)", "replica": "\(number)", "revision": "\(revision.number)"])
    guard let resources, resources.isWaiting else { return await copy.start(holding: resources?.slot?.resources) }
    resources.acquire { share in copy.assumeIsolated { $0.start(holding: share) } }
  }

  /// Returns a claim that has not begun to wait; `nil` for an empty size.
  /// - Parameter earlier: lends its place among the copies that wait, so that a restart loses none.
  func request(_ size: ResourceAmounts, like earlier: CopyResources?) -> CopyResources? {
    if size.isEmpty { return nil }
    let rank = earlier?.claim.copy ?? Self.lastRank.add(1, ordering: .relaxed).newValue
    return CopyResources(SlotClaim(service.runner, size: size, copy: rank), of: service.name, in: slots)
  }

  func stop(_ number: Int, kills: Bool, successor: Successor? = nil) {
    replicas[number]?.successor?.extra?.release()
    replicas[number]?.successor = successor
    guard let replica = replicas[number], !replica.isStopping || (kills && !replica.isKilled) else { return }
    replica.resources?.withdraw()
    replicas[number]?.isStopping = true
    replicas[number]?.isKilled = kills
    tasks.start { [copy = replica.copy] in
      await copy.stop(force: kills)
      await self.remove(copy, number)
    }
  }

  private func remove(_ copy: ServiceCopy, _ number: Int) async {
    guard let replica = replicas[number], replica.copy === copy else { return }
    replicas[number] = nil
    logger.info("service copy stopped", metadata: ["service": "\(service.name)", "replica": "\(number)"])
    stops.resumeAll()
    if let successor = replica.successor { await start(number, successor, inheriting: replica.resources) }
    await startMissing()
    // Only now, so that the next copy is ahead of the jobs that wait.
    replica.resources?.release()
    replica.successor?.extra?.release()
  }

  // MARK: Restart in place

  var executors: [ExecutorName] { replicas.values.map(\.revision.program.job.executor) }

  func suspendOutput() async { for replica in replicas.values { await replica.copy.suspendOutput() } }

  /// Leaves out the copies that still wait for resources.
  func keptReplicas() -> [KeptReplica] {
    replicas.filter { $0.value.resources == nil || $0.value.resources?.slot != nil }.map { number, replica in
      var definition = service
      (definition.current, definition.previous) = (replica.revision, nil)
      return KeptReplica(
        service: definition, number: number, hasPermit: permit == .granted,
        // The next program binds a copy to a majority's lease itself.
        isExclusive: replica.isExclusive && peers.shared != nil,
        isStopping: replica.isStopping, hasSuccessor: replica.successor != nil, slot: replica.resources?.slot,
        copy: replica.copy.assumeIsolated { $0.keep() })
    }
  }

  func resume(_ kept: KeptReplica, _ adopted: AdoptedCopy) async {
    let (revision, rank) = (kept.service.current, kept.slot?.claim.copy)
    let latest = records.directory[service.name]
    // The handover does not say whether a worker's predecessor has fetched jobs. Assuming it costs only time.
    let mustCall = latest.map { !records.directory.isSettled($0) && $0.current.id == revision.id } == true
    let copy = factory.copy(
      kept.number, of: service, revision.program, isExclusive: kept.isExclusive,
      firstCall: mustCall ? .awaited : .unknown, isMustCallAssumed: true, logger: logger)
    // The handover does not say whether the copy must last. One that has halted a change must not resume it too early.
    var halt: RolloutHalt?
    if let latest { halt = await records.rollout(of: latest).halt }
    replicas[kept.number] = Replica(
      copy: copy, revision: revision, isExclusive: kept.isExclusive,
      resources: kept.slot.map { CopyResources(holding: $0, of: service.name, in: slots) },
      mustLast: halt?.node == node && halt?.replica == kept.number && halt?.revisionID == revision.id)
    Self.lastRank.max(rank ?? 0, ordering: .relaxed)
    count = service.count
    if kept.hasPermit { permit = .granted }
    await copy.resume(adopted, holding: kept.slot?.resources)
    guard kept.isStopping else { return }
    stop(
      kept.number, kills: false,
      successor: (kept.hasSuccessor ? latest : nil).map {
        Successor(revision: $0.current, mustLast: false, firstCall: .awaited, isMustCallAssumed: true)
      })
  }

  // MARK: Resources

  /// What the copies need that should run here and do not exist yet.
  var unclaimed: ResourceAmounts {
    service.footprint(copies: max(0, count - replicas.count), within: slots.allocator.capacity.amounts)
  }

  // MARK: One node at a time

  private var needsPermit: Bool { count > 0 && service.nodes == .one && permit != .granted }

  private func seekPermit() async {
    var lastAnswer: ContinuousClock.Instant?
    while needsPermit {
      // A service on the node of its pin asks no one.
      let turns = service.pin.isHeld(by: node, records.directory.site(of: service)) ? nil : peers.turns
      let waited = await turns?.begin() ?? .zero
      // Without leases, a peer's silence lets the copy start. No peer was asked during this wait.
      if !peers.hasLeases { lastAnswer? += waited }
      guard needsPermit else {
        turns?.end()
        break
      }
      let silentSince = lastAnswer ?? .now
      (permit, lastAnswer) = (.requested, silentSince)
      var vacancy = await peers.vacancy(of: service, site: records.directory.site(of: service))
      turns?.end()
      let isOverdue = silentSince.duration(to: .now) > Self.patience
      permitDelay = nil
      switch vacancy {
      case .vacant: break
      case .occupied: lastAnswer = .now
      case .unknown(let silent) where isOverdue:
        let reason = "it may still run elsewhere, since \(silent) does not respond"
        permitDelay = NodeCopies.Delay(service: service.name, reason: reason, isLasting: false)
        if !peers.hasLeases { vacancy = .vacant }
      case .unknown: break
      case .unconfirmed(let former):
        let reason =
          "it may still run on \(former), where it was pinned; start that node, or remove it with `cluster forget`"
        permitDelay = NodeCopies.Delay(service: service.name, reason: reason, isLasting: true)
      }
      // A stop, a new pin or a lost lease may have withdrawn the request meanwhile.
      permit = permit == .requested && vacancy == .vacant ? .granted : .absent
      if permit == .granted { noteSite() }
      guard needsPermit else { break }
      // Hundreds of services may wait for the whole lease of a silent node.
      let pause = Duration.milliseconds(Int.random(in: 50...250)) * (isOverdue ? 5 : 1)
      guard (try? await loop.sleep(for: pause)) != nil else { return }
    }
    (isSeekingPermit, permitDelay) = (false, nil)
    await startMissing()
  }

  private func noteSite() {
    guard service.current.program.directory != nil || service.pin.id != 0 else { return }
    let known = records.directory.site(of: service)
    var site = known
    site.noteStart(on: node, under: service.pin)
    if known.node != node, let text = site.moveNotice(of: service) {
      notice = text
      logger.warning("\(text)")
    }
    // `ServicePlacement.review` decides when the directory on this node begins to hold the service.
    if service.hasLocalFiles { return }
    tasks.start { [records, service, site] in await records.replaceSite(known, of: service, with: site) }
  }
}
