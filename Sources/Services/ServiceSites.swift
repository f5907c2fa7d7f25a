import Gossip

/// The nodes on which a service should run.
struct ServiceSites {
  private(set) var nodes: [NodeName] = []
  /// Why there are none, although the service is not stopped.
  private(set) var obstacle: String?
  /// The node whose files an unpinned service stays with.
  private(set) var home: NodeName?
  /// Only for an unpinned `one` service.
  private(set) var placement: ServicePlacement?

  /// - Parameters:
  ///   - held: what older services take from each node.
  ///   - heir: the node to which the runner is about to move, if any.
  init(
    _ service: Service, ownership: Ownership, local: LocalNode, held: ServicePacking.Holdings, heir: NodeName? = nil
  ) {
    guard service.shouldRun, service.count > 0 else { return }
    let runner = service.runner
    guard !local.catalog.isHeld, let claim = ownership.claims[runner] else {
      obstacle = local.catalog.isHeld ? RestoreHold.notice : "runner \(runner) does not exist"
      return
    }
    let withheld = local.execution.executors.withheld
    let settings = local.catalog[runner].applied(
      to: local.settings(for: runner, queue: claim.queueName), withheld: withheld)
    let executor = service.current.program.job.executor
    guard settings.executors?.contains(executor) ?? !withheld.contains(executor) else {
      obstacle = "runner \(runner) may not use executor \(executor)"
      return
    }
    let size = service.current.program.resources
    let directory = local.catalog.services
    // A node without a cluster that has its own store may have been renamed, but is still the same machine.
    let isOnlyMachine = ownership.members.isEmpty && local.store.asShared == nil
    if let only = isOnlyMachine ? service.pin.node : directory.home(of: service) {
      var fault = Self.fault(of: only, ownership)
      if fault == nil, !settings.nodes.isMet(by: local.labels[only]) { fault = "lacks the labels of runner \(runner)" }
      if fault == nil { nodes = [only] }
      guard service.isFloating, let path = service.current.program.directory else {
        obstacle = fault.map { "its node \(only) \($0)" }
        return
      }
      (home, obstacle) = (only, fault.map { "its files in \(path) are on \(only), which \($0)" })
      placement = ServicePlacement(
        runner: runner, epoch: claim.epoch, candidates: nodes, fitting: nodes, hasDirectory: true, pin: service.pin,
        site: directory.site(of: service))
      return
    }
    let matching = ownership.present.filter { settings.nodes.isMet(by: local.labels[$0]) }
    let eligible = matching.filter { ownership.takesRunners($0.member) }
    func fitting(copies: [Int]) -> [NodeName] {
      size.isEmpty ? eligible : Self.fitting(eligible, service, copies: copies, held: held, local: local)
    }
    if service.nodes == .all {
      nodes = fitting(copies: [])
    } else {
      let owner = heir ?? claim.ownerName
      // The owner of a cluster runner need not have its labels.
      placement = ServicePlacement(
        runner: runner, epoch: heir == nil ? claim.epoch : claim.epoch + 1,
        owner: settings.nodes.isMet(by: local.labels[owner]) ? owner : nil, candidates: fitting(copies: [1]),
        fitting: fitting(copies: [service.count, 1]), needsResources: !size.isEmpty, hasDirectory: !service.isMovable,
        avoidsFailedNodes: ownership.members.count > 1, pin: service.pin,
        site: directory.site(of: service),
        override: directory.override(of: service))
      nodes = placement?.node.map { [$0] } ?? []
    }
    guard nodes.isEmpty else { return }
    obstacle = matching.isEmpty ? "no live node has the labels of runner \(runner)" : "all its nodes are drained"
    if !eligible.isEmpty { obstacle = "it needs \(size), which no available node has" }
  }

  private static func fault(of node: NodeName, _ ownership: Ownership) -> String? {
    if !ownership.isMember(node) { return "is not a member" }
    if !ownership.isPresent(node.member) { return "is down" }
    return ownership.takesRunners(node.member) ? nil : "is drained"
  }

  /// Returns the nodes where older services leave room for the first number of `copies` that fits anywhere, or else the
  /// nodes that are large enough.
  private static func fitting(
    _ nodes: [NodeName], _ service: Service, copies: [Int], held: ServicePacking.Holdings, local: LocalNode
  ) -> [NodeName] {
    let size = service.current.program.resources
    for wanted in copies.map(size.times) {
      let roomy = nodes.filter { wanted.adding(held[$0] ?? ResourceAmounts()).fits(in: local.labels[$0].resources) }
      if !roomy.isEmpty { return roomy }
    }
    let large = nodes.filter { size.fits(in: local.labels[$0].resources) }
    // A change that fits nowhere must halt at its first copy, and not stop them all.
    guard large.isEmpty, let previous = service.previous, !local.catalog.services.isSettled(service) else {
      return large
    }
    return nodes.filter { previous.program.resources.fits(in: local.labels[$0].resources) }
  }
}
