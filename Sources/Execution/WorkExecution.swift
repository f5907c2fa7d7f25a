import EventLoop
import JobModel

/// The execution engine of a remote worker. It runs jobs with the same executors, launcher, workspaces and limits as a
/// node's runners, but without a queue or a store. Jobs are identified by their lease.
public actor WorkExecution {
  package nonisolated let loop: EventLoop
  public nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let executors: Executors
  private let settings: JobSettings
  private let processes: ProcessGuard
  private let launcher: Launcher
  private let groups: ControlGroups?
  private let workspaces: Workspaces
  private var running: [WorkLease: Work] = [:]

  private struct Work {
    var process: JobProcess?
    /// Set once the job is asked to stop.
    var stopReason: String?
    /// The deadline by which all of the job's processes must be gone.
    var end: ContinuousClock.Instant
    /// Whether the guard process may have killed the job because this process stalled.
    var mayBeKilledByGuard = false
  }

  /// The deadline last sent to the guard process.
  private var guardDeadline: ContinuousClock.Instant?
  /// After a missed deadline, the time until which the guard process may still be killing jobs.
  private var sweepEnd: ContinuousClock.Instant?
  /// How long the guard's kill sweep may take on an overloaded machine.
  private static var longestSweep: Duration { .seconds(5) }

  /// Creates an engine with no running jobs. Pass `nil` for `groups` to run jobs without control groups.
  public init(
    loop: EventLoop, executors: Executors, settings: JobSettings, processes: ProcessGuard, launcher: Launcher,
    groups: ControlGroups?, workspaces: Workspaces
  ) {
    self.loop = loop
    self.executors = executors
    self.settings = settings
    self.processes = processes
    self.launcher = launcher
    self.groups = groups
    self.workspaces = workspaces
  }

  /// Runs a job, and returns after cleaning up its processes and workspace.
  /// - Parameters:
  ///   - end: when the guard process kills the job, unless `extend` moves that time. The caller normally kills a job
  ///     whose lease runs out before then; this deadline covers the case that this process stalls.
  ///   - keep: receives the job's output every second, and at the end any output that the result does not contain.
  /// - Returns: the outcome; `nil` if it is unknown because the guard process may have killed the job.
  /// - Throws: on a resource shortage, in which case the job has not run.
  public func run(
    _ job: Job, by lease: WorkLease, until end: ContinuousClock.Instant, keep: @escaping KeepOutput
  ) async throws(UVError) -> WorkOutcome? {
    detectStall()
    running[lease] = Work(end: end, mayBeKilledByGuard: sweepEnd ?? .now > .now)
    await updateGuard()
    let outcome: Result<WorkOutcome, UVError>
    do throws(UVError) { outcome = .success(try await run(job, by: lease, keep)) } catch { outcome = .failure(error) }
    detectStall()
    let mayBeKilledByGuard = running.removeValue(forKey: lease)?.mayBeKilledByGuard == true
    await updateGuard()
    let ending = try outcome.get()
    return mayBeKilledByGuard && !ending.isSuccess ? nil : ending
  }

  /// A callback that persists pieces of a job's output.
  public typealias KeepOutput = @Sendable ([OutputPiece]) async throws(JobStoreError) -> Void

  private func run(_ job: Job, by lease: WorkLease, _ keep: @escaping KeepOutput) async throws(UVError) -> WorkOutcome {
    switch executors[job.executor] {
    case nil: return WorkOutcome(.error("this worker has no executor \"\(job.executor)\""))
    case .echo: return WorkOutcome(.success(job.payload))
    case .process(let executor):
      let workspace = Workspace(in: workspaces, for: executor, groups)
      var group: ControlGroups.Group?
      do throws(UVError) {
        group = try await workspace.make()
        let payloadFile = try await workspace.write(payload: job.payload)
        let outcome = try await run(job, by: lease, executor, in: workspace, payloadFile, group, keep)
        await workspace.remove(group)
        return outcome
      } catch {
        await workspace.remove(group)
        // A resource shortage is not the job's fault.
        if error.isShortage { throw error }
        return WorkOutcome(.error(executor.describeLaunchFailure(error)))
      }
    }
  }

  private func run(
    _ job: Job, by lease: WorkLease, _ executor: ProcessExecutor, in workspace: Workspace, _ payloadFile: String?,
    _ group: ControlGroups.Group?, _ keep: @escaping KeepOutput
  ) async throws(UVError) -> WorkOutcome {
    if let reason = running[lease]?.stopReason { return WorkOutcome(.error(reason)) }
    let readsInput = executor.configuration.payload == .stdin
    var order = executor.order(
      for: job, payloadFile: payloadFile,
      environment: settings.environment(of: job, executor, runner: lease.runner).map { "\($0.key)=\($0.value)" },
      wrapperEnvironment: { settings.environment(of: executor).map { "\($0.key)=\($0.value)" } }, by: launcher,
      groupBoundsProcesses: groups?.boundsProcesses ?? false)
    // If this process is paused before the spawn, the job may be running at another worker by the time it resumes.
    order.deadline = running[lease].map { GuardProcess.milliseconds(at: $0.end) }
    let process = try JobProcess(
      order, job: job.id, in: workspace.path, readsInput: readsInput, by: launcher, from: processes.pool, group: group,
      maxOutputBytes: settings.maxOutputBytes, killGrace: settings.killGrace, on: loop)
    running[lease]?.process = process
    await processes.add(process.pid)
    if let reason = running[lease]?.stopReason { await process.kill(reason) }
    let spooling = Task(executorPreference: loop) { await process.spoolOutput(keep) }
    let ending = await process.run(
      input: readsInput ? Array(job.payload.utf8) : nil,
      timeout: job.timeoutSeconds > 0 ? .milliseconds(Int64((job.timeoutSeconds * 1000).rounded(.up))) : nil)
    spooling.cancel()
    await processes.clear(after: process, of: job.id)
    // A cancelled upload marks its output as unsent only when it returns.
    await spooling.value
    if case .notStarted(let error) = ending { throw error }
    let outcome = await outcome(of: job, ending, process)
    if await process.hasMoreThanResult || !outcome.isSuccess { try? await process.keepOutput(keep) }
    return outcome
  }

  private func outcome(of job: Job, _ ending: JobEnding, _ process: JobProcess) async -> WorkOutcome {
    let stderr = await process.errorEnd
    let explanation = stderr.isEmpty ? "" : ": \(stderr)"
    if let failure = JobFailure(ending, timeoutSeconds: job.timeoutSeconds) {
      let cause: WorkOutcome.Cause? =
        switch failure.condition {
        case .timeout: .timeout
        case .signal: .signal
        case .failed, .exitStatus: nil
        }
      return WorkOutcome(.error(failure.reason + explanation), exitStatus: failure.exitStatus, cause: cause)
    }
    switch ending {
    case .stopped(let reason): return WorkOutcome(.error(reason))
    case .lost(let signal): return WorkOutcome(.error("its launcher was ended by signal \(signal)\(explanation)"))
    default: return WorkOutcome(.success(await process.text), exitStatus: 0)
    }
  }

  /// Moves a job's deadline after its lease was renewed.
  public func extend(_ lease: WorkLease, until end: ContinuousClock.Instant) async {
    guard running[lease] != nil else { return }
    running[lease]!.end = end
    await updateGuard()
  }

  /// Stops a job with SIGTERM, followed by SIGKILL after the grace period.
  public func stop(_ lease: WorkLease, _ reason: String) async {
    if running[lease]?.stopReason == nil { running[lease]?.stopReason = reason }
    await running[lease]?.process?.stop(reason)
  }

  /// Kills a job without a grace period.
  public func kill(_ lease: WorkLease, _ reason: String) async {
    if running[lease]?.stopReason == nil { running[lease]?.stopReason = reason }
    await running[lease]?.process?.kill(reason)
  }

  /// Sends the earliest deadline of the running jobs to the guard process. If that deadline passes, the guard kills all
  /// jobs, not just that one: this process has then stalled, and renews none of its leases.
  private func updateGuard() async {
    let end = running.values.map(\.end).min()
    await processes.setKillDeadline(to: end)
    // The previous deadline may have passed in the meantime.
    detectStall()
    guardDeadline = end
  }

  /// If the guard's deadline has passed, marks all running jobs as possibly killed by the guard process.
  private func detectStall() {
    guard let end = guardDeadline, end <= .now else { return }
    guardDeadline = nil
    sweepEnd = .now + Self.longestSweep
    for lease in running.keys { running[lease]!.mayBeKilledByGuard = true }
  }
}
