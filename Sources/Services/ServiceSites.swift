import Gossip

/// The nodes on which a service should run.
struct ServiceSites {
  private(set) var nodes: [NodeName] = []
  /// Why there are none, although the service is not stopped.
  private(set) var obstacle: String?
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
    if let pinned = service.pin.node {
      obstacle = Self.obstacle(at: pinned, ownership)
      if obstacle == nil, !settings.nodes.isMet(by: local.labels[pinned]) {
        obstacle = "its node \(pinned) lacks the labels of runner \(runner)"
      }
      if obstacle == nil { nodes = [pinned] }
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
      let (owner, directory) = (heir ?? claim.ownerName, local.catalog.services)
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

  private static func obstacle(at pinned: NodeName, _ ownership: Ownership) -> String? {
    if !ownership.isMember(pinned) { return "its node \(pinned) is not a member" }
    if !ownership.isPresent(pinned.member) { return "its node \(pinned) is down" }
    return ownership.takesRunners(pinned.member) ? nil : "its node \(pinned) is drained"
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
