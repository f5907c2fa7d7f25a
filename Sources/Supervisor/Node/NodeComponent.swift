import EventLoop

/// The bottom layer of a node, on which ownership, placement and routing are built.
struct NodeServices: Sendable {
  let context: RunnerContext
  let local: LocalNode
  let view: ClusterView
  let peers: Peers
  let reconciliation: ReconciliationSchedule
}

/// A part of a node that uses `NodeServices`. It can write `view` for `services.view`, and likewise for the others.
protocol NodeComponent: Sendable {
  var services: NodeServices { get }
}

extension NodeComponent {
  var context: RunnerContext { services.context }
  var local: LocalNode { services.local }
  var view: ClusterView { services.view }
  var peers: Peers { services.peers }
  var reconciliation: ReconciliationSchedule { services.reconciliation }
  /// The name of this node.
  var node: NodeName { context.node }
}

/// A component that is an actor on the node's event loop.
protocol NodeActor: Actor, NodeComponent {}

extension NodeActor {
  nonisolated var unownedExecutor: UnownedSerialExecutor { services.context.serialExecutor }
}
