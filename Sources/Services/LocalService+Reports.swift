import EventLoop

extension LocalService {
  /// A wait for resources that jobs hold is a problem after this time.
  private static var longestWait: Duration { .seconds(TestDelays.capped(60)) }

  func reports(measuresMemory: Bool = false) async -> [CopyReport] {
    var reports: [CopyReport] = []
    for (number, replica) in replicas {
      let status = await replica.copy.status
      let revision = replica.successor?.revision ?? replica.revision
      var report = CopyReport(service: service.name, node: node, replica: number, revisionID: revision.id)
      // A rollback gives an earlier revision a new number.
      report.revisionNumber = revision.id == service.current.id ? service.current.number : revision.number
      let isUnprepared = status.uptime == nil ? await replica.copy.awaitsCode : false
      report.state = replica.isStopping ? .stopping : isUnprepared ? .preparing : status.state
      report.uptimeSeconds = status.uptime.map { $0 / Duration.seconds(1) }
      if !replica.isStopping {
        let isOnTrial = replica.mustLast && !records.directory.isSettled(service)
        let trial = Duration.seconds(
          revision.id == service.current.id ? records.directory.trialSeconds(of: service) : 0)
        report.setHealth(from: status, healthyAfter: service.healthyAfter, trial: trial, mustLast: isOnTrial)
        if let resources = replica.resources, resources.isWaiting {
          (report.isFailing, report.lastError) = (!resources.couldFit, reason(forWaiting: resources))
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

  /// A rollback or a further update ends the wait of a change before its next step notices.
  private var pendingReplacement: Replacement? {
    replacement?.revisionID == records.directory[service.name]?.current.id ? replacement : nil
  }

  /// The longest wait of a copy or of a rolling change.
  private var oldestWait: CopyResources? {
    (replicas.values.map(\.resources) + [pendingReplacement?.extra]).compactMap(\.self).filter(\.isWaiting)
      .max { $0.waitingTime ?? .zero < $1.waitingTime ?? .zero }
  }

  /// The jobs and services that hold what a copy waits for.
  var holders: String? { oldestWait?.holders }

  /// Why a copy has not started, is not ready, or has not been replaced.
  func delay() async -> NodeCopies.Delay? {
    let awaitsWorker = await statuses().contains { $0.firstCall.delaysHealth && $0.state == .starting }
    var reason = waitingReason ?? (awaitsWorker ? "waiting for the worker on \(node) to ask for jobs" : nil)
    if reason == nil, pendingReplacement?.watchesOldCopy == true {
      reason = "the old copy on \(node) has just started, and first runs for healthy_after"
    }
    for replica in replicas.values where await replica.copy.awaitsCode { reason = "\(node) is preparing its code" }
    return permitDelay ?? reason.map { NodeCopies.Delay(service: service.name, reason: $0, isLasting: false) }
  }

  private var waitingReason: String? {
    guard let wait = oldestWait else {
      return pendingReplacement?.obstacle.map { "on \(node): \($0.reason)" }
        ?? deferredSince.map { _ in "waiting on \(node) for resources that are kept for an older service" }
    }
    guard wait.couldFit else { return reason(forWaiting: wait) }
    let size = wait.claim.size ?? ResourceAmounts()
    return wait === replacement?.extra
      ? "the old copy runs until another \(size) is free on \(node)" : "waiting for \(size) on \(node)"
  }

  /// The delay, if it needs an operator.
  /// - Parameter isKnown: whether it was a problem before this node restarted, and so needs no further patience.
  func lastingDelay(isKnown: Bool) async -> String? {
    if let permitDelay { return permitDelay.reason }
    if let hopeless = replicas.values.compactMap(\.resources).first(where: { $0.isWaiting && !$0.couldFit }) {
      return reason(forWaiting: hopeless)
    }
    for replica in replicas.values where isKnown || replica.createdAt + Self.longestWait <= .now {
      if await replica.copy.awaitsCode, await replica.copy.status.uptime == nil {
        return "\(node) is still preparing its code"
      }
    }
    let time = oldestWait?.waitingTime ?? (replacement?.obstacle?.since ?? deferredSince)?.duration(to: .now) ?? .zero
    return (isKnown || time >= Self.longestWait) && obstructedRevision != service.current.id ? waitingReason : nil
  }

  /// Whether a copy has been about to start for a minute.
  func hasStalledLaunch() async -> Bool {
    await statuses().contains { $0.launchingSince?.duration(to: .now) ?? .zero >= Self.longestWait }
  }

  private func reason(forWaiting resources: CopyResources) -> String {
    let size = resources.claim.size ?? ResourceAmounts()
    return resources.couldFit ? "waiting for \(size)" : shortage(of: size, beside: slots.allocator.attainable)
  }

  func shortage(of size: ResourceAmounts, beside rest: ResourceAmounts) -> String {
    "it needs \(size), but node \(node) has only \(rest.text(of: size.exceeding(rest).names)) left"
  }
}
