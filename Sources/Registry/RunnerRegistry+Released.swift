import Cluster

// The released methods, which forward to the part for their subject. Add no others here.

extension RunnerRegistry {
  /// The metrics of this node's jobs.
  public nonisolated var measurements: JobMeasurements { context.measurements }

  /// How many runners of the cluster are paused.
  public nonisolated var pausedRunners: Int { context.overrides.all.values.count(where: \.isPaused) }

  /// Installs the callback that reports this node's webhooks.
  public func provideWebhooks(by statuses: @escaping @Sendable () async -> [WebhookStatus]) async {
    await providers.provideWebhooks(by: statuses)
  }

  /// The error for a job that was not created because another job of the same request was rejected.
  public static var refusedWithOthers: SupervisorError { .refusedWithOthers }

  // MARK: Membership

  /// The advertised API addresses of all known members, whatever their state.
  public var apiAddresses: [String] { membership.apiAddresses }

  /// Returns all members, sorted by name; a node without a cluster returns only itself.
  public func members() async -> [ClusterMember] { await membership.members() }

  /// Summarizes members, runners and pending transfers from this node's view.
  public func clusterStatus() async -> ClusterStatus { await membership.clusterStatus() }

  /// A one-sentence connectivity warning for operators about a node that is otherwise serving; `nil` if there is none.
  public var remark: String? { get async { await membership.remark } }

  /// Gives the runners of a node to its peers; the node stays, and takes none until this is undone.
  public func drainNode(_ target: NodeName, undo: Bool) async throws(SupervisorError) {
    try await membership.drainNode(target, undo: undo)
  }

  /// Makes the cluster forget a node that failed or left, which otherwise happens after 72 hours. Jobs stored only on
  /// that node are unknown from then on, unless it returns.
  public func forgetNode(_ target: NodeName) async throws(SupervisorError) { try await membership.forgetNode(target) }

  /// Why the node is not ready to serve calls; `nil` if it is ready.
  public var unreadiness: String? { get async { await membership.unreadiness } }

  // MARK: RunnerControl

  /// The names of all runners.
  public var list: [RunnerName] { runners.list }

  /// Whether a runner of this name is registered.
  public nonisolated func isKnown(_ name: RunnerName) -> Bool { runners.isKnown(name) }

  /// Returns the queue that a runner drains, or `nil` if the runner is unknown.
  public nonisolated func queue(of name: RunnerName) -> QueueName? { runners.queue(of: name) }

  /// Registers and starts a runner on the node that hosts its queue, or else on this node if it is fit. Idempotent.
  public func register(_ name: RunnerName, queue: QueueName) async throws(SupervisorError) {
    try await runners.register(name, queue: queue)
  }

  /// Stops a runner, fails its unfinished jobs and unregisters it.
  public func remove(_ name: RunnerName) async throws(SupervisorError) { try await runners.remove(name) }

  /// Lets a stopped runner take jobs from its queue again.
  public func start(_ name: RunnerName) async throws(SupervisorError) { try await runners.start(name) }

  /// Stops a runner and waits for its running jobs; `force` stops them too. It stays stopped across node restarts.
  public func stop(_ name: RunnerName, force: Bool) async throws(SupervisorError) {
    try await runners.stop(name, force: force)
  }

  /// Moves a runner, with all others of its queue, to another node, without losing or repeating a job.
  public func move(_ name: RunnerName, to target: NodeName) async throws(SupervisorError) {
    try await runners.move(name, to: target)
  }

  /// Fetches a runner's status from its owner. The counts include jobs that ended on other nodes.
  public func status(_ name: RunnerName) async throws(SupervisorError) -> RunnerStatus {
    try await runners.status(name)
  }

  /// Returns a runner's effective settings: run-time overrides on top of its owner's configuration.
  public func settings(of name: RunnerName) async throws(SupervisorError) -> RunnerOverrides {
    try await runners.settings(of: name)
  }

  /// Returns why a runner's queue is on hold; `nil` if it is not, or if its owner does not respond.
  public func holdReason(of name: RunnerName) async -> String? { await runners.holdReason(of: name) }

  /// Returns the statuses of all runners, sorted by name. A runner whose owner does not respond has the state
  /// `unavailable`, and that owner is listed in `unreachable`.
  public func statuses() async -> (runners: [RunnerStatus], unreachable: [NodeName]) { await runners.statuses() }

  /// Returns the local runners' statuses for metrics, counting only jobs that ended since each was hosted here.
  public func localStatuses() async -> [RunnerStatus] { await runners.localStatuses() }

  // MARK: JobSubmitter

  /// Creates jobs and, if `starts` is set, enqueues them in order.
  public func submit(_ jobs: [Job], starts: Bool) async -> [SupervisorError?] {
    await submissions.submit(jobs, starts: starts)
  }

  /// Yields the event loop once every `batchJobs` elements, so that working through a long list does not hold up other
  /// clients.
  public nonisolated func yieldBetweenBatches(at index: Int) async { await submissions.yieldBetweenBatches(at: index) }

  /// Runs `body` for each job, with bounded concurrency.
  public func forEachJob(
    _ ids: [JobID], _ body: @escaping @Sendable (JobID) async throws(SupervisorError) -> Void
  ) async -> [SupervisorError?] { await submissions.forEachJob(ids, body) }

  /// Stores a job without enqueuing it. Repeating the call with an identical job has no effect.
  public func create(_ job: Job) async throws(SupervisorError) { try await submissions.create(job) }

  /// Creates and enqueues a job, then waits for its result.
  public nonisolated func run(_ job: Job) async throws(SupervisorError) -> JobResult { try await submissions.run(job) }

  /// Like `submit`, but all or nothing: if one job is rejected, none is created, and none starts before all exist.
  public func submitTogether(_ jobs: [Job], starts: Bool) async -> [SupervisorError?] {
    await submissions.submitTogether(jobs, starts: starts)
  }

  // MARK: JobLists

  /// Jobs that match, newest first.
  public func query(_ query: JobQuery, of nodes: [NodeName]? = nil) async throws(SupervisorError) -> Page {
    try await lists.query(query, of: nodes)
  }

  /// Returns the watched jobs that depend on job `id`, sorted by id, from all nodes that respond in time.
  public func dependents(of id: JobID, limit: Int) async -> [JobDependent] {
    await lists.dependents(of: id, limit: limit)
  }

  // MARK: JobControl

  /// Enqueues a created job. Has no effect if it is already queued or running.
  public func start(_ id: JobID, of scope: JobScope = .all) async throws(SupervisorError) {
    try await jobs.start(id, of: scope)
  }

  /// Queues an ended job for another attempt.
  public func retry(_ id: JobID, of scope: JobScope = .all) async throws(SupervisorError) {
    try await jobs.retry(id, of: scope)
  }

  /// Like `start`, but also skips any remaining `runAt` delay or retry backoff.
  public func startNow(_ id: JobID, of scope: JobScope = .all) async throws(SupervisorError) {
    try await jobs.startNow(id, of: scope)
  }

  /// Ends an unfinished job as `failed`, and returns once that is on disk.
  public func stop(_ id: JobID, of scope: JobScope = .all) async throws(SupervisorError) {
    try await jobs.stop(id, of: scope)
  }

  /// Deletes a job that is not running, even if its runner no longer exists.
  public func delete(_ id: JobID, of scope: JobScope = .all) async throws(SupervisorError) {
    try await jobs.delete(id, of: scope)
  }

  /// Returns a job's status and timestamps, from whichever store holds it.
  public nonisolated func summary(_ id: JobID) async throws(SupervisorError) -> JobSummary {
    try await jobs.summary(id)
  }

  /// A job with its history, its attempts, and why it waits.
  public func details(_ id: JobID, of scope: JobScope = .all) async throws(SupervisorError) -> JobDetails {
    try await jobs.details(id, of: scope)
  }

  /// Waits for a job to end and returns its result.
  public func result(_ id: JobID, of scope: JobScope = .all) async throws(SupervisorError) -> JobResult {
    try await jobs.result(id, of: scope)
  }

  /// Waits at most `time` for a job's result.
  public func result(
    _ id: JobID, of scope: JobScope, within time: Duration
  ) async throws(SupervisorError) -> JobResult? { try await jobs.result(id, of: scope, within: time) }

  /// Reads a job's output. Long-polls if there is nothing new and the job may still write.
  public func output(
    _ id: JobID, of scope: JobScope = .all, _ request: OutputRequest
  ) async throws(SupervisorError) -> OutputPart { try await jobs.output(id, of: scope, request) }

  /// Queues created jobs.
  public func start(_ ids: [JobID], of scope: JobScope) async -> [SupervisorError?] { await jobs.start(ids, of: scope) }

  // MARK: EventLogs

  /// Returns the matching events after a cursor, long-polling if there are none yet.
  public func events(
    after cursor: String?, _ filter: EventFilter, limit: Int, waiting time: Duration
  ) async throws(SupervisorError) -> EventPage {
    try await eventLogs.events(after: cursor, filter, limit: limit, waiting: time)
  }

  // MARK: WorkerLeases

  /// Leases jobs of a runner to a worker and records them as started. Returns an empty array on timeout.
  public func fetch(_ request: WorkRequest) async throws(SupervisorError) -> [LeasedJob] {
    try await leases.fetch(request)
  }

  /// Extends a worker's lease and returns whether the job should continue.
  public func renew(_ lease: WorkLease) async throws(SupervisorError) -> RenewalState { try await leases.renew(lease) }

  /// Stores output that a worker uploads for a running job, and returns once it is on disk. Idempotent.
  public func keep(_ piece: OutputPiece, of lease: WorkLease) async throws(SupervisorError) -> Bool {
    try await leases.keep(piece, of: lease)
  }

  /// Records the outcome that a worker reports, and returns once it is on disk. Idempotent.
  public func finish(_ lease: WorkLease, _ outcome: WorkOutcome) async throws(SupervisorError) {
    try await leases.end(lease, with: AttemptReport(.finished(outcome)))
  }

  /// Returns a leased job to its position in the backlog without counting the attempt.
  public func giveBack(_ lease: WorkLease) async throws(SupervisorError) { try await leases.giveBack(lease) }

  // MARK: ClusterSurvey

  /// The webhooks of all nodes, sorted by name and node.
  public func webhooks() async -> (webhooks: [WebhookStatus], unreachable: [NodeName]) { await survey.webhooks() }

  /// Returns the earliest creation time among the head jobs of this node's queues; `nil` if no job waits.
  /// Paused queues do not count.
  public func oldestQueuedJob() async -> Timestamp? { await survey.oldestQueuedJob() }

  /// Returns the last hour's job statistics of one node, or of the whole cluster if `target` is `nil`.
  public func history(of target: NodeName?) async throws(SupervisorError) -> (
    minutes: [JobMinute], unreachable: [NodeName]
  ) { try await survey.history(of: target) }
}
