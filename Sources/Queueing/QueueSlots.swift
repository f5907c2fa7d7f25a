import JobModel

/// The slots of all runners of a queue, with totals that are kept up to date, so that the cost of a start does not grow
/// with the number of runners.
struct QueueSlots: Sendable {
  private(set) var all: [RunnerName: RunnerSlots] = [:]
  /// The runners that execute jobs on this node, and that could start one (`RunnerSlots.isAvailable`).
  private(set) var availableLocally: Set<RunnerName> = []
  /// The same for runners that lease jobs to remote workers.
  private(set) var availableRemotely: Set<RunnerName> = []
  /// The runners for which the node has no slot at present (`jobs.slots`).
  var starved: Set<RunnerName> = []
  /// The runners that have a rate limit.
  private(set) var rated: Set<RunnerName> = []
  /// The runners whose backlog has not been loaded yet.
  private(set) var unloaded: Set<RunnerName> = []
  /// The unused slots of the runners that take jobs, less all jobs that run elsewhere, since any runner of the queue may
  /// be executing such a job.
  private(set) var free = 0
  var allowStart: Bool { unloaded.isEmpty && free > 0 }

  /// What one runner contributes to the totals.
  private struct Share {
    var (isLocal, isRemote, isRated, isUnloaded) = (false, false, false, false)
    var free = 0

    init(_ slots: RunnerSlots?) {
      guard let slots else { return }
      if slots.isAvailable { (isLocal, isRemote) = (slots.workers.includesLocal, slots.workers.includesRemote) }
      (isRated, isUnloaded) = (slots.rate != nil, !slots.isLoaded)
      free = (slots.takesJobs ? slots.concurrency - slots.executing : 0) - slots.elsewhere.slots
    }
  }

  /// A runner's slots; `nil` if it does not drain this queue.
  subscript(runner: RunnerName) -> RunnerSlots? {
    get { all[runner] }
    // `_modify` changes the value in place. With `set`, each change would copy its sets and recent starts.
    _modify {
      let before = Share(all[runner])
      defer { account(runner, from: before, to: Share(all[runner])) }
      yield &all[runner]
    }
  }

  /// Whether a free local slot or a waiting remote worker could start a job with these needs.
  func hasDemand(
    for needs: Backlog.Needs, _ fetchers: WaitingFetchers, _ bars: StartBars, at now: ContinuousClock.Instant
  ) -> Bool {
    availableLocally.contains {
      !starved.contains($0) && bars.allow(.owner, needs) && all[$0]!.mayStart(needs)
        && all[$0]!.opening(at: now) == nil
    }
      || fetchers.runners.contains { runner in
        availableRemotely.contains(runner) && all[runner]!.mayLease(needs.executor)
          && all[runner]!.opening(at: now) == nil
          && fetchers.heads(of: runner, barred: bars.sites).contains {
            $0.abilities.meet(needs) && bars.allow($0.site, needs)
          }
      }
  }

  private mutating func account(_ runner: RunnerName, from before: Share, to after: Share) {
    func update(_ runners: inout Set<RunnerName>, was: Bool, is isMember: Bool) {
      guard was != isMember else { return }
      if isMember { runners.insert(runner) } else { runners.remove(runner) }
    }
    update(&availableLocally, was: before.isLocal, is: after.isLocal)
    update(&availableRemotely, was: before.isRemote, is: after.isRemote)
    update(&rated, was: before.isRated, is: after.isRated)
    update(&unloaded, was: before.isUnloaded, is: after.isUnloaded)
    free += after.free - before.free
  }
}
