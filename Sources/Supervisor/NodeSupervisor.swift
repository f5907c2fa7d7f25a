import Cluster
import Distributed

/// The address at which peers call a node. It has no functions: each layer declares and serves its own `Calls`.
public distributed actor NodeSupervisor {
  /// Remote calls travel over the cluster's peer links.
  public typealias ActorSystem = ClusterSystem
  public nonisolated var unownedExecutor: UnownedSerialExecutor { actorSystem.loop.asUnownedSerialExecutor() }

  /// An empty table. A `ClusterSystem` needs none to serve a `RunnerRegistry`.
  public static let frequentFunctions = FrequentFunctions()
}
