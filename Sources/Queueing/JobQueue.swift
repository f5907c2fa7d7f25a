import EventLoop
import JobModel
import Logging

/// The queue that one or more runners drain: `Backlog` says which job starts where, and this actor starts it. It holds
/// ids only; payloads stay in the store until a job starts. The store decides what a job's state is; a ticket whose job
/// has meanwhile ended is dropped when it is dequeued.
public actor JobQueue {
  nonisolated let loop: EventLoop
  public nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  /// The name by which runners share this queue.
  public nonisolated let name: QueueName

  private let live: LiveBacklog
  private var backlog: Backlog {
    // Unlike `get` and `set`, these do not copy it.
    _read { yield live.backlog }
    _modify { yield &live.backlog }
  }
  private var runners: [RunnerName: any QueueConsumer] = [:]
  /// Reports when the dependencies of waiting jobs have ended.
  private let dependencies: JobDependencies
  private let store: any JobStore
  private let rates: RateLedger?
  /// What the start of each held job has added to `rates`.
  private var ratedStarts: [JobID: [RatedStart.ID]] = [:]
  private let pager: BacklogPager
  private let deadlines: DeadlineWatcher
  private let outcomes: OutcomeWriter
  private let examiner: ParkedJobExaminer
  /// Wakes the queue when a rate limit allows another start.
  private let rateAlarm: Alarm<ContinuousClock.Instant>
  /// Called by `close` to tell the `StartGate`, which has put this queue on hold, that the queue starts no more jobs.
  private var onClose: (@Sendable () -> Void)?
  package var isClosed: Bool { live.isClosed }
  /// Caches the creation time of the head job, so that its record is read only once.
  private var head: (id: JobID, createdAt: Timestamp)?
  /// The highest epoch of its runners so far (`QueuePosition`).
  package private(set) var generation: UInt64 = 0
  /// The pending fetch calls of remote workers, with the jobs assigned to each.
  private var fetches: [UInt64: Fetch] = [:]
  private var lastFetchNumber: UInt64 = 0
  private var traits = RunnerTraits()
  /// The runners that keep the queue from starting jobs, because this node lacks their labels.
  package var misplaced: Set<RunnerName> { traits.misplaced }
  /// The labels that a node needs in order to execute jobs of this queue.
  package var demands: [RunnerName: NodeDemand] { traits.demands }
  package var hasUnequalSizes: Bool { traits.hasUnequalSizes }
  package private(set) var reservations = Reservations()
  private var isReviewDue = false
  /// This node, as it executes the jobs of each cluster runner.
  private var ownNodes: [RunnerName: WorkNode] = [:]
  /// What the cluster runners have last offered to this node.
  package private(set) var ownOffers: [RunnerName: SizeOffer] = [:]
  private var isPumpDue = false
  /// Runners whose jobs a removal is ending; see `removeForGood`.
  private var removing: Set<RunnerName> = []

  private struct Fetch {
    let runner: RunnerName
    let abilities: Backlog.Abilities
    let signal: ChangeSignal
    var tickets: [Backlog.Ticket] = []
  }

  package init(
    name: QueueName, settings: JobSettings, store: any JobStore, dependencies: JobDependencies, ends: JobEndRecorder,
    rates: RateLedger?,
    loop: EventLoop, logger: Logger, isWithheld: @escaping @Sendable (JobID) -> Bool = { _ in false }
  ) {
    self.name = name
    self.store = store
    self.dependencies = dependencies
    self.rates = rates
    self.loop = loop
    rateAlarm = Alarm(on: loop)
    var backlog = Backlog(aging: settings.priorityAging, window: Self.page, perCaller: settings.maxRunningPerCaller)
    backlog.waiting.isWithheld = isWithheld
    live = LiveBacklog(backlog, of: name, loop: loop, logger: logger)
    deadlines = DeadlineWatcher(live, store: store, dependencies: dependencies, ends: ends)
    pager = BacklogPager(live, store: store, deadlines: deadlines)
    outcomes = OutcomeWriter(live, store: store, dependencies: dependencies, ends: ends)
    examiner = ParkedJobExaminer(live, store: store, dependencies: dependencies, outcomes: outcomes, logger: logger)
    live.changed = handler { $0.pump() }
  }

  /// How many jobs are read from the store at a time. Even very short jobs need a tenth of a second to use up a page,
  /// which leaves time to read the next one.
  package static var page: Int { 1000 }

  /// The number of waiting jobs, including those that are only in the store.
  package var count: Int {
    get async {
      if let countInMemory { return countInMemory }
      return (try? await store.countWaiting(of: backlog.runners)) ?? backlog.count
    }
  }

  /// The number of waiting jobs; `nil` if the store must be asked for it.
  package var countInMemory: Int? { backlog.isWhole ? backlog.count : nil }

  /// Returns when the ready job with the lowest position was created; `nil` if no job is ready to start.
  package func waitingSince() async -> Timestamp? {
    guard let id = backlog.waiting.first else { return nil }
    if let head, head.id == id { return head.createdAt }
    guard let record = try? await store.record(id) else { return nil }
    head = (id, record.createdAt)
    return record.createdAt
  }

  /// What the jobs that are ready to start need.
  package var waitingNeeds: [Backlog.Needs] { backlog.waiting.readyNeeds }
  /// Returns the oldest ready job with one of `waitingNeeds`.
  package func firstWaiting(with needs: Backlog.Needs) -> Backlog.Ticket? { backlog.waiting.firstReady(with: needs) }

  package var hasRunners: Bool { !runners.isEmpty }
  package var runnersWithParkedJobs: Int { examiner.assumeIsolated { $0.runnerCount } }
  /// Runners whose backlog has not been loaded yet; while there is one, the queue starts no job.
  package var unloadedRunners: [RunnerName] { backlog.unloadedRunners }
  /// Jobs that run elsewhere and take slots here.
  package var elsewhere: [RunnerName: Set<JobID>] { backlog.elsewhere }

  /// Whether a job submitted now would start immediately on this runner.
  package func isFree(for runner: RunnerName) -> Bool {
    live.inspect { $0.isFree(for: runner) } && traits.foreign.isEmpty
      && (!traits.capped.contains(runner) || runners[runner]!.hasSlot(orWake: live.changed))
  }

  /// Adds a job at the position that the store assigned.
  package func enqueue(_ ticket: Backlog.Ticket) {
    withdrawPredecessor(of: ticket)
    backlog.insert(ticket)
    guard live.inspect({ $0.waiting.ready.hasShapes && $0.waiting.ready.laneCount > 1 }) else {
      pump()
      return
    }
    // The cost grows with the number of shapes, so pay it once for a batch.
    if exchange(&isPumpDue, with: true) { return }
    loop.executeInNextTurn(
      handler {
        $0.isPumpDue = false
        $0.pump()
      })
  }

  /// A job whose commit was lost stays in memory. Its delay and dependencies must not apply to a new job with its id.
  private func withdrawPredecessor(of ticket: Backlog.Ticket) {
    if live.inspect({ $0.waiting.position(of: ticket.id) }) ?? .max < ticket.position { withdraw(ticket.id) }
  }

  /// Enqueues a finished job for another attempt. Its result is committed and reported, but its runner may still hold
  /// it.
  package func enqueueAgain(_ ticket: Backlog.Ticket) {
    // A stale snapshot may have inserted the job again, with the dependencies that were unmet before it ended.
    dependencies.assumeIsolated { $0.forget(ticket.id) }
    backlog.insertAgain(ticket)
    pump()
  }

  /// Enqueues a job's next attempt once its holder drops the current one, unless the job's own runner has left the
  /// queue: its transfer or its removal then takes care of the job. The holder itself may have left.
  package func enqueueNextAttempt(_ ticket: Backlog.Ticket) {
    if runners[ticket.runner] != nil { backlog.insertAgain(ticket) }
  }

  /// Takes a held job's start off the rate limits.
  package func refundStart(_ ticket: Backlog.Ticket) {
    backlog.refundStart(ticket)
    if let ids = ratedStarts.removeValue(forKey: ticket.id) { rates?.assumeIsolated { $0.refund(ids) } }
  }

  /// Returns a job that could not start to its original position, unless its runner is being removed.
  package func putBack(_ ticket: Backlog.Ticket) {
    backlog.putBack(ticket)
    if let ids = ratedStarts.removeValue(forKey: ticket.id) { rates?.assumeIsolated { $0.refund(ids) } }
    if removing.contains(ticket.runner) { withdraw(ticket.id) }
  }

  /// Replaces the bars.
  package func setBars(_ bars: StartBars) {
    guard bars != backlog.waiting.ready.bars else { return }
    backlog.waiting.ready.bars = bars
    backlog.waiting.ready.sortByBars()
    pump()
  }

  /// Like `setBars`, but cheap, for a change that lifts no bar and concerns no single waiting job.
  package func setBars(ofHeldJobs bars: StartBars) { backlog.waiting.ready.bars = bars }

  /// Keeps a job that is not waiting now from the sites that have declined it.
  package func setDecliners(_ sites: Set<WorkSite>, of id: JobID) { backlog.waiting.ready.setDecliners(sites, of: id) }

  /// Offers declined jobs to all sites again.
  package func clearDecliners(of ids: [JobID]) {
    guard !ids.isEmpty else { return }
    for id in ids { setDecliners([], of: id) }
    backlog.waiting.ready.sortByBars()
    pump()
  }

  /// Starts the jobs that are no longer withheld.
  package func readmitWithheld() {
    backlog.waiting.readmitWithheld()
    pump()
  }

  /// Ends a job's delay.
  /// - Parameter ticket: the job as the store has it now, without the delay.
  package func endDelay(_ ticket: Backlog.Ticket) {
    backlog.endDelay(ticket)
    pump()
  }

  /// Starts no more jobs until `StartGate` calls `tryOne` or `endHold`.
  /// - Returns: `false` if the queue is closed and will never start a job again.
  func hold(onClose: @escaping @Sendable () -> Void) -> Bool {
    guard !isClosed else { return false }
    backlog.starts = .none
    self.onClose = onClose
    return true
  }

  /// Starts at most one job as a probe while the queue is on hold.
  /// - Returns: the job that started, if any.
  func tryOne() -> JobID? {
    guard !isClosed else { return nil }
    backlog.starts = .one
    defer { backlog.starts = .none }
    return pump()
  }

  /// Resumes starting jobs after a hold.
  func endHold() {
    guard !isClosed else { return }
    backlog.starts = .all
    pump()
  }

  /// Removes a waiting job and returns whether it was present.
  @discardableResult
  package func withdraw(_ id: JobID) -> Bool {
    dependencies.assumeIsolated { $0.forget(id) }
    defer { refill() }
    return backlog.withdraw(id)
  }

  /// Withdraws a waiting job that the store does not have, because its commit was lost. Returns whether it did.
  package func withdrawIfLost(_ id: JobID) async -> Bool {
    guard let position = live.inspect({ $0.waiting.position(of: id) }) else { return false }
    do throws(JobStoreError) { _ = try await store.record(id) } catch .notFound {
      // A new job may have taken its id during the read.
      return live.inspect { $0.waiting.position(of: id) } == position && withdraw(id)
    } catch {}
    return false
  }

  /// Notes that a client is about to stop the steps of a closing job.
  package func expectStop(of id: JobID) { outcomes.assumeIsolated { $0.expectStop(of: id) } }

  /// Withdraws a blocked job that has ended. A read may have brought it into memory while its end was being written.
  package func withdrawBlocked(_ record: JobRecord) {
    if let ticket = backlog.waiting.dependent(record.job.id), ticket.position == record.position { withdraw(ticket.id) }
  }

  /// The most jobs that the store counts to find a job's place in the queue.
  package static var maximumCounted: Int { 10_000 }

  /// Returns the number of jobs ahead of a waiting job; `nil` if it does not wait here. A result of
  /// `maximumCounted` means at least that many.
  package func count(before record: JobRecord) async -> Int? {
    if let count = backlog.waiting.count(before: record.job.id) { return count }
    guard !backlog.isWhole else { return nil }
    return try? await store.countWaiting(
      of: backlog.runners, before: record.position ?? .max, priority: record.job.options?.priority ?? 0,
      atMost: Self.maximumCounted)
  }

  /// Returns the key whose concurrency or rate limit holds a job back, if any.
  package func blockingKey(of record: JobRecord) -> KeyedLimits.Key? {
    backlog.waiting.blockingKey(of: record.job.id) ?? Backlog.Ticket(record).flatMap(backlog.waiting.gapKey)
  }

  /// Whether a job waits here, or is held by a runner of this queue.
  package func knows(_ id: JobID) -> Bool { backlog.knows(id) }

  /// Whether a runner of this queue holds a job.
  package func holds(_ id: JobID) -> Bool { live.inspect { $0.holds(id) } }

  /// Whether a job that waits in the store should be in memory, but is not.
  package func lacks(_ job: WaitingJob) -> Bool { backlog.lacks(Backlog.Ticket(job, at: store.time.now)) }

  // MARK: Runners

  /// - Parameter isLoaded: whether its backlog is loaded; if not, no job starts before `apply` or `markLoaded`.
  package func add(_ runner: any QueueConsumer, isOpen: Bool, isLoaded: Bool = true) {
    let settings = runner.settings
    runners[runner.name] = runner
    removing.remove(runner.name)
    generation = max(generation, runner.epoch)
    backlog.add(
      runner.name, concurrency: settings.concurrency, executors: runner.allowedExecutors, isOpen: isOpen,
      isLoaded: isLoaded)
    adjust(runner)
  }

  /// Applies a runner's changed settings.
  package func adjust(_ runner: any QueueConsumer) {
    let concernsAll = traits.update(runner.name, runner.settings, needsSlots: runner.needsSlots)
    backlog.setStarved([])
    withdrawOwnOffer(of: runner.name)
    ownNodes[runner.name] =
      traits.clustered.contains(runner.name)
      ? WorkNode(.owner, executors: Set(runner.executors), labels: runner.settings.ownerLabels) : nil
    for other in concernsAll ? Array(runners.values) : [runner] { setSlots(of: other) }
    pump()
  }

  private func setSlots(of runner: any QueueConsumer) {
    let settings = runner.settings
    backlog.adjust(
      runner.name, concurrency: settings.concurrency,
      // With remote workers, jobs may name executors that this node lacks. Local slots must not take those jobs, so
      // they get a list of executors even where `allowedExecutors` is `nil`, which would allow all.
      executors: !traits.foreign.isEmpty
        ? [] : traits.leasing.isEmpty ? runner.allowedExecutors : Set(runner.executors),
      isPaused: runner.isPaused || !misplaced.isEmpty || hasUnequalSizes, workers: settings.workers,
      leasedExecutors: settings.executors, rate: settings.rate)
  }

  package func remove(_ runner: RunnerName) {
    withdrawOwnOffer(of: runner)
    ownNodes[runner] = nil
    runners[runner] = nil
    examiner.assumeIsolated { $0.forget(runner) }
    backlog.remove(runner)
    if traits.remove(runner) { for other in runners.values { setSlots(of: other) } }
    for fetch in fetches.values where fetch.runner == runner { fetch.signal.signal() }
    pump()
  }

  /// Removes a runner for good. Until `forgetRemoval`, none of its jobs returns to the backlog after a start, so the other
  /// runners start each of them at most once more.
  package func removeForGood(_ runner: RunnerName) {
    removing.insert(runner)
    remove(runner)
  }

  package func forgetRemoval(of runner: RunnerName) { removing.remove(runner) }

  /// Sets whether a runner takes jobs.
  package func setOpen(_ runner: RunnerName, _ isOpen: Bool) {
    backlog.setOpen(runner, isOpen)
    if isOpen { pump() }
  }

  /// Marks a runner's backlog as loaded.
  package func markLoaded(_ runner: RunnerName) {
    backlog.markLoaded(runner)
    pump()
  }

  /// Permanently stops starting jobs.
  package func close() {
    live.isClosed = true
    backlog.starts = .none
    for runner in ownOffers.keys { withdrawOwnOffer(of: runner) }
    // A stopping node must leave no task waiting on the loop.
    rateAlarm.clear()
    deadlines.assumeIsolated { $0.close() }
    pager.assumeIsolated { $0.close() }
    outcomes.assumeIsolated { $0.close() }
    examiner.assumeIsolated { $0.close() }
    onClose?()
    onClose = nil
    for fetch in fetches.values { fetch.signal.signal() }
  }

  // MARK: Remote workers

  /// Waits for jobs that a remote worker can lease, unless it hangs up.
  /// - Returns: the jobs dequeued for it, or none on timeout; `nil` if the runner is gone or the queue is closed.
  package func fetch(
    _ request: WorkRequest, by peer: NodeName? = nil, room: Backlog.Room = .withoutShape, until hangUp: HangUp?
  ) async
    -> (tickets: [Backlog.Ticket], hasWaited: Bool)?
  {
    let deadline = ContinuousClock.now + .milliseconds(request.waitMilliseconds)
    let signal = hangUp?.changes ?? ChangeSignal(on: loop)
    lastFetchNumber += 1
    let number = lastFetchNumber
    fetches[number] = Fetch(
      runner: request.runner, abilities: .init(executors: request.executors, features: request.features), signal: signal
    )
    var fetcher = Backlog.Fetcher(request, by: peer, room: room)
    fetcher.number = number
    // A batch could include the start that is kept for a larger job.
    if peer != nil, reservations.keepsStart { fetcher.capacity = 1 }
    backlog.add(fetcher)
    pump()
    var hasWaited = false
    while fetches[number]!.tickets.isEmpty, !isClosed, runners[request.runner] != nil, !Task.isCancelled {
      let rest = ContinuousClock.now.duration(to: deadline)
      guard rest > .zero, hangUp?.hasHappened != true else { break }
      hasWaited = true
      await signal.wait(after: signal.count, atMost: rest)
    }
    backlog.removeFetcher(number)
    let tickets = fetches.removeValue(forKey: number)!.tickets
    return tickets.isEmpty && (isClosed || runners[request.runner] == nil) ? nil : (tickets, hasWaited)
  }

  package var hasReadyJobs: Bool { live.inspect { !$0.waiting.ready.isEmpty } }

  /// See `Backlog.formWindow`. Call it outside `pump`, so that every free slot has had a job first.
  package func formWindow(
    behind first: Backlog.Ticket, of runner: RunnerName, size: Int, for fetcher: Backlog.Fetcher?
  ) -> [Backlog.Ticket] {
    guard !reservations.hasLeaders else { return [first] }
    let now = ContinuousClock.now
    defer { prepareLaterStarts(at: now) }
    return backlog.formWindow(.random(), behind: first, of: runner, size: size, for: fetcher, at: now)
  }

  /// Returns an upper bound on the jobs that a runner could start now.
  package func startable(by runner: RunnerName) -> Int { live.inspect { $0.startable(by: runner) } }

  /// Whether a runner's concurrency and rate allow it another job.
  package func hasRoom(for runner: RunnerName) -> Bool { backlog.hasRoom(for: runner, at: .now) }

  /// Whether `fetch` would return a job now. If not, `QueueEvent.hasWork` follows when that may have changed.
  package func hasJob(for runner: RunnerName, executors: Set<ExecutorName>, at peer: NodeName) -> Bool {
    let now = ContinuousClock.now
    defer { prepareLaterStarts(at: now) }
    return backlog.hasJob(for: runner, executors: executors, site: .peer(peer), at: now)
  }

  /// Whether a runner would start a job on this node if it had a slot.
  package func hasLocalJob(for runner: RunnerName) -> Bool {
    guard traits.foreign.isEmpty, let executors = runners[runner]?.executors else { return false }
    let now = ContinuousClock.now
    defer { prepareLaterStarts(at: now) }
    return backlog.hasJob(for: runner, executors: Set(executors), site: .owner, at: now)
  }

  /// Whether a remote worker waits for jobs of this runner.
  package func hasFetcher(of runner: RunnerName) -> Bool { backlog.hasFetcher(of: runner) }

  /// Whether a remote worker that meets `needs` waits for a job.
  package func hasFetcher(of runner: RunnerName, for needs: Backlog.Needs) -> Bool {
    fetches.values.contains { $0.runner == runner && $0.abilities.meet(needs) }
  }

  /// Gives a slot to a job that a remote worker leased before this node hosted the runner.
  package func resume(_ ticket: Backlog.Ticket, on runner: RunnerName) { backlog.resume(ticket, on: runner, at: .now) }

  // MARK: Sizes

  /// Whether jobs with a shape may be waiting.
  package var hasShapes: Bool { live.inspect { $0.waiting.ready.hasShapes } }
  /// Whether the store has jobs that are not read until fewer shapes wait.
  package var hasUnseenJobs: Bool { backlog.waiting.hasUnseenJobs }

  /// Whether a site's offer must come from `candidates`. Otherwise `hasJob` suffices.
  package func offersSizes(to site: WorkSite) -> Bool { hasShapes || reservations.reserves(site) }

  package func candidates(for runner: RunnerName) -> Candidates {
    reservations.candidates(for: runner, of: traits.limits, in: &backlog, at: .now)
  }

  /// This node, if it executes a cluster runner's jobs.
  package func ownNode(for runner: RunnerName) -> WorkNode? { traits.foreign.isEmpty ? ownNodes[runner] : nil }

  /// Waits for the page that is being read, and returns whether there was one.
  package func awaitPage() async -> Bool { await pager.awaitPage() }

  /// Answers `QueueEvent.needsReview`; see `Reservations.review`.
  package func reviewReservations(delay: Duration, on nodes: (RunnerName) -> [ReservableNode]) {
    isReviewDue = false
    if isClosed { return }
    if reservations.review(&backlog, of: traits.limits, delay: delay, at: .now, on: nodes) { pump() }
    requestReview()
  }

  private func requestReview() {
    guard !isReviewDue, !isClosed,
      reservations.hasLeaders || live.inspect({ $0.waiting.ready.hasSizes(ofRunners: traits.hasSizes) }),
      let runner = traits.clustered.first(where: { reservations.hasLeaders || backlog.takesJobs($0) })
    else { return }
    isReviewDue = true
    runners[runner]!.handle(.needsReview)
  }

  /// Whether this node has room for one of a runner's jobs. If not, it wakes the queue when it may have.
  private func findRoom(for runner: RunnerName) -> Bool {
    guard offersSizes(to: .owner), let node = ownNode(for: runner) else {
      withdrawOwnOffer(of: runner)
      return startable(by: runner) == 0 || runners[runner]!.hasSlot(orWake: live.changed)
    }
    let jobs = candidates(for: runner).narrowed(to: node)
    // The last job with a shape may have turned out to be gone.
    guard offersSizes(to: .owner) else { return findRoom(for: runner) }
    let offer = jobs.offer
    ownOffers[runner] = offer
    let sizes = runners[runner]!.sizesWithRoom(in: offer, orWake: live.changed)
    backlog.setRoom(jobs.room(for: sizes), of: runner)
    return !sizes.isEmpty
  }

  private func withdrawOwnOffer(of runner: RunnerName) {
    guard !ownOffers.isEmpty, ownOffers.removeValue(forKey: runner) != nil else { return }
    backlog.setRoom(.withoutShape, of: runner)
    _ = runners[runner]?.sizesWithRoom(in: SizeOffer(), orWake: live.changed)
  }

  // MARK: Jobs on runners

  /// The job's process is gone, and its end is about to be written: the next job may start.
  package func release(_ id: JobID) {
    if backlog.release(id) { pump() }
  }

  /// The runner is done with a job.
  package func drop(_ id: JobID) {
    let matters = backlog.drop(id)
    if !ratedStarts.isEmpty { ratedStarts.removeValue(forKey: id) }
    if matters { pump() }
  }

  /// Gives one of the runner's slots to a job that runs elsewhere, until `vacate` or a snapshot frees it.
  package func occupy(_ id: JobID, of runner: RunnerName, in window: LeaseWindow? = nil) {
    backlog.occupy(id, of: runner, in: window)
    ratedStarts.removeValue(forKey: id)
  }

  /// Counts jobs that occupy slots against their limits too.
  package func countElsewhere(_ tickets: [Backlog.Ticket]) { backlog.countElsewhere(tickets, at: .now) }

  package func vacate(_ id: JobID, of runner: RunnerName) {
    backlog.vacate(id, of: runner)
    pump()
  }

  // MARK: Rates

  /// Counts the queue's stored starts against its rate limits. Call it after adding its runners.
  package func countEarlier(_ starts: [RatedStart]) { backlog.countEarlier(starts, time: store.time.now, at: .now) }

  /// Waits until a dequeued job's start would count against its rate limits after a crash too.
  package func waitUntilCounted(_ id: JobID) async {
    if !ratedStarts.isEmpty, ratedStarts[id] != nil { await rates?.flush() }
  }

  private func record(_ start: Backlog.Start) {
    guard let rates else { return }
    for (subject, rate) in live.inspect({ $0.rates(of: start) }) {
      ratedStarts[start.ticket.id, default: []].append(rates.assumeIsolated { $0.add(subject, by: rate, in: name) })
    }
  }

  // MARK: Transfers

  // See the methods of `AwaitedTransfers` with the same names.

  package func begin(_ transfer: Backlog.Transfer) { backlog.transfers.begin(transfer) }

  package func expect(_ position: Int64, priority: Int, of transfer: Backlog.Transfer) {
    backlog.transfers.expect(position, priority: priority, of: transfer)
  }

  package func expectJobs(after position: Int64, of transfer: Backlog.Transfer) {
    backlog.transfers.expectJobs(after: position, of: transfer)
  }

  package func advance(_ transfer: Backlog.Transfer, to position: Int64, priority: Int) {
    backlog.transfers.advance(transfer, to: position, priority: priority)
    pump()
  }

  package func end(_ transfer: Backlog.Transfer) {
    backlog.transfers.end(transfer)
    pump()
  }

  package func setRunning(_ jobs: Set<JobID>, at transfer: Backlog.Transfer, tickets: [Backlog.Ticket] = []) {
    backlog.setRunning(jobs, at: transfer)
    backlog.countElsewhere(tickets, at: .now)
    pump()
  }

  // MARK: Paging

  /// Reads the backlog of a runner from its beginning; returns when the first page is here.
  package func read(_ runner: RunnerName) async { await pager.read(runner) }

  /// Loads the first pages of runners' backlogs at node startup.
  package func take(_ pages: [RunnerName: BacklogPage]) { pager.assumeIsolated { $0.take(pages) } }

  // MARK: Reading a shared store

  /// Marks the start of a snapshot read, and returns the token for `apply` or `cancelReading`.
  package func beginReading() -> Int { backlog.beginReading() }

  package func cancelReading(_ reading: Int) { backlog.cancelReading(reading) }

  /// Applies a store snapshot for these runners (`Backlog.apply`).
  /// - Parameter started: the tickets of running jobs that are new to this queue, for their limits.
  /// - Returns: the jobs of the queue that run elsewhere.
  package func apply(
    _ snapshot: Backlog.Snapshot, of runners: [RunnerName], since reading: Int, started: [Backlog.Ticket] = []
  )
    -> [RunnerName: Set<JobID>]
  {
    snapshot.waiting.forEach(withdrawPredecessor)
    backlog.apply(snapshot, of: runners, since: reading)
    backlog.countElsewhere(started, at: .now)
    pump()
    return backlog.elsewhere
  }

  // MARK: Starting jobs

  /// Starts every job that can start now.
  /// - Returns: the last job started.
  @discardableResult
  func pump() -> JobID? {
    for ticket in backlog.waiting.takeDependent() where !isClosed {
      outcomes.assumeIsolated { $0.watch(ticket) }
    }
    if live.inspect({ $0.waiting.due }) != nil { deadlines.assumeIsolated { $0.handleDueJobs() } }
    var last: JobID?
    let now = ContinuousClock.now
    while let start = nextStart(at: now) {
      last = start.ticket.id
      record(start)
      if isReviewDue { reservations.noteStart(by: start.runner) }
      guard let runner = runners[start.runner] else { preconditionFailure("the backlog chose an unknown runner") }
      if let fetcher = start.fetcher {
        runner.handle(.fetched(start.ticket))
        fetches[fetcher]!.tickets.append(start.ticket)
        fetches[fetcher]!.signal.signal()
      } else {
        runner.handle(.dequeued(start.ticket))
      }
    }
    prepareLaterStarts(at: now)
    for name in traits.clustered where startable(by: name) > 0 { runners[name]!.handle(.hasWork) }
    if !traits.clustered.isEmpty { requestReview() }
    return last
  }

  private func nextStart(at now: ContinuousClock.Instant) -> Backlog.Start? {
    if !traits.capped.isEmpty {
      // This may bring back jobs with a shape.
      backlog.waiting.ready.readmitDue(at: now)
      let starved = traits.capped.filter { !findRoom(for: $0) }
      backlog.setStarved(starved)
    }
    return backlog.next(at: now)
  }

  private func prepareLaterStarts(at now: ContinuousClock.Instant) {
    let opening = isClosed ? nil : live.inspect { $0.opening(at: now) }
    rateAlarm.set(to: opening, delay: { $0 - now }, live.changed)
    refill()
  }

  /// Has more jobs read from the store, if there is room for them.
  private func refill() {
    if live.inspect({ $0.waiting.wantsMore }) { pager.assumeIsolated { $0.readNextPageIfNeeded() } }
    examiner.assumeIsolated { $0.examineParkedJobsIfNeeded() }
  }
}
