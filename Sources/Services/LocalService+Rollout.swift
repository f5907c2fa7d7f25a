import EventLoop

/// The next step of a rolling change. The old copy runs until nothing is known to keep the new one from starting.
struct Replacement {
  let replica: Int
  let revisionID: Int
  /// Why the new copy cannot start, and since when.
  var obstacle: (reason: String, since: ContinuousClock.Instant)?
  /// Whether it waits to learn if the old copy is long-running.
  var watchesOldCopy = false
  /// What it needs beyond the resources of the old copy.
  var extra: CopyResources?
}

extension LocalService {
  /// A secret or a directory that was created just before the change may still be on its way to this node.
  private static var obstaclePatience: Duration { .seconds(2) }

  var needsRolling: Bool {
    let target = service.current.id
    let isOutdated = replicas.values.contains { $0.revision.id != target }
    return count > 0 && (isOutdated || !records.directory.isSettled(service))
  }

  func roll() async {
    while needsRolling {
      await takeStep()
      // Every node queries every other, so the pause grows with the cluster.
      guard (try? await loop.sleep(for: .milliseconds(100 + 20 * peers.live.count))) != nil else { return }
    }
    abandonReplacement()
    isRolling = false
  }

  /// Ends the trial of a revision that has replaced no copy, and so has no rolling change that would settle it.
  func concludeTrial() async {
    let seconds = records.directory.trialSeconds(of: service)
    guard seconds > 0, service.previous == nil, count > 0,
      await reports().contains(where: { $0.revisionID == service.current.id && $0.healthySeconds >= seconds })
    else { return }
    await records.settle(service)
  }

  private func takeStep() async {
    let service = self.service
    let wasHalted = await records.rollout(of: service).halt != nil
    var others: (copies: [CopyReport], isComplete: Bool) = ([], service.nodes == .one)
    if service.nodes == .all, !wasHalted { others = await peers.copies(of: service.name) }
    let rollout = await records.rollout(of: service)
    let own = await reports()
    guard isCurrent(service) else { return }
    let step = rollout.step(at: node, copies: own + others.copies, isComplete: others.isComplete)
    // A peer that is slow to respond must not cost the place among those that wait for resources.
    if case .replace = step {} else if others.isComplete || rollout.halt != nil { abandonReplacement() }
    switch step {
    case .wait:
      // A `one` service may have moved since its halt.
      guard let halt = rollout.halt, halt.node == node || service.nodes == .one else { break }
      await resumeIfUnobstructed(halt, of: service)
    case .replace(let number): await replace(number, with: service, canHalt: rollout.previous != nil)
    case .halt(let halt): await self.halt(halt, of: service)
    case .resume: await records.setHalt(nil, of: service)
    case .settle: await records.settle(service)
    }
  }

  private func isCurrent(_ service: Service) -> Bool {
    count > 0 && records.directory[service.name]?.current.id == service.current.id
  }

  private func halt(_ halt: RolloutHalt, of service: Service) async {
    logger.error("a service's change has halted", metadata: ["service": "\(service.name)", "reason": "\(halt.cause)"])
    await records.setHalt(halt, of: service)
  }

  private func replace(_ number: Int, with service: Service, canHalt: Bool) async {
    let revision = service.current
    let awaitsCode = await factory.copy(number, of: service, revision.program, isExclusive: false, logger: logger)
      .awaitsCode
    // A node that has missed a whole deployment must not serve the old code while it prepares the new.
    let isUnprepared = await replicas[number]?.copy.awaitsCode == true
    let obstacle = awaitsCode && (!canHalt || isUnprepared) ? nil : await obstacle(toReplacing: number, with: service)
    let status = await replicas[number]?.copy.status
    guard isCurrent(service), let old = replicas[number], !old.isStopping else { return abandonReplacement() }
    if replacement?.replica != number || replacement?.revisionID != revision.id {
      abandonReplacement()
      replacement = Replacement(replica: number, revisionID: revision.id)
    }
    let since = awaitsCode ? .now : replacement?.obstacle?.since ?? .now
    replacement?.obstacle = obstacle.map { ($0, since) }
    replacement?.watchesOldCopy = canHalt && status.map { isAboutToProve(old, $0, for: service) } == true
    if let obstacle {
      replacement?.extra.take()?.release()
      guard canHalt, !awaitsCode, since.duration(to: .now) > Self.obstaclePatience else { return }
      obstructedRevision = revision.id
      let error = obstacle + (status?.hasLaunched == true ? "; the old copy keeps running" : "")
      return await halt(RolloutHalt(revisionID: revision.id, node: node, replica: number, error: error), of: service)
    }
    if replacement?.watchesOldCopy == true { return }
    // A copy that still waits for its own resources is not worth keeping.
    if replacement?.extra == nil, old.resources?.isWaiting != true {
      let size = revision.program.resources.subtracting(old.resources?.held ?? ResourceAmounts())
      let extra = request(size, like: old.resources)
      replacement?.extra = extra
      extra?.acquire()
    }
    if replacement?.extra?.isWaiting == true { return }
    let successor = Successor(
      revision: revision, mustLast: old.mustLast || status?.longestRun ?? .zero >= service.healthyAfter,
      firstCall: status?.firstCall.ofSuccessor ?? .optional, extra: replacement?.extra)
    stop(number, kills: false, successor: successor)
    replacement = nil
  }

  /// Whether a short wait will show if the copy's successor must last, as just after a restart of the node.
  private func isAboutToProve(_ replica: Replica, _ status: CopyStatus, for service: Service) -> Bool {
    guard status.restarts == 0, let uptime = status.uptime, service.healthyAfter <= replica.timeToProve else {
      return false
    }
    return uptime < service.healthyAfter && service.healthyAfter - uptime <= .seconds(ServiceStatus.longestWatchSeconds)
  }

  private func abandonReplacement() { replacement.take()?.extra?.release() }

  /// Returns what would keep the new revision from starting in the place of a copy, however long it waited.
  private func obstacle(toReplacing number: Int, with service: Service) async -> String? {
    let (program, own) = (service.current.program, [replicas[number]?.resources, replacement?.extra])
    let rest = own.reduce(slots.allocator.attainable) { $0.adding($1?.held ?? ResourceAmounts()) }
    guard program.resources.fits(in: rest) else { return shortage(of: program.resources, beside: rest) }
    return await factory.copy(number, of: service, program, isExclusive: false, logger: logger).obstacle()
  }

  /// Continues a change that has halted before a launch. One that a failed copy has halted needs that copy to recover.
  private func resumeIfUnobstructed(_ halt: RolloutHalt, of service: Service) async {
    guard let old = replicas[halt.replica], old.revision.id != halt.revisionID, !old.isStopping else { return }
    if await obstacle(toReplacing: halt.replica, with: service) != nil {
      // The node may have restarted since the halt.
      obstructedRevision = halt.revisionID
    } else if obstructedRevision == halt.revisionID {
      obstructedRevision = nil
      await records.setHalt(nil, of: service)
    }
  }
}
