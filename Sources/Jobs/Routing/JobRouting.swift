import Cluster

/// Finds the node for a call about a job, which depends on where jobs are stored: on their runner's owner
/// (`EmbeddedRouting`) or in one store for all nodes (`SharedRouting`).
package protocol JobRouting: Sendable {
  /// Whether this node's store has the jobs and event logs of all nodes.
  var storeHasAllJobs: Bool { get }

  func create(_ job: Job) async throws(SupervisorError)
  /// Creates and queues a job in one write.
  func submit(_ job: Job) async throws(SupervisorError)
  func run(_ job: Job) async throws(SupervisorError) -> JobResult
  func start(_ id: JobID, of scope: JobScope) async throws(SupervisorError)
  func summary(_ id: JobID) async throws(SupervisorError) -> JobSummary
  /// The record of `details`, which a shared store has without asking the owner.
  func record(_ id: JobID, of scope: JobScope) async throws(SupervisorError) -> JobRecord
  func details(_ id: JobID, of scope: JobScope) async throws(SupervisorError) -> JobDetails
  func result(_ id: JobID, of scope: JobScope) async throws(SupervisorError) -> JobResult

  /// Calls the node that is responsible for an existing job, following the job if it moves meanwhile.
  /// - Parameter limit: the timeout of a remote call; `nil` waits for as long as the node is alive.
  func askHolder<Value: Sendable>(
    of id: JobID, within limit: Duration?, _ body: @Sendable (Peer) async throws -> Value
  ) async throws(SupervisorError) -> Value

  /// Calls the node that may queue an ended job again.
  /// - Parameter runner: the job's, if the caller knows it.
  func askToRetry(_ id: JobID, of runner: RunnerName?, _ body: @Sendable (Peer) async throws -> Void)
    async throws(SupervisorError)
  /// Like `askRecipient`, for a worker's call. It spares the search for the node where it can.
  /// - Parameter isRepeatable: whether the call may be made twice.
  func askRecipient<Value: Sendable>(
    of lease: WorkLease, isRepeatable: Bool, _ body: @Sendable (Peer) async throws -> Value
  ) async throws(SupervisorError) -> Value
  /// Calls the node that takes the output and the report of a leased job.
  func askRecipient<Value: Sendable>(of lease: WorkLease, _ body: @Sendable (Peer) async throws -> Value)
    async throws(SupervisorError) -> Value

  /// Renews a worker's lease at the node that holds its job.
  func renew(_ lease: WorkLease) async throws(SupervisorError) -> RenewalState
  /// Likewise for a job that this node executes.
  /// - Parameter limit: the timeout of each remote call.
  func renew(_ lease: WorkLease, grantedBy owner: NodeName, within limit: Duration) async throws(SupervisorError)
    -> RenewalState

  /// It has no timeout, since stopping a job may take the whole kill grace period.
  func stop(_ id: JobID, of scope: JobScope) async throws(SupervisorError)

  /// Calls a node that has the store in which this job would be created. Unlike a search by id, this works while other
  /// members are unreachable.
  func askStore<Value: Sendable>(
    of job: Job, _ body: @Sendable (Peer) async throws -> Value
  ) async throws(SupervisorError) -> Value

  /// Calls a node whose store has an existing job, to read it.
  func askStore<Value: Sendable>(having id: JobID, _ body: @Sendable (Peer) async throws -> Value)
    async throws(SupervisorError) -> Value
  /// Calls a node whose store takes the files of a runner's new jobs.
  func askStore<Value: Sendable>(
    ofFilesFor runner: RunnerName, within limit: Duration?, _ body: @Sendable (Peer) async throws -> Value
  ) async throws(SupervisorError) -> Value
  /// Calls one node for each store.
  /// - Throws: only if there is a single store.
  func askStores<Value: Sendable>(within limit: Duration, _ body: @escaping @Sendable (Peer) async throws -> Value)
    async throws(SupervisorError) -> Router.Answers<Value>
  /// The node that reads for this one what a member has stored: the member, or this node if they share the store.
  func reader(of member: NodeName) -> NodeName
  /// How many batches of a bulk call go to an owner together. They share the round trips to a shared store, or to the
  /// peers with which the owner checks ids.
  func batchesPerCall(ofNewJobs: Bool) -> Int
  /// Adds the ended jobs that the owners' statuses do not include, and names the nodes that could not be counted.
  func addingJobsElsewhere(_ statuses: [RunnerStatus]) async -> [RunnerStatus]

  /// Drops what is cached about a deleted job.
  func forget(_ id: JobID) async
}

extension JobRouting {
  func retry(_ id: JobID, of scope: JobScope, timeout: Double?) async throws(SupervisorError) {
    try await askToRetry(id, of: nil) { try await $0.retry(id, of: scope, timeout: timeout) }
  }

  /// Like `askHolder(of:within:_:)` with the default timeout, for a call that does not wait for a job to run or end.
  func askHolder<Value: Sendable>(
    of id: JobID, _ body: @Sendable (Peer) async throws -> Value
  ) async throws(SupervisorError) -> Value {
    try await askHolder(of: id, within: ClusterSystem.defaultLimit, body)
  }
}
