import EventLoop

/// Tracks which local runner holds each job, from before its start is recorded until its result is committed.
///
/// It includes runners that were released or replaced, whose jobs must still be found to be stopped, read and awaited.
/// A job that the store lists as running here but that no runner holds is abandoned and will never finish by itself.
///
/// The runners of a queue execute each other's jobs, so a job's holder need not be its own runner, the one that the job
/// names. Such a job is *lent* by its own runner.
package actor HeldJobs {
  nonisolated let loop: EventLoop
  package nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private var holders: [JobID: (runner: Runner, lender: RunnerName?)] = [:]
  /// The keys of `holders` by the name of the runner that holds them.
  private var byRunner: [RunnerName: Set<JobID>] = [:]
  /// The lent jobs by the name of their own runner.
  private var byLender: [RunnerName: Set<JobID>] = [:]
  private var lentJobObserver: (@Sendable (RunnerName) -> Void)?
  /// The numbers of the leases that this node's shutdown leaves to the next owners.
  private var detachedLeases: Set<UInt64> = []

  /// The requests from before a restart in place, until their jobs are held again.
  private var keptStops: [JobID: KeptStop] = [:]

  init(loop: EventLoop) { self.loop = loop }

  package func inherit(_ stops: [KeptStop]) { for stop in stops { keptStops[stop.job] = stop } }
  func takeKeptStop(of id: JobID) -> KeptStop? { keptStops.removeValue(forKey: id) }

  /// Notes that `runner` holds a job whose own runner is `own`.
  func add(_ id: JobID, of own: RunnerName, _ runner: Runner) {
    if let former = holders[id] { remove(id, former.runner) }
    holders[id] = (runner, own == runner.name ? nil : own)
    byRunner[runner.name, default: []].insert(id)
    if own != runner.name { byLender[own, default: []].insert(id) }
  }

  /// Forgets that a runner holds a job, unless it was requeued and another runner holds it by now.
  func remove(_ id: JobID, _ runner: Runner) {
    guard let hold = holders[id], hold.runner === runner else { return }
    holders[id] = nil
    byRunner.remove(id, at: runner.name)
    guard let lender = hold.lender else { return }
    byLender.remove(id, at: lender)
    lentJobObserver?(lender)
  }

  /// Sets the observer of lent jobs, replacing any earlier one.
  /// - Parameter observer: called on the loop with a lent job's own runner when its holder is done with it.
  package func observeLentJobs(_ observer: @escaping @Sendable (RunnerName) -> Void) { lentJobObserver = observer }

  func noteDetached(_ lease: UInt64) { detachedLeases.insert(lease) }

  package func isDetached(_ lease: UInt64) -> Bool { detachedLeases.contains(lease) }

  package var count: Int { holders.count }

  package func contains(_ id: JobID) -> Bool { holders[id] != nil }

  package func holder(of id: JobID) -> Runner? { holders[id]?.runner }

  /// Returns the jobs held by runners of this name, including replaced instances.
  package func jobs(of name: RunnerName) -> Set<JobID> { byRunner[name] ?? [] }

  /// Like `jobs(of:)`, with only one job for each window.
  package func slotHolders(of name: RunnerName) -> Set<JobID> {
    let ids = jobs(of: name)
    let instances = Dictionary(ids.map { (ObjectIdentifier(holders[$0]!.runner), holders[$0]!.runner) }) { $1 }
    return ids.subtracting(instances.values.flatMap { $0.assumeIsolated { $0.slotSharers } })
  }

  /// Returns the jobs of this runner that runners of other names hold.
  package func jobs(lentBy name: RunnerName) -> Set<JobID> { byLender[name] ?? [] }

  /// Every runner that holds something.
  package var runners: [Runner] {
    Array(Dictionary(holders.values.map { (ObjectIdentifier($0.runner), $0.runner) }, uniquingKeysWith: { $1 }).values)
  }
}
