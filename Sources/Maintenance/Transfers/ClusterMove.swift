import Cluster
import Gossip

/// What a move to PostgreSQL needs of the running cluster. The move itself is made outside of this target.
package actor ClusterMove: NodeActor {
  package nonisolated let core: NodeCore
  private nonisolated let router: Router
  private nonisolated let ownership: any RunnerOwnership
  private nonisolated let maintenance: NodeMaintenance
  private nonisolated let handlers: TransferHandlers

  package init(
    _ core: NodeCore, _ router: Router, _ ownership: any RunnerOwnership, _ maintenance: NodeMaintenance,
    _ handlers: TransferHandlers
  ) {
    self.core = core
    self.router = router
    self.ownership = ownership
    self.maintenance = maintenance
    self.handlers = handlers
  }

  /// Installs the handler of this node's steps.
  package func provideMoves(by handler: @escaping MoveCall.Handler, trials: @escaping MoveTrial.Handler) async {
    await handlers.provideMoves(by: handler, trials: trials)
  }

  package func requireOpen() throws(SupervisorError) { try core.lifecycle.requireOpen() }

  /// The members that are up, including this node, and those that are down. Both are sorted.
  package var members: (present: [NodeName], absent: [NodeName]) {
    (([node] + view.ownership.peers).sorted(), view.ownership.absent)
  }

  /// The runners that peers own, each with that peer as its `newOwner`.
  package var runnersOfPeers: [RegisteredRunner] {
    view.ownership.claims.filter { $0.value.ownerName != node }.map { RegisteredRunner(releasedTo: $0.value, $0.key) }
  }

  /// Carries out a step at a node, which may be this one.
  package func perform(_ call: MoveCall, at node: NodeName) async throws(SupervisorError) -> MoveReport {
    try await router.ask(node, within: .seconds(30), "its part of the move") {
      guard let seconds = call.leaseSeconds else { return try await $0.call(Calls.moveStore, call) }
      return try await $0.call(Calls.moveStoreWithLease, (call, seconds))
    }
  }

  /// Makes a node hold connections to the database.
  package func hold(_ count: Int, connectionsTo url: String, at node: NodeName) async throws(SupervisorError)
    -> MoveTrial
  {
    try await router.ask(node, within: .seconds(30), "its connections") {
      try await $0.call(Calls.tryMove, (url, count))
    }
  }

  package var isDrained: Bool { view.ownership.isDrained }

  /// The services that a move stops.
  package var runningServices: [ServiceName] { local.catalog.services.all.filter(\.shouldRun).map(\.name) }

  package nonisolated var isPaused: Bool { core.lifecycle.isPausedForMove }

  /// Keeps this node's runners from starting jobs, or lets them start jobs again.
  package func setPaused(_ isPaused: Bool) async {
    guard isPaused != self.isPaused else { return }
    core.lifecycle.isPausedForMove = isPaused
    await local.reviewPauses()
  }

  /// Reports the work that has to end before this node can stop without interrupting any.
  package func activity() async throws(SupervisorError) -> MoveReport {
    var report = MoveReport()
    let held = try await maintenance.holdings()
    report.running = held.running
    report.transfers = await held.inDoubt + ownership.status().jobsToTransfer
    return report
  }
}
