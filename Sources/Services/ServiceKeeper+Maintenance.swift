// The moves of services that an operator causes by a drain or a rebalance.

/// A service that a drain would stop on its node.
package struct DisplacedService: Sendable {
  package let name: ServiceName
  /// Why no other node could run it.
  package let obstacle: String?
}

extension ServiceKeeper {
  /// Lists the unpinned services that work on a node, or last did, and asks the others whether they could run them.
  package func displaced(from drained: NodeName, among statuses: [ServiceStatus]) async -> [DisplacedService] {
    let affected = statuses.filter { status in
      let service = status.service
      guard service.shouldRun, service.count > 0, service.pin.node == nil else { return false }
      if status.copies.contains(where: { $0.node == drained && $0.isUp }) { return true }
      return service.isFloating && directory.site(of: service).node == drained
        && !status.copies.contains { $0.node == drained }
    }
    func targets(of service: Service) -> [NodeName] {
      let sites = sites(of: service)
      return (sites.placement?.candidates ?? sites.nodes).filter { $0 != drained }.sorted()
    }
    let services = affected.map(\.service)
    var admissions = await admissions(of: services, at: Array(Set(services.flatMap(targets))))
    return affected.map { status in
      let (name, nodes) = (status.service.name, targets(of: status.service))
      let runsElsewhere = status.copies.contains { $0.node != drained && $0.isUp }
      if runsElsewhere || admissions.place(name, among: nodes) != nil {
        return DisplacedService(name: name, obstacle: nil)
      }
      if sites(of: status.service).home == drained {
        return DisplacedService(
          name: name,
          obstacle: "it stays with its directory on \(drained); `--pin` accepts that, and `--failover` lets it move")
      }
      let reasons = nodes.prefix(3).map { "\($0): \(admissions.refusal(of: name, at: $0, copies: 1) ?? "")" }
      let rest = nodes.count > reasons.count ? ["and \(nodes.count - reasons.count) more"] : []
      return DisplacedService(
        name: name, obstacle: nodes.isEmpty ? "no other node is eligible" : (reasons + rest).joined(separator: "; "))
    }
  }

  /// Plans the moves that spread the `one` services evenly. Only those without a directory or a pin can move.
  package func spreadingMoves(among statuses: [ServiceStatus]) async -> [ServiceMove] {
    var hosts: [ServiceName: NodeName] = [:]
    for service in directory.all where service.nodes == .one { hosts[service.name] = sites(of: service).nodes.first }
    let movable = statuses.filter { $0.state == .running && $0.service.isMovable }.map(\.service)
    var targets: [ServiceName: [NodeName]] = [:]
    for service in movable {
      guard let placement = sites(of: service).placement else { continue }
      targets[service.name] = placement.candidates.filter {
        $0 != hosts[service.name] && !placement.site.avoids($0, epoch: placement.epoch)
      }
    }
    let admissions = await admissions(of: movable, at: Array(Set(targets.values.joined())))
    for (name, nodes) in targets { targets[name] = nodes.filter { admissions.refusal(of: name, at: $0) == nil } }
    return ServiceSpread(hosts: hosts, targets: targets).moves
  }

  /// Returns once the move is recorded. The service then stays on that node when its runner moves.
  package func make(_ move: ServiceMove) async {
    guard let service = directory[move.service] else { return }
    await records?.setOverride(PlacementOverride(serviceID: service.id, node: move.to, epoch: nil), of: service)
  }
}
