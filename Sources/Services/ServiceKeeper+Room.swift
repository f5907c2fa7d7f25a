import EventLoop

// A service that jobs keep from starting leaves its node like one that keeps failing. Job loads are known only here, so
// the outcome goes into the service's site, from which all nodes compute the same place.

extension ServiceKeeper {
  /// A short job may end before a move would.
  private static var crowdedPatience: Duration { .seconds(2) }
  /// After this wait, a service may return to a node that it has left, which may have been full or at fault.
  private static var returnPatience: Duration { .seconds(TestDelays.capped(30)) }

  private typealias Alternative = (node: NodeName, site: ServiceSite)

  /// The nodes to which services could move that have not been able to start a copy here.
  package func candidatesForCrowdedServices() async -> Set<NodeName> {
    Set(await crowdedServices().flatMap { $0.alternatives.map(\.node) })
  }

  /// Sends each of those services to the first of its alternatives that has room.
  package func moveCrowdedServices(to spare: [NodeName: ResourceAmounts]) async {
    var spare = spare
    for (service, known, alternatives) in await crowdedServices() {
      let size = service.current.program.resources.times(service.count)
      guard let target = alternatives.first(where: { size.fits(in: spare[$0.node] ?? ResourceAmounts()) }) else {
        continue
      }
      spare[target.node] = spare[target.node]?.subtracting(size)
      logger.notice(
        "moving a service to a node with free resources",
        metadata: ["service": "\(service.name)", "node": "\(target.node)"])
      await records?.replaceSite(known, of: service, with: target.site)
    }
  }

  private func crowdedServices() async -> [(service: Service, site: ServiceSite, alternatives: [Alternative])] {
    var crowded: [(service: Service, site: ServiceSite, alternatives: [Alternative])] = []
    for (name, copies) in kept {
      guard let time = await copies.crowdedTime, time > Self.crowdedPatience, let service = directory[name],
        service.triesOtherNodes(in: view.ownership), sites(of: service).nodes == [node]
      else { continue }
      let known = directory.site(of: service)
      var start = known
      if time > Self.returnPatience { start.forgetFailures() }
      crowded.append((service, known, alternatives(for: service, from: start)))
    }
    return crowded
  }

  /// Returns the other nodes that further notes in a site can select, each with that site.
  private func alternatives(for service: Service, from start: ServiceSite) -> [Alternative] {
    guard let epoch = view.claim(of: service.runner)?.epoch else { return [] }
    var (site, found) = (start, [Alternative]())
    while let next = sites(of: service, site: site).nodes.first, !found.contains(where: { $0.node == next }) {
      found.append((next, site))
      site.noteFailing(on: next, epoch: epoch)
    }
    return found.filter { $0.node != node }
  }
}
