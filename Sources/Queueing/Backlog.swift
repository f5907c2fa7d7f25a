import DequeModule
import JobModel

/// The waiting jobs of one queue, ordered by priority and store position, and the slots of the queue's runners. A value
/// without clock, task or store: the caller feeds it events, and `next(at:)` says which job starts on which runner.
///
/// A job that this node starts occupies a slot until its result is about to be written. A job that runs *elsewhere*
/// occupies one too: the store lists it as running, but no runner of this queue holds it. It may be running on the
/// runner's previous owner or be about to be requeued; either way, later jobs must not overtake it. A `Snapshot` of the
/// store is therefore applied atomically: waiting jobs are inserted first, then slots are freed.
package struct Backlog: Sendable {
  /// Jobs enter and leave through the backlog, which knows those that have started.
  var waiting: WaitingJobs
  private var started = StartedJobs()
  private var slots = QueueSlots()
  private var fetchers = WaitingFetchers()
  var transfers = AwaitedTransfers()
  /// How many jobs may start.
  enum Starts { case all, one, none }
  /// `none` while the machine or the store cannot take jobs, or the node is stopping; `one` to probe for recovery.
  var starts = Starts.all

  /// - Parameters:
  ///   - aging: one in this many starts goes to the oldest job, whatever its priority; 0 disables that.
  ///   - window: how many jobs of a runner are read from the store at a time; `.max` where all are in memory.
  ///   - perCaller: how many jobs of one caller may run at a time; `nil` for no limit.
  init(aging: Int = 0, window: Int = .max, perCaller: Int? = nil) {
    waiting = WaitingJobs(aging: aging, window: window, perCaller: perCaller)
  }

  // MARK: Queries

  /// The number of waiting jobs in memory; unless `isWhole`, the store may have more.
  var count: Int { waiting.count }
  var isEmpty: Bool { count == 0 }
  /// Whether the whole backlog is in memory.
  var isWhole: Bool { waiting.isWhole }
  var runners: [RunnerName] { slots.all.keys.sorted() }
  /// Runners whose backlog has not been loaded yet; while there is one, the queue starts no job.
  var unloadedRunners: [RunnerName] { slots.unloaded.sorted() }
  /// Jobs that run elsewhere, by runner.
  var elsewhere: [RunnerName: Set<JobID>] { slots.all.mapValues(\.elsewhere.ids).filter { !$0.value.isEmpty } }

  func holds(_ id: JobID) -> Bool { started.contains(id) }
  func has(_ runner: RunnerName) -> Bool { slots[runner] != nil }

  /// Whether a job waits, or is held by a runner of this queue.
  func knows(_ id: JobID) -> Bool { waiting.contains(id) || started.contains(id) }

  /// Whether a job that waits in the store should be in memory, but is not.
  func lacks(_ ticket: Ticket) -> Bool { !knows(ticket.id) && waiting.covers(ticket) }

  /// Whether a job submitted now would start immediately on this runner.
  func isFree(for runner: RunnerName) -> Bool {
    guard waiting.hasNoneReady, !started.isReading, transfers.isComplete, starts == .all, mayStart,
      let slots = slots[runner]
    else {
      return false
    }
    return slots.takesJobs && slots.free > 0 && slots.workers.includesLocal && slots.rate == nil
  }

  /// Whether a remote worker waits for jobs of this runner.
  func hasFetcher(of runner: RunnerName) -> Bool { fetchers.contains(runner: runner) }

  /// Whether all backlogs are loaded, and an open runner has a slot that no job running elsewhere occupies.
  private var mayStart: Bool { starts != .none && slots.allowStart }

  // MARK: Runners

  mutating func add(_ runner: RunnerName, concurrency: Int, executors: Set<ExecutorName>?, isOpen: Bool, isLoaded: Bool)
  {
    var new = RunnerSlots(concurrency: concurrency, executors: executors, isOpen: isOpen, isLoaded: isLoaded)
    // Jobs that a re-added runner is still executing keep their slots.
    new.executing = started.usedSlots(of: runner)
    slots[runner] = new
    waiting.add(runner)
  }

  mutating func remove(_ runner: RunnerName) {
    for id in slots[runner]?.elsewhere.ids ?? [] { vacate(id, of: runner) }
    slots[runner] = nil
    waiting.remove(runner)
    transfers.remove(runner)
  }

  /// Sets whether a runner takes jobs.
  mutating func setOpen(_ runner: RunnerName, _ isOpen: Bool) {
    slots[runner]?.isOpen = isOpen
    waiting.ready.resetNeedsPage()
  }

  /// Applies a runner's changed settings.
  /// - Parameter leasedExecutors: the executors that its remote workers may use; `nil` for all.
  mutating func adjust(
    _ runner: RunnerName, concurrency: Int, executors: Set<ExecutorName>?, isPaused: Bool,
    workers: RunnerWorkers = .local, leasedExecutors: Set<ExecutorName>? = nil, rate: StartRate? = nil
  ) {
    slots[runner]?.rate = rate
    slots[runner]?.workers = workers
    slots[runner]?.leasedExecutors = leasedExecutors
    slots[runner]?.concurrency = concurrency
    slots[runner]?.executors = executors
    slots[runner]?.isPaused = isPaused
    waiting.ready.resetNeedsPage()
  }

  /// Marks a runner's backlog as loaded.
  mutating func markLoaded(_ runner: RunnerName) { slots[runner]?.isLoaded = true }

  // MARK: Slots of nodes

  /// Keeps these runners from starting jobs on this node.
  mutating func setStarved(_ runners: Set<RunnerName>) { slots.starved = runners }

  mutating func setRoom(_ room: Room, of runner: RunnerName) { slots[runner]?.room = room }

  /// Returns the jobs among which a cluster runner's next start is chosen. It reads nothing from the store.
  /// - Parameters:
  ///   - evenAtLimit: whether to list jobs although the runner's concurrency or rate allows no start now.
  ///   - size: what a job holds on its node; `nil` if its runner forbids it.
  mutating func candidates(
    for runner: RunnerName, evenAtLimit: Bool = false, at now: ContinuousClock.Instant,
    size: @escaping @Sendable (Needs) -> ResourceAmounts?
  ) -> Candidates {
    guard let own = slots[runner] else { return Candidates() }
    let limit = transfers.limit
    return Candidates(
      heads: evenAtLimit || hasRoom(for: runner, at: now) ? waiting.heads(at: now) : [],
      size: {
        $0.position <= limit.position(for: $0.lane.priority) && own.mayLease($0.lane.needs.executor)
          ? size($0.lane.needs) : nil
      },
      bars: waiting.ready.bars, mayPass: slots.free > 1)
  }

  /// Whether a runner is neither stopped nor paused.
  func takesJobs(_ runner: RunnerName) -> Bool { slots[runner]?.takesJobs == true }

  /// Whether a start now would bring a runner to its concurrency or rate limit.
  func hasOneStartLeft(for runner: RunnerName, at now: ContinuousClock.Instant) -> Bool {
    guard hasRoom(for: runner, at: now), let own = slots[runner] else { return false }
    return min(own.free, slots.free) == 1 || own.rate.map { own.recentStarts.hasOneLeft(by: $0, at: now) } == true
  }

  /// Returns an upper bound on the jobs that a runner could start now.
  func startable(by runner: RunnerName) -> Int {
    guard !waiting.ready.isEmpty, mayStart, let own = slots[runner], own.isAvailable else { return 0 }
    return min(own.free, waiting.ready.count)
  }

  func hasRoom(for runner: RunnerName, at now: ContinuousClock.Instant) -> Bool {
    startable(by: runner) > 0 && slots[runner]?.opening(at: now) == nil
  }

  /// Whether a fetcher with these executors would get a job without a shape now.
  mutating func hasJob(
    for runner: RunnerName, executors: Set<ExecutorName>, site: WorkSite, at now: ContinuousClock.Instant
  ) -> Bool {
    guard hasRoom(for: runner, at: now), let own = slots[runner] else { return false }
    let isAllowed = { (needs: Needs) in
      needs.shape == nil && own.mayLease(needs.executor) && executors.contains(needs.executor)
    }
    waiting.readmit(at: now) { [bars = waiting.ready.bars] in isAllowed($0) && bars.allow(site, $0) }
    return waiting.hasFirst(
      upTo: transfers.limit, for: Taker(site: site, mayPass: slots.free > 1), at: now, where: isAllowed)
  }

  // MARK: Remote workers

  /// Registers a waiting remote worker, which may use the free slots of its runner until it is full or removed.
  mutating func add(_ fetcher: Fetcher) { fetchers.add(fetcher) }

  mutating func removeFetcher(_ number: UInt64) { fetchers.remove(number) }

  /// Gives a slot to a job that a remote worker leased before this node hosted the runner, until `release` or `drop`.
  mutating func resume(_ ticket: Ticket, on runner: RunnerName, at now: ContinuousClock.Instant) {
    let id = ticket.id
    withdraw(id)
    guard !started.contains(id) else { return }
    slots[runner]?.elsewhere.remove(id)
    if started.add(ticket, on: runner) { slots[runner]?.executing += 1 }
    waiting.ready.countRunning(ticket.withoutRate, at: now)
  }

  // MARK: Waiting

  /// Inserts a job by priority and position, unless it already waits or is held. A delayed job becomes eligible through
  /// `elapsed`.
  mutating func insert(_ ticket: Ticket) {
    guard let former = started.position(of: ticket.id) else { return waiting.insert(ticket) }
    // A later position means a new job with the id of a deleted one, whose runner is still cleaning up.
    if ticket.position > former { started.setNextAttempt(ticket) }
  }

  /// Inserts a job for another attempt. If a runner still holds the previous attempt, `drop` inserts it later.
  mutating func insertAgain(_ ticket: Ticket) {
    guard !started.contains(ticket.id) else { return started.setNextAttempt(ticket) }
    // A page read may have inserted the job at its old position.
    withdraw(ticket.id)
    insert(ticket)
  }

  /// Reinserts a job whose dependencies are met.
  /// - Parameter isStored: whether the store has recorded that, so that its pages contain the job.
  mutating func admit(_ id: JobID, isStored: Bool) {
    guard let ticket = waiting.takeMet(id, isStored: isStored) else { return }
    // A snapshot that is being read may still list the dependencies.
    if isStored { started.noteRescheduled(id) }
    insert(ticket)
  }

  mutating func insert(_ tickets: [Ticket]) { waiting.insert(tickets, besides: started) }

  /// Removes a waiting job and returns whether it was present.
  @discardableResult
  mutating func withdraw(_ id: JobID) -> Bool {
    let wasReturning = started.cancelNextAttempt(of: id)
    return waiting.withdraw(id) || wasReturning
  }

  /// Ends a job's delay ahead of time.
  /// - Parameter ticket: the job as the store has it now, without the delay.
  mutating func endDelay(_ ticket: Ticket) {
    started.endDelay(of: ticket.id)
    if !waiting.endDelay(of: ticket.id) { insert(ticket) }
  }

  // MARK: Starts and ends

  /// Dequeues the first job that a runner with a free slot may execute; that runner holds it from now on.
  mutating func next(at now: ContinuousClock.Instant) -> Start? {
    if waiting.ready.isEmpty { waiting.ready.resetNeedsPage() }
    // Reading `mayStart` here would copy the whole backlog.
    guard !waiting.ready.isEmpty, starts != .none, slots.allowStart else { return nil }
    waiting.readmit(at: now) { [bars = waiting.ready.bars] in slots.hasDemand(for: $0, fetchers, bars, at: now) }
    guard let start = takeFirst(at: now) else { return nil }
    let (ticket, runner) = (start.ticket, start.runner)
    if let fetcher = start.fetcher { fetchers.assignJob(to: fetcher) }
    slots[runner]!.executing += 1
    if let rate = slots[runner]!.rate { slots[runner]!.recentStarts.add(now, by: rate) }
    started.add(ticket, on: runner)
    if starts == .one { starts = .none }
    return start
  }

  /// Dequeues the first job that a waiting remote worker may execute or, failing that, a local slot.
  private mutating func takeFirst(at now: ContinuousClock.Instant) -> Start? {
    let (limit, mayPass) = (transfers.limit, slots.free > 1)
    // A runner needs both a free slot and a waiting worker. Either is often rare, so go through the smaller set.
    let (available, asked) = (slots.availableRemotely, fetchers.runners)
    for runner in available.count < asked.count ? AnySequence(available) : AnySequence(asked) {
      guard available.contains(runner), let own = slots[runner], own.opening(at: now) == nil else { continue }
      for fetcher in fetchers.heads(of: runner, barred: waiting.ready.avoidedSites) {
        let ticket = waiting.takeFirst(upTo: limit, for: Taker(site: fetcher.site, mayPass: mayPass), at: now) {
          own.mayLease($0.executor) && fetcher.abilities.meet($0)
        }
        if let ticket { return Start(ticket: ticket, runner: runner, fetcher: fetcher.number) }
      }
    }
    for runner in slots.availableLocally where !slots.starved.contains(runner) {
      guard let own = slots[runner], own.opening(at: now) == nil,
        let ticket = waiting.takeFirst(
          upTo: limit, for: Taker(mayPass: mayPass), at: now, where: { own.mayStart($0) })
      else { continue }
      return Start(ticket: ticket, runner: runner)
    }
    return nil
  }

  /// Adds the next jobs to the slot of one that has just started, for as long as they may join it. It passes no job
  /// that the slot could take.
  /// - Parameter fetcher: the worker or peer that has the slot; `nil` for this node.
  /// - Returns: the jobs of the slot, beginning with `first`.
  mutating func formWindow(
    _ window: LeaseWindow, behind first: Ticket, of runner: RunnerName, size: Int, for fetcher: Fetcher?,
    at now: ContinuousClock.Instant
  ) -> [Ticket] {
    // `mayStart` is false if `first` has taken the last slot.
    guard starts == .all, slots.unloaded.isEmpty, let own = slots[runner], own.takesJobs, own.rate == nil,
      !waiting.ready.hasShapes, !waiting.ready.limitsCallers, started.holder(of: first.id) == runner
    else { return [first] }
    // A job that the site is kept from must not be passed, since the slot may be the only one.
    let (limit, taker) = (transfers.limit, Taker(site: fetcher?.site ?? .owner, mayPass: false))
    let abilities = fetcher?.abilities
    var tickets = [first]
    while tickets.count < size,
      let next = waiting.takeFirst(
        upTo: limit, for: taker, at: now, if: { $0.executor == first.executor && $0.mayJoinWindow },
        where: { needs in abilities.map { own.mayLease(needs.executor) && $0.meet(needs) } ?? own.mayStart(needs) })
    {
      tickets.append(next)
    }
    guard tickets.count > 1 else { return tickets }
    for index in tickets.indices {
      tickets[index].window = window
      started.add(tickets[index], on: runner)
    }
    return tickets
  }

  /// Returns when a rate limit next allows a start; `nil` if no job waits or something else blocks the queue.
  func opening(at now: ContinuousClock.Instant) -> ContinuousClock.Instant? {
    guard !waiting.ready.isEmpty, mayStart else { return nil }
    let ofRunners = slots.rated.compactMap { slots[$0]!.opening(at: now) }.min()
    guard let ofKeys = waiting.ready.nextOpening else { return ofRunners }
    return min(ofKeys, ofRunners ?? ofKeys)
  }

  /// Frees a job's slot. Call it once the store has accepted the job's result for writing: the start of the next job is
  /// then written after that result, without waiting for its commit.
  /// - Returns: whether a slot has become free.
  @discardableResult
  mutating func release(_ id: JobID) -> Bool {
    guard let runner = started.releaseSlot(of: id) else { return false }
    slots[runner]?.executing -= 1
    return true
  }

  /// Forgets a held job whose result is committed or that did not start.
  /// - Returns: `false` if that certainly lets no other job start.
  @discardableResult
  mutating func drop(_ id: JobID) -> Bool {
    let matters = release(id) || !started.isInWindow(id) || started.hasNextAttempt(id)
    waiting.ready.releaseLimits(of: id)
    if let ticket = started.remove(id) { insert(ticket) }
    return matters
  }

  /// Returns a job that could not start to its original position.
  mutating func putBack(_ ticket: Ticket) {
    refundStart(ticket)
    // The start has ended its delay, which a snapshot that is under way may still have.
    started.noteRescheduled(ticket.id)
    drop(ticket.id)
    var waiting = ticket
    waiting.window = nil
    insert(waiting)
  }

  // MARK: Rates

  /// Takes a held job's start off the rate limits.
  mutating func refundStart(_ ticket: Ticket) {
    if let runner = started.holder(of: ticket.id) { slots[runner]?.recentStarts.refundStart() }
    waiting.ready.refundStart(ticket)
  }

  /// Returns the rate limits that a start has counted against.
  func rates(of start: Start) -> [(RatedStart.Subject, StartRate)] {
    var rates: [(RatedStart.Subject, StartRate)] = []
    if slots.rated.contains(start.runner), let rate = slots[start.runner]?.rate {
      rates.append((.runner(start.runner), rate))
    }
    if let limit = start.ticket.timing.value?.limit, let rate = limit.rate { rates.append((.key(limit.key), rate)) }
    return rates
  }

  /// Counts all stored starts of the queue against its rate limits. Those that it has counted before count once.
  /// - Parameter time: the store's time at `now`.
  mutating func countEarlier(_ starts: [RatedStart], time: Timestamp, at now: ContinuousClock.Instant) {
    for (subject, starts) in Dictionary(grouping: starts, by: \.subject) {
      // The clock may have been set back since a start.
      let instants = starts.map { now + min(time.duration(to: $0.time), .zero) }
      let expiry = now + time.duration(to: starts.map(\.expiry).max()!)
      switch subject {
      case .runner(let runner): slots[runner]?.recentStarts.merge(instants, until: expiry)
      case .key(let key): waiting.ready.countEarlier(instants, of: .named(key), until: expiry)
      }
    }
  }

  // MARK: Jobs that run elsewhere

  /// Gives one of the runner's slots to a job that runs elsewhere. If it counts against its keys, it continues to.
  mutating func occupy(_ id: JobID, of runner: RunnerName, in window: LeaseWindow? = nil) {
    release(id)
    _ = started.remove(id)
    if !has(runner) { waiting.ready.releaseLimits(of: id) }
    withdraw(id)
    started.noteElsewhere(id)
    slots[runner]?.elsewhere.insert(id, in: window)
  }

  /// Counts those of the jobs that run elsewhere against the concurrency limits of their keys, until `vacate`.
  mutating func countElsewhere(_ tickets: [Ticket], at now: ContinuousClock.Instant) {
    if tickets.isEmpty { return }
    let ids = Set(elsewhere.values.joined())
    for ticket in tickets where ids.contains(ticket.id) { waiting.ready.countRunning(ticket.withoutRate, at: now) }
  }

  /// Frees the slot and the keys of a job that no longer runs elsewhere.
  mutating func vacate(_ id: JobID, of runner: RunnerName) {
    if slots[runner]?.elsewhere.remove(id) == true, !started.contains(id) { waiting.ready.releaseLimits(of: id) }
  }

  /// Replaces the set of jobs that a giver still runs, which occupy slots here.
  mutating func setRunning(_ jobs: Set<JobID>, at transfer: Transfer) {
    for id in transfers.setRunning(jobs, at: transfer) { vacate(id, of: transfer.runner) }
    for id in jobs { occupy(id, of: transfer.runner) }
  }

  // MARK: Paging

  // See the methods of `WaitingJobs` with the same names.

  mutating func beginPages(at now: Timestamp) -> (queries: [RunnerName: BacklogQuery], limit: Int) {
    waiting.beginPages(besides: started, upTo: transfers.limit, at: now)
  }

  @discardableResult
  mutating func takePages(_ pages: [RunnerName: BacklogPage], at now: Timestamp) -> [Ticket] {
    waiting.takePages(pages, besides: started, at: now) { [slots, fetchers, bars = waiting.ready.bars] in
      slots.hasDemand(for: $0, fetchers, bars, at: $1)
    }
  }

  mutating func takeBlocked(_ jobs: [WaitingJob], of runner: RunnerName, at now: Timestamp) {
    waiting.takeBlocked(jobs, of: runner, besides: started, at: now)
  }

  // MARK: Reading the store

  /// Marks the start of a snapshot read.
  /// - Returns: the token to pass to `apply` or `cancelReading`.
  mutating func beginReading() -> Int { started.beginReading() }

  mutating func cancelReading(_ reading: Int) { started.endReading(reading) }

  /// Applies a store snapshot for these runners. Ignores running jobs that this queue held at any time since the read
  /// began; any other running job occupies a slot until a later snapshot no longer lists it.
  ///
  /// A truncated backlog is paged in anew if its unlisted part may hold jobs that belong in memory. That is not done
  /// for every snapshot, because each retry causes one, and no job starts until the first page is read.
  mutating func apply(_ snapshot: Snapshot, of runners: some Sequence<RunnerName>, since reading: Int) {
    let since = started.endReading(reading)
    let listed = snapshot.waiting.filter { !since.rescheduled.contains($0.id) }
    var outdated = snapshot.followsRecovery ? snapshot.truncated : []
    for ticket in listed where snapshot.truncated.contains(ticket.runner) {
      if lacks(ticket), !since.held.contains(ticket.id) { outdated.insert(ticket.runner) }
    }
    insert(listed)
    let running = Dictionary(grouping: snapshot.running.filter { !since.held.contains($0.id) }, by: \.runner)
    for runner in runners where slots[runner] != nil && slots[runner]!.lastReading < reading {
      let elsewhere = Set((running[runner] ?? []).map(\.id))
      // A job that no longer runs elsewhere may have been requeued.
      if !slots[runner]!.isLoaded || !slots[runner]!.elsewhere.ids.isSubset(of: elsewhere) { outdated.insert(runner) }
      for id in elsewhere { withdraw(id) }
      for id in slots[runner]!.elsewhere.ids.subtracting(elsewhere) { vacate(id, of: runner) }
      for id in elsewhere { slots[runner]!.elsewhere.insert(id, in: snapshot.windows[id]) }
      slots[runner]!.lastReading = reading
      slots[runner]!.isLoaded = true
    }
    waiting.restart(outdated.intersection(snapshot.truncated))
  }
}
