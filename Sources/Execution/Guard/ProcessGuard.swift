import EventLoop
import Glibc
import JobModel
import Logging

/// Ensures that no process of a job outlives the job or the node.
///
/// Normally the job's launcher does this (Sources/C/CLauncher), but a job that runs under the node's user id can kill its
/// launcher. The descendants are then reparented to the node (prctl(2), PR_SET_CHILD_SUBREAPER), which kills and reaps
/// them. If the node dies or stalls, the guard process tells the launchers to end their jobs.
public actor ProcessGuard {
  package nonisolated let loop: EventLoop
  public nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }

  nonisolated let gate: SpawnGate
  private let command: [String]?
  private let logger: Logger
  /// Launchers of running jobs.
  private var launchers: Set<Int32> = []
  /// Those of `launchers` that outlast `killDeadline`.
  private var exempt: Set<Int32> = []
  private var idleLaunchers: LauncherPool?
  private var guardProcess: ChildProcess?
  private var childSignals: SignalSource?
  private var isSweepDue = false
  /// The most recently scheduled scan for orphans. It starts after the previous one has finished.
  private var sweep: Task<Void, Never>?
  /// Restarts the guard process when it exits.
  private var replacement: Task<Void, Never>?
  private var isClosed = false
  /// Set once this process is a subreaper. Until then, its other children cannot be orphans of jobs.
  private var bystanders: Bystanders?
  /// Whether processes of a job may have outlived their launcher. Otherwise an adopted child is not a job's: as PID 1,
  /// a node adopts every orphan of its container.
  private var mayHaveSurvivors = false
  /// When the guard process kills all jobs, unless the node renews its lease on a shared store first.
  private var killDeadline: ContinuousClock.Instant?
  /// The launchers of the unpinned `one` services, and when it kills them unless a majority renews the node's lease.
  private var exclusive: Set<Int32> = []
  private var serviceDeadline: ContinuousClock.Instant?
  /// When it kills each job of another owner, by launcher.
  private var jobDeadlines: [Int32: (lease: WorkLease, end: ContinuousClock.Instant)] = [:]

  /// Set during a restart in place. A process that ends is not cleared, so that the next program can still report it.
  private var isFrozen = false
  private let thaws: Waiters
  /// When the guard process kills this one, unless its restart has finished.
  private var restartDeadline: ContinuousClock.Instant?
  /// The guard process from before the restart, until `start` has replaced it.
  private var predecessor: KeptGuard?

  /// Creates a guard that is inactive until `start`.
  /// - Parameter command: program and arguments of the guard process (`GuardProcess.run`); `nil` for none.
  public init(loop: EventLoop, command: [String]?, logger: Logger) {
    self.loop = loop
    self.command = command
    self.logger = logger
    thaws = Waiters(on: loop)
    gate = SpawnGate(on: loop)
  }

  /// Starts the guard process and makes this process the subreaper of orphaned descendants.
  public func start() throws(UVError) {
    loop.adoptOrphans()
    bystanders = Bystanders(besides: launchers)
    idleLaunchers = LauncherPool(on: loop)
    childSignals = try SignalSource(SIGCHLD, on: loop) { [unowned self] in
      self.assumeIsolated { $0.scheduleSweep() }
    }
    try startGuardProcess()
    try predecessor.take()?.dismiss()
  }

  /// Where jobs get their launchers; `nil` until `start`. Read it on the loop.
  package nonisolated var pool: LauncherPool? { assumeIsolated { $0.idleLaunchers } }

  /// Registers a job's launcher.
  package func add(_ pid: Int32) {
    launchers.insert(pid)
    guardProcess?.stdin?.write(Array("+\(pid)\n".utf8))
  }

  /// Registers a launcher that ends with the node, but not with its lease.
  func addExempt(_ pid: Int32) {
    launchers.insert(pid)
    exempt.insert(pid)
    exclusive.remove(pid)
    guardProcess?.stdin?.write(Array("*\(pid)\n".utf8))
  }

  /// Frees a launcher from the node's lease, unless it has finished.
  func exempt(ifRunning pid: Int32) { if launchers.contains(pid) { addExempt(pid) } }

  /// Binds a service's launcher to `setServiceDeadline`, unless it has finished.
  func bind(ifRunning pid: Int32) {
    if launchers.contains(pid), exclusive.insert(pid).inserted, serviceDeadline != nil {
      send(serviceDeadline, of: pid)
    }
  }

  /// Sets the deadline at which the guard process kills the bound services; `nil` clears it. Jobs outlast it.
  package func setServiceDeadline(to end: ContinuousClock.Instant?) {
    guard exchange(&serviceDeadline, with: end) != end else { return }
    for pid in exclusive { send(end, of: pid) }
  }

  /// When a service that is bound to the node's lease is killed, with either store.
  var exclusiveDeadline: ContinuousClock.Instant? { serviceDeadline ?? killDeadline }

  /// How long to wait for EOF on a job's output pipes after its launcher has finished with it. What the pipes hold is
  /// read in any case; only a process outside the job can write more.
  private static var outputTimeout: Duration { .milliseconds(50) }

  /// Cleans up after a launcher has finished with a job: kills surviving processes and closes `process`.
  package func clear(after process: JobProcess, of job: JobID) async {
    if isFrozen { await waitUntilThawed() }
    launchers.remove(process.pid)
    exempt.remove(process.pid)
    exclusive.remove(process.pid)
    jobDeadlines[process.pid] = nil
    guardProcess?.stdin?.write(Array("-\(process.pid)\n".utf8))
    if await process.hasSurvivors {
      mayHaveSurvivors = true
      await killOrphans()
      logger.warning("a job's launcher exited before the job's processes", metadata: ["job": "\(job)"])
    }
    if await !process.outputEnded(within: Self.outputTimeout) {
      // The descendants of a killed launcher have been reparented to this process.
      mayHaveSurvivors = true
      await killOrphans()
      if await !process.outputEnded(within: Self.outputTimeout) {
        logger.warning(
          "a process outside the job holds its output open; later output is not recorded", metadata: ["job": "\(job)"])
      }
    }
    await process.close()
  }

  /// Sets the deadline at which the guard process kills all jobs, because a stalled node may be unable to. A later call
  /// replaces the deadline.
  /// - Parameter end: `nil` clears the deadline.
  package func setKillDeadline(to end: ContinuousClock.Instant?) {
    let needsUpdate = end != nil || killDeadline != nil
    killDeadline = end
    if needsUpdate { sendKillDeadline() }
  }

  /// Whether the kill deadline has passed, so that no job may start. After a stall, the node may try to start a job
  /// before it has noticed that its lease expired.
  package var isPastKillDeadline: Bool { killDeadline.map { $0 <= .now } ?? false }

  /// Whether any job or service would be killed at that deadline.
  package var guardsFencedWork: Bool { !launchers.isSubset(of: exempt) }

  /// Sets or clears the deadline of the leased job that is being launched.
  func setLaunchDeadline(to end: ContinuousClock.Instant?) { send(end, of: GuardOrders.unreported) }

  /// Registers the launcher of a leased job, which the guard process kills at `end`.
  func add(_ pid: Int32, under lease: WorkLease, until end: ContinuousClock.Instant) {
    jobDeadlines[pid] = (lease, end)
    // One write, or a stall in between would leave the job without a deadline.
    guardProcess?.stdin?.write(Array("+\(pid)\n@\(pid) \(GuardProcess.milliseconds(at: end))\n".utf8))
    launchers.insert(pid)
  }

  /// Moves a job's deadline, unless its launcher has finished with it.
  func extend(_ pid: Int32, under lease: WorkLease, until end: ContinuousClock.Instant) {
    guard jobDeadlines[pid]?.lease == lease else { return }
    jobDeadlines[pid] = (lease, end)
    send(end, of: pid)
  }

  private func send(_ end: ContinuousClock.Instant?, of pid: Int32) {
    let time = end.map { " \(GuardProcess.milliseconds(at: $0))" } ?? ""
    guardProcess?.stdin?.write(Array("@\(pid)\(time)\n".utf8))
  }

  /// Returns the kill deadline as `GuardProcess.nowMilliseconds`, the clock that the guard and launchers read.
  func deadlineMilliseconds(orEarlier other: ContinuousClock.Instant?) -> Int64? {
    (killDeadline.map { min($0, other ?? $0) } ?? other).map(GuardProcess.milliseconds(at:))
  }

  private var killDeadlineMilliseconds: Int64? { deadlineMilliseconds(orEarlier: nil) }

  private func sendKillDeadline() {
    guardProcess?.stdin?.write(Array("=\(killDeadlineMilliseconds.map(String.init) ?? "")\n".utf8))
  }

  /// Stops the guard process. Call it once no job is running; it leaves nothing pending on the loop.
  public func close() async {
    isClosed = true
    childSignals?.close()
    sweep?.cancel()
    await sweep?.value
    await idleLaunchers?.close()
    await killOrphans()
    if let guardProcess {
      guardProcess.stdin?.close()
      _ = await guardProcess.exit()
      guardProcess.close()
    }
    replacement?.cancel()
    await replacement?.value
  }

  private func startGuardProcess() throws(UVError) {
    guard let command else { return }
    let child = try ChildProcess.spawn(
      ChildProcess.Options(
        executable: command[0], name: "hero-supervisor", arguments: Array(command.dropFirst()), environment: [],
        stdin: .pipe, stdout: .null,
        stderr: .inherit, newSession: true), on: loop)
    guardProcess = child
    for pid in launchers { child.stdin?.write(Array("+\(pid)\n".utf8)) }
    for pid in exempt { child.stdin?.write(Array("*\(pid)\n".utf8)) }
    for (pid, deadline) in jobDeadlines { send(deadline.end, of: pid) }
    for pid in exclusive { send(serviceDeadline, of: pid) }
    if killDeadlineMilliseconds != nil { sendKillDeadline() }
    if restartDeadline != nil { setRestartDeadline(to: restartDeadline) }
    replacement = Task(executorPreference: loop) { await self.replaceGuardProcess(after: child) }
  }

  /// Restarts the guard process if it exits unexpectedly.
  private func replaceGuardProcess(after child: ChildProcess) async {
    let status = await child.exit()
    guard !isClosed else { return }
    logger.error("the guard process exited; restarting it", metadata: ["status": "\(status)"])
    child.stdin?.close()
    child.close()
    guardProcess = nil
    while !isClosed {
      do { return try startGuardProcess() } catch {
        loop.taskFailures.noteRetry(to: "start the guard process", "\(error)")
        logger.error("cannot start the guard process, trying again in a second", metadata: ["error": "\(error)"])
        try? await loop.sleep(for: .seconds(1))
      }
    }
  }

  // MARK: Restart in place

  /// Whether a process has not been cleared yet.
  func guards(_ process: JobProcess) -> Bool { launchers.contains(process.pid) }

  package func freeze() { isFrozen = true }

  package func thaw() {
    guard exchange(&isFrozen, with: false) else { return }
    setRestartDeadline(to: nil)
    thaws.resumeAll()
  }

  func waitUntilThawed() async { await thaws.wait(while: { isFrozen }) }

  /// Kills the launchers that are not kept, such as those of checks, and has the guard process watch the restart.
  func keep(_ kept: Set<Int32>, until end: ContinuousClock.Instant, _ launcher: Launcher) -> KeptGuard {
    for pid in launchers.subtracting(kept) where !loop.isOrphan(pid) { kill(pid, SIGQUIT) }
    // The next program must not take over jobs that were killed with the node's lease.
    let takeover = min(end, killDeadline ?? end)
    setRestartDeadline(to: takeover)
    return KeptGuard(
      pid: guardProcess.flatMap { $0.isReaped ? nil : Int($0.pid) },
      pipe: guardProcess?.stdin?.fileDescriptor.map { KeptDescriptor($0) }, livenessPipe: launcher.keepLivenessPipe(),
      takeoverDeadline: KeptInstant(takeover), deadline: KeptInstant(end))
  }

  /// Before `start`: continues a restart, which `thaw` ends.
  func adopt(_ kept: KeptGuard) { (predecessor, restartDeadline, isFrozen) = (kept, kept.deadline.instant, true) }

  private func setRestartDeadline(to end: ContinuousClock.Instant?) {
    restartDeadline = end
    guardProcess?.stdin?.write(Array("!\(end.map { String(GuardProcess.milliseconds(at: $0)) } ?? "")\n".utf8))
  }

  // MARK: Orphans

  /// Scans the process table at most once per 100 ms, however many children exit.
  private func scheduleSweep() {
    guard !isSweepDue, !isClosed else { return }
    isSweepDue = true
    // The scan covers every child that exits until then, so their signals need not wake the node.
    childSignals?.pause()
    let before = sweep
    sweep = Task(executorPreference: loop) { await self.killOrphans(after: .milliseconds(100), before) }
  }

  private func killOrphans(after time: Duration, _ before: Task<Void, Never>?) async {
    let isDue = (try? await loop.sleep(for: time)) != nil
    await before?.value
    isSweepDue = false
    childSignals?.resume()
    if isDue { await killOrphans() }
  }

  /// Kills and reaps the descendants of killed launchers. They are reparented one generation at a time and may keep
  /// forking, so the scan repeats until none remain, for at most a second.
  package func killOrphans() async {
    guard let bystanders else { return }
    resumeStoppedLaunchers()
    let deadline = ContinuousClock.now + .seconds(1)
    var killed: Set<Int32> = []
    while ContinuousClock.now < deadline {
      // Scan on the loop, which also spawns the children, so that a new child is never mistaken for an orphan.
      let adopted = ProcessTable.children().filter(loop.isOrphan)
      let orphans = mayHaveSurvivors ? adopted.filter { !bystanders.contains($0) } : []
      if orphans.isEmpty {
        mayHaveSurvivors = false
        for pid in adopted { loop.reapOrphan(pid) }
        break
      }
      for pid in orphans {
        kill(pid, SIGKILL)
        loop.reapOrphan(pid)
        killed.insert(pid)
      }
      // Killed processes need a moment to die.
      try? await loop.sleep(for: .milliseconds(1))
    }
    guard !killed.isEmpty else { return }
    logger.warning("killed processes whose launcher was gone", metadata: ["processes": "\(killed.count)"])
  }

  /// Resumes stopped launchers. A job under the node's user id can send SIGSTOP to its launcher, which would then never
  /// notice that the job has exited.
  private func resumeStoppedLaunchers() {
    for pid in launchers {
      var change = siginfo_t()
      if waitid(P_PID, id_t(pid), &change, WSTOPPED | WNOHANG) == 0, change.si_signo != 0 { kill(pid, SIGCONT) }
    }
  }
}
