import EventLoop
import Logging
import Synchronization

/// Takes the jobs of its queue, `concurrency` at a time, has them executed, and records their outcomes.
///
/// Clients' calls are in `Runner+Jobs.swift`, and the steps of an attempt in `Runner+Attempts.swift`.
public actor Runner: QueueConsumer {
  /// The cluster-wide name, which the API also calls `actor_id`.
  public nonisolated let name: RunnerName
  // Locked because the queue reads the settings too. Both share one loop, so the lock is never contended.
  private nonisolated let currentSettings: Mutex<RunnerSettings>
  /// The effective settings, including run-time overrides.
  public nonisolated var settings: RunnerSettings { currentSettings.withLock { $0 } }
  public nonisolated var unownedExecutor: UnownedSerialExecutor { serialExecutor }
  private nonisolated let serialExecutor: UnownedSerialExecutor
  /// Read for each job, so it does not copy all settings.
  package nonisolated var workers: RunnerWorkers { currentSettings.withLock { $0.workers } }
  package nonisolated var resources: ResourceAmounts { currentSettings.withLock { $0.resources } }
  package nonisolated let queue: JobQueue
  /// Grows with each change of owner.
  package nonisolated let epoch: UInt64
  package nonisolated var isPaused: Bool {
    catalog[name].isPaused || lifecycle.isPausedForMove || lifecycle.isPausedForRestart || lifecycle.phase == .leaving
      || lifecycle.missingVoters != nil
  }

  nonisolated let store: any FullJobStore
  nonisolated let execution: NodeExecution
  package nonisolated let held: HeldJobs
  nonisolated let gate: StartGate
  nonisolated let dependencies: JobDependencies
  nonisolated let ends: JobEndRecorder
  nonisolated let uniqueKeys: UniqueKeys
  nonisolated let callers: CallerLimits
  nonisolated let catalog: CatalogDirectory
  nonisolated let events: RunnerEvents
  nonisolated let lifecycle: NodeLifecycle
  nonisolated let measurements: JobMeasurements
  nonisolated let tasks: BackgroundTasks
  nonisolated let loop: EventLoop
  nonisolated let logger: Logger
  nonisolated let recorder: AttemptRecorder

  /// Whether the runner is taking jobs, stopping or stopped.
  public private(set) var state: RunnerState
  package var running: [JobID: HeldAttempt] = [:]
  var windowSizes = WindowSizes()
  /// The leases that are too young to expire, and have no task to watch them yet.
  var unwatchedLeases: [LeasedWork] = []
  let watchAlarm: Alarm<Bool>
  /// The leases that have ended, until a task records them together.
  var endedLeases: [LeasedWork] = []
  /// Those of the jobs and schedules that it has accepted on this node.
  package var usedExecutors: Set<ExecutorName> = []
  /// Set when the node shuts down or loses its lease on a shared store.
  var requeuesOnStop = false
  /// Set when the node's shutdown no longer waits for jobs, or for the store.
  package var isGivingUp = false
  /// The reason, once the runner is removed. Jobs that in-flight calls write afterwards have no runner and must fail.
  private(set) var removalReason: String?
  /// The number of in-flight calls that are writing a job which may end up in the backlog.
  private var writes = 0
  /// Called when `running` or `isWriting` may have changed; see `observe`.
  private(set) var observer: (@Sendable () -> Void)?
  /// Counts the jobs that have ended since this node began to host the runner.
  private var ended = EndedJobs()
  /// Tasks that wait for a change of `state`, `running` or `writes`.
  let changes: Waiters
  /// Signalled when a job's process is spawned.
  package nonisolated let processSignal: ChangeSignal

  init(
    _ settings: RunnerSettings, queue: JobQueue, isStopped: Bool, epoch: UInt64, store: any FullJobStore,
    execution: NodeExecution, held: HeldJobs, gate: StartGate, dependencies: JobDependencies, ends: JobEndRecorder,
    uniqueKeys: UniqueKeys, callers: CallerLimits, catalog: CatalogDirectory, events: RunnerEvents,
    lifecycle: NodeLifecycle, measurements: JobMeasurements, tasks: BackgroundTasks, loop: EventLoop, logger: Logger
  ) {
    name = settings.name
    currentSettings = Mutex(settings)
    self.queue = queue
    self.store = store
    self.execution = execution
    self.held = held
    self.gate = gate
    self.dependencies = dependencies
    self.ends = ends
    self.uniqueKeys = uniqueKeys
    self.callers = callers
    self.catalog = catalog
    self.events = events
    self.lifecycle = lifecycle
    self.measurements = measurements
    self.tasks = tasks
    self.loop = loop
    self.logger = logger
    serialExecutor = loop.asUnownedSerialExecutor()
    recorder = AttemptRecorder(store: store, measurements: measurements, logger: logger)
    self.epoch = epoch
    changes = Waiters(on: loop)
    watchAlarm = Alarm(on: loop)
    processSignal = ChangeSignal(on: loop)
    state = isStopped ? .stopped : .running
  }

  /// Whether this runner may use an executor for jobs that it runs on its own node.
  nonisolated func mayUse(_ executor: ExecutorName) -> Bool { allowedExecutors?.contains(executor) ?? true }

  /// Whether remote workers may lease this runner's jobs that name an executor. This node need not have that executor.
  nonisolated func mayLease(_ executor: ExecutorName) -> Bool {
    settings.workers.includesRemote && settings.executors?.contains(executor) ?? true
  }

  /// The executors that this runner may use; `nil` allows all that the node knows.
  package nonisolated var allowedExecutors: Set<ExecutorName>? {
    settings.executors ?? execution.executors.allowedByDefault
  }

  /// The executors of this node that this runner may use.
  package nonisolated var executors: [ExecutorName] { execution.executors.names.filter(mayUse) }

  /// Replaces the settings. They apply from the next job that starts.
  func adjust(_ settings: RunnerSettings) { currentSettings.withLock { $0 = settings } }

  /// The runner as the store and the claims describe it.
  package var registration: RegisteredRunner {
    RegisteredRunner(name: name, queue: settings.queue, isStopped: state != .running, epoch: epoch)
  }

  // MARK: Jobs

  /// Counts a call that may add a job to the backlog, until `endWrite`.
  package func beginWrite() { writes += 1 }

  package func endWrite() {
    writes -= 1
    if !isBusy { changes.resumeAll() }
    observer?()
  }

  /// Sets the observer of `running` and `isWriting`, replacing any earlier one. A released runner's transfer uses it.
  /// - Parameter observer: called on the loop when a call has finished writing a job, when a job's start is stored, and
  ///   when a job leaves `running`.
  package func observe(_ observer: @escaping @Sendable () -> Void) { self.observer = observer }

  /// Whether in-flight writes may add to the backlog.
  package var isWriting: Bool { writes > 0 }

  /// Whether jobs are running or being written.
  var isBusy: Bool { !running.isEmpty || isWriting }

  /// Waits until `isBusy` is false or the task is cancelled.
  package func idle() async {
    await changes.waitUnlessCancelled(while: { isBusy })
  }

  /// Marks the runner as removed. Call this before failing its jobs.
  func remove(_ reason: String) { removalReason = reason }

  /// The processes of a job that is running here.
  package func process(of id: JobID) -> JobProcess? { running[id]?.local?.process }

  /// Returns a job's effective timeout; 0 means no limit.
  package func timeoutSeconds(of job: Job) -> Double {
    job.timeoutSeconds > 0 ? job.timeoutSeconds : settings.defaultTimeoutSeconds
  }

  // MARK: State

  /// Resumes taking jobs from the queue. A pending `stopRunner` call throws.
  public func startRunner() async {
    state = .running
    await queue.setOpen(name, true)
    changes.resumeAll()
  }

  /// Takes no more jobs and returns when the running ones have ended; with `force` it stops them.
  public func stopRunner(force: Bool, reason: String = "stopped") async throws(SupervisorError) {
    await beginStop(force: force, reason: reason)
    try await waitUntilStopped()
  }

  /// Like `stopRunner`, without the wait.
  func beginStop(force: Bool, reason: String = "stopped") async {
    state = .stopping
    await queue.setOpen(name, false)
    if force { for id in Array(running.keys) { await end(id, reason: reason, cause: stopCause) } }
    updateStopState()
  }

  package func waitUntilStopped() async throws(SupervisorError) {
    await changes.wait(while: { state == .stopping })
    guard state != .running else { throw .runnerState(name, state, "it was started again while it was stopping") }
  }

  /// A runner that takes no jobs is `stopping` while it has some, also those that it resumes after a restart.
  func updateStopState() { if state != .running { state = running.isEmpty ? .stopped : .stopping } }

  /// The jobs whose start is on disk.
  package var runningRecords: [JobRecord] {
    running.values.compactMap { if case .running(let record) = $0.phase { record } else { nil } }
  }

  /// Returns the runner's status, counting only the jobs that have ended since this node began to host it.
  /// - Parameter queued: how many jobs wait in its queue.
  package func status(queued: Int) async -> RunnerStatus {
    // Jobs that began under an earlier owner or instance stay with it until they end.
    let elsewhere = await queue.elsewhere[name] ?? []
    let count = running.count - slotSharers.count + elsewhere.count(where: { running[$0] == nil })
    return RunnerStatus(
      name: name, queue: settings.queue, node: execution.settings.node, state: state, epoch: epoch,
      concurrency: settings.concurrency, queued: queued, running: count, ended: ended,
      waitingSince: await queue.waitingSince())
  }

  /// Counts and logs a job's end after it is committed.
  func noteEnd(of record: JobRecord, _ cause: EndCause?, exitStatus: Int64?, reason: String?) {
    running[record.job.id]?.outcome?.resolve(true)
    ended.add(record.status)
    ends.logEnd(of: record, cause, exitStatus: exitStatus, reason: reason)
    dependencies.assumeIsolated { $0.noteEnded(record) }
  }
}
