import Cluster
import EventLoop

// Carries out `ServicePlacement.review` for the services whose chosen node this is.

extension ServiceKeeper {
  /// Records how the services fare here, and sends those that cannot run to a node where they can.
  func reviewPlacements(_ records: RolloutRecords) async {
    var leaving: [Service] = []
    var asked: Set<NodeName> = []
    for service in directory.bySeniority where service.isFloating {
      guard let (placement, review) = await review(service) else { continue }
      if review.site != placement.site {
        if review.site.avoids(node, epoch: placement.epoch) {
          logger.warning("service keeps failing on this node", metadata: ["service": "\(service.name)"])
        }
        await records.replaceSite(placement.site, of: service, with: review.site)
      }
      if placement.hasLapsedOverride, await kept[service.name]?.copyCount ?? 0 > 0,
        directory.override(of: service) == placement.override
      {
        await records.setOverride(nil, of: service)
      }
      if !review.targets.isEmpty { leaving.append(service) }
      asked.formUnion(review.targets)
    }
    guard !leaving.isEmpty, nextSearch <= .now else { return }
    // Every node may query every other, so the pause grows with the cluster.
    nextSearch = .now + .milliseconds(500 + 100 * asked.count)
    var admissions = await admissions(of: leaving, at: Array(asked))
    for service in leaving {
      // A copy may have started meanwhile.
      guard let (placement, review) = await review(service),
        let target = admissions.place(service.name, among: review.targets, mayWait: review.mayWaitThere)
      else { continue }
      logger.notice(
        "moving a service that cannot run here", metadata: ["service": "\(service.name)", "node": "\(target)"])
      await records.setOverride(
        PlacementOverride(serviceID: service.id, node: target, epoch: placement.epoch), of: service)
    }
  }

  /// Returns `nil` unless this is the service's chosen node.
  private func review(_ service: Service) async -> (ServicePlacement, ServicePlacement.Review)? {
    guard sites(of: service).nodes == [node], let seen = await kept[service.name]?.observation(),
      lifecycle.phase == .open, !lifecycle.lacksLease, directory[service.name] == service,
      let placement = sites(of: service).placement, placement.node == node
    else { return nil }
    return (placement, placement.review(at: node, seen))
  }

  /// Asks nodes whether they could run services.
  func admissions(of services: [Service], at nodes: [NodeName]) async -> Admissions {
    let (names, ids) = (services.map(\.name), services.map(\.id))
    let responses = await nodes.concurrentMap { [peers = peers.peers] node -> (NodeName, NodeAdmission)? in
      try? await peers.ask(node, within: .seconds(3), "room for services") {
        (node, try await $0.call(Calls.admitServices, (names, ids)))
      }
    }
    // A service whose update has halted starts with its former program.
    let sizes = services.map { (records?.provenRevision(of: $0) ?? $0.current).program.resources }
    return Admissions(of: services, sizes: sizes, responses: Dictionary(responses.compactMap(\.self)) { $1 })
  }

  func admission(of names: [ServiceName], ids: [Int]) async -> NodeAdmission {
    let obstacles = await Array(zip(names, ids)).concurrentMap { await self.obstacle(toAdmitting: $0, id: $1) }
    let allocator = local.execution.slots.allocator
    return NodeAdmission(
      room: allocator.spareForServices, laterRoom: allocator.withoutShortJobs().spareForServices, obstacles: obstacles)
  }

  private func obstacle(toAdmitting name: ServiceName, id: Int) async -> String? {
    guard lifecycle.phase == .open, !lifecycle.lacksLease else { return "it is not ready" }
    guard !lifecycle.hasHungDisk else { return "its disk does not respond" }
    guard directory[name]?.id == id, let copies = kept[name] else { return "it does not know the service yet" }
    return await copies.obstacleToStart(ifUnknown: "its file system does not respond")
  }
}
