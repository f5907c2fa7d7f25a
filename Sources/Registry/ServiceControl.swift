import Cluster
import EventLoop
import Gossip

/// Starts this node's services, and collects their status and logs from all nodes.
package actor ServiceControl: NodeActor {
  package nonisolated let core: NodeCore
  private nonisolated let router: Router

  init(_ core: NodeCore, _ router: Router) {
    self.core = core
    self.router = router
  }

  private nonisolated var serviceKeeper: ServiceKeeper { core.serviceKeeper }

  /// Starts this node's copies. Call it once the node has joined and its API listens.
  package func startServices(logs: ServiceLogs, records: RecordKeeper, workerAccess: any WorkerAccess) async {
    let factory = CopyFactory(execution: local.execution.work.execution, logs: logs, workerAccess: workerAccess) {
      [local, view] runner in
      let queue =
        view.claim(of: runner)?.queueName ?? local.configured[runner]?.queue ?? QueueName(trusted: runner.rawValue)
      return local.allowedExecutors(of: runner, queue: queue, overrides: local.catalog[runner])
    }
    await serviceKeeper.start(factory, keeper: records)
  }

  /// See `ServiceSurvey.statuses`.
  package func serviceStatuses(_ services: [Service], isDetailed: Bool = true) async -> [ServiceStatus] {
    await ServiceSurvey(core, router).statuses(of: services, isDetailed: isDetailed)
  }

  /// See `ServiceKeeper.displaced`.
  package func services(displacedFrom drained: NodeName) async -> [DisplacedService] {
    await serviceKeeper.displaced(from: drained, among: serviceStatuses(local.catalog.services.all))
  }

  /// Returns the moves that would spread the services evenly.
  package func spreadingMoves() async -> [ServiceMove] {
    let movable = local.catalog.services.all.filter(\.isMovable)
    return await serviceKeeper.spreadingMoves(among: serviceStatuses(movable))
  }

  package func make(_ move: ServiceMove) async { await serviceKeeper.make(move) }

  /// Sends a signal to the main processes of a service's copies.
  /// - Parameter chosen: `nil` for all live nodes. A node that is named must have a copy.
  package func send(_ signal: ServiceSignal, to service: Service, on chosen: [NodeName]?, replica: Int?) async
    -> [SignalOutcome]
  {
    let ownership = view.ownership
    let nodes = Set(chosen ?? ownership.present).sorted()
    let outcomes = await nodes.concurrentMap { [router] node -> [SignalOutcome] in
      @Sendable func refusal(_ reason: String) -> [SignalOutcome] {
        [SignalOutcome(node: node, replica: replica, refusal: reason)]
      }
      guard ownership.isMember(node) else { return refusal("no member has that name") }
      guard ownership.isPresent(node.member) else { return refusal("the node is down") }
      do {
        let sent = try await router.ask(node, within: .seconds(5), "a signal for service \(service.name)") {
          try await $0.call(Calls.signalService, (service.name, service.id, signal.name, replica))
        }
        return sent.isEmpty && chosen != nil ? refusal("there is no such copy") : sent
      } catch {
        return refusal("\(error)")
      }
    }
    return outcomes.flatMap(\.self)
  }

  /// Returns once the reachable nodes have ended the copies of these services that should no longer run.
  package func waitForServices(_ names: [ServiceName]) async {
    if names.isEmpty { return }
    _ = await view.ownership.present.concurrentMap { [router, core] node -> Void in
      do {
        try await router.outlastingRestarts { () async throws(SupervisorError) in
          try await router.ask(node, within: nil, "stopping services") {
            try await $0.call(Calls.awaitServiceStops, names)
          }
        }
      } catch {
        core.logger.warning(
          "cannot confirm that services have stopped", metadata: ["node": "\(node)", "reason": "\(error)"])
      }
    }
  }

  /// Reads a service's log on one node or on all.
  /// - Parameter cursor: the `next` of the previous page; `nil` for the last `tail` lines.
  package func serviceLog(
    of service: Service, node only: NodeName?, replica: Int?, after cursor: [NodeName: Int]?, tail: Int
  ) async -> MergedServiceLog {
    let nodes = only.map { [$0] } ?? view.ownership.present.sorted()
    let pages = await nodes.concurrentMap { [router] node -> NodeLogPage? in
      try? await router.ask(node, within: .seconds(5), "the log of service \(service.name)") {
        try await $0.call(
          Calls.serviceLog, (of: service.name, id: service.id, replica: replica, after: cursor?[node], tail: tail))
      }
    }
    let silent = zip(nodes, pages).filter { $0.1 == nil }.map { $0.0 }
    let missing = only == nil ? view.ownership.missing : []
    return MergedServiceLog(
      pages.compactMap { $0 }, after: cursor, tail: tail, unreachable: Set(silent + missing).sorted())
  }

  /// See `ServiceKeeper.confinedServices`.
  package func confinedServices() async -> [ServiceName]? { await serviceKeeper.confinedServices() }

  /// This node's copies, and the output that it has dropped for each service.
  package func localServices() async -> (copies: [CopyReport], dropped: [(service: ServiceName, bytes: Int)]) {
    let names = local.catalog.services.all.map(\.name)
    var dropped: [(service: ServiceName, bytes: Int)] = []
    if let logs = await serviceKeeper.logs {
      for service in local.catalog.services.all {
        dropped.append((service.name, await logs.droppedBytes(of: service.logName)))
      }
    }
    return (await serviceKeeper.reports(of: names, measuresMemory: true), dropped)
  }
}
