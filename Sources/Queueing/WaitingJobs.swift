import DequeModule
import JobModel

/// The waiting jobs of a queue that are in memory, and which part of the store's backlog they are: only the front of a
/// long one is here (`BacklogWindow`, `ParkedJobs`). A job is either ready, or deferred by a time or by other jobs.
struct WaitingJobs: Sendable {
  typealias Ticket = Backlog.Ticket

  var ready: ReadyJobs
  private var deferred = DeferredJobs()
  private var deadlines = JobDeadlines()
  private var window: BacklogWindow
  private var eviction: Eviction
  /// For each runner with blocked jobs that are not watched.
  private var parked: [RunnerName: ParkedJobs] = [:]
  /// Whether a job must let others pass, until `readmitWithheld`.
  var isWithheld: @Sendable (JobID) -> Bool = { _ in false }

  init(aging: Int, window: Int, perCaller: Int?) {
    ready = ReadyJobs(aging: aging, perCaller: perCaller)
    self.window = BacklogWindow(size: window)
    eviction = Eviction(page: window)
  }

  // MARK: Queries

  var count: Int { ready.count + deferred.count }
  var isWhole: Bool { window.isComplete }
  /// Whether no job is ready, in memory or in the store.
  var hasNoneReady: Bool { ready.isEmpty && window.hasAllDueJobs }

  func contains(_ id: JobID) -> Bool { ready.position(of: id) != nil || deferred.contains(id) }

  func position(of id: JobID) -> Int64? { ready.position(of: id) ?? deferred.position(of: id) }

  /// Whether a job that waits in the store belongs in memory.
  func covers(_ ticket: Ticket) -> Bool { window.covers(ticket) && !isBeyondWatched(ticket) }

  /// The ready job with the lowest position.
  var first: JobID? { ready.first }
  var readyNeeds: [Backlog.Needs] { ready.needs }
  func firstReady(with needs: Backlog.Needs) -> Backlog.Ticket? { ready.first { $0 == needs } }

  /// Returns an upper bound on the jobs ahead of a job; `nil` unless it is ready and all of those are in memory.
  func count(before id: JobID) -> Int? { ready.count(before: id, in: window) }

  /// Returns the key whose concurrency or rate limit holds a job back, if any.
  func blockingKey(of id: JobID) -> KeyedLimits.Key? { ready.blockingKey(of: id) }

  /// Returns the key whose limit has left a job in a gap, if any.
  func gapKey(of ticket: Ticket) -> KeyedLimits.Key? {
    if case .limit(let group)? = window.gaps.gap(of: ticket)?.group { group.key } else { nil }
  }

  /// Whether a job that was first in its lane is still ready, although a limit may hold it back.
  /// - Parameter ticket: `nil` if the job was only in the store.
  func isWaiting(_ head: Backlog.Head, _ ticket: Ticket?) -> Bool {
    if let ticket { return ready.isWaiting(ticket) }
    return !ready.hasLane(head.lane) && window.gaps.heads { _ in false }.contains(head)
  }

  /// Returns the ticket of a job that waits for dependencies.
  func dependent(_ id: JobID) -> Ticket? { deferred.dependent[id] }

  // MARK: Arrivals and departures

  mutating func add(_ runner: RunnerName) { eviction.runners.insert(runner) }

  mutating func remove(_ runner: RunnerName) {
    eviction.runners.remove(runner)
    window.remove(runner)
    for id in parked.removeValue(forKey: runner)?.visitors ?? [] { deferred.watch(id) }
  }

  /// Inserts a job that no runner holds.
  mutating func insert(_ ticket: Ticket) {
    let ticket = ready.prepared(ticket)
    guard !contains(ticket.id), window.admit(ticket), !parkUnlessWatched(ticket) else { return }
    deadlines.add(ticket)
    if !deferred.setAside(ticket) { ready.insert(ticket) }
    eviction.evictIfFull(&ready, &deferred, into: &window)
  }

  /// Inserts many jobs by merging, so the cost grows with the sum of new and waiting jobs, not with their product.
  mutating func insert(_ tickets: [Ticket], besides started: StartedJobs) {
    var new: [Ticket] = []
    for ticket in tickets {
      let ticket = ready.prepared(ticket)
      guard !contains(ticket.id) && !started.contains(ticket.id), window.admit(ticket), !parkUnlessWatched(ticket)
      else { continue }
      deadlines.add(ticket)
      if !deferred.setAside(ticket) { new.append(ticket) }
    }
    ready.merge(new)
  }

  /// Removes a job and returns whether it was present.
  mutating func withdraw(_ id: JobID) -> Bool {
    noteRemoved(id)
    let wasSetAside = deferred.remove(id)
    return ready.remove(id) || wasSetAside
  }

  /// Removes a job whose dependencies are met, and returns the ticket with which to insert it again.
  mutating func takeMet(_ id: JobID, isStored: Bool) -> Ticket? {
    guard let ticket = deferred.admit(id) else { return nil }
    // A page that is being read may still list the dependencies.
    if isStored { noteRemoved(id) }
    return isStored ? ticket.pageable : ticket
  }

  /// Ends a job's delay ahead of time, and returns whether the job was deferred.
  mutating func endDelay(of id: JobID) -> Bool {
    // A page that is being read may still list the job as delayed, so ignore the job in that page.
    noteRemoved(id)
    guard deferred.contains(id) else { return false }
    makeDue(id)
    return true
  }

  /// Brings back the jobs that were held back for a reason that no longer applies.
  mutating func readmit(at now: ContinuousClock.Instant, hasDemand: (Backlog.Needs) -> Bool) {
    ready.readmitDue(at: now)
    window.openGaps { group in
      switch group {
      case .limit(let group): !ready.holdsBack(group, at: now)
      case .executor(let needs): hasDemand(needs)
      }
    }
  }

  /// Returns the first job of each lane that no limit holds back, in queue order.
  mutating func heads(at now: ContinuousClock.Instant) -> Deque<Backlog.Head> {
    ready.readmitDue(at: now)
    var heads = ready.allHeads(at: now)
    let stored = window.gaps.heads { ready.holdsBack($0, at: now) }
    for head in stored where !ready.hasLane(head.lane) { heads.insertInOrder(head) }
    ready.hasShapes = heads.contains { $0.lane.needs.shape != nil } || window.gaps.hasShapes
    return heads
  }

  /// Whether `takeFirst` would return a job.
  mutating func hasFirst(
    upTo limit: StartLimit, for taker: Backlog.Taker, at now: ContinuousClock.Instant,
    where isAllowed: (Backlog.Needs) -> Bool
  )
    -> Bool
  {
    ready.heads(upTo: limit, in: window, for: taker, at: now, where: isAllowed).first != nil
  }

  /// Dequeues the first job up to a position whose executor is allowed and whose limits have room.
  /// - Parameter isWanted: if it refuses that job, none is dequeued.
  mutating func takeFirst(
    upTo limit: StartLimit, for taker: Backlog.Taker, at now: ContinuousClock.Instant,
    if isWanted: ((Ticket) -> Bool)? = nil,
    where isAllowed: (Backlog.Needs) -> Bool
  )
    -> Ticket?
  {
    while let ticket = ready.takeFirst(upTo: limit, in: window, for: taker, at: now, if: isWanted, where: isAllowed) {
      noteRemoved(ticket.id)
      guard isWithheld(ticket.id) else { return ticket }
      ready.refundStart(ticket)
      ready.releaseLimits(of: ticket.id)
      deferred.withheld[ticket.id] = ticket
    }
    return nil
  }

  /// Brings back the jobs for which `isWithheld` no longer holds.
  mutating func readmitWithheld() {
    for ticket in deferred.withheld.values where !isWithheld(ticket.id) {
      deferred.withheld[ticket.id] = nil
      insert(ticket)
    }
  }

  /// Returns the jobs with dependencies inserted since the last call. Call `admit` for each once they are met.
  mutating func takeDependent() -> [Ticket] { deferred.takeDependent() }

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
    guard !ticket.dependencies.isEmpty, window.size < .max, eviction.runners.contains(ticket.runner),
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

  /// Divides the dependencies of visitors into those whose status is known, and those that need a lookup.
  func dependencies(of visitors: [Ticket]) -> (known: [JobID: JobStatus], unknown: Set<JobID>) {
    var (known, unknown) = ([JobID: JobStatus](), Set<JobID>())
    for visitor in visitors where parked[visitor.runner]?.awaitsWake(visitor) != true {
      for id in visitor.dependencies {
        if contains(id) {
          known[id] = .queued
        } else if parked[visitor.runner]?.hasSucceeded(id, for: visitor) == true {
          known[id] = .completed
        } else {
          unknown.insert(id)
        }
      }
    }
    // A success does not count for a visitor that was queued later.
    return (known.filter { !unknown.contains($0.key) }, unknown)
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
  mutating func takeBlocked(
    _ jobs: [WaitingJob], of runner: RunnerName, besides started: StartedJobs, at now: Timestamp
  ) {
    guard let (watch, visit) = parked[runner]?.endReading(jobs.map { Ticket($0, at: now) }) else { return }
    insert(watch, besides: started)
    for ticket in visit where !contains(ticket.id) && !started.contains(ticket.id) {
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
    eviction.evictIfFull(&ready, &deferred, into: &window)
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
      ?? deferred.withheld[ticket.id]?.position
    return position == ticket.position
  }

  private mutating func makeDue(_ id: JobID) {
    if let ticket = deferred.endDelay(id), window.admit(ticket) { ready.insert(ticket) }
  }

  // MARK: Paging

  /// Whether to read another page.
  var wantsMore: Bool { !window.isReading && (lacksJobs || window.hasExpiredJobs) }

  /// Whether the store has jobs that are due, and those in memory do not suffice.
  private var lacksJobs: Bool { !window.hasAllDueJobs && (window.isStalled || isLow || ready.needsPage || seeksShapes) }

  /// Nodes ask only for the sizes that they are offered, so a queue with shapes reads its backlog once to learn them all.
  private var seeksShapes: Bool { ready.hasShapes && window.hasHorizons && !ready.hasManyShapes }

  /// Whether the store has jobs that are not read until fewer shapes wait.
  var hasUnseenJobs: Bool { window.hasHorizons && !isLow && ready.hasManyShapes }

  private var isLow: Bool { ready.count < window.size / 2 }

  /// Restarts paging at the beginning of a runner's backlog.
  mutating func restart(_ runner: RunnerName) { restart([runner]) }

  /// Restarts paging for many runners, at a cost that grows with their number, not with its square.
  mutating func restart(_ runners: some Sequence<RunnerName>) {
    window.restart(runners.filter { eviction.runners.contains($0) })
  }

  /// Whether no page was read since `restart`.
  func awaitsFirstPage(_ runner: RunnerName) -> Bool { window.awaitsFirstPage(runner) }

  /// Begins a page read; `takePages` or `cancelPages` must follow.
  /// - Returns: the arguments for `JobStore.backlog`.
  mutating func beginPages(besides started: StartedJobs, upTo transferLimit: StartLimit, at now: Timestamp) -> (
    queries: [RunnerName: BacklogQuery], limit: Int
  ) {
    guard lacksJobs else { return (window.beginReadingExpired(started: started.ids, at: now), window.size) }
    let all = window.horizons
    // If few ready jobs are left or the window is stalled, let the window read for all runners that need it. Otherwise
    // memory has enough jobs, but `takeFirst` lacked a particular one that is only in the store. Then read only beyond
    // the horizon that hides that job, and only one horizon's share of a page, or else jobs that cannot start yet would
    // pile up in memory.
    let obstacles = [
      ready.lacksFirst ? window.firstHorizon(below: transferLimit) : nil,
      ready.lacksOldest ? window.oldestHorizon : nil,
    ].compactMap(\.self)
    let isForAll = isLow || window.isStalled
    let queries = window.beginReading(
      beyond: isForAll ? all + window.gaps.horizons { _ in true } : obstacles.isEmpty && seeksShapes ? all : obstacles,
      started: started.ids, at: now)
    return (queries, BacklogPage.share(of: window.size, among: isForAll ? queries.count : all.count))
  }

  mutating func cancelPages() { window.cancelReading() }

  /// Completes a page read and inserts its jobs.
  /// - Returns: the jobs that have missed their start deadline while they were only in the store.
  mutating func takePages(
    _ pages: [RunnerName: BacklogPage], besides started: StartedJobs, at now: Timestamp,
    demand: @escaping Eviction.Demand
  ) -> [Ticket] {
    let lackedFirst = ready.lacksFirst && !window.isStalled
    // `takeFirst` sets `needsPage` again if the job that it needs is still only in the store.
    ready.resetNeedsPage()
    for (runner, page) in pages where eviction.runners.contains(runner) {
      guard let position = page.lastBlocked else { continue }
      beginParking(runner)
      parked[runner]!.restart(upTo: position)
    }
    let (waiting, expired) = window.endReading(pages, at: now)
    insert(waiting, besides: started)
    eviction.notePage(in: &ready, &window, demand: lackedFirst ? demand : nil)
    return expired.filter { !contains($0.id) && !started.contains($0.id) }
  }

}
