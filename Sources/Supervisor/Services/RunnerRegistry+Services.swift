import Cluster
import Distributed
import EventLoop
import Gossip

extension RunnerRegistry {
  nonisolated var serviceKeeper: ServiceKeeper { router.services.serviceKeeper }

  /// Starts this node's copies. Call it once the node has joined and its API listens.
  package func startServices(logs: ServiceLogs, records: RecordKeeper, workerAccess: any WorkerAccess) async {
    let factory = CopyFactory(execution: context.execution.work.execution, logs: logs, workerAccess: workerAccess)
    await serviceKeeper.start(factory, keeper: records)
  }

  /// Collects the copies of services from all live nodes.
  package func serviceStatuses(_ services: [Service]) async -> [ServiceStatus] {
    if services.isEmpty { return [] }
    let names = services.map(\.name)
    let answers = await router.askAll(view.ownership.present(with: .services), within: .seconds(2)) {
      try await $0.serviceCopies(of: names, measuresMemory: true)
    }
    let copies = Dictionary(grouping: answers.values.joined(), by: { $0.service })
    var statuses: [ServiceStatus] = []
    for service in services {
      statuses.append(
        await serviceKeeper.status(of: service, copies: copies[service.name] ?? [], unreachable: answers.unreachable))
    }
    return statuses
  }

  /// Returns once the reachable nodes have ended the copies of these services that should no longer run.
  package func waitForServices(_ names: [ServiceName]) async {
    if names.isEmpty { return }
    _ = await view.ownership.present(with: .services).concurrentMap { [router] node -> Void in
      try? await router.ask(node, within: nil, "stopping services") { try await $0.awaitServiceStops(of: names) }
    }
  }

  /// Reads a service's log on one node or on all.
  /// - Parameter cursor: the `next` of the previous page; `nil` for the last `tail` lines.
  package func serviceLog(
    of service: Service, node only: NodeName?, replica: Int?, after cursor: [NodeName: Int]?, tail: Int
  ) async -> MergedServiceLog {
    let nodes = only.map { [$0] } ?? view.ownership.present(with: .services).sorted()
    let pages = await nodes.concurrentMap { [router] node -> NodeLogPage? in
      try? await router.ask(node, within: .seconds(5), "the log of service \(service.name)") {
        try await $0.serviceLog(of: service.name, id: service.id, replica: replica, after: cursor?[node], tail: tail)
      }
    }
    let silent = zip(nodes, pages).filter { $0.1 == nil }.map { $0.0 }
    let absent = only == nil ? view.ownership.absent : []
    return MergedServiceLog(
      pages.compactMap { $0 }, after: cursor, tail: tail, unreachable: Set(silent + absent).sorted())
  }

  /// See `ServiceKeeper.confinedServices`.
  package func confinedServices() async -> [ServiceName]? { await serviceKeeper.confinedServices() }

  /// This node's copies, and the output that it has dropped for each service.
  package func localServices() async -> (copies: [CopyReport], dropped: [(service: ServiceName, bytes: Int)]) {
    let names = overrides.services.all.map(\.name)
    var dropped: [(service: ServiceName, bytes: Int)] = []
    if let logs = await serviceKeeper.logs {
      for service in overrides.services.all {
        dropped.append((service.name, await logs.droppedBytes(of: service.logName)))
      }
    }
    return (await serviceKeeper.reports(of: names, measuresMemory: true), dropped)
  }
}
