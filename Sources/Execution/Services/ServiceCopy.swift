import EventLoop
import JobModel
import Logging
import Wire

/// Keeps one copy of a service running on this machine, from `start` until `stop`.
package actor ServiceCopy {
  nonisolated let loop: EventLoop
  package nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private var program: CopyProgram
  private var facts = CopyStatus()
  private let logger: Logger
  private let launcher: CopyLauncher
  private let logs: ServiceLogs
  private let logName: String
  /// Resumed by a stop, and when the program has been executed.
  private let changes: Waiters
  private var resources: NodeResources?
  private var policy = RestartPolicy()
  private var process: JobProcess?
  private var running: CopyLauncher.Setup?
  private var worker: CopyWorker?
  /// Sends a worker the second stop signal.
  private var interruption: Task<Void, Never>?
  private var hasInterrupted = false
  /// Whether an unfinished change has yet to replace it.
  private var isOutdated = false
  /// Whether the current process would be healthy if it had made its first call.
  private var hasPassed = false
  private var stdout = LineAssembler()
  private var stderr = LineAssembler()
  /// How long the latest process ran.
  private var lastRun = Duration.zero
  private var isStopping = false
  private var isKilled = false
  private var keeping: Task<Void, Never>?
  /// Removes the previous workspace while the next process starts.
  private var removal: Task<Void, Never>?
  private let createdAt = ContinuousClock.now

  /// A worker that has made no call in this time seems only to submit jobs.
  private static var timeToCall: Duration { .seconds(TestDelays.capped(20)) }

  package init(_ program: CopyProgram, execution: WorkExecution, logs: ServiceLogs, logName: String, logger: Logger) {
    self.logger = logger
    loop = execution.loop
    self.program = program
    launcher = execution.copyLauncher
    self.logs = logs
    self.logName = logName
    changes = Waiters(on: execution.loop)
    if program.workerAccess != nil { facts.firstCall = program.firstCall }
  }

  package var status: CopyStatus {
    var current = facts
    (current.failures, current.hasCrashed) = (policy.failures(at: .now), policy.hasCrashed)
    if awaitsExec { current.started = .now }
    if worker?.activity.lastCall != nil { current.firstCall = .made }
    // After a restart in place, the process is older than what the node knows of it.
    if current.firstCall == .unknown, min(current.longestRun, createdAt.duration(to: .now)) >= Self.timeToCall {
      current.firstCall = .optional
    }
    return current
  }

  /// Whether it has no process, and will get none.
  package var hasEnded: Bool { isStopping && process == nil }

  /// Whether the launcher has yet to execute the program, which can take seconds on a busy machine.
  private var awaitsExec: Bool { process != nil && facts.started == nil }

  package func start(holding resources: NodeResources? = nil) {
    guard keeping == nil, !isStopping else { return }
    self.resources = resources
    launcher.trees.retain(program.job.codeTree)
    keeping = Task(executorPreference: loop) { await self.keepRunning() }
  }

  /// Ends the copy for good, and returns when it has no process left.
  /// - Parameter force: skips the grace period, also that of a stop in progress.
  package func stop(force: Bool = false) async {
    if !exchange(&isStopping, with: true) { enter(keeping == nil ? .stopped : .stopping) }
    changes.resumeAll()
    launcher.processes.gate.dismiss(ObjectIdentifier(self))
    if !force {
      await terminate("stopped")
    } else if !exchange(&isKilled, with: true) {
      await process?.kill("killed")
    }
    await keeping?.value
  }

  private func terminate(_ reason: String) async {
    if worker != nil, process != nil, interruption == nil {
      interruption = Task(executorPreference: loop) { [loop, grace = program.stopGrace] in
        if (try? await loop.sleep(for: grace)) != nil { await self.interruptWorker() }
      }
    }
    await process?.stop(reason)
  }

  /// Repeats the signal to a worker that is stopping, so that it interrupts its jobs before it is killed.
  package func interruptWorker() async {
    guard interruption != nil, !exchange(&hasInterrupted, with: true) else { return }
    note("the grace period is over; repeating the stop signal")
    await process?.repeatStop()
  }

  /// The resident memory of its processes; `nil` if none runs.
  package func memoryBytes() async -> Int? {
    guard let pid = facts.launcher else { return nil }
    return try? await loop.blocking { ProcessTable.residentBytes(below: pid) }
  }

  /// `nil` if none runs.
  package func mainProcess() async -> MainProcess? {
    guard let pid = facts.launcher, let running else { return nil }
    let (isSandboxed, file) = (running.executor.isSandboxed, running.payloadFile)
    let found = try? await loop.blocking { MainProcess(launcher: pid, isSandboxed: isSandboxed, payloadFile: file) }
    return facts.launcher == pid ? found : nil
  }

  /// Sends a signal to the main process.
  /// - Returns: that process, or why it got no signal.
  package func send(_ signal: Int32, named name: String) async -> (pid: Int32?, refusal: String?) {
    guard let main = await mainProcess() else { return (nil, "it has no process") }
    // The main process may have ended, and another child would then be listed first.
    if isStopping || facts.state == .stopping { return (nil, "it is stopping") }
    if let refusal = main.send(signal) { return (nil, refusal) }
    note("sent \(name)")
    return (main.pid, nil)
  }

  /// Lets the copy outlast the node's lease from now on, without a restart.
  package func releaseFromLease() {
    program.isExclusive = false
    if let pid = facts.launcher { launcher.processes.assumeIsolated { $0.exempt(ifRunning: pid) } }
  }

  /// Makes the copy end with the lease that a majority grants the node, without a restart.
  package func bindToLease() {
    program.isExclusive = true
    if let pid = facts.launcher { launcher.processes.assumeIsolated { $0.bind(ifRunning: pid) } }
  }

  /// This setting changes without a new copy.
  package func setHealthyAfter(_ time: Duration) { program.healthyAfter = time }

  package func setOutdated(_ value: Bool) { isOutdated = value }

  /// Returns why no process of this copy could start on this node, as far as that is known without a launch.
  package func obstacle() async -> String? { await launcher.obstacle(to: program) }

  /// Whether the node is still preparing the program's code.
  package var awaitsCode: Bool {
    program.job.codeTree.map { !launcher.trees.isReady($0) && launcher.trees.failure(of: $0) == nil } ?? false
  }

  private func waitForCode() async throws(CopyLauncher.Failure) {
    guard let tree = program.job.codeTree, !launcher.trees.isReady(tree) else { return }
    if awaitsCode { note("waiting for its code to be prepared") }
    facts.launchingSince = nil
    while awaitsCode, !isStopping { _ = await launcher.trees.wait(for: tree, atMost: .milliseconds(200)) }
    facts.launchingSince = .now
    if launcher.trees.isReady(tree) { return }
    throw CopyLauncher.Failure(reason: launcher.trees.failure(of: tree).map(CopyLauncher.describe) ?? "stopped")
  }

  private func keepRunning() async {
    // A process that a restart in place has kept must be awaited in any case.
    while !isStopping || process != nil {
      if facts.started == nil { facts.launchingSince = .now }
      let end = await runOnce()
      await endWorker()
      facts.launchingSince = nil
      guard !isStopping else {
        note(end.reason)
        break
      }
      let isFenced = launcher.isFenced(program)
      if isFenced { policy.noteHealthy() }
      var cause = isFenced ? CopyEnd(reason: "the node's lease expired") : end
      if cause.isSuccess, !policy.isHealthy {
        let hasPipe = program.job.payload.contains(" | ")
        cause.advice = CopyEnd.earlyExitAdvice + (hasPipe ? "; \(CopyEnd.pipeAdvice)" : "")
      }
      let isFailure = !isFenced && !(end.isSuccess && policy.isHealthy)
      let delay = policy.noteEnd(isError: isFailure, hasLasted: lastRun >= program.healthyAfter, at: .now)
      if isFailure { facts.totalFailures += 1 }
      if isFailure { facts.restartsImmediately = delay == .zero }
      if isFailure || isFenced { facts.healthySince = nil }
      facts.lastError = cause.explanation
      logger.log(
        level: isFailure ? .warning : .info, "service copy exited",
        metadata: ["service": "\(program.service)", "replica": "\(program.replica)", "reason": "\(cause.reason)"])
      note(delay > .zero ? "\(cause.reason); restarting in \(delay / Duration.seconds(1)) s" : cause.reason)
      if delay > .zero || isFenced { enter(.backoff) }
      await pause(for: delay)
      while !isStopping, launcher.isFenced(program) { await pause(for: .milliseconds(250)) }
      if isStopping { break }
      facts.restarts += 1
      enter(.starting)
    }
    await removal?.value
    launcher.trees.release(program.job.codeTree)
    await logs.flush(service: logName)
    enter(.stopped)
  }

  private func pause(for time: Duration) async {
    await changes.waitUnlessCancelled(while: { !isStopping }, atMost: time)
  }

  private func runOnce() async -> CopyEnd {
    do throws(CopyLauncher.Failure) {
      let setup = try await prepare()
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

  private func endWorker() async {
    interruption.take()?.cancel()
    hasInterrupted = false
    facts.firstCall = status.firstCall
    guard let count = await worker.take()?.end(isPlanned: isStopping || launcher.isFenced(program)), count > 0 else {
      return
    }
    note("the worker has left \(count) unfinished job\(count == 1 ? "" : "s")")
  }

  private func prepare() async throws(CopyLauncher.Failure) -> CopyLauncher.Setup {
    if let running { return running }
    try await waitForCode()
    await launcher.processes.waitUntilThawed()
    let issued = await CopyWorker.issue(for: program)
    worker = issued?.worker
    return try await launcher.prepare(program, credentials: issued?.credentials, holding: resources)
  }

  private func supervise(_ setup: CopyLauncher.Setup) async -> CopyEnd {
    let (gate, owner) = (launcher.processes.gate, ObjectIdentifier(self))
    if process == nil, !isStopping { await gate.waitForTurn(in: .services, as: owner) }
    if process == nil, !isStopping {
      do throws(UVError) {
        process = try launcher.launch(current(setup)) { self.assumeIsolated { $0.noteExec() } }
      } catch {
        return CopyEnd(.notStarted(error), of: program)
      }
      running = setup
      note("starting")
    }
    guard let process else { return CopyEnd(reason: "stopped") }
    facts.launcher = process.pid
    await process.forwardOutput { bytes, isStderr in self.assumeIsolated { $0.receive(bytes, isStderr: isStderr) } }
    hasPassed = false
    let watching = Task(executorPreference: loop) { await self.watchHealth(setup) }
    let calls = facts.firstCall.delaysHealth ? Task(executorPreference: loop) { await self.awaitFirstCall() } : nil
    let access = setup.executor.confinement.map { rules in
      Task(executorPreference: loop) { await self.watchAccess(under: rules) }
    }
    launcher.executors.automatic?.noteStart(of: process, "service", program.service, by: setup.executor)
    let end = await launcher.wait(for: process, setup, input: setup.input)
    launcher.executors.automatic?.noteEnd(of: process)
    self.process = nil
    running = nil
    (facts.lostPaths, facts.newPaths) = ([], [])
    lastRun = facts.uptime ?? .zero
    facts.longestEndedRun = facts.longestRun
    facts.launcher = nil
    facts.started = nil
    log(stdout.finish(), .stdout)
    log(stderr.finish(), .stderr)
    watching.cancel()
    calls?.cancel()
    gate.dismiss(owner)
    access?.cancel()
    await watching.value
    await calls?.value
    await access?.value
    return end
  }

  /// `releaseFromLease` may have been called since the setup was made.
  private func current(_ setup: CopyLauncher.Setup) -> CopyLauncher.Setup {
    var setup = setup
    setup.program.isExclusive = program.isExclusive
    return setup
  }

  private func noteExec() {
    guard awaitsExec else { return }
    (facts.started, facts.launchingSince, facts.hasLaunched) = (.now, nil, true)
    changes.resumeAll()
  }

  private func enter(_ state: CopyStatus.State) { facts.state = state }

  // MARK: Health

  /// Waits, and returns whether the process is still to be watched.
  private func survives(_ time: Duration) async -> Bool {
    await pause(for: time)
    return !isStopping && !Task.isCancelled
  }

  /// Returns when the program runs, or ends a process that has not got there in the time that its check allows.
  private func watchExec() async {
    let (start, limit) = (SuspendingClock.now, program.check.map(CheckSchedule.timeToStart))
    while awaitsExec {
      await changes.waitUnlessCancelled(while: { awaitsExec && !isStopping }, atMost: .seconds(1))
      // A restart in place loses the pipe that reports the exec.
      if awaitsExec, await mainProcess() != nil { noteExec() }
      if isStopping || Task.isCancelled { return }
      if awaitsExec, let limit, start.duration(to: .now) >= limit {
        enter(.stopping)
        await process?.stop("its program has not started in \(limit.components.seconds) s")
        return
      }
    }
  }

  private func watchHealth(_ setup: CopyLauncher.Setup) async {
    await watchExec()
    if facts.state == .stopping { return }
    var delay = RestartPolicy.timeUntilHealthy
    guard let check = program.check else {
      if await survives(delay) { becomeHealthy() }
      return
    }
    var schedule = CheckSchedule(check)
    var (hasSkipped, hasAdvised) = (false, false)
    while await survives(delay) {
      let uptime = facts.uptime ?? .zero
      guard let end = await launcher.run(check, current(setup), as: ObjectIdentifier(self)) else {
        if !exchange(&hasSkipped, with: true) {
          note("the check is skipped, as the runner may run only fixed programs")
        }
        if facts.state == .starting { becomeHealthy() }
        delay = check.interval
        continue
      }
      if isStopping || Task.isCancelled { return }
      // A node that cannot start the check could not start a successor either.
      if end.isShortage { continue }
      delay = schedule.note(passed: end.isSuccess, uptime: uptime)
      if !end.isSuccess { (facts.healthySince, hasPassed) = (nil, false) }
      // The check may read the files of the new version, and a restart would load them.
      let isSpared = isOutdated && worker?.isActive == true
      if schedule.needsRestart, !isSpared {
        enter(.stopping)
        await terminate("the check failed \(schedule.failures) times (\(end.explanation))")
        return
      }
      // Advice does not wait for the end of the start period.
      let advises = end.advice != nil && !exchange(&hasAdvised, with: true)
      if schedule.failures > 0 || advises { note("the check failed: \(end.explanation)") }
      if end.isSuccess { becomeHealthy() }
    }
  }

  private func awaitFirstCall() async {
    let mustCall = facts.firstCall == .awaited
    let limit = max(mustCall ? .seconds(TestDelays.capped(120)) : Self.timeToCall, program.check?.startPeriod ?? .zero)
    while status.firstCall.delaysHealth, facts.uptime ?? .zero < limit {
      guard await survives(.milliseconds(100)) else { return }
    }
    let silence = "it has not asked for jobs, unlike the copy that it replaced"
    if mustCall, program.failsWithoutCall, status.firstCall != .made {
      enter(.stopping)
      return await terminate(silence)
    }
    facts.firstCall = status.firstCall == .made ? .made : mustCall ? .missed : .unknown
    if facts.firstCall == .missed { note(silence) }
    if hasPassed, facts.state == .starting { becomeHealthy() }
  }

  private func becomeHealthy() {
    hasPassed = true
    if facts.firstCall.delaysHealth { return }
    policy.noteHealthy()
    facts.wasHealthy = true
    enter(.healthy)
    if facts.healthySince == nil { facts.healthySince = .now }
  }

  private func watchAccess(under confinement: Confinement) async {
    guard var entries = try? await loop.blocking({ GrantedEntries(confinement) }) else { return }
    let lostBeforeRestart = facts.lostPaths
    while await survives(.seconds(TestDelays.capped(5))) {
      let refreshed = try? await loop.blocking { [entries] in
        var next = entries
        next.refresh()
        return next
      }
      guard let refreshed, !Task.isCancelled else { continue }
      entries = refreshed
      facts.lostPaths = entries.replaced.union(lostBeforeRestart).sorted()
      facts.newPaths = entries.added.sorted()
    }
  }

  // MARK: Restart in place

  /// Stops reading the output, and writes what has been read.
  package func suspendOutput() async {
    await process?.suspendOutput()
    await logs.flush(service: logName)
  }

  package func keep() -> KeptCopy {
    var start: KeptCopy.Start?
    if let running, let kept = process?.assumeIsolated({ $0.keep() }) {
      start = KeptCopy.Start(
        process: kept, job: running.program.job, workspace: "\(running.workspace.name)",
        payloadFile: running.payloadFile,
        environment: running.order.environment, workerKey: worker?.key, stdout: WireBytes(stdout.unfinished),
        stderr: WireBytes(stderr.unfinished))
    }
    return KeptCopy(status: facts, policy: policy, start: start)
  }

  /// In place of `start`: continues a kept copy.
  package func resume(_ adopted: AdoptedCopy, holding resources: NodeResources?) {
    let firstCall = facts.firstCall
    (facts, policy) = (adopted.kept.status, adopted.kept.policy)
    facts.hasLaunched = facts.started != nil || facts.wasHealthy
    facts.firstCall = facts.wasHealthy && program.workerAccess != nil ? .unknown : firstCall
    if let kept = adopted.kept.start, let parts = adopted.parts {
      (process, running) = (parts.process, launcher.setup(of: program, kept, parts))
      worker = CopyWorker.restore(kept.workerKey, for: program)
      receive(kept.stdout.bytes, isStderr: false)
      receive(kept.stderr.bytes, isStderr: true)
    } else {
      if facts.state == .backoff { facts.restarts += 1 }
      enter(.starting)
    }
    start(holding: resources)
  }

  // MARK: Output

  private func receive(_ bytes: [UInt8], isStderr: Bool) {
    if isStderr { log(stderr.pass(bytes), .stderr) } else { log(stdout.pass(bytes), .stdout) }
  }

  /// Adds a line to the service's log.
  package func note(_ event: String) { log(Array("\(event)\n".utf8), .event) }

  private func log(_ lines: [UInt8], _ stream: ServiceLogLine.Stream) {
    guard !lines.isEmpty else { return }
    let (chunk, service) = (LogChunk(replica: program.replica, stream: stream, lines: lines), logName)
    logs.assumeIsolated { $0.append(chunk, to: service) }
    launcher.settings.outputSink?.append(
      lines, stream, of: .service(program.service, runner: program.job.runner, replica: program.replica))
  }
}
