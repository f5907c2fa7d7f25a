import Cluster
import EventLoop
import ExactText
import Gossip

// Reports on services and their copies. Nothing here starts or stops one.
extension ServiceKeeper {
  package func copyCount() async -> Int {
    var count = 0
    for copies in kept.values { count += await copies.copyCount }
    return count
  }

  func details(of names: [ServiceName], measuresMemory: Bool) async -> NodeCopies {
    var details = NodeCopies(copies: await reports(of: names, measuresMemory: measuresMemory))
    for name in names { if let delay = await kept[name]?.delay() { details.delays.append(delay) } }
    return details
  }

  func hints(about names: [ServiceName]) async -> [ServiceHints] {
    var hints: [ServiceHints] = []
    for name in names {
      guard let copies = kept[name] else { continue }
      let (holders, paths) = (await copies.holders, Set(await copies.statuses().flatMap(\.newPaths)).sorted())
      if holders == nil, paths.isEmpty { continue }
      hints.append(
        ServiceHints(
          service: name, node: node, holders: holders, newPaths: Array(paths.prefix(ServiceHints.mostPaths)),
          newPathCount: paths.count))
    }
    return hints
  }

  func workerWarnings(about names: [ServiceName]) async -> [[String]] {
    var warnings: [[String]] = []
    for name in names {
      let isIdle = await kept[name]?.statuses().contains { $0.firstCall == .missed } == true
      let text =
        "a copy of service \(name) on \(node) has not asked for jobs, unlike the copy that it replaced; "
        + "check `service logs \(name)`"
      warnings.append(isIdle ? [text] : [])
    }
    return warnings
  }

  /// The services with confined copies here; `nil` if this node confines nothing.
  package func confinedServices() async -> [ServiceName]? {
    let confined = local.execution.executors.names(isolatedAs: .ofConfinement)
    if confined.isEmpty { return nil }
    var names: [ServiceName] = []
    for service in directory.all where confined.contains(service.current.program.job.executor) {
      if await occupies(service.name) { names.append(service.name) }
    }
    return names
  }

  package func reports(of names: [ServiceName], measuresMemory: Bool) async -> [CopyReport] {
    var reports: [CopyReport] = []
    for name in names { reports += await kept[name]?.reports(measuresMemory: measuresMemory) ?? [] }
    return reports
  }

  /// - Parameter isDatabaseDown: whether this node cannot reach its shared store.
  package func status(
    of service: Service, copies: [CopyReport], delay: NodeCopies.Delay?, hints: [ServiceHints], warnings: [String],
    unreachable: [NodeName],
    isDatabaseDown: Bool
  ) async -> ServiceStatus {
    let halt = await records?.rollout(of: service).halt
    let ownership = view.ownership
    var facts = ServiceStatus.Circumstances(
      sites: sites(of: service), isSettled: directory.isSettled(service), halt: halt, delay: delay, hints: hints)
    (facts.warnings, facts.trialSeconds) = (warnings.sorted(), directory.trialSeconds(of: service))
    facts.drained = Set(copies.map(\.node).filter { !ownership.takesRunners($0.member) })
    if ownership.members.count > 1 { facts.site = directory.site(of: service) }
    // A drained member records no site for a running service that gains a directory.
    if let site = facts.site, facts.drained.isEmpty {
      facts.awaitsSite = service.hasLocalFiles && !facts.sites.nodes.contains { $0 == site.node }
    }
    if service.isFloating, lifecycle.isSuspended, copies.isEmpty {
      let reason = "it waits for the database; only a pinned service or one on all nodes runs without it"
      facts.delay = NodeCopies.Delay(service: service.name, reason: reason, isLasting: true)
    } else if service.nodes == .all, isDatabaseDown, !ownership.missing.isEmpty {
      let names = ownership.missing.map(\.rawValue).joined(separator: ", ")
      let reason = "copies on \(names) wait for the database, without which a node cannot start"
      facts.delay = NodeCopies.Delay(service: service.name, reason: reason, isLasting: true)
    }
    return ServiceStatus(service, copies: copies, unreachable: unreachable, facts)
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

  /// - Parameter known: the subjects of the problems that are open, perhaps from before this node restarted.
  package func problems(known: [Problem.Kind: Set<String>]) async -> [Problem] {
    var problems: [Problem] = []
    for service in directory.all where service.shouldRun && service.count > 0 && !local.catalog.isHeld {
      var found: [(kind: Problem.Kind, cause: String, remedy: String)] = []
      let halt = await records?.rollout(of: service).halt
      // A deployment undoes its failure by itself, and reports it.
      let isDeploying = local.catalog.deployments[service.runner]?.next.map { $0.stage != .halted } == true
      if let halt, !isDeploying {
        found.append((.serviceHalted, halt.cause, "correct the service, or retry with `service restart`"))
      }
      let copies = await reports(of: [service.name], measuresMemory: false)
      let unhalted = copies.filter { $0.revisionID != halt?.revisionID }
      var failing = unhalted.first { $0.isFailing && $0.restarts >= 2 }
      if failing != nil { seenFailing.insert(service.name) }
      if copies.isEmpty { seenFailing.remove(service.name) }
      if known[.serviceFailing]?.contains(service.name.rawValue) == true, !seenFailing.contains(service.name) {
        failing = unhalted.first { $0.mayContinueCrashLoop }
      }
      if let bad = failing {
        var remedy = "see `service logs \(service.name)`"
        if await kept[service.name]?.statuses().contains(where: \.restartsImmediately) == true {
          remedy +=
            "; it restarts without a delay unless you raise its healthy_after above the time that it takes to fail"
        }
        let isHeld = service.pin.node != nil || directory.site(of: service).node == node
        if service.nodes == .one, !service.isMovable, isHeld, view.ownership.members.count > 1 {
          remedy +=
            "; if \(node) is at fault, copy the service's files and run `service update \(service.name) --node NAME`"
        }
        found.append((.serviceFailing, RolloutHalt(at: bad).cause, remedy))
      }
      let lost = Set(await kept[service.name]?.statuses().flatMap(\.lostPaths) ?? [])
      if let first = lost.min() {
        let files = lost.count == 1 ? "\(first), which was" : "\(first) and \(lost.count - 1) more, which were"
        found.append(
          (
            .serviceAccessLost,
            "its confined copies on \(node) cannot open \(files) replaced in a directory above a private path",
            "run `service restart \(service.name)`, and move the node's private files to its data directory"
          ))
      }
      if service.current.program.check != nil, !copies.isEmpty, let allowed = factory?.allowedExecutors,
        let reason = local.execution.executors.checkRefusal(
          of: service.current.program.job, allowed: allowed(service.runner))
      {
        found.append(
          (.serviceFailing, "its check is skipped: \(reason)", "remove the check, or allow the executor shell"))
      }
      let wasUnplaced = known[.serviceUnplaced]?.contains(service.name.rawValue) == true
      let delay = await kept[service.name]?.lastingDelay(isKnown: wasUnplaced)
      let holders = await kept[service.name]?.holders
      let sites = sites(of: service)
      if let cause = sites.obstacle, let home = sites.home {
        let remedy = "make \(home) available, or copy the files and run `service update \(service.name) --node NAME`"
        found.append((.serviceUnplaced, cause, remedy))
      } else if let cause = sites.obstacle ?? delay {
        let remedy = holders.map { "stop or wait for \($0), or give the service fewer resources or another node" }
        found.append((.serviceUnplaced, cause, remedy ?? Problem.remedyForUnplacedService))
      } else if await kept[service.name]?.hasStalledLaunch() == true {
        let remedy = "look for a disk or mount that hangs on \(node), or drain that node"
        found.append((.serviceUnplaced, "its program has not been launched on \(node) for a minute", remedy))
      }
      problems += found.map {
        Problem($0.kind, subject: service.name.rawValue, runner: service.runner, cause: $0.cause, remedy: $0.remedy)
      }
    }
    return problems
  }
}
