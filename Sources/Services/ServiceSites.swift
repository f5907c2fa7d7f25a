import Gossip

/// The nodes on which a service should run.
struct ServiceSites {
  private(set) var nodes: [NodeName] = []
  /// Why there are none, although the service is not stopped.
  private(set) var obstacle: String?

  /// - Parameters:
  ///   - held: what older services take from each node.
  ///   - heir: the node to which the runner is about to move, if any.
  ///   - site: replaces the stored one.
  init(
    _ service: Service, ownership: Ownership, local: LocalNode, held: ServicePacking.Holdings, heir: NodeName? = nil,
    site: ServiceSite? = nil
  ) {
    guard service.shouldRun, service.count > 0 else { return }
    let runner = service.runner
    guard !local.overrides.isHeld, let claim = ownership.claims[runner] else {
      obstacle = local.overrides.isHeld ? RestoreHold.notice : "runner \(runner) does not exist"
      return
    }
    let withheld = local.execution.executors.withheld
    let settings = local.overrides[runner].applied(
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
    let (owner, epoch) = (heir ?? claim.ownerName, heir == nil ? claim.epoch : claim.epoch + 1)
    let site =
      service.triesOtherNodes(in: ownership)
      ? site ?? local.overrides.services.site(of: service) : ServiceSite(serviceID: service.id)
    let prefersOwner = service.nodes == .one && settings.nodes.isMet(by: local.labels[owner])
    if prefersOwner, size.isEmpty, !site.avoids(owner, epoch: epoch) {
      nodes = [owner]
      return
    }
    let matching = ownership.present(with: .services).filter { settings.nodes.isMet(by: local.labels[$0]) }
    let eligible = matching.filter { ownership.takesRunners($0.member) }
    let fitting = site.preferred(
      among: size.isEmpty ? eligible : Self.fitting(eligible, service, held: held, local: local), epoch: epoch)
    guard let winner = Rendezvous.winner(of: runner.rawValue, among: fitting.map(\.member)) else {
      obstacle = matching.isEmpty ? "no live node has the labels of runner \(runner)" : "all its nodes are drained"
      if !eligible.isEmpty { obstacle = "it needs \(size), which no available node has" }
      return
    }
    // The owner of a cluster runner need not have its labels.
    let single = prefersOwner && fitting.contains(owner) ? owner : winner.nodeName
    nodes = service.nodes == .one ? [single] : fitting
  }

  private static func obstacle(at pinned: NodeName, _ ownership: Ownership) -> String? {
    if !ownership.isMember(pinned) { return "its node \(pinned) is not a member" }
    if !ownership.isPresent(pinned.member) { return "its node \(pinned) is down" }
    return ownership.takesRunners(pinned.member) ? nil : "its node \(pinned) is drained"
  }

  /// Returns the nodes that are large enough. A `one` service prefers those where other services leave it room.
  private static func fitting(_ nodes: [NodeName], _ service: Service, held: ServicePacking.Holdings, local: LocalNode)
    -> [NodeName]
  {
    let size = service.current.program.resources
    for wanted in [size.times(service.count), size] where service.nodes == .one {
      let roomy = nodes.filter { wanted.adding(held[$0] ?? ResourceAmounts()).fits(in: local.labels[$0].resources) }
      if !roomy.isEmpty { return roomy }
    }
    let large = nodes.filter { size.fits(in: local.labels[$0].resources) }
    // A change that fits nowhere must halt at its first copy, and not stop them all.
    guard large.isEmpty, let previous = service.previous, !local.overrides.services.isSettled(service) else {
      return large
    }
    return nodes.filter { previous.program.resources.fits(in: local.labels[$0].resources) }
  }
}

extension Service {
  /// Whether it leaves a node on which it keeps failing. An older member would not know that it is next.
  func triesOtherNodes(in ownership: Ownership) -> Bool {
    isMovable && ownership.members.count > 1 && ownership.allSupport(.serviceControls)
  }
}
