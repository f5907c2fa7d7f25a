import EventLoop
import JobModel
import JobStoreSupport
import Logging

/// The job store that all nodes of a cluster share: PostgreSQL, or a database that speaks its protocol.
///
/// It caches no jobs: the database validates each step through the WHERE clauses of the statements (`Batch`) and serves
/// each read. Steps accumulate while a transaction is in flight, so callers share one round trip and one fsync (group
/// commit). Reads and other writes are batched in the same way (`Gatherer`).
///
/// The actor wires its parts, each of which owns its state. A part calls the parts that it was given, with
/// `ConnectionPool` at the bottom, and reports upwards through handlers.
public actor PostgresJobStore: SharedJobStore {
  /// The connection, identity and timing settings of a store.
  public struct Options: Sendable {
    /// A connection string of libpq.
    public var url: String
    /// The name under which this process holds its lease, owns runners and logs events.
    public var node: NodeName
    /// The identity of the node's data directory. Another lease with this identity is from a previous run of this node.
    public var instance: String
    /// If set, opening fails while a copy of the data directory holds a lease.
    package var site: DirectorySite?
    /// The session that this data directory has ended with all its processes dead, perhaps without the database.
    package var stoppedSession: Int64?
    /// Told what `open` waits for, as a sentence that follows "it".
    package var onWait: @Sendable (String) -> Void = { _ in }
    /// The session to continue after a restart in place, with its lease, runners and running jobs.
    package var session: Int64?
    /// Returns the current connection string if it can change, as with a password file. Called for each new connection,
    /// on a thread that may block.
    public var freshURL: (@Sendable () throws -> String)?
    /// The number of connections to the database, at least 3: one for writes, one for leases and notifications (the
    /// control connection), and the rest for reads.
    public var connections = 4
    /// The length of the lease. The node stops its jobs once 80 % of it has passed without a renewal.
    public var lease = PeerLease.defaultLength
    /// When finished jobs and logged events are deleted.
    public var retention = Retention()
    /// How often to poll for the end of awaited jobs, in case a notification is lost or the database lacks NOTIFY.
    public var pollInterval = Duration.seconds(5)
    /// Whether opening fails if the schema is too new to be written to; otherwise the store then only reads.
    public var requiresWritableSchema = false
    /// Whether opening waits without a limit for a database that is down.
    package var waitsForDatabase = false
    /// Whether to store the timestamps that callers pass, as an import needs. Otherwise the database's clock sets them.
    public var keepsTimes = false
    /// Whether opening leaves the database untouched, as an export must. Do not call `begin` on such a store.
    package var isReadOnly = false
    /// Whether to set space aside for recovering from a full disk (`VacuumReserve`).
    package var keepsReserve = false
    /// Whether the connections for reads are open only while there is demand for them.
    package var opensReadersOnDemand = false
    /// The DNS cache that all connections share.
    let addresses = HostAddresses()
    /// The server that worked last, which new connections try first.
    package var preferredServer: String? {
      get { addresses.preferred }
      nonmutating set { addresses.preferred = newValue }
    }

    /// Creates options with the defaults for a node, as opposed to an import.
    public init(url: String, node: NodeName, instance: String) {
      self.url = url
      self.node = node
      self.instance = instance
    }
  }

  /// Counts since the store was opened.
  public struct Statistics: Sendable {
    /// The counters for commits and retention.
    public var writes = WriteStatistics()
    /// The number of connections established, including the initial ones.
    public var connections = 0
    /// The number of job records looked up by ID.
    public var reads = 0
    /// The number of NOTIFY payloads sent, including failed attempts.
    public var notifications = 0
    /// How often the writer reconnected to a different or restarted server.
    public var serverChanges = 0
    /// How often writes stalled on a lock, a resource shortage or an unresponsive server.
    public var stalls = 0
  }

  nonisolated let loop: EventLoop
  public nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  /// The options with which the store was opened.
  public nonisolated let options: Options
  /// The random ID of this process in `hero_nodes`; never 0.
  public nonisolated let session: Int64
  public nonisolated let time = StoreTime()
  public nonisolated let logSignal: ChangeSignal
  package nonisolated let outlineCache = OutlineCache()

  private let context: StoreContext
  let pool: ConnectionPool
  private let stalls: StallDetector
  let committer: Committer
  let sharedWrites: SharedWrites
  let lease: LeaseKeeper
  let peers: PeerLeaseMonitor
  let renewalRecorder: RenewalRecorder
  let notifier: Notifier
  let records: RecordReader
  let ends: EndWatcher
  let backlogs: BacklogReader
  let arrivals: ArrivalReader
  let endedCounter: EndedJobCounter
  let waitingCounter: WaitingJobCounter
  let retention: RetentionSweeper
  let sizes: TableSizes
  let reserve: VacuumReserve
  private let gauge: ConnectionGauge
  let witness: CommitWitness
  private var observer: (@Sendable (SharedStoreEvent) -> Void)?

  init(_ options: Options, schema: Schema.State, loop: EventLoop, logger: Logger) {
    self.options = options
    session = options.session ?? options.site?.newSession() ?? Int64.random(in: 1 ... .max)
    self.loop = loop
    logSignal = ChangeSignal(on: loop)
    context = StoreContext(options, session: session, loop: loop, logger: logger)
    pool = ConnectionPool(context, schema: schema)
    stalls = StallDetector(context, pool: pool)
    committer = Committer(context, pool: pool, stalls: stalls, logSignal: logSignal)
    sharedWrites = SharedWrites(context, committer: committer)
    lease = LeaseKeeper(context, pool: pool, time: time)
    peers = PeerLeaseMonitor(context, pool: pool)
    renewalRecorder = RenewalRecorder(context, committer: committer)
    notifier = Notifier(context, pool: pool, peers: peers)
    records = RecordReader(context, pool: pool)
    ends = EndWatcher(context, pool: pool, records: records)
    backlogs = BacklogReader(context, pool: pool)
    arrivals = ArrivalReader(context, pool: pool, backlogs: backlogs)
    endedCounter = EndedJobCounter(context, pool: pool)
    waitingCounter = WaitingJobCounter(context, pool: pool)
    retention = RetentionSweeper(context, pool: pool)
    reserve = VacuumReserve(context, pool: pool)
    sizes = TableSizes(context, pool: pool)
    gauge = ConnectionGauge(context, pool: pool)
    witness = CommitWitness(context, pool: pool)
  }

  /// Wires the parts, starts the background tasks and connects.
  func start() async {
    context.makeTask = { self.makeTask($0) }
    pool.onEvent = { [unowned self] in handle($0) }
    pool.requiresPrimary = { [unowned self] in lease.hasBegun }
    stalls.isIdle = { [unowned self] in committer.steps.isEmpty }
    stalls.onTimeout = { [unowned self] in committer.timeOut() }
    stalls.onRecovery = { [unowned self] in observer?(.recovered) }
    stalls.onFullDisk = { [unowned self] in reserve.noteFullDisk() }
    retention.onDeletion = { [unowned self] in reserve.noteDeletion() }
    retention.needed = { [unowned self] in try await dependencies(among: $0) }
    committer.onArrivals = { [unowned self] in arrivals.saw($0) }
    committer.onApplied = { [unowned self] in applied($0, $1) }
    committer.onLogged = { [unowned self] in witness.noteCommit($0) }
    lease.onRenewal = { [unowned self] in peers.noteOwnRenewal(sent: $0) }
    lease.onEvent = { [unowned self] in observer?($0) }
    arrivals.onEvent = { [unowned self] in observer?($0) }
    context.spawnBackground { await self.ends.pollPeriodically() }
    if !options.isReadOnly { context.spawnBackground { await self.retention.sweepPeriodically() } }
    await pool.start()
    if options.keepsReserve { context.spawnBackground { await self.reserve.maintainPeriodically() } }
  }

  private func makeTask(_ body: @escaping () async -> Void) -> Task<Void, Never> {
    // `Task(executorPreference:)` does not inherit the actor, so it cannot take a closure that uses the parts.
    Task {
      await withTaskExecutorPreference(loop) {
        await body()
        // The capture keeps the closure on this actor.
        _ = self
      }
    }
  }

  // MARK: Events

  public func observe(_ handler: @escaping @Sendable (SharedStoreEvent) -> Void) { observer = handler }

  private func handle(_ event: ConnectionPool.Event) {
    switch event {
    case .connected: ends.connected()
    case .outageEnded: observer?(.recovered)
    case .writerConnected:
      witness.expectLastCommit()
      stalls.answered()
      committer.commitSoon()
    case .writerFailed(let error): committer.writerFailed(error)
    case .controlConnected:
      peers.controlConnected()
      lease.controlConnected()
      context.spawn { await self.catchUp() }
    case .schemaTooNew: lease.loseToNewerSchema()
    case .notification(let payload): received(payload)
    }
  }

  private func catchUp() async {
    await lease.renew()
    // Make up for notifications missed while disconnected.
    backlogs.rewindAll()
    await ends.checkAll()
    notifier.sendSoon()
  }

  private func received(_ payload: String) {
    guard let (ended, queued, hasUnlistedEnds) = Notifications.decode(payload, for: session) else { return }
    for runner in queued { backlogs.rewind(runner, at: nil) }
    if !queued.isEmpty {
      observer?(.queued(queued))
      arrivals.checkSoon(queued)
    }
    ends.notified(of: ended, hasUnlistedEnds: hasUnlistedEnds)
  }

  /// Tracks the position of a committed step, wakes local waiters and notifies other nodes.
  private func applied(_ step: PendingStep, _ record: JobRecord) {
    let runner = record.job.runner
    backlogs.assigned(record.position)
    pool.usedNumbers.position = max(pool.usedNumbers.position, record.position ?? 0)
    switch step.kind {
    case .create, .transition(.enqueue), .transition(.retry):
      if step.isForOwner {
        notifier.announce(queued: runner)
        // This node may have claimed the runner since the caller looked up its owner, so check for the job here too.
        arrivals.checkSoon([runner])
      } else if let position = record.position {
        arrivals.assigned(position, of: runner)
      }
      if case .create = step.kind, record.status.isFinal { ends.resolve(step.id, .success(record)) }
    case .transition(.requeue), .transition(.interrupt), .transition(.retryAfterBackoff), .transition(.putBack):
      backlogs.rewind(runner, at: record.position)
      announceChange(ofBacklog: runner)
    case .transition(.finish):
      ends.resolve(step.id, .success(record))
      notifier.announce(ended: CollectionOfOne(step.id))
    case .transition: break
    case .delete:
      reserve.noteDeletion()
      ends.resolve(step.id, .failure(.notFound(step.id)))
      notifier.announce(ended: CollectionOfOne(step.id))
    }
  }

  /// Makes the runner's owner, which may be this process, read its jobs again.
  func announceChange(ofBacklog runner: RunnerName) {
    observer?(.queued([runner]))
    notifier.announce(queued: runner)
  }

  // MARK: Status

  /// A snapshot of the store's activity counters.
  public var statistics: Statistics {
    var writes = committer.statistics
    writes.expiredJobs = retention.expiredJobs
    return Statistics(
      writes: writes, connections: pool.statistics.connections, reads: records.count, notifications: notifier.count,
      serverChanges: pool.statistics.serverChanges, stalls: stalls.count)
  }

  public func sharedStatus() -> SharedStoreStatus {
    SharedStoreStatus(
      leaseRemaining: lease.remaining, connectionsMade: pool.statistics.connections, schema: pool.schema.version,
      knownSchema: Schema.migrations.count)
  }

  /// Returns the server's connections if nearly all have been in use lately. It does not wait for the database.
  package func connectionShortage() -> ConnectionUsage? { gauge.shortage() }

  /// Returns the period of the commits that the database has lost in the last day, which begins in 1970 if its start is
  /// unknown. It does not wait for the database.
  package func lostPeriod() -> ClosedRange<Timestamp>? { witness.lostPeriod() }

  /// Returns why the store does not accept writes, or `nil` if it does.
  public func unavailability() async -> String? {
    if pool.isClosed { return "the store is closed" }
    if !pool.schema.isWritable, case .unavailable(let reason, _) = pool.schemaMismatch { return reason }
    if let outage = pool.writer.outage { return "the database is not available: \(outage)" }
    if let stall = stalls.stall { return "the database is not available: \(stall)" }
    if let failure = committer.failure { return "writes to the database are failing: \(failure)" }
    return lease.lossReason
  }

  // MARK: End

  /// Fails all pending steps, so that the node can shut down while the database is unreachable. Other nodes recover its
  /// running jobs once the lease has ended.
  public func abandonWrites() { committer.abort() }

  /// Flushes pending steps, releases the lease and closes the connections. Do not use the store afterwards.
  public func close() async {
    await committer.flush()
    // Do this before releasing the lease, so that a renewal in flight does not reacquire it.
    pool.rejectNewCalls()
    await lease.release()
    stalls.close()
    pool.disconnect()
    await context.cancelBackgroundTasks()
    await committer.waitForCommits()
    await pool.close()
    committer.close()
    ends.close()
    await records.waitUntilIdle()
    await sharedWrites.waitUntilIdle()
  }
}
