import Cluster
import EventLoop
import ExactText
import Logging
import Synchronization

/// Executes the jobs of its queue, `concurrency` at a time.
///
/// This file has the state and all that changes it. Clients' calls are in `Runner+Jobs.swift`, the steps of a local
/// process in `Runner+Process.swift`, and those of a lease in `Runner+Leases.swift`.
public actor Runner: QueueConsumer {
  /// The cluster-wide name, which the API also calls `actor_id`.
  public nonisolated let name: RunnerName
  // Locked because the queue reads the settings too. Both share one loop, so the lock is never contended.
  private nonisolated let currentSettings: Mutex<RunnerSettings>
  /// The effective settings, including run-time overrides.
  public nonisolated var settings: RunnerSettings { currentSettings.withLock { $0 } }
  public nonisolated var unownedExecutor: UnownedSerialExecutor { context.serialExecutor }
  nonisolated let context: RunnerContext
  nonisolated let queue: JobQueue
  /// Grows with each change of owner.
  package nonisolated let epoch: UInt64
  package nonisolated var isPaused: Bool { context.overrides[name].isPaused }

  /// A job from the moment it leaves the queue until its end is on disk.
  struct RunningJob {
    var process: JobProcess?
    /// Set when it is to be stopped.
    var stopReason: String?
    /// The name of the API key that asked to stop it (`ClusterSystem.origin`), for the job's history.
    var stoppedBy: String?
    /// Whether a client has stopped it, so that it fails even if the node is giving up its jobs.
    var mustFail = false
    /// For the calls that stop it: whether this attempt has ended the job in the store.
    var outcome: Promise<Bool>?
    /// Its end is about to be written: too late to stop it.
    var isEnding = false
    /// Whether all of its processes have exited.
    var hasExited = false
    /// Requeue this job instead of failing it, regardless of `Runner.requeuesOnStop`. Set if the node's store lease
    /// expired before the process was spawned.
    var requeuesOnStop = false
    /// The ticket for the next attempt, if there is one.
    var next: Backlog.Ticket?
    /// Set while a remote worker has it.
    var lease: LeasedWork?
  }

  /// Whether the runner is taking jobs, stopping or stopped.
  public private(set) var state: RunnerState
  private(set) var running: [JobID: RunningJob] = [:]
  /// Set when the node shuts down or loses its lease on a shared store. From then on, a job that is stopped is queued
  /// again instead of failing, if `onNodeLoss` and its attempt limit allow that.
  private(set) var requeuesOnStop = false
  /// The reason, once the runner is removed. Jobs that in-flight calls write afterwards have no runner and must fail.
  private(set) var removalReason: String?
  /// The number of in-flight calls that are writing a job which may end up in the backlog.
  private var writes = 0
  /// Called when `running` or `isWriting` may have changed; see `observe`.
  private var observer: (@Sendable () -> Void)?
  /// Counts the jobs that have ended since this node began to host the runner.
  private var ended = EndedJobs()
  /// Tasks that wait for a change of `state`, `running` or `writes`.
  private let changes: Waiters
  /// Signalled when a job's process is spawned.
  nonisolated let processSignal: ChangeSignal

  init(_ settings: RunnerSettings, queue: JobQueue, context: RunnerContext, isStopped: Bool, epoch: UInt64 = 1) {
    name = settings.name
    currentSettings = Mutex(settings)
    self.queue = queue
    self.context = context
    self.epoch = epoch
    changes = Waiters(on: context.loop)
    processSignal = ChangeSignal(on: context.loop)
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
    settings.executors ?? context.executors.allowedByDefault
  }

  /// The executors of this node that this runner may use.
  package nonisolated var executors: [ExecutorName] { context.executors.names.filter(mayUse) }

  /// Replaces the settings. They apply from the next job that starts.
  func adjust(_ settings: RunnerSettings) { currentSettings.withLock { $0 = settings } }

  /// The runner as the store and the claims describe it.
  var registration: RegisteredRunner {
    RegisteredRunner(name: name, queue: settings.queue, isStopped: state != .running, epoch: epoch)
  }

  // MARK: Jobs

  /// Counts a call that may add a job to the backlog, until `endWrite`.
  func beginWrite() { writes += 1 }

  func endWrite() {
    writes -= 1
    if !isBusy { changes.resumeAll() }
    observer?()
  }

  /// Sets the observer of `running` and `isWriting`, replacing any earlier one. A released runner's transfer uses it.
  /// - Parameter observer: called on the loop when a call has finished writing a job, when a job's start is stored, and
  ///   when a job leaves `running`.
  func observe(_ observer: @escaping @Sendable () -> Void) { self.observer = observer }

  /// Whether in-flight writes may add to the backlog.
  var isWriting: Bool { writes > 0 }

  /// Whether jobs are running or being written.
  var isBusy: Bool { !running.isEmpty || isWriting }

  /// Waits until `isBusy` is false or the task is cancelled.
  func idle() async {
    await changes.waitUnlessCancelled(while: { isBusy })
  }

  /// Marks the runner as removed. Call this before failing its jobs.
  func remove(_ reason: String) { removalReason = reason }

  /// The processes of a job that is running here.
  func process(of id: JobID) -> JobProcess? { running[id]?.process }

  /// Tells a running job to end and to fail.
  /// - Returns: `false` if the job is not running here, has already ended, or its remote worker's lease is over.
  @discardableResult
  func end(_ id: JobID, reason: String) async -> Bool {
    guard let job = running[id], !job.isEnding else { return false }
    if let lease = job.lease {
      // A remote worker has the job. If its lease is over, there is nothing to stop here; the job may be retried, so
      // the caller has to fail it in the store.
      if await lease.hasEnded { return false }
      running[id]?.stoppedBy = job.stoppedBy ?? ClusterSystem.origin
      if requeuesOnStop { await lease.detach() } else { await lease.stop(reason) }
      return true
    }
    if !job.mustFail {
      running[id]!.mustFail = true
      running[id]!.stopReason = reason
      running[id]!.stoppedBy = ClusterSystem.origin
    }
    await job.process?.stop(reason)
    return true
  }

  /// Waits until the current attempt of a job is over.
  /// - Returns: whether it has ended the job in the store. It has not if the job never started, was queued again or was
  ///   left to another node.
  func attemptEndsJob(_ id: JobID) async throws(SupervisorError) -> Bool {
    guard let job = running[id] else { return false }
    let outcome = job.outcome ?? Promise(on: context.loop)
    running[id]!.outcome = outcome
    guard let hasEnded = await outcome.valueUnlessCancelled() else { throw .store(.cancelled) }
    return hasEnded
  }

  /// Whether a job that is stopped is to be queued again, as far as `onNodeLoss` allows.
  func isRequeuedOnStop(_ id: JobID) -> Bool {
    (requeuesOnStop || running[id]?.requeuesOnStop == true) && running[id]?.mustFail != true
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
    if state == .running { state = .stopping }
    await queue.setOpen(name, false)
    if force { for id in Array(running.keys) { await end(id, reason: reason) } }
    await changes.wait(while: { state == .stopping && !running.isEmpty })
    guard state != .running else { throw .runnerState(name, state, "it was started again while it was stopping") }
    state = .stopped
  }

  /// Waits up to `time` for the running jobs during the node's shutdown, then kills the rest. The runner's
  /// `onNodeLoss` setting decides whether they are queued again or fail.
  func shutDown(within time: Duration) async {
    let deadline = Task(executorPreference: context.loop) { [loop = context.loop] in
      try? await loop.sleep(for: time)
      if !Task.isCancelled { await self.stopAllForShutdown() }
    }
    await changes.wait(while: { !running.isEmpty })
    deadline.cancel()
  }

  /// Stops all running jobs at shutdown, so that they are requeued as `onNodeLoss` says. Leased jobs continue.
  private func stopAllForShutdown() async {
    await giveUpAll("the node was stopped") { await $0.stop($1) }
  }

  /// Kills all local jobs at once, because the node has lost its lease on a shared store. They are queued again as
  /// `onNodeLoss` says. Jobs leased to remote workers continue.
  func killAll(_ reason: String) async { await giveUpAll(reason) { await $0.kill($1) } }

  /// Detaches all leases, and ends the processes of all other jobs with `signal`.
  private func giveUpAll(_ reason: String, signal: (JobProcess, String) async -> Void) async {
    requeuesOnStop = true
    for (id, job) in running {
      if let lease = job.lease {
        await lease.detach()
        continue
      }
      if job.stopReason == nil { running[id]?.stopReason = reason }
      if let process = job.process { await signal(process, reason) }
    }
  }

  /// Whether no local job process is running or about to start. Pending store writes do not count.
  var isQuiescent: Bool {
    running.values.allSatisfy { $0.hasExited || $0.lease != nil || $0.process == nil && $0.stopReason != nil }
  }

  /// Waits until `isQuiescent` is true or the task is cancelled.
  func waitUntilQuiescent() async {
    await changes.waitUnlessCancelled(while: { !isQuiescent })
  }

  /// Notes that all processes of a job have exited.
  func noteProcessesExited(_ id: JobID) {
    running[id]?.hasExited = true
    changes.resumeAll()
  }

  /// Returns the runner's status, counting only the jobs that have ended since this node began to host it.
  /// - Parameter queued: how many jobs wait in its queue.
  func status(queued: Int) async -> RunnerStatus {
    RunnerStatus(
      name: name, queue: settings.queue, node: context.node, state: state, epoch: epoch,
      concurrency: settings.concurrency, queued: queued, running: running.count, ended: ended,
      waitingSince: await queue.waitingSince())
  }

  // MARK: Execution

  package nonisolated func handle(_ event: QueueEvent) {
    switch event {
    case .fetched(let ticket): assumeIsolated { $0.take(ticket) }
    case .dequeued(let ticket):
      assumeIsolated { $0.take(ticket) }
      Task(executorPreference: context.loop) { await self.execute(ticket) }
    }
  }

  /// Holds a job that has left the backlog, so that a stop request finds it.
  func take(_ ticket: Backlog.Ticket) {
    running[ticket.id] = RunningJob()
    context.held.assumeIsolated { $0.add(ticket.id, of: ticket.runner, self) }
  }

  func attach(_ lease: LeasedWork, to id: JobID) { running[id]?.lease = lease }

  func attach(_ process: JobProcess, to id: JobID) {
    running[id]?.process = process
    processSignal.signal()
  }

  /// Marks a job that has no process yet as stopped, so that `end` queues it again in the store instead of failing it.
  func markForRequeue(_ id: JobID, _ reason: String) {
    running[id]?.requeuesOnStop = true
    if running[id]?.stopReason == nil { running[id]?.stopReason = reason }
  }

  /// Enqueues a job's next attempt as soon as this runner is done with the current one.
  /// Its dependencies were met before the first attempt, and may have been deleted since.
  func enqueueAfterAttempt(_ record: JobRecord) {
    running[record.job.id]?.next = Backlog.Ticket(record)?.withoutDependencies
  }

  /// Executes a dequeued job, from its start to its end on disk.
  private func execute(_ ticket: Backlog.Ticket) async {
    // Clear the origin: the execution is not attributed to the caller that freed a slot or enqueued the job.
    await ClusterSystem.$origin.withValue(nil) {
      await carryOut(ticket) { () async throws(NotExecuted) in
        switch context.executors[ticket.executor] {
        case .echo: try await echo(ticket)
        case .process(let process): try await execute(ticket, by: process)
        case nil: await finish(ticket.id, .failed, "this node has no executor \"\(ticket.executor)\"")
        }
      }
    }
  }

  /// Runs `body` for a dequeued job, then reports the outcome to the queue and the start gate.
  func carryOut(_ ticket: Backlog.Ticket, _ body: () async throws(NotExecuted) -> Void) async {
    let id = ticket.id
    do throws(NotExecuted) {
      try await body()
      if let next = running[id]?.next { await queue.enqueueNextAttempt(next) }
      removeFromRunning(id)
      await queue.drop(id)
      // If this job was the trial of a queue on hold and has not reported its start yet, end the trial now.
      await context.gate.started(queue, id)
    } catch {
      if case .waits = error { repeatStop(of: id) }
      removeFromRunning(id)
      switch error {
      case .gone: await queue.drop(id)
      case .waits(let cause, let reason, let pause):
        await queue.putBack(ticket)
        await context.gate.failed(queue, id, cause, reason, pause: pause)
      case .runsElsewhere: await queue.occupy(id, of: ticket.runner)
      }
      // The job did not start, so if it was the trial of a queue on hold, that trial ends without a result.
      await context.gate.idle(queue, id)
    }
    if running.isEmpty { changes.resumeAll() }
  }

  /// Stops a job again after a failed start has put it back. `stop` does that itself, but a forced `stopRunner` or a
  /// cancelled call does not. It has a task of its own because it waits for the store, which may be unavailable.
  private func repeatStop(of id: JobID) {
    guard let job = running[id], job.mustFail, let reason = job.stopReason else { return }
    ClusterSystem.$origin.withValue(job.stoppedBy) {
      _ = Task(executorPreference: context.loop) { try? await self.stop(id, reason: reason) }
    }
  }

  private func removeFromRunning(_ id: JobID) {
    // Wake output readers so that they see the final state, which is on disk by now.
    running[id]?.process?.outputSignal.signal()
    running[id]?.lease?.assumeIsolated { $0.dropped() }
    running.removeValue(forKey: id)?.outcome?.resolve(false)
    context.held.assumeIsolated { $0.remove(id, self) }
    observer?()
  }

  private func echo(_ ticket: Backlog.Ticket) async throws(NotExecuted) {
    let id = ticket.id
    let record = try await recordStart(ticket)
    if let reason = running[id]?.stopReason { return await end(record, .stopped(reason), of: nil) }
    let payload = record.job.payload
    await finish(id, .completed, .success(payload), JobOutput(stdout: Array(payload.utf8)))
  }

  /// Marks a dequeued job as running in the store.
  /// - Parameter lease: the remote worker's lease; `nil` for local execution.
  func recordStart(_ ticket: Backlog.Ticket, by lease: JobLease? = nil) async throws(NotExecuted) -> JobRecord {
    do {
      let record = try await context.store.transition(ticket.id, .start(at: .now, lease: lease))
      await queue.waitUntilCounted(ticket.id)
      context.measurements.started(record)
      // A transfer of this runner's backlog may be waiting for this start to be stored.
      observer?()
      return record
    } catch .unavailable(let reason, let milliseconds) {
      throw .waits(.store, reason: reason, pause: .milliseconds(milliseconds))
    } catch .wrongState(_, .running) {
      throw .runsElsewhere
    } catch {
      throw .gone
    }
  }

  /// Returns a callback that frees the job's slot once the store has queued the job's end for writing. The store writes
  /// in order, so the next job's start is committed with that end or after it.
  func slotReleaseCallback(_ id: JobID) -> @Sendable () -> Void {
    let ending = endingCallback(id)
    return { [self] in
      ending()
      queue.assumeIsolated { $0.release(id) }
    }
  }

  /// Like `slotReleaseCallback`, for a job that will be retried: keeps the slot, so later jobs do not start before it
  /// is requeued.
  func endingCallback(_ id: JobID) -> @Sendable () -> Void {
    { [self] in assumeIsolated { $0.running[id]?.isEnding = true } }
  }

  /// Whether a newer instance of this runner on this node holds the job.
  ///
  /// That happens if a peer adopted the runner and requeued the job, and the runner then moved back here and started
  /// the job again. The earlier attempt must write nothing more, because the store could not tell it from the later
  /// one.
  func isSuperseded(_ id: JobID) -> Bool {
    let isSuperseded = context.held.assumeIsolated { $0.holder(of: id) } !== self
    if isSuperseded {
      context.logger.warning("a later attempt of a job is already running", metadata: ["job": "\(id)"])
    }
    return isSuperseded
  }

  /// Records the end of a job that did not complete.
  /// - Parameter explanation: the end of the job's stderr. It is appended to the reason in the job's error, but never
  ///   logged.
  func finish(
    _ id: JobID, _ status: JobStatus, _ reason: String, explanation: String = "", exitStatus: Int64? = nil,
    _ output: JobOutput? = nil
  ) async {
    await finish(id, status, .error(reason + explanation), output, exitStatus: exitStatus, reason: reason)
  }

  func finish(
    _ id: JobID, _ status: JobStatus, _ result: JobResult, _ output: JobOutput?, exitStatus: Int64? = nil,
    reason: String? = nil
  ) async {
    if isSuperseded(id) { return }
    let record: JobRecord
    do {
      record = try await context.store.transition(
        id, .finish(status, result, output, at: .now), accepted: slotReleaseCallback(id))
    } catch .fenced {
      return context.logger.warning("another node has taken over a job", metadata: ["job": "\(id)"])
    } catch {
      context.logger.error("cannot record a job's end", metadata: ["job": "\(id)", "error": "\(error)"])
      return
    }
    noteEnd(of: record, exitStatus: exitStatus, reason: reason)
  }

  /// Counts and logs a job's end after it is committed.
  func noteEnd(of record: JobRecord, exitStatus: Int64?, reason: String?) {
    running[record.job.id]?.outcome?.resolve(true)
    ended.add(record.status)
    context.ends.logEnd(of: record, exitStatus: exitStatus, reason: reason)
    context.dependencies.assumeIsolated { $0.noteEnded(record) }
  }
}

/// Why a job that left the backlog for a runner was not executed.
enum NotExecuted: Error {
  /// It was stopped or deleted while it waited, or its runner has another owner now.
  case gone
  /// The store or the machine cannot start it now. It keeps its position, and its queue is on hold (`StartGate`).
  case waits(StartHolds.Cause, reason: String, pause: Duration? = nil)
  /// The store has it as running: an earlier instance of this runner started it and is about to finish or requeue it.
  case runsElsewhere
}
