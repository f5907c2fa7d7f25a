import EventLoop
import Glibc
import JobModel

extension KeptLauncher {
  fileprivate var isConfined: Bool {
    var flags: UInt64 = 0
    _ = pread(order.take(), &flags, MemoryLayout<UInt64>.size, off_t(LaunchOrder.flagsOffset))
    return flags & LaunchOrder.confinedFlag != 0
  }
}

// Hands running processes to the next program, and takes them from the previous one.
extension WorkExecution {
  /// Whether an attempt is between its launch and the end of its process, where `ProcessGuard.freeze` holds it.
  package func canKeep(_ attempt: Attempt) -> Bool {
    guard case .running(let process) = attempt.state, attempt.launch != nil else { return false }
    return processes.assumeIsolated { $0.guards(process) }
  }

  package func attempt(under lease: WorkLease) -> Attempt? { leased[lease] }

  /// - Parameter end: when the next program has to be ready.
  package func keepGuard(of attempts: [KeptAttempt], _ copies: [KeptCopy], until end: ContinuousClock.Instant)
    -> KeptGuard
  {
    let kept = attempts.map(\.process) + copies.compactMap { $0.start?.process }
    let pids = Set(kept.map { Int32($0.launcher.pid) })
    return processes.assumeIsolated { [launcher] in $0.keep(pids, until: end, launcher) }
  }

  package func adopt(_ kept: KeptGuard) async throws(UVError) {
    try launcher.adopt(livenessPipe: kept.livenessPipe)
    await processes.adopt(kept)
  }

  /// Takes over an attempt's process and workspace. Running the attempt then continues it.
  package func adopt(_ kept: KeptAttempt) async throws(UVError) -> Attempt {
    let (executor, workspace, mask, process) = try await adopt(kept.process, by: kept.job.executor, in: kept.workspace)
    let attempt = Attempt(kept)
    var assignment = Assignment(kept.job, timeoutSeconds: kept.timeoutSeconds)
    (assignment.attempt, assignment.maxResultBytes) = (kept.number, kept.maxResultBytes)
    var files: WorkspaceFiles?
    if let root = kept.root, let service = fileProvider(kept.job.id, kept.lease, kept.number) {
      files = WorkspaceFiles(kept, root: root, attempt, in: workspace.path, by: executor, from: service, on: loop)
    }
    attempt.launch = Attempt.Launch(
      process: process, assignment: assignment, executor: executor, workspace: workspace, files: files, mask: mask,
      isKept: true)
    register(process, of: attempt, assignment)
    trees.retain(kept.job.codeTree)
    if let lease = kept.lease { leased[lease] = attempt }
    return attempt
  }

  /// Kills an adopted attempt whose job no longer runs according to the store.
  package func discard(_ attempt: Attempt) async {
    attempt.stop("its job has ended", kills: true)
    guard let launch = attempt.launch.take() else { return }
    _ = await launch.process.run(input: nil, timeout: nil)
    await processes.clear(after: launch.process, of: launch.assignment.job.id)
    await launch.workspace.remove(launch.process.group)
    trees.release(launch.assignment.job.codeTree)
  }

  /// Takes over a copy's process and workspace, for `ServiceCopy.resume`.
  package func adopt(_ kept: KeptCopy, isExclusive: Bool) async throws(UVError) -> AdoptedCopy {
    guard let start = kept.start else { return AdoptedCopy(kept: kept, parts: nil) }
    let parts = try await adopt(start.process, by: start.job.executor, in: start.workspace)
    if isExclusive { await processes.add(parts.process.pid) } else { await processes.addExempt(parts.process.pid) }
    return AdoptedCopy(kept: kept, parts: parts)
  }

  typealias AdoptedParts = (executor: ProcessExecutor, workspace: Workspace, mask: OutputMask?, process: JobProcess)

  private func adopt(_ kept: KeptProcess, by name: ExecutorName, in directory: String) async throws(UVError)
    -> AdoptedParts
  {
    // The process may be older than an automatic confinement.
    guard case .process(let executor)? = (kept.launcher.isConfined ? executors : executors.asConfigured)[name] else {
      throw UVError(errno: ENOENT, operation: "find executor \(name)")
    }
    let workspace = Workspace(in: workspaces, for: executor, groups, named: FileName(directory))
    await workspace.adopt()
    let mask = await OutputMask.make(for: kept.secrets)
    return (executor, workspace, mask, try JobProcess.adopt(kept, mask: mask, on: loop))
  }
}
