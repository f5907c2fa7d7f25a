import Cluster

/// Asks all live nodes about their copies of services.
package struct ServiceSurvey: NodeComponent {
  package let core: NodeCore
  private let router: Router

  package init(_ core: NodeCore, _ router: Router) { (self.core, self.router) = (core, router) }

  /// - Parameter isDetailed: whether it includes the copies' processes, their memory, and the nodes' warnings. Those cost
  ///   further calls and a scan of each copy's processes, and no state depends on them.
  package func statuses(of services: [Service], isDetailed: Bool) async -> [ServiceStatus] {
    if services.isEmpty { return [] }
    let names = services.map(\.name)
    let workers = services.filter(\.current.program.isWorker).map(\.name)
    let ownership = view.ownership
    let answers = await router.askAll(ownership.present, within: .seconds(2)) { peer in
      let found = try await peer.call(Calls.serviceDetails, (of: names, measuresMemory: isDetailed))
      if !isDetailed || found.copies.isEmpty { return (found: found, hints: [ServiceHints](), warnings: [[String]]()) }
      return (
        found: found, hints: (try? await peer.call(Calls.serviceHints, names)) ?? [],
        warnings: workers.isEmpty ? [] : (try? await peer.call(Calls.workerWarnings, workers)) ?? []
      )
    }
    let copies = Dictionary(grouping: answers.values.flatMap(\.found.copies), by: { $0.service })
    let delays = Dictionary(grouping: answers.values.flatMap(\.found.delays), by: { $0.service })
    let hints = Dictionary(grouping: answers.values.flatMap(\.hints), by: { $0.service })
    let warnings = Dictionary(answers.values.flatMap { zip(workers, $0.warnings) }, uniquingKeysWith: +)
    let unreachable = (answers.unreachable + ownership.failedMembers).sorted()
    let isDatabaseDown = await local.store.outage() != nil
    var statuses: [ServiceStatus] = []
    for service in services {
      statuses.append(
        await core.serviceKeeper.status(
          of: service, copies: copies[service.name] ?? [], delay: delays[service.name]?.first,
          hints: hints[service.name] ?? [], warnings: warnings[service.name] ?? [], unreachable: unreachable,
          isDatabaseDown: isDatabaseDown))
    }
    return statuses
  }
}
