import Cluster
import Distributed
import Gossip
import JobFiles
import Synchronization

/// The RPC interface of a node, called by peers and by the node itself. It only delegates.
///
/// Each distributed function needs a row in `PeerCalls`. Its arguments and result are part of the peer protocol.
public distributed actor NodeSupervisor {
  /// Remote calls travel over the cluster's peer links.
  public typealias ActorSystem = ClusterSystem
  public nonisolated var unownedExecutor: UnownedSerialExecutor { actorSystem.loop.asUnownedSerialExecutor() }

  private let local: LocalNode
  private let jobs: LocalJobs
  private let hosting: RunnerHosting
  private let placement: PlacementLoop
  private let faultReports: FaultReports
  private let clusterWork: ClusterWork
  private let maintenance: NodeMaintenance
  private let startedAt = ContinuousClock.now
  /// Only one of these is set: `transfers` with an embedded store, `leases` with a shared one. Calls that need the
  /// other get an empty response.
  private let transfers: GossipOwnership?
  private let leases: PeerLeases?
  private var exports: ExportCall.Handler = { _ async throws(SupervisorError) in
    throw .nodeUnavailable(nil, "this node serves no exports")
  }
  private var webhookStatuses: @Sendable () async -> [WebhookStatus] = { [] }

  init(
    _ local: LocalNode, _ jobs: LocalJobs, _ hosting: RunnerHosting, _ placement: PlacementLoop,
    _ faultReports: FaultReports, _ clusterWork: ClusterWork, _ maintenance: NodeMaintenance,
    transfers: GossipOwnership?, leases: PeerLeases?,
    actorSystem: ClusterSystem
  ) {
    self.local = local
    self.jobs = jobs
    self.hosting = hosting
    self.placement = placement
    self.faultReports = faultReports
    self.clusterWork = clusterWork
    self.maintenance = maintenance
    self.transfers = transfers
    self.leases = leases
    self.actorSystem = actorSystem
  }

  func provideWebhooks(by statuses: @escaping @Sendable () async -> [WebhookStatus]) { webhookStatuses = statuses }

  func provideExports(by handler: @escaping ExportCall.Handler) { exports = handler }

  static func id(at node: NodeName) -> ClusterActorID { ClusterActorID(node: node.member, kind: "\(Self.self)") }

  /// Describes this node's store to the process with this session in its own.
  distributed func storeView(_ session: Int) async throws -> StoreView {
    try await placement.storeCheck.storeView(for: Int64(session))
  }

  // MARK: Services

  distributed func serviceCopies(of names: [ServiceName], measuresMemory: Bool) async -> [CopyReport] {
    await hosting.services.serviceKeeper.reports(of: names, measuresMemory: measuresMemory)
  }

  /// Whether this node has a copy of the service, or is about to start one.
  distributed func occupiesService(_ name: ServiceName) async -> Bool {
    await hosting.services.serviceKeeper.occupies(name)
  }

  distributed func awaitServiceStops(of names: [ServiceName]) async {
    await hosting.services.serviceKeeper.waitForStops(of: names)
  }

  distributed func serviceLog(of name: ServiceName, id: Int, replica: Int?, after: Int?, tail: Int) async throws
    -> NodeLogPage
  {
    try await hosting.services.serviceKeeper.log(of: name, id: id, replica: replica, after: after, tail: tail)
  }

  // MARK: Files

  distributed func putChunks(_ chunks: [WireBytes], for runner: RunnerName) async throws {
    try await jobs.files.using { try await $0.put(chunks.map(\.bytes), for: runner) }
  }

  /// Stores a set, or else returns the chunks that are missing.
  distributed func commitFiles(_ set: FileSet) async throws -> [String] {
    try await jobs.files.using { try await $0.commit(set) }
  }

  distributed func attachFiles(_ id: String, to job: JobID, attempt: Int) async throws {
    try await jobs.attach(artifacts: id, to: job, attempt: attempt)
  }

  distributed func fileSet(_ id: String) async throws -> FileSet? {
    try await jobs.files.using { try await $0.fileSet(id) }
  }

  /// Like `fileSet`, but copies the set from a peer if necessary, and keeps it for a job that is about to use it.
  distributed func gatherFiles(_ id: String, of runner: RunnerName) async throws -> FileSet? {
    try await jobs.files.gather(id, of: runner) ? fileSet(id) : nil
  }

  distributed func chunks(_ names: [String], ofSet id: String) async throws -> [WireBytes] {
    try await jobs.files.chunks(names, ofSet: id)
  }

  distributed func fileState(_ id: JobID, of scope: JobScope) async throws -> JobFileState {
    let record = try await jobs.record(id)
    try scope.check(record.job)
    return try await jobs.files.state(of: record)
  }

  /// Returns one chunk of a task's result. Unlike `result`, it never waits.
  distributed func returnValue(_ id: JobID, of scope: JobScope, attempt: Int, from offset: Int) async throws
    -> WireBytes
  {
    let record = try await jobs.record(id)
    try scope.check(record.job)
    guard record.attempt == attempt, let value = record.returnValue, offset >= 0 else {
      throw SupervisorError.files("job \"\(id)\" has no result of attempt \(attempt)")
    }
    return WireBytes(Array(value.dropFirst(offset).prefix(Chunk.bytes)))
  }

  // MARK: Runners

  /// Registers a runner on a queue that this node hosts or is about to host.
  distributed func register(_ name: RunnerName, queue: QueueName) async throws {
    try await hosting.register(name, queue: queue)
  }

  /// Stops a runner, fails its unfinished jobs and unregisters it. Other runners' jobs in its queue remain.
  distributed func remove(_ name: RunnerName) async throws { try await hosting.remove(name) }

  distributed func startRunner(_ name: RunnerName) async throws { try await hosting.start(name) }

  /// Stops a runner and waits for its running jobs; `force` stops them too. It stays stopped across node restarts.
  distributed func stopRunner(_ name: RunnerName, force: Bool) async throws {
    try await hosting.stop(name, force: force)
  }

  distributed func status(_ name: RunnerName) async throws -> RunnerStatus { try await local.status(name) }
  /// Returns the effective settings of a local runner, encoded as `RunnerOverrides.text`.
  distributed func settings(of name: RunnerName) async throws -> String {
    try await local.effectiveSettings(of: name).text
  }
  distributed func configuredRunners() async -> [RunnerName] { Array(local.configured.keys) }
  distributed func statuses() async -> [RunnerStatus] { await local.statuses() }

  /// Returns this node's per-minute job statistics for the last hour, omitting idle minutes.
  distributed func history() async -> [JobMinute] { local.measurements.lastHour }

  distributed func openProblems() async -> [OpenProblem] { local.problemList.withLock { $0.open } }

  /// The webhooks of this node.
  distributed func webhooks() async -> [WebhookStatus] { await webhookStatuses() }

  /// Counts the ended jobs in this node's store for each of `names`, in order. Local runners count as zero, because
  /// their status already includes these jobs.
  distributed func endedJobs(of names: [RunnerName]) async throws -> [EndedJobs] {
    try await local.endedJobs(of: names)
  }

  /// Returns why a runner's queue is on hold, or `nil` if it may start jobs.
  distributed func holdReason(_ runner: RunnerName) async throws -> String? { await local.holdReason(runner) }

  // MARK: Ownership

  /// Takes over runners that another node releases. Each entry carries its new epoch.
  distributed func takeOver(_ runners: [RegisteredRunner], from giver: NodeName) async throws {
    try await hosting.takeOver(runners, from: giver)
  }

  /// Announces that an operator moves a queue to this node, so that it keeps the queue when members join.
  distributed func pin(_ queue: QueueName) async throws { await hosting.pin(queue) }

  /// Transfers the runners of a local queue to another node. Returns once the backlog has arrived there too.
  distributed func move(_ queue: QueueName, to node: NodeName) async throws {
    try await hosting.move(queue, to: node)
  }

  /// Transfers all runners to peers and accepts no new ones; with `undo`, accepts runners again.
  distributed func drainNode(undo: Bool) async throws {
    try await hosting.drain(undo: undo)
    if !undo { await hosting.services.serviceKeeper.waitForStops(of: nil) }
  }

  /// Asks this node to adopt a runner before other orphans, because a call on a peer is waiting for it.
  distributed func want(_ name: RunnerName) async throws { await placement.prioritizeAdoption(of: name) }

  /// Reports the state of this node's lease to a peer that wants to take over its runners.
  /// - Parameter session: the store's id for the process whose lease is in question.
  distributed func leaseState(_ session: Int) async -> LeaseState {
    await leases?.leaseState(Int64(session)) ?? .unknown
  }

  /// Notifies this node that a peer has lost its lease and no longer runs any job.
  /// - Parameter session: the store's id for the peer's process.
  distributed func leaseIsOver(_ session: Int) async { await leases?.leaseIsOver(Int64(session)) }

  /// Records the path faults that a peer reports.
  distributed func noteFaults(_ faults: [PathFault], of observer: NodeName) async throws {
    await faultReports.record(faults, of: observer)
  }

  // MARK: Jobs between two owners

  /// Returns what this node still has of queues that the caller owns or is about to own.
  distributed func leftovers(of queues: [QueueName], after last: RatedStart.ID?) async throws -> QueueLeftovers {
    try await transfers?.formerOwners.leftovers(of: queues, after: last)
      ?? QueueLeftovers(runners: [], starts: [], now: .now)
  }

  /// Pulls a runner's jobs from its former owner. Returns once they have arrived and none still runs there.
  distributed func receive(_ name: RunnerName, epoch: UInt64, from giver: NodeName) async throws {
    try await transfers?.receiver.receive(name, epoch: epoch, from: giver)
  }

  /// Offers the head of the backlog to the runner's new owner and reports which jobs still run here. Waits until there
  /// is a job to offer or a change to report.
  distributed func release(_ request: ReleaseRequest) async throws -> Release {
    try await transfers?.giver.release(request) ?? .empty
  }

  /// Like `release`. If this node is stopping, it also offers the jobs that run on peers and remote workers.
  distributed func releaseWithLeases(_ request: ReleaseRequest) async throws -> LeaseRelease {
    try await transfers?.giver.release(request, movingLeases: true) ?? LeaseRelease(waiting: .empty)
  }

  /// Tells a node that shuts down from one that is only drained, which gossip does not.
  distributed func isStopping() async -> Bool { jobs.services.lifecycle.phase >= .leaving }

  /// Commits the transfer of jobs that the receiver has persisted, provided they are unchanged since the offer. The
  /// receiver calls it on the giver; it has nothing to do with the claim of a runner.
  /// - Returns: for each transfer id, whether the job was moved; if not, it never will be under that transfer id.
  distributed func claim(_ ids: [TransferID]) async throws -> [Bool] {
    await transfers?.giver.claim(ids) ?? ids.map { _ in false }
  }

  /// Notifies the receiver that the former owner has committed these transfers.
  distributed func confirm(_ ids: [TransferID]) async throws { try await transfers?.receiver.confirm(ids) }

  /// Returns whether an identical job is running or has ended on this node.
  distributed func hasStarted(_ job: Job) async throws -> Bool { try await jobs.hasStarted(job) }

  // MARK: Ids and unique keys

  /// Reports which ids and unique keys are taken here, to a peer that is about to write jobs with them.
  distributed func inquire(_ inquiry: NameInquiry) async throws -> NameReply {
    try await transfers?.names.answer(inquiry) ?? NameReply()
  }

  /// Notifies this node that a peer has other jobs with these ids, to which its own should give way.
  distributed func settle(_ ids: [JobID]) async { await transfers?.duplicates.resolver.settle(ids) }

  /// Takes new jobs for local runners, and reports the members that could not be asked about them.
  distributed func accept(_ jobs: [Job], _ kind: Submission) async -> SubmissionReceipt {
    await self.jobs.accept(jobs, kind)
  }

  /// Reads the output of a job that this node has offered to the caller.
  distributed func outputPage(of id: JobID, from place: PiecePlace) async throws -> OutputPage {
    try await jobs.outputPage(of: id, from: place)
  }

  // MARK: Maintenance

  distributed func holdings() async throws -> NodeHoldings { try await maintenance.holdings() }

  /// Continues this node's decommissioning. Returns what it still holds, or `nil` once it shuts down.
  distributed func decommission() async throws -> NodeHoldings? { try await maintenance.decommission() }

  /// Stores the jobs of a peer that is being decommissioned. Returns their ids here, once they are on disk.
  distributed func adoptJobs(_ jobs: [WholeJob], ages: [Int]) async throws -> [JobID] {
    try await maintenance.adopt(jobs, ages: ages)
  }

  /// Likewise for the output that was too large to come with such a job.
  distributed func adoptOutput(_ page: OutputPage, of id: JobID) async throws { try await jobs.add(page, to: id) }

  /// Likewise for webhook messages. Returns `false` if this node lacks their webhook.
  distributed func adoptWebhooks(_ messages: [PendingWebhook]) async throws -> Bool {
    try await maintenance.adopt(messages)
  }

  // MARK: Overviews

  /// Counts the matching jobs of this node's store by state.
  distributed func countJobs(_ query: JobQuery) async throws -> JobCounts {
    try await mappingStoreErrors(await jobs.survey.count(query))
  }

  distributed func oldestWait(of runners: [RunnerName]?) async -> QueueWait? {
    await jobs.survey.oldestWait(of: runners)
  }

  /// Returns the latest jobs of each schedule in this node's store.
  distributed func scheduledJobs(of names: [ScheduleName], limit: Int) async throws -> [JobSummary] {
    try await mappingStoreErrors(await jobs.survey.jobs(of: names, limit: limit))
  }

  /// Lists the remote workers that this node has heard from.
  distributed func workers(of runners: [RunnerName]?) async -> [WorkerStatus] { await jobs.workers(of: runners) }

  // MARK: Exports

  /// Carries out one step of an export. The result's type depends on the step.
  distributed func export(_ call: ExportCall) async throws -> WireBytes { WireBytes(try await exports(call).wireBytes) }

  // MARK: Remote workers

  /// Leases jobs of a local runner to a long-polling worker.
  distributed func fetch(_ request: WorkRequest) async throws -> [LeasedJob] { try await jobs.fetch(request) }

  distributed func renew(_ lease: WorkLease) async throws -> RenewalState { try await jobs.renew(lease) }

  /// Stores output uploaded by a worker. Returns `true` once it is on disk, or `false` if it exceeds the limit.
  distributed func keep(_ piece: OutputPiece, of lease: WorkLease) async throws -> Bool {
    try await jobs.keep(piece, of: lease)
  }

  /// Records the outcome that a worker reports. Returns once it is on disk.
  distributed func finish(_ lease: WorkLease, _ outcome: WorkOutcome) async throws {
    try await jobs.finish(lease, AttemptReport(.finished(outcome)))
  }

  /// A worker gives a job back.
  distributed func giveBack(_ lease: WorkLease) async throws { try await jobs.finish(lease, AttemptReport(.released)) }

  // MARK: Jobs of cluster runners

  /// Waits until local runners other than `known` have a job that the caller could execute. Reserves nothing.
  distributed func awaitWork(_ node: ExecutingNode, known: [RunnerName]) async -> [RunnerName] {
    await clusterWork.offers.wait(node, capacity: ResourceAmounts(), known: known.map { WorkOffer($0) }).map(\.runner)
  }

  /// Like `awaitWork`, but includes the runners that declare resources.
  distributed func awaitOffers(_ node: ExecutingNode, capacity: ResourceAmounts, known: [WorkOffer]) async
    -> [WorkOffer]
  {
    await clusterWork.offers.wait(node, capacity: capacity, known: known)
  }

  /// Like `takeWork`, for a caller that has reserved `size` for each job.
  distributed func takeSizedWork(_ order: WorkOrder, size: ResourceAmounts) async -> [LeasedJob] {
    await clusterWork.offers.take(order, size: size)
  }

  /// Leases jobs to the caller, without waiting for any.
  distributed func takeWork(_ order: WorkOrder) async -> [LeasedJob] { await clusterWork.offers.take(order) }

  /// Records the end of an attempt, and leases the caller's next jobs in the same commit.
  distributed func reportWork(_ lease: WorkLease, _ report: AttemptReport, next: WorkOrder?) async throws -> [LeasedJob]
  {
    try await jobs.finish(
      lease, report, fetching: { [clusterWork] in if let next { await clusterWork.offers.take(next) } else { [] } })
  }

  /// Like `reportWork`, for an attempt in whose output secrets were replaced.
  distributed func reportMaskedWork(_ lease: WorkLease, _ report: AttemptReport, _ masked: MaskCounts, next: WorkOrder?)
    async throws -> [LeasedJob]
  {
    var report = report
    report.masked = masked
    return try await reportWork(lease, report, next: next)
  }

  /// Reports a job that the caller could not start. The report applies only if no other site is left to try.
  distributed func reportUnstarted(_ lease: WorkLease, _ report: AttemptReport, _ fault: StartFault) async throws {
    var report = report
    report.startFault = fault
    try await jobs.finish(lease, report)
  }

  /// Reports a failure together with what its worker wants to become of the job.
  distributed func reportAdvised(
    _ lease: WorkLease, _ report: AttemptReport, _ advice: FailureAdvice, _ masked: MaskCounts?
  ) async throws {
    var report = report
    report.advice = advice
    report.masked = masked
    try await jobs.finish(lease, report)
  }

  /// Checks this node's health now, and returns once a change is published.
  distributed func checkHealth() async { await hosting.health.check() }

  /// Stops a job that this node executes for the caller. Returns whether it has the job.
  distributed func stopWork(_ lease: WorkLease) async -> Bool { await clusterWork.stop(lease) }

  /// Identifies this process, for an owner that may have leased jobs to an earlier one.
  distributed func currentRun() async throws -> NodeRun {
    guard case let run = clusterWork.run, !run.address.isEmpty else { throw SupervisorError.joining }
    return run
  }

  distributed func jobIsolation() async -> NodeIsolation { clusterWork.isolation }

  distributed func slotUsage() async -> SlotUsage { clusterWork.slotUsage }

  distributed func activity() async -> NodeActivity {
    NodeActivity(
      slots: clusterWork.slotUsage, uncappedJobs: clusterWork.uncappedJobs,
      uptimeMilliseconds: Int(startedAt.duration(to: .now) / .milliseconds(1)), resources: clusterWork.resourceLoad)
  }

  distributed func executionSites(of ids: [JobID]) async -> [String?] { await jobs.executionSites(of: ids) }

  // MARK: Space

  distributed func diskSpace() async -> NodeSpace { await jobs.ownSpace() }

  /// Returns those of the jobs that unfinished jobs of this node depend on.
  distributed func neededJobs(among ids: [JobID]) async throws -> [JobID] {
    try await jobs.neededJobs(among: ids)
  }

  // MARK: Jobs

  /// Creates jobs and, if `starts` is set, enqueues them in order.
  /// - Returns: one entry per job: its error, or `nil` on success.
  distributed func submit(_ jobs: [Job], starts: Bool) async -> [SupervisorError?] {
    await self.jobs.submit(jobs, starts: starts)
  }

  /// Queues jobs that were created, in this order.
  /// - Returns: one entry per job: its error, or `nil` on success.
  distributed func start(_ jobs: [Job]) async -> [SupervisorError?] { await self.jobs.start(jobs) }

  distributed func create(_ job: Job) async throws { try await jobs.create(job) }

  /// Creates and enqueues a job, then waits for its result.
  distributed func run(_ job: Job) async throws -> JobResult { try await jobs.run(job) }

  distributed func start(_ id: JobID, of scope: JobScope) async throws { try await jobs.start(id, of: scope) }
  /// Like `start`, but also skips any remaining `runAt` delay or retry backoff.
  distributed func startNow(_ id: JobID, of scope: JobScope) async throws { try await jobs.startNow(id, of: scope) }
  distributed func stop(_ id: JobID, of scope: JobScope) async throws { try await jobs.stop(id, of: scope) }

  /// Deletes a job that is not running, even if its runner no longer exists.
  distributed func delete(_ id: JobID, of scope: JobScope) async throws {
    try await maintenance.changingFinishedJob { [jobs] in try await jobs.delete(id, of: scope) }
  }

  /// Queues an ended job for another attempt.
  distributed func retry(_ id: JobID, of scope: JobScope) async throws {
    try await maintenance.changingFinishedJob { [jobs] in try await jobs.retry(id, of: scope) }
  }

  /// Returns why this node's store would refuse each new job, once other jobs are deleted.
  distributed func rehearse(_ new: [Job], storing runners: [RunnerName], without deleted: [JobID]) async throws
    -> [SupervisorError?]
  {
    try await jobs.rehearse(new, storing: runners, without: deleted)
  }

  /// Changes a closing job, and none of its steps.
  distributed func change(closingJob id: JobID, _ change: ClosingChange) async throws {
    guard change == .retry || change == .delete else { return try await jobs.change(closingJob: id, change) }
    try await maintenance.changingFinishedJob { [jobs] in try await jobs.change(closingJob: id, change) }
  }

  /// A job with its history, and why it waits.
  distributed func details(_ id: JobID, of scope: JobScope) async throws -> JobDetails {
    try await jobs.details(id, of: scope)
  }

  /// Returns the local jobs that depend on job `id`, which may be on any node.
  distributed func dependents(_ id: JobID, _ limit: Int) async -> [JobDependent] {
    await local.dependencies.dependents(of: id, limit: limit)
  }

  /// Reads a page of this node's event log, or of any node's log in a shared store.
  distributed func log(_ request: LogRequest) async throws -> LogPage { try await jobs.log(request) }

  distributed func summary(_ id: JobID) async throws -> JobSummary { try await jobs.summary(id) }

  /// Returns a summary for each of `ids`, in order; `nil` where `summary` would throw.
  distributed func summaries(_ ids: [JobID]) async -> [JobSummary?] { await jobs.summaries(ids) }

  /// Whether the job is in this node's store, or on its way to or from it.
  distributed func has(_ id: JobID) async throws -> Bool { try await jobs.has(id) }

  /// Waits for a job to end and returns its result.
  distributed func result(_ id: JobID, of scope: JobScope) async throws -> JobResult {
    try await jobs.result(id, of: scope)
  }

  distributed func query(_ query: JobQuery) async throws -> JobPage { try await jobs.query(query) }

  /// Reads a job's output. Long-polls if there is nothing new and the job may still write.
  distributed func output(_ id: JobID, of scope: JobScope, _ request: OutputRequest) async throws -> OutputPart {
    try await jobs.output(id, of: scope, request)
  }
}
