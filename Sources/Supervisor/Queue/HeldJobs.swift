import EventLoop

/// Tracks which local runner holds each job, from before its start is recorded until its result is committed.
///
/// It includes runners that were released or replaced, whose jobs must still be found to be stopped, read and awaited.
/// A job that the store lists as running here but that no runner holds is abandoned and will never finish by itself.
actor HeldJobs {
  nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private var holders: [JobID: Runner] = [:]
  /// The keys of `holders` by the name of their runner.
  private var byRunner: [RunnerName: Set<JobID>] = [:]

  init(loop: EventLoop) { self.loop = loop }

  func add(_ id: JobID, _ runner: Runner) {
    if let former = holders[id] { remove(id, former) }
    holders[id] = runner
    byRunner[runner.name, default: []].insert(id)
  }

  /// Forgets that a runner holds a job, unless it was requeued and another runner holds it by now.
  func remove(_ id: JobID, _ runner: Runner) {
    guard holders[id] === runner else { return }
    holders[id] = nil
    byRunner.remove(id, at: runner.name)
  }

  func contains(_ id: JobID) -> Bool { holders[id] != nil }

  func holder(of id: JobID) -> Runner? { holders[id] }

  /// Returns the jobs held by runners of this name, including replaced instances.
  func jobs(of name: RunnerName) -> Set<JobID> { byRunner[name] ?? [] }

  /// Every runner that holds something.
  var runners: [Runner] {
    Array(Dictionary(holders.values.map { (ObjectIdentifier($0), $0) }, uniquingKeysWith: { $1 }).values)
  }
}
