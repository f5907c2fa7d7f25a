import EventLoop
import Logging

/// The bottom layer of a node, on which ownership, placement and routing are built.
final class NodeServices: Sendable {
  let local: LocalNode
  let view: ClusterView
  let peers: Peers
  let reconciliation: ReconciliationSchedule
  let node: NodeName
  let store: any JobStore
  let abilities: StoreAbilities
  let disk = VolumeGauge()
  let serviceKeeper: ServiceKeeper
  let lifecycle: NodeLifecycle
  let tasks: BackgroundTasks
  let loop: EventLoop
  let logger: Logger
  /// The loop as the executor of a node's actors. Stored, because every call of one reads it.
  let serialExecutor: UnownedSerialExecutor

  init(
    context: RunnerContext, local: LocalNode, view: ClusterView, peers: Peers, reconciliation: ReconciliationSchedule
  ) {
    self.local = local
    self.view = view
    self.peers = peers
    self.reconciliation = reconciliation
    node = context.node
    store = context.store
    abilities = context.abilities
    lifecycle = context.lifecycle
    tasks = context.tasks
    loop = context.loop
    logger = context.logger
    serialExecutor = context.loop.asUnownedSerialExecutor()
    var shared: (any SharedJobStore)?
    if case .shared(let database) = context.store.kind { shared = database }
    serviceKeeper = ServiceKeeper(
      node: context.node, local: local, peers: ServicePeers(view: view, peers: peers, shared: shared),
      lifecycle: context.lifecycle, tasks: context.tasks, logger: context.logger)
  }
}

/// A part of a node that uses `NodeServices`. It can write `view` for `services.view`, and likewise for the others.
protocol NodeComponent: Sendable {
  var services: NodeServices { get }
}

extension NodeComponent {
  var local: LocalNode { services.local }
  var view: ClusterView { services.view }
  var peers: Peers { services.peers }
  var reconciliation: ReconciliationSchedule { services.reconciliation }
  /// The name of this node.
  var node: NodeName { services.node }
}

/// A component that is an actor on the node's event loop.
protocol NodeActor: Actor, NodeComponent {}

extension NodeActor {
  nonisolated var unownedExecutor: UnownedSerialExecutor { services.serialExecutor }
}
