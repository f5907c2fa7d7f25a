/// A node as the membership sees it.
public struct ClusterMember: Sendable {
  /// The name that identifies the node in the cluster.
  public let name: NodeName
  /// `alive`, `suspect`, `failed` or `left`.
  public let state: String
  /// The address at which peers reach it; empty without a cluster.
  public let address: String
  /// The API address that it advertises; may be empty.
  public let api: String
  /// The counter that the member raises to refute a suspicion (SWIM).
  public let incarnation: UInt64
  /// The zone that it advertises; may be empty.
  public let zone: String
  /// The labels that it advertises for runner placement.
  public let labels: [String]
  /// Its software version; empty without a cluster.
  public let version: String
  /// The number of runners that it owns.
  public let runners: Int
  /// When the state began.
  public let since: Timestamp
  /// Whether it is drained or shutting down: it accepts no runners, and releases those that it has to peers.
  public let isDraining: Bool
  /// Short descriptions of its connectivity problems, such as `no link from n3` or `no UDP`.
  public let problems: [String]
}

/// An operator's summary of the cluster as this node sees it.
public struct ClusterStatus: Sendable {
  /// The reporting node.
  public let node: NodeName
  /// The cluster's name; empty without a cluster.
  public let cluster: String
  /// The number of members in each state, including states with none.
  public let members: [String: Int]
  /// The number of runners in the whole cluster.
  public let runners: Int
  /// The number of runners that this node owns.
  public let ownedRunners: Int
  /// The number of runners whose owner is not a live member.
  public let unavailableRunners: Int
  /// The members that have failed or left, and were not replaced. Jobs that are stored only on them cannot be queried.
  public let unreachable: [NodeName]
  /// The local health score (Lifeguard); 0 is healthy, higher is worse.
  public let health: Int
  /// Why the node takes no work; `nil` if it is ready.
  public let unreadiness: String?
  /// The number of local jobs that await transfer to their runner's new owner.
  public let jobsToTransfer: Int
  /// The number of incoming jobs whose transfer the giver has not confirmed or withdrawn yet.
  public let jobsInDoubt: Int
  /// The status of the shared store; `nil` with per-node stores.
  public let sharedStore: SharedStoreStatus?
  /// The network faults that members report between each other.
  public let pathFaults: [ReportedFault]
  /// Why the node has reached none of its configured peers; `nil` if that is not the case.
  public let joinFailure: String?
}
