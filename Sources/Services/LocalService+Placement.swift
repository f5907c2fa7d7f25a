import EventLoop

// What placement needs to know about a service on this node.

extension LocalService {
  /// A short job may end before a move would.
  private static var resourcePatience: Duration { .seconds(2) }
  private static var overdueTime: Duration { .seconds(TestDelays.capped(30)) }
  private static var failuresBeforeMove: Int { 5 }

  func observation() async -> ServicePlacement.Observation {
    let condition = await condition()
    return ServicePlacement.Observation(
      condition: condition, hasLaunched: await statuses().contains { $0.hasLaunched },
      expectsRoom: replicas.values.contains { $0.resources?.expectsRoom == true })
  }

  private func condition() async -> ServicePlacement.Observation.Condition {
    let statuses = await statuses()
    // The failures of a new version say nothing about the node.
    let isSettled = records.directory.isSettled(service)
    if statuses.contains(where: { $0.state == .healthy && $0.failures < Self.failuresBeforeMove }) {
      blockedSince = nil
      let isProven = statuses.allSatisfy {
        $0.state == .healthy && $0.failures == 0 && $0.uptime ?? .zero > .seconds(300)
      }
      return isSettled && isProven ? .proven : .healthy
    }
    var isBlocked = resourceWait ?? .zero > Self.resourcePatience
    if !isBlocked, statuses.allSatisfy({ $0.launcher == nil || !$0.hasLaunched }) {
      isBlocked = await obstacleToStart(ifUnknown: nil) != nil
    }
    blockedSince = isBlocked ? blockedSince ?? .now : nil
    if let blockedSince { return blockedSince.duration(to: .now) > Self.overdueTime ? .overdue : .blocked }
    let isFailing = !statuses.isEmpty && statuses.allSatisfy { $0.failures >= Self.failuresBeforeMove }
    return isSettled && isFailing ? .failing : .starting
  }

  /// For how long all copies have waited for resources; `nil` if one has them.
  private var resourceWait: Duration? {
    if replicas.isEmpty { return deferredSince?.duration(to: .now) }
    let times = replicas.values.map { $0.resources?.waitingTime }
    return times.contains(nil) ? nil : times.compactMap(\.self).min()
  }

  /// Returns why a new copy could not start here, whatever resources are free.
  ///
  /// Callers share one probe, so that a mount that hangs occupies only one thread.
  /// - Parameter unknown: the result while that probe hangs.
  func obstacleToStart(ifUnknown unknown: String?) async -> String? {
    if !exchange(&probe.isRunning, with: true) {
      Task(executorPreference: loop) { await self.runProbe() }
    }
    let hasEnded = await probeEnds.waitUnlessCancelled(while: { probe.isRunning }, atMost: .seconds(2))
    return hasEnded ? probe.obstacle : unknown
  }

  private func runProbe() async {
    let program = records.provenRevision(of: service).program
    let obstacle = await factory.copy(0, of: service, program, isExclusive: false, logger: logger).obstacle()
    probe = (isRunning: false, obstacle: obstacle)
    probeEnds.resumeAll()
  }
}
