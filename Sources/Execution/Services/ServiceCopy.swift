import EventLoop
import JobModel

/// Keeps one copy of a service running on this machine, from `start` until `stop`.
package actor ServiceCopy {
  nonisolated let loop: EventLoop
  package nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  package nonisolated let program: CopyProgram
  package private(set) var status = CopyStatus()

  private let launcher: CopyLauncher
  private let logs: ServiceLogs
  private let logName: String
  private let stopRequests: Waiters
  private var resources: NodeResources?
  private var policy = RestartPolicy()
  private var process: JobProcess?
  private var stdout = LineAssembler()
  private var stderr = LineAssembler()
  private var isStopping = false
  private var isKilled = false
  private var keeping: Task<Void, Never>?
  /// Removes the previous workspace while the next process starts.
  private var removal: Task<Void, Never>?
  private var steadiness: Task<Void, Never>?

  package init(_ program: CopyProgram, execution: WorkExecution, logs: ServiceLogs, logName: String) {
    loop = execution.loop
    self.program = program
    launcher = execution.copyLauncher
    self.logs = logs
    self.logName = logName
    stopRequests = Waiters(on: execution.loop)
  }

  package func start(holding resources: NodeResources? = nil) {
    guard keeping == nil, !isStopping else { return }
    self.resources = resources
    keeping = Task(executorPreference: loop) { await self.keepRunning() }
  }

  /// Ends the copy for good, and returns when it has no process left.
  /// - Parameter force: skips the grace period, also that of a stop in progress.
  package func stop(force: Bool = false) async {
    if !exchange(&isStopping, with: true) { enter(keeping == nil ? .stopped : .stopping) }
    stopRequests.resumeAll()
    if !force {
      await process?.stop("stopped")
    } else if !exchange(&isKilled, with: true) {
      await process?.kill("killed")
    }
    await keeping?.value
  }

  /// The resident memory of its processes; `nil` if none runs.
  package func memoryBytes() async -> Int? {
    guard let pid = status.launcher else { return nil }
    return try? await loop.blocking { ProcessTable.residentBytes(below: pid) }
  }

  private func keepRunning() async {
    while !isStopping {
      let end = await runOnce()
      guard !isStopping else {
        note(end.reason)
        break
      }
      let isFenced = launcher.isFenced(program)
      if isFenced { policy.noteHealthy() }
      let delay = policy.noteEnd(isError: end.isError && !isFenced)
      let cause = isFenced ? CopyEnd(reason: "the node's lease expired") : end
      status.lastError = cause.explanation
      note(delay > .zero ? "\(cause.reason); restarting in \(delay / Duration.seconds(1)) s" : cause.reason)
      if delay > .zero || isFenced { enter(.backoff) }
      await pause(for: delay)
      while !isStopping, launcher.isFenced(program) { await pause(for: .milliseconds(250)) }
      if isStopping { break }
      status.restarts += 1
      enter(.starting)
    }
    await removal?.value
    await logs.flush(service: logName)
    enter(.stopped)
  }

  private func pause(for time: Duration) async {
    await stopRequests.waitUnlessCancelled(while: { !isStopping }, atMost: time)
  }

  private func runOnce() async -> CopyEnd {
    let credentials = await program.workerAccess?.issue(service: program.service, runner: program.job.runner)
    defer { if let credentials { program.workerAccess?.revoke(credentials) } }
    do throws(CopyLauncher.Failure) {
      let setup = try await launcher.prepare(program, credentials: credentials, holding: resources)
      let end = await supervise(setup)
      removal = Task(executorPreference: loop) { [earlier = removal] in
        await setup.workspace.remove(setup.group)
        await earlier?.value
      }
      return end
    } catch {
      return CopyEnd(reason: error.reason)
    }
  }

  private func supervise(_ setup: CopyLauncher.Setup) async -> CopyEnd {
    guard !isStopping else { return CopyEnd(reason: "stopped") }
    let process: JobProcess
    do throws(UVError) { process = try launcher.launch(setup) } catch {
      return CopyEnd(.notStarted(error), of: program)
    }
    self.process = process
    status.launcher = process.pid
    status.started = .now
    note("starting")
    await process.forwardOutput { bytes, isStderr in self.assumeIsolated { $0.receive(bytes, isStderr: isStderr) } }
    let watching = Task(executorPreference: loop) { await self.watchHealth(setup) }
    let end = await launcher.wait(for: process, setup, input: setup.input)
    self.process = nil
    status.launcher = nil
    status.started = nil
    log(stdout.finish(), .stdout)
    log(stderr.finish(), .stderr)
    watching.cancel()
    steadiness?.cancel()
    await watching.value
    await steadiness?.value
    return end
  }

  private func enter(_ state: CopyStatus.State) {
    status.state = state
    status.failures = policy.failures
  }

  // MARK: Health

  /// Waits, and returns whether the process is still to be watched.
  private func survives(_ time: Duration) async -> Bool {
    await pause(for: time)
    return !isStopping && !Task.isCancelled
  }

  private func watchHealth(_ setup: CopyLauncher.Setup) async {
    var delay = RestartPolicy.timeUntilHealthy
    guard let check = program.check else {
      if await survives(delay) { becomeHealthy() }
      return
    }
    var schedule = CheckSchedule(check)
    while await survives(delay) {
      let uptime = status.uptime ?? .zero
      let end = await launcher.run(check, setup)
      if isStopping || Task.isCancelled { return }
      // A node that cannot start the check could not start a successor either.
      if end.isShortage { continue }
      delay = schedule.note(passed: end.isSuccess, uptime: uptime)
      if schedule.needsRestart {
        enter(.stopping)
        await process?.stop("the check failed \(schedule.failures) times (\(end.explanation))")
        return
      }
      if schedule.failures > 0 { note("the check failed: \(end.explanation)") }
      if end.isSuccess, status.state == .starting { becomeHealthy() }
    }
  }

  private func becomeHealthy() {
    policy.noteHealthy()
    status.wasHealthy = true
    enter(.healthy)
    steadiness = Task(executorPreference: loop) { await self.becomeSteady() }
  }

  private func becomeSteady() async {
    guard await survives(RestartPolicy.timeUntilSteady) else { return }
    policy.noteSteady()
    status.failures = policy.failures
  }

  // MARK: Output

  private func receive(_ bytes: [UInt8], isStderr: Bool) {
    if isStderr { log(stderr.pass(bytes), .stderr) } else { log(stdout.pass(bytes), .stdout) }
  }

  private func note(_ event: String) { log(Array("\(event)\n".utf8), .event) }

  private func log(_ lines: [UInt8], _ stream: ServiceLogLine.Stream) {
    guard !lines.isEmpty else { return }
    let (chunk, service) = (LogChunk(replica: program.replica, stream: stream, lines: lines), logName)
    logs.assumeIsolated { $0.append(chunk, to: service) }
  }
}
