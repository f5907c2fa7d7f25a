/// A store that all nodes of a cluster share. It decides who owns a runner; gossip only reports who looks dead.
///
/// A node may work while it holds a lease. To take another node's runners, a peer waits until that lease has expired
/// (`PeerLease`) or knows that the process is gone, and then ends the lease in the store. A node's job writes are
/// accepted only while it owns their runner.
public protocol SharedJobStore: JobStore {
  /// Installs the event handler, which runs on the loop. Call it once, before `begin`.
  func observe(_ handler: @escaping @Sendable (SharedStoreEvent) -> Void) async

  /// Acquires this process's lease and ends those of the node's previous runs, whose jobs no longer run.
  /// - Throws: `unavailable`.
  func begin() async throws(JobStoreError)

  /// The store's id for this process.
  nonisolated var session: Int64 { get }
  /// Returns why this node must not run jobs now, or `nil` if it may.
  func leaseLoss() async -> String?
  /// Returns whether this process has lost its lease, and if so, discards the renewals that are already in flight.
  ///
  /// None of them can then restore the lease, so the caller may safely tell a peer that the lease is over.
  func declareLeaseOver() async -> Bool

  /// Records that this node listens at `address`. From now on, a refused connection there means its process is gone.
  func noteJoined(at address: String) async throws(JobStoreError)

  /// The leases of other processes that are in force.
  func peerLeases() async throws(JobStoreError) -> [PeerLease]
  /// Returns the leases, not yet ended, of the other processes that have listened at `address` under this node name.
  func leases(of node: NodeName, at address: String) async throws(JobStoreError) -> [NodeLease]
  /// Ends leases of other processes, so that their runners can be claimed. Skips a lease that was renewed since it was
  /// read (`NodeLease.asRead`).
  /// - Returns: those that were ended.
  @discardableResult
  func end(_ leases: [NodeLease]) async throws(JobStoreError) -> [NodeLease]
  /// The nodes with a lease at present.
  func leaseholders() async throws(JobStoreError) -> Set<NodeName>

  /// Makes this node the owner of runners, raising the epoch of each one that changes owner.
  ///
  /// A runner that another node owns is taken only when that node's lease was ended, or it agreed (`consented`).
  /// - Returns: the runners that this node now owns, as stored. An existing runner keeps its queue.
  func claim(_ runners: [RegisteredRunner], consented: Bool) async throws(JobStoreError) -> [RegisteredRunner]

  /// Releases runners to whichever node claims them first. Running jobs continue, and their results are accepted.
  func release(_ runners: [RunnerName]) async throws(JobStoreError)

  /// Every runner and its owner.
  func ownedRunners() async throws(JobStoreError) -> [OwnedRunner]

  /// Runs a cheap query for changes that this node may have missed.
  func check() async throws(JobStoreError) -> SharedStoreCheck

  /// Requeues or fails, according to the settings, the jobs of these runners that were running on lost nodes or that
  /// this process has abandoned.
  /// - Parameter abandoned: jobs that this process has started, and that none of its runners holds any more.
  func recoverRunning(_ runners: [RunnerSettings], abandoned: [RunningJob]) async throws(JobStoreError)

  /// Returns a snapshot of the runners' unfinished jobs: all running ones and the head of the backlog, in order.
  func backlog(of runners: [RunnerName], limit: Int) async throws(JobStoreError) -> SharedBacklog

  /// Returns a page of the runners' backlog, in order.
  /// - Parameter position: the position of the last job on the previous page.
  func waiting(
    _ runners: [RunnerName], after position: Int64, limit: Int
  ) async throws(JobStoreError) -> [WaitingJob]

  /// Takes over jobs that lost nodes had leased to remote workers.
  /// - Returns: the current records of the adopted jobs.
  func adoptLeased(_ jobs: [RunningJob]) async throws(JobStoreError) -> [JobRecord]

  /// Creates a job for a runner whose owner this node cannot reach. The store notifies the owner.
  /// - Throws: as `create`; `fenced` when there is no such runner.
  func createForOwner(_ record: JobRecord) async throws(JobStoreError) -> JobCreation
  /// Queues a created job for a runner whose owner this node cannot reach, behind all jobs that the owner has queued so
  /// far.
  /// - Throws: as `transition`; `fenced` when its runner is not there any more.
  func enqueueForOwner(_ id: JobID) async throws(JobStoreError) -> JobRecord

  /// Returns a job's runner, its status and the node that runs it.
  /// - Throws: `notFound`, `unavailable`.
  func place(_ id: JobID) async throws(JobStoreError) -> JobPlace

  /// Fails the pending steps, so that the node can shut down while the database is unreachable.
  func abandonWrites() async

  /// The state of lease and connections, for operators.
  func sharedStatus() async -> SharedStoreStatus
}

/// A notification from a shared store to its node.
public enum SharedStoreEvent: Sendable {
  /// The lease was renewed.
  /// - Parameter end: the deadline at which this node's jobs are killed, unless the lease is renewed before then.
  case leaseHeld(end: ContinuousClock.Instant)
  /// The lease is about to expire, for the given reason. All local jobs must be killed immediately.
  case leaseLost(String)
  /// There is a lease again.
  case leaseRegained
  /// Jobs of these runners were queued by another node, or went back to the queue after a start. The owner must reload
  /// their backlogs.
  case queued([RunnerName])
  /// Other nodes have enqueued jobs for a runner of this process. Jobs after the given position must not start until
  /// those are loaded; `arrived` follows.
  case arriving(RunnerName, after: Int64)
  /// Jobs that other nodes have enqueued, along with any jobs positioned between them.
  /// - Parameter isLast: whether this is the final batch.
  case arrived([WaitingJob], of: RunnerName, isLast: Bool)
  /// The store accepts writes again. Writes that got no response may have been committed.
  case recovered
}

/// Names a lease, one process's permission to run jobs, for `SharedJobStore.end`.
public struct NodeLease: Hashable, Sendable {
  /// The store's id for the process that holds the lease.
  public let session: Int64
  /// The lease as this node last read it; it is ended only if it has not been renewed since. `nil` ends it
  /// unconditionally, because its process is certainly gone.
  public let asRead: PeerLease?
  /// Whether its holder has reported that it killed its jobs, which then use up no attempt.
  package var isSurrendered = false

  /// Refers to a lease to end unconditionally, because its process is gone.
  public init(session: Int64) {
    self.session = session
    asRead = nil
  }
  /// Refers to a lease to end only if it has not been renewed since it was read.
  public init(_ lease: PeerLease) {
    session = lease.session
    asRead = lease
  }
}

/// A runner as the shared store has it.
public struct OwnedRunner: Hashable, Sendable {
  /// The registration, with its current epoch.
  public let runner: RegisteredRunner
  /// The node that claimed the runner last.
  public let owner: NodeName
  /// Whether that owner's lease is in force.
  public let isAlive: Bool
  /// Whether this process is the owner.
  public let isMine: Bool
  /// Whether `owner` has imported or released the runner, and no process has claimed it since.
  package var isUnclaimed = false

  /// Creates a snapshot of a runner's ownership.
  public init(runner: RegisteredRunner, owner: NodeName, isAlive: Bool, isMine: Bool) {
    self.runner = runner
    self.owner = owner
    self.isAlive = isAlive
    self.isMine = isMine
  }
}

/// Store state that an owner compares with its own, to detect missed changes.
public struct SharedStoreCheck: Hashable, Sendable {
  /// The runners that this process owns and that still have jobs recorded as running on a node whose lease has ended.
  public let lost: [RunnerName]
  /// The first waiting job of each of this process's runners that has a backlog.
  public let first: [WaitingJob]

  /// Creates the result of `SharedJobStore.check`.
  public init(lost: [RunnerName], first: [WaitingJob]) {
    self.lost = lost
    self.first = first
  }
}

/// The snapshot of unfinished jobs that an owner loads before it starts any.
public struct SharedBacklog: Hashable, Sendable {
  /// The head of the backlog, in order.
  public let waiting: [WaitingJob]
  /// All running jobs of the runners, on any node.
  public let running: [RunningJob]

  /// Creates a snapshot from lists that were read at the same instant.
  public init(waiting: [WaitingJob], running: [RunningJob]) {
    self.waiting = waiting
    self.running = running
  }
}

/// A job that runs, as the store knows it.
public struct RunningJob: Hashable, Sendable {
  /// The job's key in the store.
  public let id: JobID
  /// The runner that the job was submitted to.
  public let runner: RunnerName
  /// Distinguishes this start of the job from all others, including starts that were undone.
  public let start: Int64
  /// Whether this process has started it.
  public let isMine: Bool
  /// Whether the process that has started it has no lease any more.
  public let isLost: Bool
  /// Whether a remote worker executes the job. Such a job can keep running after the process that started it is lost.
  public let isLeased: Bool

  /// Describes one start of a job, from this process's point of view.
  public init(id: JobID, runner: RunnerName, start: Int64, isMine: Bool, isLost: Bool, isLeased: Bool = false) {
    self.id = id
    self.runner = runner
    self.start = start
    self.isMine = isMine
    self.isLost = isLost
    self.isLeased = isLeased
  }
}

/// A backlog entry: what a queue needs to schedule a job, without its payload.
public struct WaitingJob: Hashable, Sendable {
  /// The job's key in the store.
  public let id: JobID
  /// The runner that the job was submitted to.
  public let runner: RunnerName
  /// The executor that a runner or worker needs in order to take the job.
  public let executor: ExecutorName
  /// The job's place in the backlog; later jobs have higher positions.
  public let position: Int64
  /// The job's scheduling constraints, if it has any.
  public let timing: Rare<JobTiming>
  /// The `caller_id` that the job was submitted with.
  public let callerID: String
  /// Whether the job may start only once, or has started before. It then shares no window.
  package var runsAlone = false

  /// Creates an entry; by default, without scheduling constraints.
  public init(
    id: JobID, runner: RunnerName, executor: ExecutorName, position: Int64, timing: JobTiming? = nil,
    callerID: String = ""
  ) {
    self.id = id
    self.runner = runner
    self.executor = executor
    self.position = position
    self.timing = Rare(timing)
    self.callerID = callerID
  }
}

/// The information needed to route a call about a job.
public struct JobPlace: Hashable, Sendable {
  /// The runner that the job was submitted to.
  public let runner: RunnerName
  /// The job's status at the time of the lookup.
  public let status: JobStatus
  /// The node that runs the job; `nil` unless it is running.
  public let node: NodeName?

  /// Creates the result of `SharedJobStore.place`.
  public init(runner: RunnerName, status: JobStatus, node: NodeName?) {
    self.runner = runner
    self.status = status
    self.node = node
  }
}

/// Lease, connections and schema of a shared store, as one node sees them.
public struct SharedStoreStatus: Sendable {
  /// The time until this node must stop its jobs unless it renews its lease; `nil` without a lease.
  public let leaseRemaining: Duration?
  /// How many connections to the database this process has established, including the initial ones.
  public let connectionsMade: Int
  /// The database's schema version.
  public let schema: Int
  /// The newest schema version that this node knows.
  public let knownSchema: Int

  /// Creates the result of `SharedJobStore.sharedStatus`.
  public init(leaseRemaining: Duration?, connectionsMade: Int, schema: Int, knownSchema: Int) {
    self.leaseRemaining = leaseRemaining
    self.connectionsMade = connectionsMade
    self.schema = schema
    self.knownSchema = knownSchema
  }
}

extension SharedJobStore {
  public var isRemote: Bool { true }
}
