import EventLoop
import Glibc
import JobFiles
import JobModel

/// Runs attempts on this machine, for a node or a remote worker: workspace, launch, output, report and cleanup.
public actor WorkExecution {
  nonisolated let loop: EventLoop
  public nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  let executors: Executors
  let settings: JobSettings
  let processes: ProcessGuard
  let launcher: Launcher
  let groups: ControlGroups?
  let workspaces: Workspaces
  package nonisolated let health: StartHealth
  package nonisolated let trees: CodeTrees
  /// The attempts of other owners.
  var leased: [WorkLease: Attempt] = [:]
  /// The attempts whose start is recorded, until their launch or report.
  private var unlaunched: [ObjectIdentifier: (attempt: Attempt, source: any WorkSource)] = [:]
  private(set) var fileProvider: FileProvider = { _, _, _ in nil }

  /// How long a job must live before its process and output are stored, which saves short jobs the writes.
  private static var timeUntilRecorded: Duration { .milliseconds(50) }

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
    trees = CodeTrees(beside: workspaces)
    health = StartHealth(
      ExecutorTrial(
        settings: settings, processes: processes, launcher: launcher, groups: groups, workspaces: workspaces))
  }

  package nonisolated var enforcesMemory: Bool { groups?.enforcesMemory ?? false }

  nonisolated var copyLauncher: CopyLauncher {
    CopyLauncher(
      executors: executors, settings: settings, processes: processes, launcher: launcher, groups: groups,
      workspaces: workspaces, trees: trees)
  }

  package typealias FileProvider = @Sendable (JobID, WorkLease?, _ attempt: Int?) -> (any AttemptFiles)?

  /// Sets where attempts get their inputs and leave their artifacts.
  package func provideFiles(by provider: @escaping FileProvider) { fileProvider = provider }

  /// Runs an attempt, and returns when its source has the report and its workspace is gone.
  ///
  /// The workspace is made while the source commits the start, and removed while it commits the end, since the CPUs
  /// would otherwise wait for the disk.
  func run(_ attempt: Attempt, from source: any WorkSource) async {
    if let launch = attempt.launch { return await resume(attempt, launch, for: source) }
    guard case .process(let executor)? = executors[attempt.executor] else {
      guard var assignment = await assignment(of: attempt, from: source) else { return }
      let refusal = loadSecrets(of: &assignment, attempt)
      return await finish(attempt, refusal ?? reportWithoutProcess(attempt, assignment), to: source)
    }
    let workspace = Workspace(in: workspaces, for: executor, groups)
    let making = Task(executorPreference: loop) {
      let script = await source.expectedJob().map { executor.script(of: $0) }
      let group = await Result.of { () async throws(UVError) in
        try await workspace.make(expecting: script?.text, declaredMemory: attempt.resources?.memoryBytes)
      }
      return (group: group, script: script)
    }
    guard var assignment = await assignment(of: attempt, from: source) else {
      return await workspace.remove(try? await making.value.group.get())
    }
    let tree = assignment.job.codeTree
    trees.retain(tree)
    defer { trees.release(tree) }
    var refusal = loadSecrets(of: &assignment, attempt)
    // The owner may know of a new release before this node does. The wait keeps the job from bouncing between them.
    if let tree, await !trees.wait(for: tree, atMost: .seconds(1)) {
      refusal = report(lacking: tree, for: assignment.job)
    }
    if let refusal {
      await finish(attempt, refusal, to: source)
      return await workspace.remove(try? await making.value.group.get())
    }
    unlaunched[ObjectIdentifier(attempt)] = (attempt, source)
    let begun = ContinuousClock.now
    var group: ControlGroups.Group?
    var report: AttemptReport
    var files: Result<WorkspaceFiles, InputFailure>?
    do throws(UVError) {
      let made = await making.value
      group = try made.group.get()
      let script = executor.script(of: assignment.job, reusing: made.script)
      let payloadFile = try await workspace.write(payload: script.text)
      if assignment.job.features.contains(.files) {
        files = await stage(assignment, attempt, in: workspace, executor)
      }
      let mask = await assignment.makeMask()
      let route = await settings.route(for: assignment.job, executor, secrets: assignment.secrets)?.variables() ?? [:]
      await processes.gate.waitForTurn(in: .jobs)
      // Do not suspend between these checks and the launch: a cancelled attempt counts as quiescent.
      if case .cancelled(let reason) = attempt.state {
        report = AttemptReport(.released, summary: reason)
      } else if isFenced {
        report = AttemptReport(.released, obstacle: .fenced)
      } else if case .failure(let error)? = files {
        report = .notStarted(
          "cannot provide the inputs: \(error.reason)", error.fault, summary: "cannot provide the inputs")
      } else {
        let process = try launch(
          attempt, assignment, by: executor, in: workspace, script, payloadFile, group, mask, route)
        unlaunched[ObjectIdentifier(attempt)] = nil
        source.noteLaunch(after: begun.duration(to: .now))
        await process.countTime(from: begun)
        let staged = try? files?.get()
        for warning in staged?.warnings ?? [] { await process.warn(warning) }
        let launched = Attempt.Launch(
          process: process, assignment: assignment, executor: executor, workspace: workspace, files: staged, mask: mask)
        report = try await complete(attempt, launched, begunAt: begun, for: source)
      }
    } catch {
      report = Self.report(error, of: executor, assignment.job)
      if error.isShortage { await health.noteShortage(of: executor, error) }
    }
    if report.startFault != nil {
      attempt.state = .exited(attempt.process)
      // The job's own inputs may have filled the disk.
      await workspace.remove(group)
      if case .failure(let error)? = files, error.lacksSpace, await health.diskFault() != nil {
        report = Self.report(UVError(errno: ENOSPC, operation: "write the inputs"), of: executor, assignment.job)
      } else if await health.confirmFault(of: executor, report.summary ?? "") {
        report.startFault = .machine
      }
      return await finish(attempt, report, to: source)
    }
    async let removal: Void = { [group] in await workspace.remove(group) }()
    await finish(attempt, report, to: source)
    await removal
  }

  /// Returns an attempt's job once it may begin; `nil` if it is not to run after all.
  private func assignment(of attempt: Attempt, from source: any WorkSource) async -> Assignment? {
    guard let assignment = await source.fetch() else {
      source.place?.leave()
      return nil
    }
    if let place = source.place, await !place.awaitTurn() {
      await finish(attempt, AttemptReport(.released), to: source)
      return nil
    }
    attempt.begunAt = .now
    return assignment
  }

  /// A node without the current release takes no further job. It does take others after a step of an earlier one, so
  /// it declines that step until it has prepared the tree.
  private func report(lacking tree: String, for job: Job) -> AttemptReport {
    guard job.release != nil else { return AttemptReport(.released) }
    trees.want(tree)
    let failure = trees.failure(of: tree).map(CopyLauncher.describe)
    return .declined(failure ?? "the code of its release is not prepared yet", patience: .seconds(3600))
  }

  /// Continues an attempt that a restart in place has kept.
  private func resume(_ attempt: Attempt, _ launch: Attempt.Launch, for source: any WorkSource) async {
    let report: AttemptReport
    do throws(UVError) { report = try await complete(attempt, launch, begunAt: nil, for: source) } catch {
      report = Self.report(error, of: launch.executor, launch.assignment.job)
    }
    await finish(attempt, report, to: source)
    await launch.workspace.remove(launch.process.group)
    trees.release(launch.assignment.job.codeTree)
  }

  /// Waits for the end of a launched attempt, and collects its artifacts.
  private func complete(
    _ attempt: Attempt, _ launch: Attempt.Launch, begunAt begun: ContinuousClock.Instant?, for source: any WorkSource
  ) async throws(UVError) -> AttemptReport {
    attempt.launch = launch
    executors.automatic?.noteStart(of: launch.process, "job", launch.assignment.job.id.rawValue, by: launch.executor)
    defer {
      attempt.launch = nil
      executors.automatic?.noteEnd(of: launch.process)
    }
    var report = try await supervise(attempt, launch, for: source)
    if let begun { await health.noteStart(by: attempt.executor, at: begun) }
    if let reason = fenceReason(of: attempt, report.end, source) { (report.end, report.summary) = (.fenced, reason) }
    await launch.files?.collect(after: &report, mask: launch.mask, timeoutSeconds: launch.assignment.timeoutSeconds)
    return report
  }

  private func loadSecrets(of assignment: inout Assignment, _ attempt: Attempt) -> AttemptReport? {
    let refusal = assignment.loadSecrets(from: settings.secrets)
    if refusal?.startFault != nil, let cause = refusal?.summary {
      health.assumeIsolated { [job = assignment.job] in $0.noteUnreadableSecrets(of: job, on: attempt.runner, cause) }
    }
    return refusal
  }

  private struct InputFailure: Error {
    let reason: String
    let fault: StartFault?
    let lacksSpace: Bool
  }

  private func stage(_ assignment: Assignment, _ attempt: Attempt, in workspace: Workspace, _ executor: ProcessExecutor)
    async
    -> Result<WorkspaceFiles, InputFailure>
  {
    let job = assignment.job
    let service = fileProvider(job.id, attempt.lease, assignment.attempt)
    do {
      return .success(
        try await WorkspaceFiles(for: job, attempt, in: workspace.path, by: executor, from: service, on: loop))
    } catch {
      let code = (error as? FileError)?.code
      // These follow from the names of the job's files.
      let isLocal = code.map { ![EEXIST, EISDIR, ENOTDIR, ELOOP, ENAMETOOLONG].contains($0) }
      let mayWorkElsewhere = isLocal == true || service?.isTransient(error) == true
      return .failure(
        InputFailure(reason: "\(error)", fault: mayWorkElsewhere ? .unknown : nil, lacksSpace: code == ENOSPC))
    }
  }

  private func finish(_ attempt: Attempt, _ report: AttemptReport, to source: any WorkSource) async {
    unlaunched[ObjectIdentifier(attempt)] = nil
    attempt.state = .exited(attempt.process)
    if let release = attempt.release { return await release.value }
    var report = report
    report.duration = attempt.begunAt?.duration(to: .now)
    if await source.place?.finish(report) != true { try? await source.finish(report) }
  }

  /// Gives back the jobs that wait for their workspaces, without counting the attempt. Their tasks cannot be
  /// interrupted, and end when the disk responds.
  package func releaseUnlaunched(_ reason: String) {
    for (attempt, source) in exchange(&unlaunched, with: [:]).values {
      attempt.stop(reason)
      source.place?.leave()
      attempt.release = Task(executorPreference: loop) {
        try? await source.finish(AttemptReport(.released, summary: attempt.stopReason))
      }
    }
  }

  private func reportWithoutProcess(_ attempt: Attempt, _ assignment: Assignment) -> AttemptReport {
    let job = assignment.job
    if case .cancelled(let reason) = attempt.state { return AttemptReport(.released, summary: reason) }
    guard executors[job.executor] != nil else {
      let reason = "this \(attempt.lease == nil ? "node" : "worker") has no executor \"\(job.executor)\""
      return .notStarted(reason, .machine)
    }
    guard job.features.isSubset(of: .withoutProcess) else {
      let reason = "executor \"\(job.executor)\" takes no arguments or files"
      return AttemptReport(.aborted(reason), summary: reason)
    }
    var copy = OutputCopy(to: settings.outputSink, of: job.id, runner: attempt.runner, attempt: assignment.attempt)
    copy?.pass(Array(job.payload.utf8), isStderr: false)
    copy?.finish()
    return AttemptReport(
      .finished(WorkOutcome(.success(job.payload))), output: JobOutput(stdout: Array(job.payload.utf8)))
  }

  private func launch(
    _ attempt: Attempt, _ assignment: Assignment, by executor: ProcessExecutor, in workspace: Workspace,
    _ script: JobScript, _ payloadFile: String?, _ group: ControlGroups.Group?, _ mask: OutputMask?,
    _ route: [VariableName: String]
  ) throws(UVError) -> JobProcess {
    let job = assignment.job
    var variables = settings.environment(
      of: job, executor, runner: attempt.runner, secrets: assignment.secrets, in: workspace.path,
      holding: attempt.resources)
    if let number = assignment.attempt, variables["HERO_ATTEMPT"] == nil { variables["HERO_ATTEMPT"] = String(number) }
    variables.merge(route) { $1 }
    trees.describe(job.codeTree, workspace: workspace.path, in: &variables)
    var order = executor.order(
      for: job, payloadFile: payloadFile, environment: variables.map { "\($0.key)=\($0.value)" },
      wrapperEnvironment: { settings.environment(of: executor).map { "\($0.key)=\($0.value)" } }, by: launcher,
      groupBoundsProcesses: groups?.boundsProcesses ?? false, prepared: script)
    trees.grant(job.codeTree, to: &order)
    order.leftovers = job.options?.waitFor == .all ? .wait : job.rules.grace ? .grace : .report
    // If this process is paused before the spawn, the job may be running elsewhere by the time it resumes.
    let leaseEnd = attempt.deadline
    order.deadline = processes.assumeIsolated { $0.deadlineMilliseconds(orEarlier: leaseEnd) }
    if leaseEnd != nil { processes.assumeIsolated { $0.setLaunchDeadline(to: leaseEnd) } }
    defer { if leaseEnd != nil { processes.assumeIsolated { $0.setLaunchDeadline(to: nil) } } }
    let process = try processes.gate.spawn { () throws(UVError) in
      try JobProcess(
        order, job: job.id, in: workspace.path,
        readsInput: executor.configuration.payload == .stdin || job.attachments.stdin != nil, by: launcher,
        from: processes.pool, group: group, maxOutputBytes: settings.maxOutputBytes, killGrace: settings.killGrace,
        on: loop, mask: mask, onExec: assignment.onExec)
    }
    register(process, of: attempt, assignment)
    return process
  }

  func register(_ process: JobProcess, of attempt: Attempt, _ assignment: Assignment) {
    if let sink = settings.outputSink {
      let (job, runner, number) = (assignment.job.id, attempt.runner, assignment.attempt)
      process.assumeIsolated { $0.copyOutput(OutputCopy(to: sink, of: job, runner: runner, attempt: number)) }
    }
    attempt.state = .running(process)
    if let lease = attempt.lease, let leaseEnd = attempt.deadline {
      processes.assumeIsolated { $0.add(process.pid, under: lease, until: leaseEnd) }
    } else {
      processes.assumeIsolated { $0.add(process.pid) }
    }
  }

  private func supervise(
    _ attempt: Attempt, _ launch: Attempt.Launch, for source: any WorkSource
  ) async throws(UVError) -> AttemptReport {
    let (process, assignment, executor, stdin) = (
      launch.process, launch.assignment, launch.executor, launch.files?.stdin
    )
    defer { finishCopy(of: process) }
    if let limit = assignment.maxResultBytes { await process.streamOutput(resultBytes: limit) }
    let recording = DelayedTask(after: Self.timeUntilRecorded, on: loop) {
      await source.noteRunning(process.pid)
      await process.spoolOutput { (pieces) async throws(JobStoreError) in
        do throws(WorkSourceError) { try await source.keep(pieces) } catch {
          if case .refused = error { await process.stopWaitingForStore() }
          throw .unavailable("\(error)")
        }
      }
    }
    let (job, seconds) = (assignment.job, assignment.timeoutSeconds)
    let ending = await process.run(
      input: executor.configuration.payload == .stdin ? Array(job.payload.utf8) : nil, inputFile: stdin,
      timeout: seconds > 0 && !launch.isKept ? .milliseconds(Int64((seconds * 1000).rounded(.up))) : nil)
    attempt.mayBeKilledByGuard = attempt.hasMissedDeadline || isFenced
    let spooling = recording.cancel()
    await processes.clear(after: process, of: job.id)
    attempt.state = .exited(process)
    // An upload in flight could overwrite the last piece. A store of this process writes them in order.
    if attempt.lease != nil { await spooling?.value }
    if case .notStarted(let error) = ending { throw error }
    if !executor.configuration.wrapper.isEmpty, ending == .exited(126) || ending == .exited(127) {
      // The launcher behind a wrapper can only print its failure. So can a job, hence the check.
      let message = await process.errorEnd
      let error = UVError(errno: ending == .exited(127) ? ENOENT : ENOEXEC, operation: "run it behind the wrapper")
      if message.contains("hero-launcher: cannot run "),
        await health.confirmFault(of: executor, executor.describeLaunchFailure(error))
      {
        throw error
      }
    }
    if ending == .exited(127), !executor.configuration.honoursShebang, job.environment["PATH"] == nil {
      // The same holds for env(1) in the first line of an executor's script.
      let message = await process.errorEnd
      let error = UVError(errno: ENOENT, operation: "find its interpreter")
      let isFromEnv = message.hasPrefix("/usr/bin/env: ") || message.hasPrefix("env: ")
      if isFromEnv, await health.confirmFault(of: executor, executor.describeLaunchFailure(error)) { throw error }
    }
    return await process.report(ending, timeoutSeconds: seconds, notesLeftovers: job.options?.waitFor == nil)
  }

  private func finishCopy(of process: JobProcess) { process.assumeIsolated { $0.finishCopy() } }

  /// Describes a failed launch. A shortage or an expired lease is not the job's fault.
  private static func report(_ error: UVError, of executor: ProcessExecutor, _ job: Job) -> AttemptReport {
    if error == LaunchReport.tooLate { return AttemptReport(.released, obstacle: .late("\(error)")) }
    if error.isShortage {
      let user = executor.runsAsOtherUser ? executor.account?.uid : nil
      return AttemptReport(.released, obstacle: .shortage(error, user: user))
    }
    if error.operation == LaunchReport.enteringDirectory, let directory = job.options?.directory {
      return .notStarted("cannot \(UVError(code: error.code, operation: "\(error.operation) \(directory)"))", .unknown)
    }
    return .notStarted(executor.describeLaunchFailure(error), executor.fault(for: error, of: job))
  }

  // MARK: Leases

  /// Runs a job of another owner, which the guard process kills at `end` unless `extend` moves that time.
  func run(
    _ job: Job, by lease: WorkLease, until end: ContinuousClock.Instant, from source: any WorkSource,
    holding resources: NodeResources? = nil
  ) async {
    let attempt = leased[lease] ?? Attempt(of: lease.runner, executor: job.executor, lease: lease, resources: resources)
    leased[lease] = attempt
    attempt.deadline = end
    await run(attempt, from: source)
    leased[lease] = nil
  }

  /// Moves a job's deadline after its lease was renewed.
  public func extend(_ lease: WorkLease, until end: ContinuousClock.Instant) async {
    guard let attempt = leased[lease] else { return }
    if let pid = attempt.process?.pid { await processes.extend(pid, under: lease, until: end) }
    attempt.deadline = end
  }

  /// Stops a job with SIGTERM, followed by SIGKILL after the grace period.
  public func stop(_ lease: WorkLease, _ reason: String) async { leased[lease]?.stop(reason) }

  /// Kills a job without a grace period.
  public func kill(_ lease: WorkLease, _ reason: String) async { leased[lease]?.stop(reason, kills: true) }

  func interrupt(_ lease: WorkLease, _ reason: String) { leased[lease]?.interrupt(reason) }

  func fence(_ lease: WorkLease, _ reason: String) { leased[lease]?.fence(reason) }

  /// Whether a leased job has a process, or may yet get one.
  package func isExecuting(_ lease: WorkLease) -> Bool { leased[lease]?.isQuiescent == false }

  /// Whether that holds for any leased job.
  package var isExecutingLeases: Bool { leased.values.contains { !$0.isQuiescent } }

  /// Whether the node's lease on a shared store has run out, so that no job may run here.
  private var isFenced: Bool { processes.assumeIsolated { $0.isPastKillDeadline } }

  /// Returns why an attempt was killed, if its failure may be due to the end of a lease and not the job's own.
  private func fenceReason(of attempt: Attempt, _ end: AttemptEnd, _ source: any WorkSource) -> String? {
    if case .interrupted = end, attempt.stopReason == nil, let reason = attempt.fenceReason { return reason }
    guard !end.isSuccess, attempt.mayBeKilledByGuard else { return nil }
    return attempt.fenceReason ?? (attempt.hasMissedDeadline ? source.lapseReason : "the lease of its node is over")
  }
}
