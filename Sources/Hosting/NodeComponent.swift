import EventLoop
import Logging

/// The bottom layer of a node, on which ownership, placement and routing are built.
package final class NodeCore: Sendable {
  package let local: LocalNode
  let view: ClusterView
  package let peers: Peers
  let reconciliation: ReconciliationSchedule
  package let node: NodeName
  package let store: any FullJobStore
  package let disk = VolumeGauge()
  package let serviceKeeper: ServiceKeeper
  package let lifecycle: NodeLifecycle
  package let tasks: BackgroundTasks
  package let loop: EventLoop
  package let logger: Logger
  /// The loop as the executor of a node's actors. Stored, because every call of one reads it.
  let serialExecutor: UnownedSerialExecutor

  package init(
    context: RunnerContext, local: LocalNode, view: ClusterView, peers: Peers, reconciliation: ReconciliationSchedule
  ) {
    self.local = local
    self.view = view
    self.peers = peers
    self.reconciliation = reconciliation
    node = context.node
    store = context.store
    lifecycle = context.lifecycle
    tasks = context.tasks
    loop = context.loop
    logger = context.logger
    serialExecutor = context.loop.asUnownedSerialExecutor()
    serviceKeeper = ServiceKeeper(
      node: context.node, local: local, peers: ServicePeers(view: view, peers: peers, shared: context.store.asShared),
      lifecycle: context.lifecycle, tasks: context.tasks, logger: context.logger)
  }
}

/// A part of a node that uses `NodeCore`. It can write `view` for `core.view`, and likewise for the others.
package protocol NodeComponent: Sendable {
  var core: NodeCore { get }
}

extension NodeComponent {
  package var local: LocalNode { core.local }
  package var view: ClusterView { core.view }
  package var peers: Peers { core.peers }
  package var reconciliation: ReconciliationSchedule { core.reconciliation }
  /// The name of this node.
  package var node: NodeName { core.node }
}

/// A component that is an actor on the node's event loop.
package protocol NodeActor: Actor, NodeComponent {}

extension NodeActor {
  package nonisolated var unownedExecutor: UnownedSerialExecutor { core.serialExecutor }
}
