import JobModel

/// The waiting jobs of one queue, ordered by priority and store position, and the slots of the queue's runners. A value
/// without clock, task or store: the caller feeds it events, and `next(at:)` says which job starts on which runner.
///
/// A job that this node starts occupies a slot until its result is about to be written. A job that runs *elsewhere*
/// occupies one too: the store lists it as running, but no runner of this queue holds it. It may be running on the
/// runner's previous owner or be about to be requeued; either way, later jobs must not overtake it. A `Snapshot` of the
/// store is therefore applied atomically: waiting jobs are inserted first, then slots are freed.
///
/// With per-node stores, the previous owner transfers its waiting jobs in order and reports those that it still runs
/// (`Transfer`). Until the transfer completes, no job starts whose position is after the last one received.
///
/// Only the front of a long backlog is in memory (`BacklogWindow`, `ParkedJobs`).
package struct Backlog: Sendable {
  /// A started job whose result is not committed yet.
  private struct Held {
    let runner: RunnerName
    let position: Int64
    var hasSlot = true
    /// Whether `endDelay` was called while the job was held, so that its next attempt skips the backoff.
    var skipsDelay = false
  }

  /// What has happened since a snapshot read began.
  private struct Reading {
    /// The jobs that were held at any time.
    var held: Set<JobID>
    /// The jobs whose delay was set or ended, or whose dependencies were met. Their tickets in the snapshot may be
    /// out of date.
    var rescheduled: Set<JobID> = []
  }

  private var ready: ReadyJobs
  private var deferred = DeferredJobs()
  private var deadlines = JobDeadlines()
  private var slots = QueueSlots()
  private var window: BacklogWindow
  /// For each runner with blocked jobs that are not watched.
  private var parked: [RunnerName: ParkedJobs] = [:]
  /// How many ready and how many delayed jobs may be in memory before some are evicted; `heldBack` is the number of
  /// ready jobs at which those that are held back are evicted.
  private var capacity = (ready: Int.max, delayed: Int.max, heldBack: Int.max)
  private var held: [JobID: Held] = [:]
  /// Jobs that were requeued while a runner still held their previous attempt.
  private var returning: [JobID: Ticket] = [:]
  /// The snapshot reads in flight.
  private var readings: [Int: Reading] = [:]
  /// The latest token that `beginReading` returned.
  private var lastReading = 0
  private var fetchers = WaitingFetchers()
  /// For each transfer, the position up to which all jobs have arrived.
  private var arrivedUpTo: [Transfer: Int64] = [:]
  /// The jobs that each giver last reported as running.
  private var runningAtGivers: [Transfer: Set<JobID>] = [:]
  /// How many jobs may start.
  enum Starts { case all, one, none }
  /// `none` while the machine or the store cannot take jobs, or the node is stopping; `one` to probe for recovery.
  var starts = Starts.all

  /// - Parameters:
  ///   - aging: one in this many starts goes to the oldest job, whatever its priority; 0 disables that.
  ///   - window: how many jobs of a runner are read from the store at a time; `.max` where all are in memory.
  ///   - perCaller: how many jobs of one caller may run at a time; `nil` for no limit.
  init(aging: Int = 0, window: Int = .max, perCaller: Int? = nil) {
    ready = ReadyJobs(aging: aging, perCaller: perCaller)
    self.window = BacklogWindow(size: window)
  }

  // MARK: Queries

  /// The number of waiting jobs in memory; unless `isWhole`, the store may have more.
  var count: Int { ready.count + deferred.count }
  var isEmpty: Bool { count == 0 }
  /// The ready job with the lowest position.
  var first: JobID? { ready.first }
  /// Whether the whole backlog is in memory.
  var isWhole: Bool { window.isComplete }
  var runners: [RunnerName] { slots.all.keys.sorted() }
  /// Runners whose backlog has not been loaded yet; while there is one, the queue starts no job.
  var unloadedRunners: [RunnerName] { slots.unloaded.sorted() }
  /// Jobs that run elsewhere, by runner.
  var elsewhere: [RunnerName: Set<JobID>] { slots.all.mapValues(\.elsewhere).filter { !$0.value.isEmpty } }

  /// Returns an upper bound on the jobs ahead of a job; `nil` unless it is ready and all of those are in memory.
  func count(before id: JobID) -> Int? { ready.count(before: id, in: window) }

  /// Returns the key whose concurrency or rate limit holds a job back, if any.
  func blockingKey(of id: JobID) -> KeyedLimits.Key? { ready.blockingKey(of: id) }

  /// Returns the key whose limit has left a job in a gap, if any.
  func gapKey(of ticket: Ticket) -> KeyedLimits.Key? {
    if case .limit(let group)? = window.gaps.gap(of: ticket)?.group { group.key } else { nil }
  }

  /// Whether a job waits, or is held by a runner of this queue.
  func knows(_ id: JobID) -> Bool { ready.position(of: id) != nil || held[id] != nil || deferred.contains(id) }

  /// Whether a job that waits in the store should be in memory, but is not.
  func lacks(_ ticket: Ticket) -> Bool { !knows(ticket.id) && window.covers(ticket) && !isBeyondWatched(ticket) }

  /// Whether a job submitted now would start immediately on this runner.
  func isFree(for runner: RunnerName) -> Bool {
    guard ready.isEmpty, window.hasAllDueJobs, readings.isEmpty, arrivedUpTo.isEmpty, starts == .all, mayStart,
      let slots = slots[runner]
    else {
      return false
    }
    return slots.takesJobs && slots.free > 0 && slots.workers.includesLocal && slots.rate == nil
  }

  /// Whether a remote worker waits for jobs of this runner.
  func hasFetcher(of runner: RunnerName) -> Bool { fetchers.contains(runner: runner) }

  /// Whether all backlogs are loaded, and an open runner has a slot that no job running elsewhere occupies.
  private var mayStart: Bool { starts != .none && slots.unloaded.isEmpty && slots.free > 0 }

  // MARK: Runners

  mutating func add(_ runner: RunnerName, concurrency: Int, executors: Set<ExecutorName>?, isOpen: Bool, isLoaded: Bool)
  {
    var new = RunnerSlots(concurrency: concurrency, executors: executors, isOpen: isOpen, isLoaded: isLoaded)
    // Jobs that a re-added runner is still executing keep their slots.
    new.executing = held.values.count { $0.runner == runner && $0.hasSlot }
    slots[runner] = new
  }

  mutating func remove(_ runner: RunnerName) {
    for id in slots[runner]?.elsewhere ?? [] { vacate(id, of: runner) }
    slots[runner] = nil
    window.remove(runner)
    for id in parked.removeValue(forKey: runner)?.visitors ?? [] { deferred.watch(id) }
    arrivedUpTo = arrivedUpTo.filter { $0.key.runner != runner }
    runningAtGivers = runningAtGivers.filter { $0.key.runner != runner }
  }

  /// Sets whether a runner takes jobs.
  mutating func setOpen(_ runner: RunnerName, _ isOpen: Bool) {
    slots[runner]?.isOpen = isOpen
    ready.resetNeedsPage()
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
    ready.resetNeedsPage()
  }

  /// Marks a runner's backlog as loaded.
  mutating func markLoaded(_ runner: RunnerName) { slots[runner]?.isLoaded = true }

  // MARK: Remote workers

  /// Registers a waiting remote worker, which may use the free slots of its runner until it is full or removed.
  mutating func add(_ fetcher: Fetcher) { fetchers.add(fetcher) }

  mutating func removeFetcher(_ number: UInt64) { fetchers.remove(number) }

  /// Gives a slot to a job that a remote worker leased before this node hosted the runner, until `release` or `drop`.
  mutating func resume(_ ticket: Ticket, on runner: RunnerName, at now: ContinuousClock.Instant) {
    let id = ticket.id
    withdraw(id)
    guard held[id] == nil else { return }
    slots[runner]?.elsewhere.remove(id)
    slots[runner]?.executing += 1
    held[id] = Held(runner: runner, position: ticket.position)
    ready.countRunning(ticket, at: now)
    for reading in readings.keys { readings[reading]!.held.insert(id) }
  }

  // MARK: Waiting

  /// Inserts a job by priority and position, unless it already waits or is held. A delayed job becomes eligible through
  /// `elapsed`.
  mutating func insert(_ ticket: Ticket) {
    // A later position means a new job with the id of a deleted one, whose runner is still cleaning up.
    if let former = held[ticket.id], ticket.position > former.position { return insertAgain(ticket) }
    let ticket = ready.prepared(ticket)
    guard !knows(ticket.id), window.admit(ticket), !parkUnlessWatched(ticket) else { return }
    deadlines.add(ticket)
    if !deferred.setAside(ticket) { ready.insert(ticket) }
    evictIfFull()
  }

  /// Evicts all but a page of the ready jobs, or of the delayed ones, from memory once they exceed `capacity`. What
  /// remains may double before the next eviction, which keeps the cost per job constant even if few can be evicted.
  private mutating func evictIfFull() {
    guard window.size < .max, !window.isReading else { return }
    evictHeldBackIfFull(isSearching: false)
    capacity.ready = min(capacity.ready, doubled(ready.count))
    capacity.delayed = min(capacity.delayed, doubled(deferred.delayed.count))
    guard ready.count > capacity.ready || deferred.delayed.count > capacity.delayed else { return }
    if ready.count > capacity.ready, !ready.needsPage {
      window.evict(ready.evict(keeping: window.size, where: isEvictable))
      capacity.ready = doubled(ready.count)
    }
    if deferred.delayed.count > capacity.delayed {
      window.evict(deferred.evictDelayed(keeping: window.size, where: isEvictable))
      capacity.delayed = doubled(deferred.delayed.count)
    }
  }

  /// Evicts all but a page of each group of jobs that is held back. The queue has to read past those to find a job that
  /// can start.
  /// - Parameter isSearching: whether a slot or worker has found no job. Only then do executors count, since none is in
  ///   demand while all slots are busy.
  private mutating func evictHeldBackIfFull(isSearching: Bool) {
    capacity.heldBack = min(capacity.heldBack, doubled(ready.count))
    guard ready.count > capacity.heldBack else { return }
    let evicted = ready.evictHeldBack(keeping: window.size, where: isEvictable) { [slots, fetchers] in
      !isSearching || slots.hasDemand(for: $0, fetchers, at: $1)
    }
    for (gap, tickets) in evicted { window.evict(tickets, into: gap) }
    capacity.heldBack = doubled(ready.count)
  }

  /// Whether a page could bring a job back into memory.
  private var isEvictable: (Ticket) -> Bool { { [slots] in !$0.isBlocked && slots[$0.runner] != nil } }

  private func doubled(_ count: Int) -> Int { 2 * max(window.size, count) }

  /// Inserts a job for another attempt. If a runner still holds the previous attempt, `drop` inserts it later.
  mutating func insertAgain(_ ticket: Ticket) {
    guard held[ticket.id] == nil else {
      returning[ticket.id] = ticket
      return
    }
    // A page read may have inserted the job at its old position.
    withdraw(ticket.id)
    insert(ticket)
  }

  /// Returns the jobs with dependencies inserted since the last call. Call `admit` for each once they are met.
  mutating func takeDependent() -> [Ticket] { deferred.takeDependent() }

  /// Reinserts a job whose dependencies are met.
  /// - Parameter isStored: whether the store has recorded that, so that its pages contain the job.
  mutating func admit(_ id: JobID, isStored: Bool) {
    guard let ticket = deferred.admit(id) else { return }
    guard isStored else { return insert(ticket) }
    // A page or snapshot that is being read may still list the dependencies.
    noteRemoved(id)
    noteRescheduled(id)
    insert(ticket.pageable)
  }

  /// Returns the ticket of a job that waits for dependencies.
  func dependent(_ id: JobID) -> Ticket? { deferred.dependent[id] }

  /// Inserts many jobs by merging, so the cost grows with the sum of new and waiting jobs, not with their product.
  mutating func insert(_ tickets: [Ticket]) {
    var new: [Ticket] = []
    for ticket in tickets {
      let ticket = ready.prepared(ticket)
      guard !knows(ticket.id), window.admit(ticket), !parkUnlessWatched(ticket) else { continue }
      deadlines.add(ticket)
      if !deferred.setAside(ticket) { new.append(ticket) }
    }
    ready.merge(new)
  }

  /// Removes a waiting job and returns whether it was present.
  @discardableResult
  mutating func withdraw(_ id: JobID) -> Bool {
    noteRemoved(id)
    let wasReturning = returning.removeValue(forKey: id) != nil
    let wasSetAside = deferred.remove(id)
    return ready.remove(id) || wasSetAside || wasReturning
  }

  /// Tells the reads in flight that what they return for a job may be stale.
  private mutating func noteRemoved(_ id: JobID) {
    window.noteRemoved(id)
    for runner in parkingRunners { parked[runner]!.noteRemoved(id) }
  }

  // MARK: Parked jobs

  /// The runners for which `nextStep(for:at:)` is to be called.
  var parkingRunners: [RunnerName] { parked.isEmpty ? [] : Array(parked.keys) }

  /// How many more blocked jobs of a runner may be watched.
  private func room(for runner: RunnerName) -> Int { 2 * window.size - deferred.dependentCounts[runner, default: 0] }

  /// Whether a job is blocked and follows one that is parked.
  private func isBeyondWatched(_ ticket: Ticket) -> Bool {
    !ticket.dependencies.isEmpty && ticket.position > parked[ticket.runner]?.horizon ?? .max
  }

  /// Parks a blocked job that cannot be watched, or makes it a visitor. Returns whether it did either.
  private mutating func parkUnlessWatched(_ ticket: Ticket) -> Bool {
    guard !ticket.dependencies.isEmpty, window.size < .max, slots[ticket.runner] != nil,
      room(for: ticket.runner) <= 0 || isBeyondWatched(ticket)
    else { return false }
    beginParking(ticket.runner, deadline: ticket.timing.value?.startBefore)
    if parked[ticket.runner]!.add(ticket) { addVisitor(ticket) }
    return true
  }

  private mutating func beginParking(_ runner: RunnerName, deadline: Timestamp? = nil) {
    window.noteParked(by: runner, deadline: deadline)
    if parked[runner] == nil { parked[runner] = ParkedJobs(batch: max(window.size / 4, 1)) }
  }

  private mutating func addVisitor(_ ticket: Ticket) {
    deadlines.add(ticket)
    deferred.addUnwatched(ticket)
  }

  /// Records the end of a job that parked jobs may wait for.
  mutating func noteEnded(_ id: JobID, isSuccess: Bool) {
    for runner in parkingRunners { parked[runner]!.noteEnded(id, isSuccess: isSuccess) }
  }

  /// Returns what an examination has found for a visitor; `nil` if there is nothing to store for it now.
  /// - Parameter statuses: of the dependencies that were found.
  func outcome(for visitor: Ticket, given statuses: [JobID: JobStatus]) -> JobDependencies.Outcome? {
    // A job with another position was retried meanwhile, and so may its dependencies have been.
    guard dependent(visitor.id)?.position == visitor.position, parked[visitor.runner]?.awaitsWake(visitor) != true
    else { return nil }
    return JobDependencies.Outcome(visitor) { id in
      guard let status = statuses[id] else { return parked[visitor.runner]?.knownEnd(of: id, for: visitor) }
      return status.isFinal ? status == .completed : nil
    }
  }

  /// Begins the next step for a runner's parked jobs; `nil` once it has none.
  mutating func nextStep(for runner: RunnerName, at now: ContinuousClock.Instant) -> ParkedJobs.Step? {
    let room = room(for: runner)
    if let step = parked[runner]?.nextStep(room: room, at: now) { return step }
    parked[runner] = nil
    window.endParking(runner)
    return nil
  }

  /// Completes a `read` step.
  mutating func takeBlocked(_ jobs: [WaitingJob], of runner: RunnerName, at now: Timestamp) {
    guard let (watch, visit) = parked[runner]?.endReading(jobs.map { Ticket($0, at: now) }) else { return }
    insert(watch)
    for ticket in visit where !knows(ticket.id) {
      parked[runner]!.addVisitor(ticket.id)
      addVisitor(ready.prepared(ticket))
    }
  }

  /// Abandons a `read` step that has failed.
  mutating func cancelBlocked(of runner: RunnerName) { parked[runner]?.cancelReading() }

  /// Completes an `examine` step once its outcomes are stored, and parks the visitors that are still blocked.
  /// - Returns: the jobs that were parked.
  mutating func endExamination(of runner: RunnerName) -> [JobID] {
    let tickets = (parked[runner]?.endExamination() ?? []).compactMap { deferred.removeDependent($0) }
    for ticket in tickets {
      // The ID may belong to a new job of another runner by now.
      beginParking(ticket.runner, deadline: ticket.timing.value?.startBefore)
      parked[ticket.runner]!.park(ticket)
    }
    return tickets.map(\.id)
  }

  // MARK: Time

  /// When `elapsed` is to be called; `nil` for never.
  var due: Timestamp? { .earlier(window.due, deadlines.next) }

  /// Makes the delayed jobs that are due eligible to start.
  /// - Returns: the jobs that missed their start deadline, which have been removed.
  mutating func elapsed(at now: Timestamp) -> [Ticket] {
    var late: [Ticket] = []
    while let deadline = deadlines.take(at: now) {
      guard isCurrent(deadline) else { continue }
      if !deadline.isStartDeadline {
        makeDue(deadline.ticket.id)
      } else if withdraw(deadline.ticket.id) {
        late.append(deadline.ticket)
      }
    }
    evictIfFull()
    // The entries of jobs that have started or were evicted would otherwise pile up until their time.
    if deadlines.count > 4 * count + 64 { deadlines = deadlines.filter(isCurrent) }
    window.markOverdue(at: now)
    return late
  }

  /// Whether the job of an entry still waits in memory for that time.
  private func isCurrent(_ deadline: JobDeadlines.Deadline) -> Bool {
    let ticket = deadline.ticket
    guard deadline.isStartDeadline else { return deferred.delayed[ticket.id] == ticket }
    let position =
      ready.position(of: ticket.id) ?? (deferred.delayed[ticket.id] ?? deferred.dependent[ticket.id])?.position
    return position == ticket.position
  }

  /// Ends a job's delay ahead of time.
  /// - Parameter ticket: the job as the store has it now, without the delay.
  mutating func endDelay(_ ticket: Ticket) {
    // A page that is being read may still list the job as delayed, so ignore the job in that page.
    noteRemoved(ticket.id)
    noteRescheduled(ticket.id)
    held[ticket.id]?.skipsDelay = true
    if deferred.contains(ticket.id) { makeDue(ticket.id) } else { insert(ticket) }
  }

  private mutating func noteRescheduled(_ id: JobID) {
    for reading in readings.keys { readings[reading]!.rescheduled.insert(id) }
  }

  private mutating func makeDue(_ id: JobID) {
    if let ticket = deferred.endDelay(id), window.admit(ticket) { ready.insert(ticket) }
  }

  // MARK: Starts and ends

  /// Dequeues the first job that a runner with a free slot may execute; that runner holds it from now on.
  mutating func next(at now: ContinuousClock.Instant) -> Start? {
    if ready.isEmpty { ready.resetNeedsPage() }
    guard !ready.isEmpty, mayStart else { return nil }
    ready.readmitDue(at: now)
    window.openGaps { group in
      switch group {
      case .limit(let group): !ready.holdsBack(group, at: now)
      case .executor(let executor): slots.hasDemand(for: executor, fetchers, at: now)
      }
    }
    guard let start = takeFirst(at: now) else { return nil }
    let (ticket, runner) = (start.ticket, start.runner)
    if let fetcher = start.fetcher { fetchers.assignJob(to: fetcher) }
    slots[runner]!.executing += 1
    if let rate = slots[runner]!.rate { slots[runner]!.recentStarts.add(now, by: rate) }
    held[ticket.id] = Held(runner: runner, position: ticket.position)
    noteRemoved(ticket.id)
    if starts == .one { starts = .none }
    for reading in readings.keys { readings[reading]!.held.insert(ticket.id) }
    return start
  }

  /// Dequeues the first job that a waiting remote worker may execute or, failing that, a local slot.
  private mutating func takeFirst(at now: ContinuousClock.Instant) -> Start? {
    let limit = transferLimit
    // A runner needs both a free slot and a waiting worker. Either is often rare, so go through the smaller set.
    let (available, asked) = (slots.availableRemotely, fetchers.runners)
    for runner in available.count < asked.count ? AnySequence(available) : AnySequence(asked) {
      guard available.contains(runner), let own = slots[runner], own.opening(at: now) == nil else { continue }
      for fetcher in fetchers.heads(of: runner) {
        let ticket = ready.takeFirst(upTo: limit, in: window, at: now) {
          own.mayLease($0) && fetcher.executors?.contains($0) ?? true
        }
        if let ticket { return Start(ticket: ticket, runner: runner, fetcher: fetcher.number) }
      }
    }
    for runner in slots.availableLocally {
      guard let own = slots[runner], own.opening(at: now) == nil,
        let ticket = ready.takeFirst(upTo: limit, in: window, at: now, where: own.mayUse)
      else { continue }
      return Start(ticket: ticket, runner: runner)
    }
    return nil
  }

  /// The highest position that may start while jobs are being transferred here.
  private var transferLimit: Int64 { arrivedUpTo.values.min() ?? .max }

  /// Returns when a rate limit next allows a start; `nil` if no job waits or something else blocks the queue.
  func opening(at now: ContinuousClock.Instant) -> ContinuousClock.Instant? {
    guard !ready.isEmpty, mayStart else { return nil }
    let ofRunners = slots.rated.compactMap { slots[$0]!.opening(at: now) }.min()
    guard let ofKeys = ready.nextOpening else { return ofRunners }
    return min(ofKeys, ofRunners ?? ofKeys)
  }

  /// Frees a job's slot. Call it once the store has accepted the job's result for writing: the start of the next job is
  /// then written after that result, without waiting for its commit.
  mutating func release(_ id: JobID) {
    guard let job = held[id], job.hasSlot else { return }
    held[id]!.hasSlot = false
    slots[job.runner]?.executing -= 1
  }

  /// Forgets a held job whose result is committed or that did not start.
  mutating func drop(_ id: JobID) {
    release(id)
    let skipsDelay = held.removeValue(forKey: id)?.skipsDelay ?? false
    ready.releaseLimits(of: id)
    guard let ticket = returning.removeValue(forKey: id) else { return }
    noteRescheduled(id)
    insert(skipsDelay ? ticket.withoutDelay : ticket)
  }

  /// Returns a job that could not start to its original position.
  mutating func putBack(_ ticket: Ticket) {
    // The start does not count against rate limits either.
    if let runner = held[ticket.id]?.runner { slots[runner]?.recentStarts.refundStart() }
    ready.refundStart(ticket)
    // The start has ended its delay, which a snapshot that is under way may still have.
    noteRescheduled(ticket.id)
    drop(ticket.id)
    insert(ticket)
  }

  /// Gives one of the runner's slots to a job that runs elsewhere.
  mutating func occupy(_ id: JobID, of runner: RunnerName) {
    drop(id)
    withdraw(id)
    for reading in readings.keys { readings[reading]!.held.remove(id) }
    slots[runner]?.elsewhere.insert(id)
  }

  /// Counts those of the jobs that run elsewhere against the concurrency limits of their keys, until `vacate`.
  mutating func countElsewhere(_ tickets: [Ticket], at now: ContinuousClock.Instant) {
    if tickets.isEmpty { return }
    let ids = Set(elsewhere.values.joined())
    for ticket in tickets where ids.contains(ticket.id) { ready.countRunning(ticket.withoutRate, at: now) }
  }

  /// Frees the slot and the keys of a job that no longer runs elsewhere.
  mutating func vacate(_ id: JobID, of runner: RunnerName) {
    if slots[runner]?.elsewhere.remove(id) != nil, held[id] == nil { ready.releaseLimits(of: id) }
  }

  // MARK: Transfers

  /// Blocks all starts until the giver's first waiting jobs have arrived or the transfer ends.
  mutating func begin(_ transfer: Transfer) { if arrivedUpTo[transfer] == nil { arrivedUpTo[transfer] = .min } }

  /// Holds back the jobs from this position on, at which the giver's next waiting job will arrive. That can lower the
  /// limit that `advance` set, since a job that the giver has requeued may precede those already received.
  mutating func expect(_ position: Int64, of transfer: Transfer) {
    arrivedUpTo[transfer] = min(arrivedUpTo[transfer] ?? .max, position - 1)
  }

  /// Records that all of the giver's waiting jobs up to this position have arrived.
  mutating func advance(_ transfer: Transfer, to position: Int64) {
    if let known = arrivedUpTo[transfer] { arrivedUpTo[transfer] = max(known, position) }
  }

  /// Stops waiting for a transfer that is complete or abandoned.
  mutating func end(_ transfer: Transfer) { arrivedUpTo[transfer] = nil }

  /// Replaces the set of jobs that a giver still runs, which occupy slots here.
  mutating func setRunning(_ jobs: Set<JobID>, at transfer: Transfer) {
    for id in (runningAtGivers[transfer] ?? []).subtracting(jobs) { vacate(id, of: transfer.runner) }
    for id in jobs { occupy(id, of: transfer.runner) }
    runningAtGivers[transfer] = jobs.isEmpty ? nil : jobs
  }

  // MARK: Paging

  /// Whether to read another page.
  var wantsMore: Bool { !window.isReading && (lacksJobs || window.hasExpiredJobs) }

  /// Whether the store has jobs that are due, and those in memory do not suffice.
  private var lacksJobs: Bool { !window.hasAllDueJobs && (window.isStalled || isLow || ready.needsPage) }

  private var isLow: Bool { ready.count < window.size / 2 }

  /// Restarts paging at the beginning of a runner's backlog.
  mutating func restart(_ runner: RunnerName) { restart([runner]) }

  /// Restarts paging for many runners, at a cost that grows with their number, not with its square.
  mutating func restart(_ runners: some Sequence<RunnerName>) { window.restart(runners.filter { slots[$0] != nil }) }

  /// Whether no page was read since `restart`.
  func awaitsFirstPage(_ runner: RunnerName) -> Bool { window.awaitsFirstPage(runner) }

  /// Begins a page read; `takePages` or `cancelPages` must follow.
  /// - Returns: the arguments for `JobStore.backlog`.
  mutating func beginPages(at now: Timestamp) -> (queries: [RunnerName: BacklogQuery], limit: Int) {
    guard lacksJobs else { return (window.beginReadingExpired(started: Set(held.keys), at: now), window.size) }
    let all = window.horizons
    // If few ready jobs are left or the window is stalled, let the window read for all runners that need it. Otherwise
    // memory has enough jobs, but `takeFirst` lacked a particular one that is only in the store. Then read only beyond
    // the horizon that hides that job, and only one horizon's share of a page, or else jobs that cannot start yet would
    // pile up in memory.
    let obstacles = [
      ready.lacksFirst ? window.firstHorizon(below: transferLimit) : nil,
      ready.lacksOldest ? window.oldestHorizon : nil,
    ]
    let isForAll = isLow || window.isStalled
    let queries = window.beginReading(
      beyond: isForAll ? all + window.gaps.horizons { _ in true } : obstacles.compactMap(\.self),
      started: Set(held.keys), at: now)
    return (queries, BacklogPage.share(of: window.size, among: isForAll ? queries.count : all.count))
  }

  mutating func cancelPages() { window.cancelReading() }

  /// Completes a page read and inserts its jobs.
  /// - Returns: the jobs that have missed their start deadline while they were only in the store.
  @discardableResult
  mutating func takePages(_ pages: [RunnerName: BacklogPage], at now: Timestamp) -> [Ticket] {
    let lackedFirst = ready.lacksFirst && !window.isStalled
    // `takeFirst` sets `needsPage` again if the job that it needs is still only in the store.
    ready.resetNeedsPage()
    for (runner, page) in pages where slots[runner] != nil {
      guard let position = page.lastBlocked else { continue }
      beginParking(runner)
      parked[runner]!.restart(upTo: position)
    }
    let (waiting, expired) = window.endReading(pages, at: now)
    insert(waiting)
    if window.size < .max { evictHeldBackIfFull(isSearching: lackedFirst) }
    // Raise `capacity` so that the jobs just read are not evicted. They were needed to find a job that can start, and
    // would be read again at once.
    if lackedFirst || ready.count > capacity.ready { capacity.ready = doubled(ready.count) }
    return expired.filter { !knows($0.id) }
  }

  // MARK: Reading the store

  /// Marks the start of a snapshot read.
  /// - Returns: the token to pass to `apply` or `cancelReading`.
  mutating func beginReading() -> Int {
    lastReading += 1
    readings[lastReading] = Reading(held: Set(held.keys))
    return lastReading
  }

  mutating func cancelReading(_ reading: Int) { readings[reading] = nil }

  /// Applies a store snapshot for these runners. Ignores running jobs that this queue held at any time since the read
  /// began; any other running job occupies a slot until a later snapshot no longer lists it.
  ///
  /// A truncated backlog is paged in anew if its unlisted part may hold jobs that belong in memory. That is not done
  /// for every snapshot, because each retry causes one, and no job starts until the first page is read.
  mutating func apply(_ snapshot: Snapshot, of runners: some Sequence<RunnerName>, since reading: Int) {
    let since = readings.removeValue(forKey: reading) ?? Reading(held: [])
    let waiting = snapshot.waiting.filter { !since.rescheduled.contains($0.id) }
    var outdated = snapshot.followsRecovery ? snapshot.truncated : []
    for ticket in waiting where snapshot.truncated.contains(ticket.runner) {
      if lacks(ticket), !since.held.contains(ticket.id) { outdated.insert(ticket.runner) }
    }
    insert(waiting)
    let running = Dictionary(grouping: snapshot.running.filter { !since.held.contains($0.id) }, by: \.runner)
    for runner in runners where slots[runner] != nil && slots[runner]!.lastReading < reading {
      let elsewhere = Set((running[runner] ?? []).map(\.id))
      // A job that no longer runs elsewhere may have been requeued.
      if !slots[runner]!.isLoaded || !slots[runner]!.elsewhere.isSubset(of: elsewhere) { outdated.insert(runner) }
      for id in elsewhere { withdraw(id) }
      for id in slots[runner]!.elsewhere.subtracting(elsewhere) { vacate(id, of: runner) }
      slots[runner]!.elsewhere = elsewhere
      slots[runner]!.lastReading = reading
      slots[runner]!.isLoaded = true
    }
    restart(outdated.intersection(snapshot.truncated))
  }
}
