import EventLoop
import JobStoreSupport
import Logging
import Supervisor

/// The job store that all nodes of a cluster share: PostgreSQL, or a database that speaks its protocol.
///
/// It caches no jobs: the database validates each step through guards in the statements (`Batch`) and serves each read.
/// Steps accumulate while a transaction is in flight, so callers share one round trip and one fsync (group commit).
/// Reads are batched in the same way.
///
/// One connection (`ConnectionLine`) writes, the control connection renews the lease and listens, and the others read.
/// If the writer connection ends during a transaction, its steps are in doubt. The store resends them, and recognizes
/// those already applied by their tokens.
public actor PostgresJobStore: SharedJobStore {
  /// The connection, identity and timing settings of a store.
  public struct Options: Sendable {
    /// A connection string of libpq.
    public var url: String
    /// The name under which this process holds its lease, owns runners and logs events.
    public var node: NodeName
    /// The identity of the node's data directory. Another session with this identity is a previous run of this node.
    public var instance: String
    /// Returns the current connection string if it can change, as with a password file. Called for each new connection,
    /// on a thread that may block.
    public var freshURL: (@Sendable () throws -> String)?
    /// How many connections to the database there are: 3 or more.
    public var connections = 4
    /// For how long this node may work without reaching the database.
    public var lease = Duration.seconds(15)
    /// When finished jobs and logged events are deleted.
    public var retention = Retention()
    /// How often to poll for the end of awaited jobs, in case a notification is lost or the database lacks NOTIFY.
    public var pollInterval = Duration.seconds(5)
    /// Whether jobs may be created for runners that other nodes own, as in an import. Call `tellOwners` afterwards.
    public var createsForOwners = false
    /// Whether jobs keep the times that callers give, as those of an import do; else they get the database's.
    public var keepsTimes = false
    /// The DNS cache that all connections share.
    let addresses = HostAddresses()

    /// Creates options with the defaults for a node, as opposed to an import.
    public init(url: String, node: NodeName, instance: String) {
      self.url = url
      self.node = node
      self.instance = instance
    }
  }

  nonisolated let loop: EventLoop
  public nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  nonisolated let logger: Logger
  /// The options with which the store was opened.
  public nonisolated let options: Options
  /// The random ID of this process in `hero_nodes`; never 0.
  public nonisolated let session = Int64.random(in: 1 ... .max)
  /// The schema state, refreshed each time the writer connects.
  var schema: Schema.State
  /// Whether the node is shutting down and no longer waits for the database (`giveUp`).
  private var hasGivenUp = false

  var writerLine: ConnectionLine!
  var controlLine: ConnectionLine!
  var readers: [ConnectionLine] = []
  /// Readers that let the writer connect first.
  let connecting: Waiters

  var steps = StepQueue<PendingStep>()
  var commits: Task<Void, Never>?
  var writer: Writer
  private(set) var isClosed = false
  private var wasDown = false
  /// Resumed when steps have left `steps`, the writer's connection was lost, or a reading or a renewal
  /// has ended.
  let progress: Waiters
  private var stepCount: UInt64 = 0
  // Stalled writes (`PostgresJobStore+Stalls.swift`).
  /// Why writes are stalled; `nil` if they are not.
  var stall: String?
  var isExpecting = false
  var lastAnswer = ContinuousClock.now
  var patienceClock: Timer?
  /// The task that detects the end of a stall.
  var probing: Task<Void, Never>?
  /// The connection errors logged since all lines were last connected.
  var reasonsLogged: Set<String> = []
  /// Resumed when a connection was made, or could not be made.
  let arrivals: Waiters
  /// Whether the initial read for some waiter failed and must be repeated after reconnecting.
  var hasUnseenWaits = false

  // Reading (`PostgresJobStore+Reading.swift`).
  var reads: [JobID: [CheckedContinuation<Result<JobRecord?, JobStoreError>, Never>]] = [:]
  var readingCount = 0
  var readings = BacklogReadings()
  var endedCounts = EndedCounts()
  // Jobs that other nodes queued for this one's runners (`PostgresJobStore+Arrivals.swift`).
  var jobArrivals = Arrivals()
  var readingArrivals: Task<Void, Never>?
  // Waiting (`PostgresJobStore+Waiting.swift`).
  let ends: JobEnds
  public nonisolated let time = StoreTime()
  public nonisolated let logSignal: ChangeSignal
  // Notifications and lease (`PostgresJobStore+Control.swift`).
  var observer: (@Sendable (SharedStoreEvent) -> Void)?
  var news = News()
  var isTelling = false
  var lease: Lease
  /// What the present connection has shown of the leases of others.
  var leaseWatch = LeaseWatch()
  var leaseClock: Timer?
  /// Renewals that are under way.
  var renewals = 0
  /// The address at which peers reach this node; `nil` until it has joined.
  var address: String?
  var background: [Task<Void, Never>] = []
  /// A snapshot of the store's activity counters.
  public internal(set) var statistics = Statistics()
  /// Where the writer was connected last.
  var lastServer: DatabaseServer?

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

  init(_ options: Options, schema: Schema.State, loop: EventLoop, logger: Logger) {
    self.options = options
    self.schema = schema
    self.loop = loop
    self.logger = logger
    lease = Lease(length: options.lease)
    connecting = Waiters(on: loop)
    progress = Waiters(on: loop)
    ends = JobEnds(on: loop)
    logSignal = ChangeSignal(on: loop)
    arrivals = Waiters(on: loop)
    writer = Writer(
      session: session, node: options.node.rawValue, number: 0, createsForOwners: options.createsForOwners,
      keepsTimes: options.keepsTimes)
  }

  // MARK: Steps

  public func keep(_ pieces: [OutputPiece], of id: JobID, attempt: Int) async throws(JobStoreError) {
    _ = try await write(
      pieces.map { piece in
        Statement(
          name: "keep",
          sql: """
            INSERT INTO hero_pieces (job, attempt, number, stdout, stderr, stdout_dropped, stderr_dropped)
            SELECT id, attempt, $4, $5, $6, $7, $8 FROM hero_jobs WHERE id = $1 AND attempt = $2 AND session = $3
            ON CONFLICT (job, attempt, number) DO UPDATE SET stdout = excluded.stdout, stderr = excluded.stderr,
              stdout_dropped = excluded.stdout_dropped, stderr_dropped = excluded.stderr_dropped
            """,
          parameters: [
            .text(id.rawValue), .int(Int64(attempt)), .int(session), .int(Int64(piece.number)),
            .data(piece.output.stdout), .data(piece.output.stderr), .int(piece.output.storedGaps.stdout),
            .int(piece.output.storedGaps.stderr),
          ])
      })
  }

  public func create(_ record: JobRecord, output: JobOutput?) async throws(JobStoreError) -> JobCreation {
    try await create(record, output: output, isForOwner: false)
  }

  /// - Parameter isForOwner: whether another node owns the runner and must be notified of the job.
  func create(
    _ record: JobRecord, output: JobOutput?, isForOwner: Bool
  ) async throws(JobStoreError) -> JobCreation {
    while true {
      switch await submit(record.job.id, .create(record, output), isForOwner: isForOwner) {
      case .success(let created): return .created(created)
      case .failure(.conflict(let id)):
        // Retry if the conflicting job has been deleted since.
        guard let present = try await find(id) else { continue }
        guard present.job == record.job else { throw .conflict(id) }
        return .existed(present)
      case .failure(let error): throw error
      }
    }
  }

  public func transition(
    _ id: JobID, _ step: JobTransition, accepted: (@Sendable () -> Void)?
  ) async throws(JobStoreError) -> JobRecord {
    try await submit(id, .transition(step), accepted: accepted).get()
  }

  public func delete(_ id: JobID) async throws(JobStoreError) {
    _ = try await submit(id, .delete).get()
  }

  /// Returns when the step is on disk, or refused.
  func submit(
    _ id: JobID, _ kind: PendingStep.Kind, isForOwner: Bool = false, accepted: (@Sendable () -> Void)? = nil
  ) async -> Result<JobRecord, JobStoreError> {
    await withCheckedContinuation { continuation in
      stepCount += 1
      let step = PendingStep(
        id: id, kind: kind, number: stepCount, token: .random(in: .min ... .max), caller: StepCaller(continuation),
        isForOwner: isForOwner)
      if isClosed || hasGivenUp { return step.refuse(.closed) }
      if !schema.isWritable { return step.refuse(foreignSchema) }
      if !step.isEssential, let outage = writerLine.outage ?? stall.map(PostgresError.unanswered) {
        return step.refuse(Self.unavailable(outage))
      }
      expectAnswer()
      steps.add(step)
      accepted?()
      commitSoon()
    }
  }

  /// Waits until all earlier steps are committed or refused, so that they cannot land after a later write. Stops
  /// waiting if the writer loses its connection.
  /// - Returns: `false` on timeout, for example when the server keeps rejecting a step.
  @discardableResult
  func settle(within time: Duration = .seconds(5)) async -> Bool {
    let count = stepCount
    return await progress.waitUnlessCancelled(
      while: { writerLine.connection != nil && steps.first.map { $0.number <= count } == true }, atMost: time)
  }

  static func unavailable(_ error: PostgresError) -> JobStoreError {
    .unavailable("the database is not available: \(error)")
  }
  var foreignSchema: JobStoreError {
    .unavailable(
      "the database's schema is version \(schema.version), and this node knows \(Schema.migrations.count): it only reads",
      retryAfterMilliseconds: 60_000)
  }

  // MARK: The writer's connection

  /// Makes this connection the process's only writer, after any transaction of an older connection has finished.
  func setUpWriter(_ connection: PostgresConnection) async -> PostgresError? {
    if let error = await meet(connection, as: .writer) { return error }
    do throws(PostgresError) {
      if let state = try await Schema.read(connection) { schema = state }
    } catch {
      return error
    }
    guard schema.isWritable else {
      lose("the database's schema is newer than this node")
      return .notConnected("\(foreignSchema)")
    }
    // Block until any transaction of the previous connection releases the fence.
    let wait = Statement(
      sql: "SELECT 1 FROM hero_nodes WHERE session = $1 FOR UPDATE", parameters: [.int(session)])
    let take = Statement(
      sql: "UPDATE hero_nodes SET writer = writer + 1 WHERE session = $1 RETURNING writer",
      parameters: [.int(session)])
    // Do not wait for the standby: the writer number matters only for connections to this server.
    switch await connection.run([.begin, Self.local, wait, take, .commit]) {
    case .success(let results):
      guard let number = results[3].first?.int(0) else { return .notConnected("this node has no lease yet") }
      writer.number = number
      return nil
    case .failure(let error): return error
    }
  }

  /// Called when any line has connected.
  func isUp() {
    statistics.connections += 1
    gather()
    let lines = [writerLine!, controlLine!] + readers
    for line in lines { line.retryNow() }
    if lines.allSatisfy({ $0.connection != nil }) { reasonsLogged = [] }
    arrivals.resumeAll()
    guard hasUnseenWaits else { return }
    hasUnseenWaits = false
    Task(executorPreference: loop) { await self.compareAll() }
  }

  /// A connection could not be made: each new reason is logged once.
  func isDown(_ error: PostgresError) {
    arrivals.resumeAll()
    guard reasonsLogged.count < 20, reasonsLogged.insert("\(error)").inserted else { return }
    logger.error("cannot connect to the database, trying on", metadata: ["reason": "\(error)"])
  }

  func writerIsUp() {
    isUp()
    if wasDown {
      wasDown = false
      logger.notice("the database accepts writes again")
      observer?(.recovered)
    }
    connecting.resumeAll()
    answered()
    commitSoon()
  }

  func writerIsDown(_ error: PostgresError) {
    if !wasDown {
      reasonsLogged.insert("\(error)")
      logger.error("the database is not available", metadata: ["reason": "\(error)"])
    }
    wasDown = true
    makeRoom(error)
    isDown(error)
    failOthers(error)
    progress.resumeAll()
  }

  func controlIsDown(_ error: PostgresError) {
    makeRoom(error)
    isDown(error)
  }

  /// Closes a reader connection if the server is out of connections, to free one for the writer or control line. Other
  /// lines can serve reads, but no other line writes or listens.
  private func makeRoom(_ error: PostgresError) {
    guard error.isOutOfConnections, let line = readers.first(where: { $0.connection != nil }) else { return }
    line.replace(line.connection!, because: error)
  }

  /// Returns why the store does not accept writes, or `nil` if it does.
  public func unavailability() async -> String? {
    if isClosed { return "the store is closed" }
    if !schema.isWritable, case .unavailable(let reason, _) = foreignSchema { return reason }
    if let outage = writerLine.outage { return "the database is not available: \(outage)" }
    if let stall { return "the database is not available: \(stall)" }
    return leaseLossReason
  }

  // MARK: End

  /// Fails all pending steps, so that the node can shut down while the database is unreachable. Other nodes recover its
  /// running jobs once the lease has ended.
  public func giveUp() {
    hasGivenUp = true
    for step in steps.inFlight { step.refuse(.closed) }
    steps.refuse(.closed)
    progress.resumeAll()
  }

  /// Flushes pending steps, releases the lease and closes the connections. Do not use the store afterwards.
  public func close() async {
    await settle()
    // Set this before releasing the lease, so that a renewal in flight does not reacquire it.
    isClosed = true
    await endLease()
    patienceClock?.close()
    patienceClock = nil
    for line in [writerLine, controlLine] + readers { line?.end() }
    arrivals.resumeAll()
    connecting.resumeAll()
    probing?.cancel()
    readingArrivals?.cancel()
    for task in background { task.cancel() }
    for task in background { await task.value }
    await probing?.value
    await readingArrivals?.value
    await commits?.value
    for line in [writerLine, controlLine] + readers { await line?.close() }
    steps.refuse(.closed)
    ends.close()
    await progress.wait(while: { readingCount > 0 })
  }
}
