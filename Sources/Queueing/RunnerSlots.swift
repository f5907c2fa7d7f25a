import JobModel

/// One runner as its queue's backlog sees it: which jobs it may take, and how many of its slots are in use.
struct RunnerSlots {
  var concurrency: Int
  /// The executors that the runner may use locally; `nil` for all.
  var executors: Set<ExecutorName>?
  /// `false` while the runner is stopped or is being released to another node, or while this node joins its cluster.
  var isOpen: Bool
  var isPaused = false
  var workers = RunnerWorkers.local
  /// The executors that its remote workers may use; `nil` for all.
  var leasedExecutors: Set<ExecutorName>?
  /// Whether it takes jobs.
  var takesJobs: Bool { isOpen && !isPaused }
  /// Whether the runner's backlog has been loaded from the store.
  var isLoaded: Bool
  /// The slots in use by jobs that it holds, including those leased to remote workers.
  var executing = 0
  /// Its jobs that run elsewhere.
  var elsewhere = SlotHolders()
  /// The number of the latest store read that set `elsewhere`.
  var lastReading = 0
  /// What this node can start for it at present.
  var room = Backlog.Room.withoutShape
  var rate: StartRate?
  var recentStarts = RecentStarts()

  var free: Int { concurrency - executing - elsewhere.slots }
  /// Whether it takes jobs and has a free slot.
  var isAvailable: Bool { takesJobs && free > 0 }
  /// Returns when the rate limit allows the next start; `nil` if it does now.
  func opening(at now: ContinuousClock.Instant) -> ContinuousClock.Instant? {
    rate.flatMap { recentStarts.opening(by: $0, at: now) }
  }
  func mayStart(_ needs: Backlog.Needs) -> Bool { room.holds(needs) && executors?.contains(needs.executor) ?? true }
  func mayLease(_ executor: ExecutorName) -> Bool { leasedExecutors?.contains(executor) ?? true }
}
