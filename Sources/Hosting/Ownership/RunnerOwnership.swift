import Cluster
import Gossip

/// How a node acquires and releases runners, and how their jobs reach the next owner.
///
/// With a store for each node, gossip decides and jobs are transferred (`GossipOwnership`). With a shared store, the
/// store's leases decide and jobs stay where they are (`LeasedOwnership`). Make all calls on the loop.
package protocol RunnerOwnership: Sendable {
  // MARK: Lifecycle

  /// Kills the processes of the node's previous run and recovers its state. No job starts yet.
  /// - Parameter isStandalone: whether the node has no cluster, so that nobody else can own the configured runners.
  func recover(isStandalone: Bool, adopting adopted: AdoptedAttempts?, results: any UnrecordedResults)
    async throws(SupervisorError)
  /// What saves the members and claims across restarts; `nil` if the store knows all runners itself.
  func membershipKeeper(of cluster: ClusterNode) async -> MembershipKeeper?
  /// Adds the runners that only the store knows to the view. An open node reports any others as nonexistent.
  func learnRunners() async throws(SupervisorError)
  /// Begins what has to run beside a cluster, once the node knows its members.
  func join(_ cluster: ClusterNode) async

  /// Returns the placement actions to carry out when the node opens, before its runners start taking jobs.
  /// - Parameter address: where peers reach the node; `nil` without a cluster.
  func open(at address: String?) async -> [PlacementAction]
  /// Reacts to a cluster event that the `ClusterView` already reflects.
  func handle(_ event: ClusterNode.Event)
  /// Waits until the new owners have the jobs that this node has queued again while it stopped.
  func handOver() async
  /// Stops waiting for writes that hold up a shutdown.
  func abandonWrites() async
  /// Ends all background work.
  func close() async

  // MARK: Placement

  /// Returns the actions that make this node host what it owns, and its share of the orphaned runners.
  func failovers() async -> [PlacementAction]
  /// Whether `failovers` must be asked again soon, even without an event.
  var hasPendingFailovers: Bool { get }
  /// The nodes that are able to acquire a runner, which with a shared store are those that hold a lease; `nil` for all
  /// members.
  func candidates() async -> Set<NodeName>?
  /// Records this node as the owner of runners, and hosts them.
  /// - Parameter former: their present owner, if it is releasing them to this node; otherwise `nil`.
  /// - Returns: the runners that this node now owns. Other nodes may have been first for the rest.
  func acquire(_ entries: [RegisteredRunner], from former: NodeName?) async throws(SupervisorError)
    -> [RegisteredRunner]
  /// Releases a runner to the node that owns it as of `epoch`. Its running jobs finish here.
  func release(_ name: RunnerName, to owner: NodeName, epoch: UInt64) async
  /// Keeps the other runners of a released runner's queue from starting the jobs that `abandon` is about to fail.
  func withdrawJobs(of name: RunnerName) async
  /// Cleans up after a released runner that its new owner has removed.
  func abandon(_ name: RunnerName) async throws(SupervisorError)
  /// Waits until the new owner of these released runners has their backlog.
  func waitForTransfers(of names: [RunnerName]) async

  // MARK: Jobs

  /// The owner of a released runner that still has jobs here.
  func newOwner(of name: RunnerName) async -> NodeName?
  /// Resumes or recovers now the running jobs of a runner that this node is responsible for, but does not hold yet.
  func holdRunningJobs(of name: RunnerName) async
  /// Takes over a job whose attempt has ended, if a silent former owner of its runner is responsible for it.
  func adopt(ended lease: WorkLease) async throws(SupervisorError)
  /// Lets the jobs and services of an absent node start elsewhere, on an operator's word that its machine is off.
  /// - Returns: whether it had a lease.
  func endLease(ofDead name: NodeName) async throws(SupervisorError) -> Bool
  /// Throws `moving` for a job that is in transit between two stores.
  func refuseIfMoving(_ id: JobID) throws(SupervisorError)
  /// Whether a job of a released runner stays here because it cannot move.
  func isStranded(_ job: Job) async -> Bool

  /// Waits briefly for the jobs that are in transit to this node, which neither store may list meanwhile.
  /// - Returns: whether they have arrived.
  func waitForArrivals(of runner: RunnerName?) async -> Bool
  /// Requeues a finished job whose runner this node does not host.
  func retryForOwner(_ job: Job, timeout: Double?) async throws(SupervisorError)
  /// Call this before waiting for a job's end. If this node has an unstarted copy of a job that another node has
  /// started, the copy is deleted, because a wait for it would never end (`DuplicateJobs`).
  func prepareWait(for id: JobID) async

  // MARK: Status

  /// Those of the members that may run with what they have stored, now or on their return. One that has lost its lease on
  /// a shared store must first read that store again.
  func dataUsers(among members: [Member]) async throws(SupervisorError) -> [Member]
  func status() async -> OwnershipStatus
  func problems() async -> [Problem]
  /// What happens to this node's runners when no peer can call it for long (`ClusterView.lastingIsolation`), as text
  /// for operators; `nil` if there is nothing to report.
  var isolationOutcome: String? { get }
}

/// The results of a node's own jobs that its previous run could not record.
package protocol UnrecordedResults: Sendable {
  /// The jobs that may have one.
  var jobs: [JobID] { get async }
  /// Records those whose attempts the store still lists as running.
  func replay() async
}

/// The part of `ClusterStatus` that depends on the kind of ownership.
package struct OwnershipStatus {
  /// The waiting jobs of released runners that are still in this store.
  package var jobsToTransfer = 0
  /// The jobs that this node has received in a transfer which their giver has not confirmed or withdrawn yet.
  package var jobsInDoubt = 0
  package var sharedStore: SharedStoreStatus?
}
