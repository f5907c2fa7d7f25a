import EventLoop
import Logging
import Synchronization

/// The copies of one service on this node.
actor LocalService {
  private struct Replica {
    let copy: ServiceCopy
    let revision: ServiceRevision
    /// Whether the copy ends with the node's lease.
    var isExclusive: Bool
    /// Its place among the copies that wait for resources. A successor inherits it, so a restart loses none.
    var rank: UInt64?
    /// The resources that the copy waits for.
    var claim: SlotClaim?
    /// Those that it holds, also between its restarts.
    var slot: Slot?
    var isStopping = false
    var isKilled = false
    /// What a rolling change starts once the copy has stopped.
    var successor: ServiceRevision?
  }

  /// This node's right to run a `one` service. A node counts as an occupant from before it queries the others, so at
  /// least one of two that try together sees the other.
  private enum Permit { case absent, requested, granted }

  private nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let node: NodeName
  private let factory: CopyFactory
  private let slots: NodeSlots
  private let records: RolloutRecords
  private let peers: ServicePeers
  private let tasks: BackgroundTasks
  private let logger: Logger
  private let stops: Waiters
  private var service: Service
  /// How many copies should run here.
  private var count = 0
  private var replicas: [Int: Replica] = [:]
  private var permit = Permit.absent
  private var isSeekingPermit = false
  private var isRolling = false
  /// Whether new copies wait, because they could take what an older service is about to claim.
  private var isDeferred = false
  /// Why the permit is overdue.
  private(set) var delay: NodeCopies.Delay?
  /// For the log of the next copy that starts.
  private var notice: String?

  /// How long a silent peer delays a start with SQLite, and before it is reported with PostgreSQL.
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
  }

  var isOccupied: Bool { !replicas.isEmpty || permit != .absent }
  var hasExclusiveCopies: Bool { replicas.values.contains { $0.isExclusive } }
  private var isExclusive: Bool { service.isFloating && peers.shared != nil }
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

  func reports(measuresMemory: Bool = false) async -> [CopyReport] {
    var reports: [CopyReport] = []
    for (number, replica) in replicas {
      let status = await replica.copy.status
      let revision = replica.successor ?? replica.revision
      var report = CopyReport(service: service.name, node: node, replica: number, revisionID: revision.id)
      report.revisionNumber = revision.number
      report.state = replica.isStopping ? .stopping : status.state
      report.uptimeSeconds = status.uptime.map { $0 / Duration.seconds(1) }
      if !replica.isStopping {
        report.restarts = status.restarts
        report.failures = status.totalFailures
        report.healthySeconds = (status.healthySince?.duration(to: .now) ?? .zero) / Duration.seconds(1)
        report.isRecycling = status.state == .starting && status.healthySince != nil
        report.isFailing = status.isCrashLooping || (!status.wasHealthy && status.failures > 0)
        report.lastError = status.lastError
        if let claim = replica.claim {
          report.isFailing = !slots.allocator.couldFit(claim)
          report.lastError = reason(forWaiting: claim)
        }
      }
      if measuresMemory {
        report.memoryBytes = await replica.copy.memoryBytes()
        if let main = await replica.copy.mainProcess() { (report.pid, report.isShell) = (Int(main.pid), main.isShell) }
      }
      reports.append(report)
    }
    return reports.sorted(by: CopyReport.isOrdered)
  }

  // MARK: Starting and stopping

  /// Begins to start and stop copies until `count` of them run.
  /// - Parameter promised: the `unclaimed` resources of older services.
  func keep(_ count: Int, of service: Service, leaving promised: ResourceAmounts) async {
    if service.pin.id != self.service.pin.id { permit = .absent }
    (self.count, self.service) = (count, service)
    let free = slots.allocator.capacity.amounts.subtracting(slots.allocator.declared)
    isDeferred = unclaimed.exceeding(free.subtracting(promised)).names.contains { promised[$0] > 0 }
    if count == 0 || service.nodes == .all { permit = .absent }
    for (number, replica) in replicas where replica.isExclusive && service.pin.node == node {
      replicas[number]?.isExclusive = false
      await replica.copy.releaseFromLease()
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
    if isDeferred { return }
    for number in 0..<count { await start(number, records.provenRevision(of: service)) }
    if needsRolling, !isRolling {
      isRolling = true
      tasks.start { await self.roll() }
    }
  }

  private func start(_ number: Int, _ revision: ServiceRevision, rank inherited: UInt64? = nil) async {
    guard number < count, replicas[number] == nil, !needsPermit else { return }
    let copy = factory.copy(number, of: service, revision.program, isExclusive: isExclusive, logger: logger)
    replicas[number] = Replica(copy: copy, revision: revision, isExclusive: isExclusive)
    if let text = notice.take() { await copy.note(text) }
    logger.info(
      "service copy starting",
      metadata: ["service": "\(service.name)", "replica": "\(number)", "revision": "\(revision.number)"])
    guard !revision.program.resources.isEmpty else { return await copy.start() }
    let rank = inherited ?? Self.lastRank.add(1, ordering: .relaxed).newValue
    let claim = SlotClaim(service.runner, size: revision.program.resources, copy: rank)
    replicas[number]?.rank = rank
    replicas[number]?.claim = claim
    admit(number, claim)
  }

  private func stop(_ number: Int, kills: Bool, successor: ServiceRevision? = nil) {
    replicas[number]?.successor = successor
    guard let replica = replicas[number], !replica.isStopping || (kills && !replica.isKilled) else { return }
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
    if let successor = replica.successor { await start(number, successor, rank: replica.rank) }
    await startMissing()
    // Only now, so that the successor is ahead of the jobs that wait.
    if let slot = replica.slot { slots.release(slot) }
  }

  // MARK: Restart in place

  var executors: [ExecutorName] { replicas.values.map(\.revision.program.job.executor) }

  func suspendOutput() async { for replica in replicas.values { await replica.copy.suspendOutput() } }

  /// Leaves out the copies that still wait for resources.
  func keptReplicas() -> [KeptReplica] {
    replicas.filter { $0.value.claim == nil }.map { number, replica in
      var definition = service
      (definition.current, definition.previous) = (replica.revision, nil)
      return KeptReplica(
        service: definition, number: number, hasPermit: permit == .granted, isExclusive: replica.isExclusive,
        isStopping: replica.isStopping, hasSuccessor: replica.successor != nil, slot: replica.slot,
        copy: replica.copy.assumeIsolated { $0.keep() })
    }
  }

  func resume(_ kept: KeptReplica, _ adopted: AdoptedCopy) async {
    let (revision, rank) = (kept.service.current, kept.slot?.claim.copy)
    let copy = factory.copy(kept.number, of: service, revision.program, isExclusive: kept.isExclusive, logger: logger)
    replicas[kept.number] = Replica(
      copy: copy, revision: revision, isExclusive: kept.isExclusive, rank: rank, slot: kept.slot)
    Self.lastRank.max(rank ?? 0, ordering: .relaxed)
    count = service.count
    if kept.hasPermit { permit = .granted }
    await copy.resume(adopted, holding: kept.slot?.resources)
    guard kept.isStopping else { return }
    stop(kept.number, kills: false, successor: kept.hasSuccessor ? records.directory[service.name]?.current : nil)
  }

  // MARK: Resources

  /// What the copies need that should run here and do not exist yet.
  var unclaimed: ResourceAmounts {
    service.footprint(copies: max(0, count - replicas.count), within: slots.allocator.capacity.amounts)
  }

  /// Why a copy would not start even if all jobs ended.
  var shortage: String? {
    replicas.values.compactMap(\.claim).first { !slots.allocator.couldFit($0) }.map { reason(forWaiting: $0) }
  }

  private func reason(forWaiting claim: SlotClaim) -> String {
    let (size, rest) = (claim.size ?? ResourceAmounts(), slots.allocator.attainable)
    if size.fits(in: rest) { return "waiting for \(size)" }
    return "it needs \(size), but node \(node) has only \(rest.text(of: size.exceeding(rest).names)) left"
  }

  private nonisolated func isWaiting(_ number: Int, _ claim: SlotClaim) -> Bool {
    assumeIsolated { $0.replicas[number]?.claim == claim && $0.replicas[number]?.isStopping == false }
  }

  /// Starts a copy as soon as the node has its resources.
  private func admit(_ number: Int, _ claim: SlotClaim) {
    guard isWaiting(number, claim), let copy = replicas[number]?.copy,
      slots.mayTake(claim, orWake: handler { $0.admit(number, claim) }, while: { self.isWaiting(number, claim) })
    else { return }
    let slot = slots.take(claim)
    replicas[number]?.claim = nil
    replicas[number]?.slot = slot
    copy.assumeIsolated { $0.start(holding: slot.resources) }
  }

  // MARK: One node at a time

  private var needsPermit: Bool { count > 0 && service.nodes == .one && permit != .granted }

  private func seekPermit() async {
    var lastAnswer = ContinuousClock.now
    while needsPermit {
      permit = .requested
      var vacancy = await peers.vacancy(of: service, site: records.directory.site(of: service))
      let isOverdue = lastAnswer.duration(to: .now) > Self.patience
      delay = nil
      switch vacancy {
      case .vacant: break
      case .occupied: lastAnswer = .now
      case .unknown(let silent) where isOverdue:
        let reason = "it may still run elsewhere, since \(silent) does not respond"
        delay = NodeCopies.Delay(service: service.name, reason: reason, isLasting: false)
        if peers.shared == nil { vacancy = .vacant }
      case .unknown: break
      case .unconfirmed(let former):
        let reason =
          "it may still run on \(former), where it was pinned; start that node, or remove it with `cluster forget`"
        delay = NodeCopies.Delay(service: service.name, reason: reason, isLasting: true)
      }
      // A stop, a new pin or a lost lease may have withdrawn the request meanwhile.
      permit = permit == .requested && vacancy == .vacant ? .granted : .absent
      if permit == .granted { noteSite() }
      guard needsPermit else { break }
      guard (try? await loop.sleep(for: .milliseconds(Int.random(in: 50...250)))) != nil else { return }
    }
    (isSeekingPermit, delay) = (false, nil)
    await startMissing()
  }

  private func noteSite() {
    guard service.current.program.directory != nil || service.pin.id != 0 else { return }
    let known = records.directory.site(of: service)
    var site = known
    site.noteStart(on: node, under: service.pin)
    if known.node != node, let text = site.moveNotice(of: service) {
      notice =
        text + (service.isFloating ? "; keep it on one node with `service update \(service.name) --node NAME`" : "")
      logger.warning("\(notice ?? text)")
    }
    tasks.start { [records, service, site] in await records.replaceSite(known, of: service, with: site) }
  }

  // MARK: Rolling changes

  private var needsRolling: Bool {
    let target = service.current.id
    let isOutdated = replicas.values.contains { $0.revision.id != target }
    return count > 0 && (isOutdated || !records.directory.isSettled(service))
  }

  private func roll() async {
    while needsRolling {
      await takeStep()
      // Every node queries every other, so the pause grows with the cluster.
      guard (try? await loop.sleep(for: .milliseconds(100 + 20 * peers.live.count))) != nil else { return }
    }
    isRolling = false
  }

  private func takeStep() async {
    let service = self.service
    let wasHalted = await records.rollout(of: service).halt != nil
    var others: (copies: [CopyReport], isComplete: Bool) = ([], service.nodes == .one)
    if service.nodes == .all, !wasHalted { others = await peers.copies(of: service.name) }
    var rollout = await records.rollout(of: service)
    rollout.replacesBrokenFirst = peers.view.ownership.allPresentSupport(.serviceControls)
    let own = await reports()
    guard count > 0, records.directory[service.name]?.current.id == rollout.target else { return }
    switch rollout.step(at: node, copies: own + others.copies, isComplete: others.isComplete) {
    case .wait: break
    case .replace(let number):
      if replicas[number]?.isStopping == false { stop(number, kills: false, successor: service.current) }
    case .halt(let halt):
      logger.error(
        "a service's change has halted", metadata: ["service": "\(service.name)", "reason": "\(halt.cause)"])
      await records.setHalt(halt, of: service)
    case .resume: await records.setHalt(nil, of: service)
    case .settle: await records.settle(service)
    }
  }
}
