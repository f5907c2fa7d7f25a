import EventLoop
import JobModel
import JobStoreSupport
import Logging

/// The embedded job store: one SQLite file (WAL, synchronous=FULL) in the data directory.
///
/// Each step is validated against the newest state in memory and then queued. Steps accumulate while a transaction is
/// being written, so callers share one fsync (group commit), and no write returns before that fsync is done.
///
/// A job without pending steps occupies no memory outside the cache.
public actor SQLiteJobStore: JobStore {
  /// The retention, identity and cache settings of a store.
  public struct Options: Sendable {
    /// When finished jobs and logged events are deleted. Each retention pass also saves the store's clock.
    public var retention = Retention()
    /// Whether the first retention pass begins when the store opens. If not, it waits for `requestSweep` or the interval.
    public var sweepsWhenOpened = true
    /// The node name recorded in job histories.
    public var node = NodeName(trusted: "local")
    /// The approximate size limit of the cache of committed records.
    public var cacheBytes = 4 << 20
    /// Whether to set disk space aside, and to refuse new work before the disk is full (`DiskReserve`).
    package var keepsReserve = false
    /// Whether retention deletes no job before `spareJobs` has been called, however long the node takes to start.
    package var awaitsPeers = false
    /// Reads the machine's clocks, given its boot ID. Tests substitute their own.
    var reading: @Sendable (_ bootID: String) -> StoreClock.Reading = { .now(bootID: $0) }

    /// Creates options with the default retention and a 4 MiB cache.
    public init() {}
  }

  nonisolated let loop: EventLoop
  // Stored, because every call reads it.
  public nonisolated let unownedExecutor: UnownedSerialExecutor
  /// The random identity of this database, generated when the file is created.
  public nonisolated let instance: String

  public nonisolated let time = StoreTime()
  public nonisolated let logSignal: ChangeSignal
  package nonisolated let outlineCache = OutlineCache()

  let options: Options
  nonisolated let connections: Connections
  let records: RecordTable
  /// The callers that wait for jobs to end.
  let ends: JobEnds
  let finishedJobs: RowCounter<FinishedJobs>
  let waitingJobs: RowCounter<WaitingJobs>
  let clock: RetentionClock
  let sweeper: RetentionSweeper
  let reserve: DiskReserve?
  private let logger: Logger
  /// Keeps other nodes from opening the file; `nil` if the store is read-only.
  private let lock: FileLock?

  private var steps = StepQueue<PendingStep>()
  private var pendingRows: [PendingRow] = []
  private var isCommitScheduled = false
  private var isCommitting = false
  /// Why the last commit or test write failed; `nil` while the store accepts writes.
  private var outage: String? {
    didSet { if oldValue != nil && outage == nil { logger.notice("the store accepts writes again") } }
  }
  /// Whether the last failed commit found the file damaged.
  private var isDamaged = false
  /// The scheduled retry of a failed commit, if any.
  private var retry: Task<Void, Never>?
  /// Calls `requestSweep` periodically, even while the store is idle.
  private var retentionTask: Task<Void, Never>?
  private var reserveTask: Task<Void, Never>?
  private var peers: (any PeerStores)?
  /// Whether essential steps stay queued after a failed commit.
  private var retriesWrites = true
  /// Why an essential step was given up. No step may follow it, since callers act on an end once it is accepted.
  private var abandonment: JobStoreError?
  /// The counter in the low bits of the next queue position (`QueuePosition`).
  private var nextOrder: Int64
  private var writes = WriteStatistics()

  var isClosed: Bool { connections.isClosed }

  /// The commit and retention counters since the store was opened.
  public var statistics: WriteStatistics {
    var statistics = writes
    statistics.expiredJobs = sweeper.expiredJobs
    return statistics
  }

  init(_ opened: OpenedDatabase, loop: EventLoop, options: Options, logger: Logger) {
    self.loop = loop
    unownedExecutor = loop.asUnownedSerialExecutor()
    self.options = options
    self.logger = logger
    lock = opened.lock
    reserve = opened.reserve
    instance = opened.instance
    nextOrder = opened.nextOrder
    connections = Connections(opened.pool, on: loop)
    records = RecordTable(connections, cacheBytes: options.cacheBytes)
    finishedJobs = RowCounter(connections)
    waitingJobs = RowCounter(connections)
    clock = RetentionClock(opened.clock, connections, logger: logger) { options.reading(opened.bootID) }
    sweeper = RetentionSweeper(
      options.retention, connections, records: records, finished: finishedJobs, clock: clock, logger: logger)
    ends = JobEnds(on: loop)
    logSignal = ChangeSignal(on: loop)
  }

  /// Makes the store ready for use. Unless it is read-only, runs retention at every interval.
  func start() {
    records.onMiss(handler { $0.scheduleLoad() })
    guard lock != nil else { return }
    // Open the readers, which each parse the schema, while the node is busy with the rest of its start.
    for _ in 0..<Readers.count { connections.read({ _ in }, { _ in }) }
    if options.sweepsWhenOpened { requestSweep() }
    if let reserve { reserveTask = Task(executorPreference: loop) { await self.watch(reserve) } }
    retentionTask = Task(executorPreference: loop) { await self.sweepPeriodically() }
  }

  private func sweepPeriodically() async {
    let interval = options.retention.interval
    let tick = min(interval, TaskFailures.longestRetryDelay)
    var waited = Duration.zero
    await loop.repeating(every: tick) {
      waited += tick
      guard waited >= interval || sweeper.hasFailed else { return }
      waited = .zero
      // Lets the WAL shrink while no job is written: after a checkpoint, the pass's first write restarts it.
      try? await connections.writing { try $0.run("PRAGMA wal_checkpoint(PASSIVE)") }
      requestSweep()
    }
  }

  /// Flushes pending steps, waits for running reads and retention, and releases the file. Later calls, and calls still
  /// waiting for a job's end, fail with `closed`.
  public func close() async {
    connections.markClosed()
    retentionTask?.cancel()
    reserveTask?.cancel()
    await retentionTask?.value
    await reserveTask?.value
    await connections.progress.wait(while: {
      isCommitting || isCommitScheduled || sweeper.isRunning || connections.uses > 0
    })
    peers = nil
    retry?.cancel()
    await retry?.value
    // Try once more to write the steps that an outage held back.
    commit()
    await connections.progress.wait(while: { isCommitting })
    steps.refuse(.closed)
    ends.close()
    let pool = connections.pool
    let isWritable = lock != nil
    let clock = clock.read()
    try? await loop.blocking {
      defer { pool.close() }
      guard isWritable else { return }
      // On a full disk the file stays marked as open, which only costs an integrity check at the next start.
      pool.write { database in
        try? RetentionClock.save(clock, in: database)
        try? database.run("DELETE FROM meta WHERE key = 'is_open'")
        try? database.run("PRAGMA wal_checkpoint(TRUNCATE)")
      }
    }
    lock?.release()
  }

  // MARK: Retention

  /// Requests a retention pass. Called after the start, at every interval, and after every 1,000 finished jobs.
  public func requestSweep() {
    if sweeper.request() { Task(executorPreference: loop) { await self.sweep() } }
  }

  private func sweep() async {
    await sweeper.run { ids in
      if options.awaitsPeers, peers == nil { throw CancellationError() }
      let elsewhere = try await peers?.dependencies(among: ids) ?? []
      return try await elsewhere + dependencies(among: ids)
    }
  }

  package func spareJobs(neededBy peers: any PeerStores) { if !isClosed { self.peers = peers } }

  /// The size of an unconfirmed wall-clock jump in milliseconds, negative if backwards; `nil` if there is none.
  public var unconfirmedClockJump: Int64? { clock.read().jump?.milliseconds }

  /// Accepts the wall clock as correct after a jump.
  /// - Returns: the size of the jump in milliseconds; 0 if there was none to confirm.
  public func confirmClock() async -> Int64 { await clock.confirm() }

  // MARK: Steps

  public func create(_ record: JobRecord, output: JobOutput?) async throws(JobStoreError) -> JobCreation {
    guard space().isFull else { return try await create(record.job, by: .create(record, output)) }
    // A repeated call is no new work.
    guard let existing = try await existingRecord(of: record.job) else { throw .unavailable(lackOfSpace) }
    return .existed(existing)
  }

  /// Applies a step that creates a job, unless an identical job already exists.
  @inline(__always)
  func create(_ job: Job, by step: PendingStep.Kind) async throws(JobStoreError) -> JobCreation {
    while true {
      switch await submit(job.id, step) {
      case .success(let created): return .created(created)
      case .failure(.conflict): if let existing = try await existingRecord(of: job) { return .existed(existing) }
      case .failure(let error): throw error
      }
    }
  }

  /// Returns the committed record of an existing job, or `nil` if the caller should retry because another creation or a
  /// deletion of this ID was in progress.
  private func existingRecord(of job: Job) async throws(JobStoreError) -> JobRecord? {
    if records.unwritten.isReplacing(job.id) {
      await connections.progress.wait(while: { records.unwritten.isReplacing(job.id) })
      return nil
    }
    guard let existing = try await load(job.id) else { return nil }
    guard existing.job == job else { throw .conflict(job.id) }
    return existing
  }

  public func transition(
    _ id: JobID, _ step: JobTransition, accepted: (@Sendable () -> Void)?
  ) async throws(JobStoreError) -> JobRecord {
    try await submit(id, .transition(step), accepted: accepted).get()
  }

  package func transition(
    _ id: JobID, _ step: JobTransition, ending: EndDetails?, accepted: (@Sendable () -> Void)?
  ) async throws(JobStoreError) -> JobRecord {
    try await submit(id, .transition(step), ending: ending, accepted: accepted).get()
  }

  package func transition(all steps: [JobStep], accepted: (@Sendable (Int) -> Void)?) async -> [StepResult] {
    await withCheckedContinuation { continuation in
      let list = StepList(count: steps.count, continuation)
      for (index, given) in steps.enumerated() {
        let kind = PendingStep.Kind.transition(given.transition)
        let step = PendingStep(
          id: given.id, kind: kind, position: position(of: kind), who: given.who, ending: given.ending,
          waiter: .listed(list, index: index))
        records.whenLoaded(given.id) { loaded in self.add(step, to: loaded) { accepted?(index) } }
      }
    }
  }

  public func delete(_ id: JobID) async throws(JobStoreError) {
    let result = await submit(id, .delete)
    if case .failure(.unavailable) = result, reserve != nil, !isDamaged { return try await deleteAlone(id) }
    _ = try result.get()
  }

  /// Checks a step against the newest state, and returns when it is on disk.
  func submit(
    _ id: JobID, _ kind: PendingStep.Kind, ending: EndDetails? = nil, accepted: (@Sendable () -> Void)? = nil
  ) async -> Result<JobRecord, JobStoreError> {
    await withCheckedContinuation { continuation in
      let step = PendingStep(
        id: id, kind: kind, position: position(of: kind), ending: ending, waiter: .single(continuation))
      guard !isClosed else { return continuation.resume(returning: .failure(.closed)) }
      if case .create = kind, records.lockIfUnknown(id) {
        // Skip the lookup, since most jobs are new. The insert detects one that already exists.
        return add(step, to: .success(nil), accepted)
      }
      records.whenLoaded(id) { loaded in self.add(step, to: loaded, accepted) }
    }
  }

  private func add(_ step: PendingStep, to loaded: RecordReads.Answer, _ accepted: (@Sendable () -> Void)?) {
    do throws(JobStoreError) {
      let onDisk = try loaded.get()
      guard !isClosed else { throw .closed }
      if let abandonment { throw abandonment }
      if lacksSpace(for: step.kind) { throw .unavailable(lackOfSpace) }
      try records.add(step, onDisk: onDisk)
      steps.add(step)
      accepted?()
      scheduleCommit()
    } catch {
      step.refuse(error)
    }
  }

  // MARK: Rows of other tables

  public func save(_ runner: RegisteredRunner) async throws(JobStoreError) { try await submit([.save(runner)]) }
  public func forget(_ runner: RunnerName) async throws(JobStoreError) { try await submit([.forget(runner)]) }

  public func keep(_ pieces: [OutputPiece], of id: JobID, attempt: Int) async throws(JobStoreError) {
    try await submit(pieces.map { .piece($0, of: id, attempt: attempt) })
  }

  /// Adds changes to the next commit, and returns when they are on disk.
  func submit(_ changes: [Commit.RowChange]) async throws(JobStoreError) {
    let error = await withCheckedContinuation { (continuation: CheckedContinuation<JobStoreError?, Never>) in
      guard !isClosed else { return continuation.resume(returning: .closed) }
      pendingRows.append(PendingRow(changes: changes, continuation: continuation))
      scheduleCommit()
    }
    if let error { throw error }
  }

  // MARK: Group commit

  /// Schedules one commit for all steps submitted during this loop iteration or during the current commit.
  private func scheduleCommit() {
    guard !isCommitting, !isCommitScheduled else { return }
    isCommitScheduled = true
    loop.executeInNextTurn { self.assumeIsolated { $0.commit() } }
  }

  private func commit() {
    isCommitScheduled = false
    guard !isCommitting, !steps.isEmpty || !pendingRows.isEmpty else { return connections.progress.resumeAll() }
    isCommitting = true
    steps.begin()
    let rows = pendingRows
    pendingRows = []
    let commit = Commit(steps.inFlight, of: records.unwritten, rows, at: clock.read().time, node: options.node)
    let start = ContinuousClock.now
    connections.write { [self] database in
      let result = Result { try commit.write(to: database) }
      loop.execute { self.assumeIsolated { $0.finishCommit(rows, commit, result, since: start) } }
    }
  }

  /// Reserves a queue position if the step enqueues a job: the queue's generation, which grows when the queue changes
  /// owner, in the high bits, and a counter in the low bits (`QueuePosition`).
  private func position(of kind: PendingStep.Kind) -> Int64? {
    switch kind {
    case .create(let record, _) where record.status == .queued:
      (record.position ?? 0) & ~QueuePosition.orderMask | reservePositions(1)
    case .transition(.enqueue(_, let generation)), .transition(.retry(_, let generation)):
      QueuePosition.first(of: generation) | reservePositions(1)
    default: nil
    }
  }

  /// Reserves `count` consecutive values of the position counter, and returns the first. They are only the low bits of
  /// a queue position; the high bits hold the generation (`QueuePosition`).
  func reservePositions(_ count: Int) -> Int64 {
    defer { nextOrder += Int64(count) }
    return nextOrder
  }

  private func finishCommit(
    _ rows: [PendingRow], _ commit: Commit, _ result: Result<Set<JobID>, any Error>,
    since start: ContinuousClock.Instant
  ) {
    isCommitting = false
    writes.noteCommit(start.duration(to: .now))
    switch result {
    case .failure(let error):
      writes.failedCommits += 1
      isDamaged = (error as? DatabaseError)?.isDamage == true
      rollBack(rows, error.storeReason)
    case .success(let existing):
      writes.commits += 1
      writes.steps += steps.inFlight.count
      outage = nil
      publish(commit, except: existing)
      for row in rows { row.continuation.resume(returning: nil) }
    }
    connections.progress.resumeAll()
    if outage == nil && (!steps.isEmpty || !pendingRows.isEmpty) { self.commit() }
  }

  /// Makes a commit visible to readers and resumes its callers.
  /// - Parameter existing: the jobs that were not created because they already exist.
  private func publish(_ commit: Commit, except existing: Set<JobID>) {
    for change in commit.changes where !existing.contains(change.id) {
      let id = change.id
      let before = records.markCommitted(id, change.record)
      finishedJobs.update { $0.replace(before, by: change.record) }
      waitingJobs.update { $0.replace(before, by: change.record) }
      if change.replaces || change.record == nil { ends.resolve(id, .failure(.notFound(id))) }
      if let record = change.record, record.status.isFinal {
        sweeper.noteFinishedJob()
        ends.resolve(id, .success(record))
      }
    }
    for (id, record) in commit.retriedEnds { ends.resolve(id, .success(record)) }
    for step in steps.inFlight {
      let onDisk = records.end(step)
      switch (step.kind, onDisk) {
      case (.create(var record, _), _):
        record.position = onDisk?.position
        let isPresent = existing.contains(step.id)
        step.waiter.resume(returning: isPresent ? .failure(.conflict(step.id)) : .success(record))
        records.unlock(step.id)
      case (.transition(.finish), let record?) where !record.status.isFinal:
        step.waiter.resume(returning: .success(commit.retriedEnds[step.id] ?? record))
      case (_, let record?): step.waiter.resume(returning: .success(record))
      case (_, nil): step.waiter.resume(returning: .success(.deleted(step.id)))
      }
    }
    steps.end()
    if commit.hasEvents { logSignal.signal() }
    if sweeper.isDueByCount { requestSweep() }
  }

  // MARK: Outage

  /// Handles a failed commit. Essential steps stay queued for a retry; all other steps fail, as do the steps that
  /// depend on them.
  private func rollBack(_ rows: [PendingRow], _ reason: String) {
    if outage == nil { logger.error("writes to the store are failing", metadata: ["reason": "\(reason)"]) }
    outage = reason
    let error = JobStoreError.unavailable(reason)
    for row in rows + pendingRows { row.continuation.resume(returning: error) }
    pendingRows = []
    steps.putBack(steps.inFlight)
    steps.end()
    let before = records.rollBack()
    var refused: [JobID] = []
    // The closure returns whether the step stays queued.
    steps.refuse(error) { step in
      if step.isEssential, retriesWrites, (try? records.add(step, onDisk: before.onDisk(step.id)!)) != nil {
        return true
      }
      if step.isEssential, !retriesWrites { abandonment = error }
      refused.append(step.id)
      return false
    }
    for id in refused { records.unlock(id) }
    if !steps.isEmpty && !isClosed { retryLater() }
  }

  package func abandonWrites() { retriesWrites = false }

  private func retryLater() {
    guard retry == nil else { return }
    retry = Task(executorPreference: loop) { [self] in
      let isDue = (try? await loop.sleep(for: .milliseconds(200))) != nil
      await endRetry(isDue: isDue)
    }
  }

  private func endRetry(isDue: Bool) {
    retry = nil
    if isDue && !isCommitting { commit() }
  }

  /// Returns why the store does not accept writes, or `nil` if it does. During an outage, tries a test write first.
  public func unavailability() async -> String? {
    // A test write proves nothing about steps that are still being retried, or about damage elsewhere in the file.
    if outage != nil && !isCommitting && !isClosed && steps.isEmpty && !isDamaged {
      connections.beginUse()
      defer { connections.endUse() }
      outage = await connections.probe()
    }
    return outage ?? (space().isFull ? lackOfSpace : nil)
  }
}

extension SQLiteJobStore: FullEmbeddedStore {}
