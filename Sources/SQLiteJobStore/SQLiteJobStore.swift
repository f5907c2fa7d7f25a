import EventLoop
import Foundation
import GRDB
import JobStoreSupport
import Logging
import Supervisor

// The embedded store: one SQLite file (WAL, synchronous=FULL) in the data directory.
//
// Group commit: a step is checked against the newest state in memory and joins the pending ones; while one transaction is
// written, the next gathers. So the cost of fsync is shared by all callers, and nobody is answered before it.
//
// A job that has no step under way is in memory at most in the cache.

public actor SQLiteJobStore: JobStore {
  public struct Options: Sendable {
    /// At each interval the store notes its clock, too.
    public var retention = Retention()
    /// Whose store it is, as the histories of jobs name it.
    public var node = NodeName(trusted: "local")
    /// Memory for records that are on disk.
    public var cacheBytes = 4 << 20
    /// The clocks of this machine, by its boot's name; tests have their own.
    var reading: @Sendable (_ bootID: String) -> StoreClock.Reading = { .now(bootID: $0) }

    public init() {}
  }

  nonisolated let loop: EventLoop
  public nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  /// Identity of this database, random, made with it.
  public nonisolated let instance: String

  nonisolated let pool: DatabasePool
  nonisolated let logger: Logger
  let options: Options
  private let lock: FileLock?

  var unwritten = UnwrittenJobs()
  var cache: RecordCache
  private var steps = StepQueue<PendingStep>()
  private var pendingRows: [PendingRow] = []
  private var isCommitScheduled = false
  private var isCommitting = false
  private(set) var isClosed = false
  /// Why the last commit failed.
  private var outage: String?
  /// Who waits for the end of commits, retention and other uses of the file.
  let progress: Waiters
  /// Uses of the file that are under way besides commits and retention; the file is closed after them.
  var uses = 0 {
    didSet { if uses == 0 { progress.resumeAll() } }
  }
  var readers = Readers()
  /// The next attempt of an outage, at most one.
  private var retry: Task<Void, Never>?
  private var nextOrder: Int64
  var reads = RecordReads()
  let ends: JobEnds
  /// How old finished jobs are (`SQLiteJobStore+Retention.swift`).
  var clock: StoreClock
  let bootID: String
  /// Rows of finished jobs, once they were counted.
  var finished: FinishedJobs?
  /// Jobs that wait, once they were counted.
  var waitingJobs: WaitingJobs?
  /// Calls `retain` now and then, also when nothing happens.
  var retaining: Task<Void, Never>?
  var finishedSinceRetention = 0
  var isRetaining = false
  /// Asked for while it was under way, which may have been too late for it.
  var isRetentionDue = false
  public nonisolated let time = StoreTime()
  public nonisolated let logSignal: ChangeSignal
  public internal(set) var statistics = WriteStatistics()

  init(_ opened: OpenedDatabase, loop: EventLoop, options: Options, logger: Logger) {
    self.loop = loop
    self.options = options
    self.logger = logger
    pool = opened.pool
    lock = opened.lock
    instance = opened.instance
    nextOrder = opened.nextOrder
    clock = opened.clock
    bootID = opened.bootID
    cache = RecordCache(maximumBytes: options.cacheBytes)
    progress = Waiters(on: loop)
    ends = JobEnds(on: loop)
    logSignal = ChangeSignal(on: loop)
  }

  /// Writes what is pending, waits for reads and retention that are under way, and lets go of the file. Whoever calls
  /// from now on, or still waits for a job's end, gets `closed`.
  public func close() async {
    isClosed = true
    retaining?.cancel()
    await retaining?.value
    await progress.wait(while: { isCommitting || isCommitScheduled || isRetaining || uses > 0 })
    retry?.cancel()
    await retry?.value
    // The last chance for what an outage holds back.
    commit()
    await progress.wait(while: { isCommitting })
    steps.refuse(.closed)
    ends.close()
    let pool = self.pool
    let isOurs = lock != nil
    _ = readClock()
    let clock = self.clock
    do {
      try await loop.blocking {
        guard isOurs else { return try pool.close() }
        // A full disk leaves it marked as open: the next start looks at it more closely, no more.
        pool.writeWithoutTransaction { database in
          try? Self.save(clock, in: database)
          try? database.execute(sql: "DELETE FROM meta WHERE key = 'is_open'")
          try? database.execute(sql: "PRAGMA wal_checkpoint(TRUNCATE)")
        }
        // The log is removed by the last connection that closes, if it may write.
        pool.invalidateReadOnlyConnections()
        try pool.close()
      }
    } catch {
      logger.error("cannot close the store", metadata: ["reason": "\(Self.reason(error))"])
    }
    lock?.release()
  }

  // MARK: Steps

  public func create(_ record: JobRecord, output: JobOutput?) async throws(JobStoreError) -> JobCreation {
    try await create(record.job, by: .create(record, output))
  }

  /// Applies a step that makes a job, unless the same job is there.
  func create(_ job: Job, by step: PendingStep.Kind) async throws(JobStoreError) -> JobCreation {
    while true {
      switch await submit(job.id, step) {
      case .success(let created): return .created(created)
      case .failure(.conflict): if let present = try await present(job) { return .existed(present) }
      case .failure(let error): throw error
      }
    }
  }

  /// The record of a job that was created before, as it is on disk; `nil` when another creation of this id was under
  /// way, or its deletion, so that the caller should try again.
  private func present(_ job: Job) async throws(JobStoreError) -> JobRecord? {
    if unwritten.isReplacing(job.id) {
      await progress.wait(while: { unwritten.isReplacing(job.id) })
      return nil
    }
    guard let present = try await load(job.id) else { return nil }
    guard present.job == job else { throw .conflict(job.id) }
    return present
  }

  public func transition(
    _ id: JobID, _ step: JobTransition, accepted: (@Sendable () -> Void)?
  ) async throws(JobStoreError) -> JobRecord {
    try await submit(id, .transition(step), accepted: accepted).get()
  }

  public func delete(_ id: JobID) async throws(JobStoreError) {
    _ = try await submit(id, .delete).get()
  }

  /// Checks a step against the newest state, and returns when it is on disk.
  func submit(
    _ id: JobID, _ kind: PendingStep.Kind, accepted: (@Sendable () -> Void)? = nil
  ) async -> Result<JobRecord, JobStoreError> {
    await withCheckedContinuation { continuation in
      let step = PendingStep(id: id, kind: kind, position: position(of: kind), continuation: continuation)
      guard !isClosed else { return continuation.resume(returning: .failure(.closed)) }
      if case .create = kind, !reads.contains(id), known(id) == nil {
        // Most jobs are new. The transaction notices if one is not.
        reads.lock(id)
        return add(step, to: .success(nil), accepted)
      }
      whenLoaded(id) { loaded in self.add(step, to: loaded, accepted) }
    }
  }

  private func add(_ step: PendingStep, to loaded: RecordReads.Answer, _ accepted: (@Sendable () -> Void)?) {
    do throws(JobStoreError) {
      let onDisk = try loaded.get()
      guard !isClosed else { throw .closed }
      try unwritten.add(step, onDisk: onDisk)
      steps.add(step)
      accepted?()
      scheduleCommit()
    } catch {
      step.refuse(error)
    }
  }

  // MARK: Runners

  public func save(_ runner: RegisteredRunner) async throws(JobStoreError) { try await submit([.save(runner)]) }
  public func forget(_ runner: RunnerName) async throws(JobStoreError) { try await submit([.forget(runner)]) }

  public func keep(_ pieces: [OutputPiece], of id: JobID, attempt: Int) async throws(JobStoreError) {
    try await submit(pieces.map { .piece($0, of: id, attempt: attempt) })
  }

  func submit(_ changes: [Commit.RowChange]) async throws(JobStoreError) {
    let error = await withCheckedContinuation { (continuation: CheckedContinuation<JobStoreError?, Never>) in
      guard !isClosed else { return continuation.resume(returning: .closed) }
      pendingRows.append(PendingRow(changes: changes, continuation: continuation))
      scheduleCommit()
    }
    if let error { throw error }
  }

  // MARK: Group commit

  /// One commit for all steps of this turn of the loop, and of the time that the present commit takes.
  private func scheduleCommit() {
    guard !isCommitting, !isCommitScheduled else { return }
    isCommitScheduled = true
    loop.execute { self.assumeIsolated { $0.commit() } }
  }

  private func commit() {
    isCommitScheduled = false
    guard !isCommitting, !steps.isEmpty || !pendingRows.isEmpty else { return progress.resumeAll() }
    isCommitting = true
    steps.begin()
    let rows = pendingRows
    pendingRows = []
    let commit = Commit(steps.inFlight, of: unwritten, rows, at: readClock(), node: options.node)
    let start = ContinuousClock.now
    write { [self] database in
      let result = Result { try commit.write(to: database) }
      loop.execute { self.assumeIsolated { $0.committed(rows, commit, result, since: start) } }
    }
  }

  /// Runs work on libuv's thread pool, whose threads are there since the node's start. GRDB's asynchronous calls may need
  /// another thread of Dispatch, and where the machine has no room for one, Dispatch waits for it on the thread that calls:
  /// the loop's.
  func onThreadPool(_ work: @escaping @Sendable () -> Void) {
    loop.submit {
      work()
      return {}
    }
  }

  /// Has the connection that writes to itself for a while; in which order two calls get it is not said.
  func write(_ work: @escaping @Sendable (Database) -> Void) {
    let pool = pool
    onThreadPool { pool.writeWithoutTransaction(work) }
  }

  private func position(of kind: PendingStep.Kind) -> Int64? {
    switch kind {
    case .create(let record, _) where record.status == .queued:
      (record.position ?? 0) & ~QueuePosition.orderMask | takeOrders(1)
    case .transition(.enqueue(_, let generation)), .transition(.retry(_, let generation)):
      QueuePosition.first(of: generation) | takeOrders(1)
    default: nil
    }
  }

  /// - Returns: the first of so many places at the end of the line, within a generation.
  func takeOrders(_ count: Int) -> Int64 {
    defer { nextOrder += Int64(count) }
    return nextOrder
  }

  private func committed(
    _ rows: [PendingRow], _ commit: Commit, _ result: Result<Set<JobID>, any Error>,
    since start: ContinuousClock.Instant
  ) {
    isCommitting = false
    statistics.noteCommit(start.duration(to: .now))
    switch result {
    case .failure(let error):
      statistics.failedCommits += 1
      rollBack(rows, Self.reason(error))
    case .success(let present):
      statistics.commits += 1
      statistics.steps += steps.inFlight.count
      if outage != nil { logger.notice("the store accepts writes again") }
      outage = nil
      publish(commit, butFor: present)
      for row in rows { row.continuation.resume(returning: nil) }
    }
    progress.resumeAll()
    if outage == nil && (!steps.isEmpty || !pendingRows.isEmpty) { self.commit() }
  }

  /// What was written is what readers see from now on.
  /// - Parameter present: new jobs that were there already.
  private func publish(_ commit: Commit, butFor present: Set<JobID>) {
    for change in commit.changes where !present.contains(change.id) {
      let id = change.id
      let isFinal = change.record?.status.isFinal == true
      let before = unwritten.written(id, change.record)
      finished?.replace(before, by: change.record)
      waitingJobs?.replace(before, by: change.record)
      if change.replaces { ends.tell(id, .failure(.notFound(id))) }
      if let record = change.record {
        cache.insert(record)
        if isFinal {
          finishedSinceRetention += 1
          ends.tell(id, .success(record))
        }
      } else {
        cache.remove(id)
        ends.tell(id, .failure(.notFound(id)))
      }
    }
    for step in steps.inFlight {
      let onDisk = unwritten.end(step)
      switch (step.kind, onDisk) {
      case (.create(var record, _), _):
        record.position = onDisk?.position
        let isPresent = present.contains(step.id)
        step.continuation.resume(returning: isPresent ? .failure(.conflict(step.id)) : .success(record))
        unlock(step.id)
      case (_, let record?): step.continuation.resume(returning: .success(record))
      case (_, nil): step.continuation.resume(returning: .success(.deleted(step.id)))
      }
    }
    steps.end()
    if commit.isLogged { logSignal.signal() }
    if finishedSinceRetention >= 1000 { retain() }
  }

  // MARK: Outage

  /// The disk refused. Essential steps stay and are tried again; all others have no effect, nor have those that were
  /// built on them.
  private func rollBack(_ rows: [PendingRow], _ reason: String) {
    if outage == nil { logger.error("the store refuses writes", metadata: ["reason": "\(reason)"]) }
    outage = reason
    let error = JobStoreError.unavailable(reason)
    for row in rows + pendingRows { row.continuation.resume(returning: error) }
    pendingRows = []
    steps.putBack(steps.inFlight)
    steps.end()
    let before = unwritten
    unwritten = UnwrittenJobs()
    var refused: [JobID] = []
    steps.refuse(error) { step in
      if step.isEssential, (try? unwritten.add(step, onDisk: before.onDisk(step.id)!)) != nil { return true }
      refused.append(step.id)
      return false
    }
    for id in refused { unlock(id) }
    if !steps.isEmpty && !isClosed { retryLater() }
  }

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

  /// Whether the last write was refused. A store that is asked while it is out tries by itself.
  public func unavailability() async -> String? {
    if outage != nil && !isCommitting && !isClosed {
      let pool = self.pool
      uses += 1
      defer { uses -= 1 }
      let reason: String? =
        (try? await loop.blocking {
          do {
            try pool.writeWithoutTransaction { database in
              try database.inTransaction(.immediate) {
                try database.execute(sql: "INSERT OR REPLACE INTO meta VALUES ('probe', lower(hex(randomblob(2048))))")
                return .commit
              }
            }
            return nil
          } catch {
            return Self.reason(error)
          }
        }) ?? nil
      if outage != nil && reason == nil { logger.notice("the store accepts writes again") }
      outage = reason
    }
    return outage
  }

  /// SQLite's error in words for an operator.
  nonisolated static func reason(_ error: any Error) -> String {
    guard let error = error as? DatabaseError else { return "\(error)" }
    return switch error.resultCode {
    case .SQLITE_FULL: "the disk is full"
    case .SQLITE_READONLY, .SQLITE_CANTOPEN, .SQLITE_PERM: "the data directory cannot be written"
    case .SQLITE_IOERR: "the disk reports an input/output error"
    case .SQLITE_CORRUPT, .SQLITE_NOTADB: "the database file is damaged"
    default: error.message ?? "SQLite error \(error.resultCode.rawValue)"
    }
  }
}
