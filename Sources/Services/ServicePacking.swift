/// What the services that declare resources take from each node. All nodes compute the same, and older requests come
/// first, so a new service displaces none.
package struct ServicePacking {
  package typealias Holdings = [NodeName: ResourceAmounts]

  package private(set) var held = Holdings()
  private var earlier: [ServiceName: Holdings] = [:]

  init() {}

  package init(ownership: Ownership, local: LocalNode) {
    for service in local.catalog.services.bySeniority where !service.current.program.resources.isEmpty {
      earlier[service.name] = held
      for node in ServiceSites(service, ownership: ownership, local: local, held: held).nodes {
        for _ in 0..<service.count {
          let sum = service.current.program.resources.adding(held[node] ?? ResourceAmounts())
          if sum.fits(in: local.labels[node].resources) { held[node] = sum }
        }
      }
    }
  }

  func holdings(before name: ServiceName) -> Holdings { earlier[name] ?? held }
}

extension Service {
  /// The most that some of its copies could hold on a node. The cap also keeps sums from overflowing.
  func footprint(copies: Int, within capacity: ResourceAmounts) -> ResourceAmounts {
    let size = current.program.resources
    guard shouldRun, size.fits(in: capacity) else { return ResourceAmounts() }
    return capacity.subtracting(capacity.subtracting(size.times(copies)))
  }
}

extension ServiceDirectory {
  /// All services, from the oldest request for resources.
  var bySeniority: [Service] { all.sorted { ($0.sizedAt, $0.name.rawValue) < ($1.sizedAt, $1.name.rawValue) } }

  /// The most that services could need on one node.
  package func footprint(within capacity: ResourceAmounts) -> ResourceAmounts {
    all.reduce(ResourceAmounts()) { $0.adding($1.footprint(copies: $1.count, within: capacity)) }
  }
}
