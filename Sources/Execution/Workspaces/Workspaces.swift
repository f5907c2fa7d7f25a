import EventLoop
import Logging

/// The workspaces of a node's jobs: which are in use, which could not be removed, and when that is tried again.
///
/// Every unused entry of the work directory is removed, whether a previous run left it, its removal failed or its job
/// renamed it. This sweep runs in the background, when the node starts and when later jobs end.
public actor Workspaces {
  package nonisolated let loop: EventLoop
  public nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  package nonisolated let directory: WorkDirectory
  /// Serializes short changes to the work directory and the control group directory.
  package nonisolated let changes: SerialWork
  private let logger: Logger
  private let retryInterval: Duration
  private let removalTime: Duration

  /// Entries of jobs that run, and entries that are being removed.
  private var inUse: Set<FileName> = []
  /// Entries that could not be removed, each of which was logged.
  private var stuck: Set<FileName> = []
  /// Whether an entry was missing or replaced at its removal. Its job may have renamed it, in which case only a sweep
  /// finds it in the work directory.
  private var hasStrays = false
  /// Whether a job has asked for a sweep since the last one began.
  private var isSweepDue = false
  private var sweep: Task<Void, Never>?
  private var lastSweepEnd: ContinuousClock.Instant?
  private var isClosed = false

  /// The longest that a removal may run at a stretch. A large tree is removed in several such slices, so that other
  /// removals get their turn.
  private static var slice: Duration { .milliseconds(100) }
  /// Whether a slice of a removal is under way. Only one runs at a time.
  private var isRemoving = false
  /// Removals that wait for the current slice to end.
  private let sliceEnds: Waiters

  /// Opens the directory, or makes it.
  /// - Parameters:
  ///   - retryInterval: the minimum pause between sweeps that retry failed removals.
  ///   - removalTime: how long a job's slot waits for its workspace to be removed; the rest is removed later. A million
  ///     files take about 10 s, and a process that keeps recreating them must not block the slot.
  public init(
    at path: String, loop: EventLoop, logger: Logger, retryInterval: Duration = .seconds(10),
    removalTime: Duration = .seconds(30)
  ) throws(UnusableWorkDirectory) {
    directory = try WorkDirectory(at: path)
    self.loop = loop
    sliceEnds = Waiters(on: loop)
    changes = SerialWork(on: loop)
    self.logger = logger
    self.retryInterval = retryInterval
    self.removalTime = removalTime
  }

  package nonisolated var path: String { directory.path }

  /// The number of workspaces and payload files whose removal failed and is still to be retried.
  public var notRemoved: Int { stuck.count }

  /// Protects a job's entries from the sweep. Call it before creating them.
  func hold(_ names: [FileName]) { inUse.formUnion(names) }

  /// Removes a job's control group, and its entries: first the payload's file, if it has one, then the directory.
  package func remove(_ names: [FileName], _ group: ControlGroups.Group? = nil) async {
    await tryToRemove(names, group)
    let isRetryDue = lastSweepEnd.map { ContinuousClock.now - $0 >= retryInterval } ?? true
    if hasStrays || isRetryDue && !stuck.isEmpty {
      isSweepDue = true
      startSweep()
    }
  }

  /// Starts a background sweep of all unused entries.
  package func startSweep() {
    guard sweep == nil, !isClosed else { return }
    sweep = Task(executorPreference: loop) { await self.removeUnused() }
  }

  /// Stops retrying and waits for the current sweep, leaving nothing pending on the loop.
  public func close() async {
    isClosed = true
    await sweep?.value
  }

  private func removeUnused() async {
    defer {
      sweep = nil
      lastSweepEnd = .now
      if isSweepDue, hasStrays { startSweep() }
    }
    let seeksStrays = exchange(&hasStrays, with: false)
    isSweepDue = false
    let directory = directory
    guard let (names, hasRenamed) = try? await loop.blocking({ (directory.names(), directory.hasRenamedEntries) })
    else { return }
    // Forget entries that something else has removed.
    stuck.formIntersection(names)
    // A running job whose entry is missing may have renamed it too, and still use it. Its end starts another sweep.
    let sparesStrays = hasRenamed || seeksStrays && !inUse.isSubset(of: names)
    for name in names where !inUse.contains(name) && !isClosed {
      if sparesStrays, !stuck.contains(name) {
        hasStrays = true
        continue
      }
      inUse.insert(name)
      await tryToRemove([name])
    }
  }

  /// Tries to remove entries, then takes them out of `inUse`.
  private func tryToRemove(_ names: [FileName], _ group: ControlGroups.Group? = nil) async {
    let directory = directory
    // Fast path: an empty directory or a file is gone after one system call. The deadline `.now` leaves anything that
    // takes longer to `tryToRemove(inSlices:)`.
    let (isGroupGone, renamed, outcomes) = await changes.run {
      (
        group?.closeIfEmpty() ?? true, names.filter { directory.untrack($0) },
        names.map { TreeRemoval.run($0, in: directory, isFile: $0 != names.last, until: .now) }
      )
    }
    if !renamed.isEmpty { hasStrays = true }
    if !isGroupGone { await SideThreads.files.run { group?.close() } }
    var rest: [FileName] = []
    for (name, outcome) in zip(names, outcomes) {
      if outcome.isOutOfTime { rest.append(name) } else { recordOutcome(name, outcome) }
    }
    if !rest.isEmpty { await tryToRemove(inSlices: rest) }
    inUse.subtract(names)
  }

  private func tryToRemove(inSlices names: [FileName]) async {
    let directory = directory
    let deadline = ContinuousClock.now + removalTime
    var rest = names
    repeat {
      let part = rest
      await sliceEnds.wait(while: { isRemoving })
      isRemoving = true
      let outcomes = await SideThreads.files.run {
        let end = min(deadline, ContinuousClock.now + Self.slice)
        return part.map { TreeRemoval.run($0, in: directory, isFile: $0 != part.last, until: end) }
      }
      isRemoving = false
      sliceEnds.resumeAll()
      rest = []
      for (name, outcome) in zip(part, outcomes) {
        if outcome.isOutOfTime && !isClosed && ContinuousClock.now < deadline {
          rest.append(name)
        } else {
          recordOutcome(name, outcome)
        }
      }
    } while !rest.isEmpty
  }

  private func recordOutcome(_ name: FileName, _ outcome: TreeRemoval.Outcome) {
    if outcome.wasMissing && !stuck.contains(name) { hasStrays = true }
    guard !outcome.isGone else {
      if stuck.remove(name) != nil {
        logger.info("removed a workspace on retry", metadata: ["path": "\(path)/\(name)"])
      }
      return
    }
    guard stuck.insert(name).inserted else { return }
    let reason = outcome.refused.map { "\(UVError(errno: $0.code, operation: "unlink"))" } ?? "did not end in time"
    logger.warning(
      "cannot remove a workspace, trying again at the end of a later job",
      metadata: [
        "path": "\(outcome.refused?.path ?? "\(path)/\(name)")", "reason": "\(reason)",
        "entries": "\(outcome.refusals)",
      ])
  }
}
