import ExactText

/// The jobs of one queue that wait, in the order of their priorities and of the store's positions, and the slots of its
/// runners: a value without clock, task or store. What happens goes in; `next()` says which job starts on which runner.
///
/// A slot is taken by a job that this node starts, until its end is about to be written, and by a job that runs elsewhere:
/// one that the store calls running and that no runner of this queue holds. It may run on the node that owned the runner
/// before, or be on its way back into the queue; either way what stands behind it must not overtake it. So what the store
/// says of a runner (`Snapshot`) is applied as a whole: first what waits is inserted, then slots become free.
///
/// Where each node has a store of its own, a former owner transfers what waits there in order, and says what it still runs
/// (`Transfer`): until all has come, nothing starts that is behind what has come.
///
/// Of a long backlog only the first part is here (`BacklogWindow`).
struct Backlog: Sendable {
  /// A job that waits.
  struct Ticket: Hashable, Sendable {
    let id: JobID
    /// For which it is; another runner of the queue may execute it.
    let runner: RunnerName
    let executor: ExecutorName
    /// As the store gave it when the job was queued first; a job that is queued again keeps it.
    let position: Int64
    var timing: Rare<JobTiming> = .none
    /// Who asked for it, where that matters.
    var caller: ExactText?

    var priority: Int { timing.value?.priority ?? 0 }
  }

  /// A job that leaves the backlog for a runner.
  struct Start: Hashable, Sendable {
    let ticket: Ticket
    let runner: RunnerName
    /// The remote worker that executes it; `nil` for the node.
    var fetcher: UInt64?
  }

  /// A remote worker that waits for jobs of a runner.
  struct Fetcher: Hashable, Sendable {
    let number: UInt64
    let runner: RunnerName
    /// Those that it has; `nil` for any.
    let executors: Set<ExecutorName>?
    /// How many more jobs it takes.
    var room: Int
  }

  /// Jobs of a runner that come from a node which had it before.
  struct Transfer: Hashable, Sendable {
    let runner: RunnerName
    let giver: NodeName
  }

  private struct Slots {
    var concurrency: Int
    /// `nil` for all.
    var executors: Set<ExecutorName>?
    var isOpen: Bool
    var isPaused = false
    var workers = RunnerWorkers.local
    /// What remote workers may use for it; `nil` for all.
    var leasedExecutors: Set<ExecutorName>?
    /// Whether it takes jobs.
    var takesJobs: Bool { isOpen && !isPaused }
    /// Whether the store was asked what waits for it.
    var isRead: Bool
    var executing = 0
    /// Its jobs that run elsewhere.
    var elsewhere: Set<JobID> = []
    /// The last reading that said so.
    var lastReading = 0
    var rate: StartRate?
    var latest = LatestStarts()

    var free: Int { concurrency - executing - elsewhere.count }
    /// When its rate lets it start another job; `nil` for at once.
    func opening(at now: ContinuousClock.Instant) -> ContinuousClock.Instant? {
      rate.flatMap { latest.opening(by: $0, at: now) }
    }
    func mayUse(_ executor: ExecutorName) -> Bool { executors?.contains(executor) ?? true }
    func mayLease(_ executor: ExecutorName) -> Bool { leasedExecutors?.contains(executor) ?? true }
  }

  /// A job between its start and its end on disk.
  private struct Held {
    let runner: RunnerName
    var hasSlot = true
  }

  /// What stands in one line.
  struct Line: Hashable, Sendable {
    let executor: ExecutorName
    let priority: Int

    init(_ ticket: Ticket) { (executor, priority) = (ticket.executor, ticket.priority) }
  }

  /// Tickets by position, one line an executor, since a runner may be restricted to some, and priority.
  private var lines: [Line: TicketLine] = [:]
  /// The jobs in line and the position of their valid ticket.
  private var waiting: [JobID: Int64] = [:]
  /// Jobs whose time has not come.
  private var early: [JobID: Ticket] = [:]
  private var moments = JobMoments()
  /// Jobs that wait for the end of others, and those of which nobody outside knows it yet.
  private var dependent: [JobID: Ticket] = [:]
  private var newlyDependent: [Ticket] = []
  private var limits: KeyedLimits
  /// One start in so many goes to the job that has waited longest, whatever its priority, so that each has its turn; 0 for
  /// none.
  private let aging: Int
  private var startsOfUrgent = 0
  private var slots: [RunnerName: Slots] = [:]
  private var window: BacklogWindow
  /// Whether the last runner that looked for a job found none in memory, or none but with a priority.
  private var isStarved = false
  private var held: [JobID: Held] = [:]
  /// Jobs that somebody queued again while a runner was not done with their last attempt.
  private var returning: [JobID: Ticket] = [:]
  /// For each reading of the store that is under way the jobs that were held since it began.
  private var readings: [Int: Set<JobID>] = [:]
  private var lastReading = 0
  /// In the order in which they came.
  private var fetchers: [Fetcher] = []
  /// The position up to which all has come of each transfer.
  private var arrived: [Transfer: Int64] = [:]
  /// What the givers said that they run.
  private var runningAtGivers: [Transfer: Set<JobID>] = [:]
  /// Which jobs may leave it.
  enum Starts { case all, one, none }
  /// `none` while the machine or the store cannot have it, or the node is stopping; `one` to find out.
  var starts = Starts.all

  /// - Parameters:
  ///   - window: how many jobs of a runner are read from the store at a time; `.max` where all are in memory.
  ///   - perCaller: how many jobs of one caller may run at a time; `nil` for all.
  init(aging: Int = 0, window: Int = .max, perCaller: Int? = nil) {
    self.aging = aging
    limits = KeyedLimits(perCaller: perCaller)
    self.window = BacklogWindow(size: window)
  }

  // MARK: What there is

  /// The jobs that wait here; unless `isWhole` there are more in the store.
  var count: Int { waiting.count + early.count + dependent.count }
  var isEmpty: Bool { count == 0 }
  /// The waiting job with the lowest position.
  var first: JobID? {
    lines.values.compactMap { line in line.first { waiting[$0.id] == $0.position } }.min { $0.position < $1.position }?
      .id
  }
  /// Whether all that waits is here.
  var isWhole: Bool { window.isComplete }
  var runners: [RunnerName] { slots.keys.sorted() }
  /// Runners that the store was not asked for yet; while there is one, nothing of the queue starts.
  var unread: [RunnerName] { slots.filter { !$0.value.isRead }.keys.sorted() }
  /// Jobs that run elsewhere, by runner.
  var elsewhere: [RunnerName: Set<JobID>] { slots.mapValues(\.elsewhere).filter { !$0.value.isEmpty } }

  /// How many jobs stand before one that waits, at most: tickets of withdrawn jobs may be among them. `nil` if it does not
  /// wait here.
  func count(before id: JobID) -> Int? {
    guard let position = waiting[id] else { return nil }
    let priority = lines.first { $0.value.has(id, at: position) }?.key.priority ?? 0
    let before = lines.reduce(0) { count, line in
      if line.key.priority < priority { return count }
      return count + (line.key.priority > priority ? line.value.count : line.value.count(before: position))
    }
    return min(before, waiting.count - 1)
  }

  /// For which key a job stands aside, since others of it run or have started lately; `nil` if it does not.
  func aside(_ id: JobID) -> KeyedLimits.Key? { waiting[id].flatMap { limits.key(holding: id, at: $0) } }

  /// Until when a job waits at least; `nil` for one that does not wait for its time.
  func time(of id: JobID) -> Timestamp? { early[id]?.timing.value?.notBefore }

  /// Whether a job waits, or is held by a runner of this queue.
  func knows(_ id: JobID) -> Bool {
    waiting[id] != nil || held[id] != nil || early[id] != nil || dependent[id] != nil
  }

  /// Whether a job handed over now would start at once on this runner.
  func isFree(for runner: RunnerName) -> Bool {
    guard waiting.isEmpty, isWhole, readings.isEmpty, arrived.isEmpty, starts == .all, mayStart,
      let slots = slots[runner]
    else {
      return false
    }
    return slots.takesJobs && slots.free > 0 && slots.workers.includesLocal && slots.rate == nil
  }

  /// Whether a remote worker waits for jobs of this runner.
  func hasFetcher(of runner: RunnerName) -> Bool { fetchers.contains { $0.runner == runner } }

  /// Whether anything may start: an open runner has a slot that no job elsewhere takes. Which runner of a queue executes a
  /// job elsewhere is not known, so that it may be any.
  private var mayStart: Bool {
    guard starts != .none else { return false }
    var free = 0
    for slots in slots.values {
      guard slots.isRead else { return false }
      free += (slots.takesJobs ? slots.concurrency - slots.executing : 0) - slots.elsewhere.count
    }
    return free > 0
  }

  // MARK: Runners

  mutating func add(_ runner: RunnerName, concurrency: Int, executors: Set<ExecutorName>?, isOpen: Bool, isRead: Bool) {
    var new = Slots(concurrency: concurrency, executors: executors, isOpen: isOpen, isRead: isRead)
    // A runner that comes back counts what it still executes.
    new.executing = held.values.count { $0.runner == runner && $0.hasSlot }
    slots[runner] = new
  }

  mutating func remove(_ runner: RunnerName) {
    slots[runner] = nil
    window.remove(runner)
    arrived = arrived.filter { $0.key.runner != runner }
    runningAtGivers = runningAtGivers.filter { $0.key.runner != runner }
  }

  /// Whether this runner takes jobs.
  mutating func setOpen(_ runner: RunnerName, _ isOpen: Bool) {
    slots[runner]?.isOpen = isOpen
    isStarved = false
  }

  /// Something else was said of a runner.
  /// - Parameter leasedExecutors: what remote workers may use for it; `nil` for all.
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
    isStarved = false
  }

  mutating func setRead(_ runner: RunnerName) { slots[runner]?.isRead = true }

  // MARK: Remote workers

  /// A worker waits for jobs: as long as it does, its runner has slots for it, as many as `concurrency` leaves.
  mutating func add(_ fetcher: Fetcher) { fetchers.append(fetcher) }

  mutating func removeFetcher(_ number: UInt64) { fetchers.removeAll { $0.number == number } }

  /// A job that a worker has since before this queue was here takes a slot of this runner, until `release` or `drop`.
  mutating func resume(_ ticket: Ticket, on runner: RunnerName, at now: ContinuousClock.Instant) {
    let id = ticket.id
    withdraw(id)
    guard held[id] == nil else { return }
    slots[runner]?.elsewhere.remove(id)
    slots[runner]?.executing += 1
    held[id] = Held(runner: runner)
    limits.begin(prepared(ticket), at: now)
    for reading in readings.keys { readings[reading]!.insert(id) }
  }

  // MARK: Waiting

  /// Puts a job where its priority and its position say, unless it is there, or held. One that has to wait for its time comes
  /// there by `elapsed`.
  mutating func insert(_ ticket: Ticket) {
    let ticket = prepared(ticket)
    guard !knows(ticket.id), window.admit(ticket) else { return }
    moments.add(ticket)
    if isNotInLine(ticket) { return }
    lines[Line(ticket), default: TicketLine()].insert(ticket)
    waiting[ticket.id] = ticket.position
    if ticket.timing.value == nil { truncateIfLong() }
  }

  /// Without what does not matter here.
  private func prepared(_ ticket: Ticket) -> Ticket {
    guard limits.perCaller == nil else { return ticket }
    var ticket = ticket
    ticket.caller = nil
    return ticket
  }

  /// Beyond two pages the rest stays in the store, unless a runner looks for something that it may start.
  private mutating func truncateIfLong() {
    guard waiting.count / 2 > window.size, !isStarved, let last = lines.values.compactMap(\.last?.position).max() else {
      return
    }
    window.truncate(slots.keys, at: last)
  }

  /// Puts a job in line for another attempt: once the runner is done with the last one, if it is not yet.
  mutating func insertAgain(_ ticket: Ticket) {
    guard held[ticket.id] == nil else {
      returning[ticket.id] = ticket
      return
    }
    // A page may have had it in its former place.
    withdraw(ticket.id)
    insert(ticket)
  }

  /// Keeps a job that waits for something else than its turn.
  private mutating func isNotInLine(_ ticket: Ticket) -> Bool {
    guard let timing = ticket.timing.value else { return false }
    if !timing.after.isEmpty {
      dependent[ticket.id] = ticket
      newlyDependent.append(ticket)
    } else if timing.notBefore != nil {
      early[ticket.id] = ticket
    } else {
      return false
    }
    return true
  }

  /// The jobs that have come since the last call and wait for the end of others; `admit` follows.
  mutating func takeDependent() -> [Ticket] {
    defer { newlyDependent = [] }
    return newlyDependent
  }

  /// What a job was to run after has ended.
  mutating func admit(_ id: JobID) {
    guard var ticket = dependent.removeValue(forKey: id), var timing = ticket.timing.value else { return }
    timing.after = []
    ticket.timing = Rare(timing)
    insert(ticket)
  }

  /// As `insert` for each; what it costs grows with the jobs and with those that wait, not with their product.
  mutating func insert(_ tickets: [Ticket]) {
    var new: [Ticket] = []
    for ticket in tickets.lazy.map(prepared) where !knows(ticket.id) && window.admit(ticket) {
      moments.add(ticket)
      if !isNotInLine(ticket) { new.append(ticket) }
    }
    new.sort { $0.position < $1.position }
    for (line, tickets) in Dictionary(grouping: new, by: { Line($0) }) {
      lines[line, default: TicketLine()].merge(tickets)
    }
    waiting.reserveCapacity(waiting.count + new.count)
    for ticket in new { waiting[ticket.id] = ticket.position }
  }

  /// Takes a waiting job out; whether it was there.
  @discardableResult
  mutating func withdraw(_ id: JobID) -> Bool {
    window.noteRemoved(id)
    let wasReturning = returning.removeValue(forKey: id) != nil
    let wasEarly = early.removeValue(forKey: id) != nil || dependent.removeValue(forKey: id) != nil
    return waiting.removeValue(forKey: id) != nil || wasEarly || wasReturning
  }

  // MARK: Time

  /// When `elapsed` is to be called; `nil` for never.
  var due: Timestamp? { moments.next }

  /// Jobs whose time has come stand in line from now on.
  /// - Returns: those for which it is too late; they wait no more.
  mutating func elapsed(at now: Timestamp) -> [Ticket] {
    var late: [Ticket] = []
    while let moment = moments.take(at: now) {
      let ticket = moment.ticket
      if moment.isEnd {
        if early[ticket.id] == ticket || dependent[ticket.id]?.position == ticket.position
          || waiting[ticket.id] == ticket.position,
          withdraw(ticket.id)
        {
          late.append(ticket)
        }
      } else if early[ticket.id] == ticket {
        enter(ticket.id)
      }
    }
    return late
  }

  /// A job that waits for its time waits for it no more.
  mutating func enter(_ id: JobID) {
    guard var ticket = early.removeValue(forKey: id) ?? dependent[id] else { return }
    var timing = ticket.timing.value
    timing?.notBefore = nil
    ticket.timing = Rare(timing)
    // It still waits for the end of others.
    guard dependent[id] == nil else {
      dependent[id] = ticket
      return
    }
    lines[Line(ticket), default: TicketLine()].insert(ticket)
    waiting[id] = ticket.position
  }

  // MARK: Starts and ends

  /// The first job that a runner with a free slot may execute; it is held by that runner from now on.
  mutating func next(at now: ContinuousClock.Instant) -> Start? {
    if waiting.isEmpty { isStarved = false }
    guard !waiting.isEmpty, mayStart else { return nil }
    while let key = limits.takeOpening(at: now) { letIn(key) }
    let limit = arrived.values.min() ?? .max
    for (runner, slots) in slots where slots.takesJobs && slots.free > 0 && slots.opening(at: now) == nil {
      guard let (ticket, fetcher) = takeFirst(for: runner, slots, upTo: limit, at: now) else { continue }
      self.slots[runner]!.executing += 1
      if let rate = slots.rate { self.slots[runner]!.latest.add(now, by: rate) }
      held[ticket.id] = Held(runner: runner)
      window.noteRemoved(ticket.id)
      if starts == .one { starts = .none }
      for reading in readings.keys { readings[reading]!.insert(ticket.id) }
      return Start(ticket: ticket, runner: runner, fetcher: fetcher)
    }
    return nil
  }

  /// When a rate lets `next` have more; `nil` if it has to wait for something else, or for nothing.
  func opening(at now: ContinuousClock.Instant) -> ContinuousClock.Instant? {
    guard !waiting.isEmpty, mayStart else { return nil }
    let ofRunners = slots.values.compactMap { $0.opening(at: now) }.min()
    guard let ofKeys = limits.nextOpening else { return ofRunners }
    return min(ofKeys, ofRunners ?? ofKeys)
  }

  /// The first job that a runner may execute, and by which remote worker: one that waits comes before the node.
  private mutating func takeFirst(
    for runner: RunnerName, _ slots: Slots, upTo limit: Int64, at now: ContinuousClock.Instant
  ) -> (Ticket, fetcher: UInt64?)? {
    if slots.workers.includesRemote {
      for (place, fetcher) in fetchers.enumerated() where fetcher.runner == runner && fetcher.room > 0 {
        let ticket = takeFirst(upTo: limit, at: now) {
          slots.mayLease($0) && fetcher.executors?.contains($0) ?? true
        }
        guard let ticket else { continue }
        fetchers[place].room -= 1
        return (ticket, fetcher.number)
      }
    }
    guard slots.workers.includesLocal, let ticket = takeFirst(upTo: limit, at: now, where: slots.mayUse) else {
      return nil
    }
    return (ticket, nil)
  }

  private mutating func takeFirst(
    upTo limit: Int64, at now: ContinuousClock.Instant, where isAllowed: (ExecutorName) -> Bool
  ) -> Ticket? {
    clearHeads(at: now, where: isAllowed)
    var (first, oldest): (Ticket?, Ticket?)
    for (line, tickets) in lines where isAllowed(line.executor) {
      guard let head = tickets.first else { continue }
      guard head.position <= limit else { continue }
      let hasAllBefore = head.position <= window.horizon
      if hasAllBefore, head.position < oldest?.position ?? .max { oldest = head }
      // What is still in the store has no priority: it goes before those that have less.
      guard line.priority > 0 || hasAllBefore && (line.priority == 0 || window.isComplete) else { continue }
      if first.map({ (-line.priority, head.position) < (-$0.priority, $0.position) }) ?? true { first = head }
    }
    isStarved = (first == nil || oldest == nil) && (limit == .max || limit > window.horizon)
    guard let first else { return nil }
    // The oldest may still be in the store, where none has a priority.
    let lowest = oldest?.priority ?? (window.isComplete ? first.priority : 0)
    startsOfUrgent = first.priority > lowest ? startsOfUrgent + 1 : 0
    var taken = first
    if let oldest, aging > 0, startsOfUrgent >= aging { (taken, startsOfUrgent) = (oldest, 0) }
    lines[Line(taken)]!.removeFirst()
    waiting[taken.id] = nil
    limits.begin(taken, at: now)
    return taken
  }

  /// Takes off the heads of lines what cannot start now.
  private mutating func clearHeads(at now: ContinuousClock.Instant, where isAllowed: (ExecutorName) -> Bool) {
    var isDone = false
    while !isDone {
      isDone = true
      for line in Array(lines.keys) where isAllowed(line.executor) {
        while let head = lines[line]!.first {
          // Withdrawn jobs leave their ticket behind; it is thrown away when it comes to the head.
          let isWithdrawn = waiting[head.id] != head.position
          // One whose key has as many running, or lately started, as it may stands aside until another one has a turn.
          guard isWithdrawn || limits.holdsBack(head, at: now) else { break }
          lines[line]!.removeFirst()
          // Others of its keys have the turn that it does not take, perhaps in a line that was passed already.
          for key in limits.free(of: head, at: now) where letIn(key) { isDone = false }
        }
        if lines[line]!.first == nil { lines[line] = nil }
      }
    }
  }

  /// The first jobs that stood aside for a key stand in line again, one of each line: which of them can start is not known.
  /// - Returns: whether there was one.
  @discardableResult
  private mutating func letIn(_ key: KeyedLimits.Key) -> Bool {
    let tickets = limits.takeAside(key) { waiting[$0.id] == $0.position }
    for ticket in tickets { lines[Line(ticket), default: TicketLine()].insert(ticket) }
    return !tickets.isEmpty
  }

  /// Its end is about to be written before anything that is asked for from now on: the next one may start.
  mutating func release(_ id: JobID) {
    guard let job = held[id], job.hasSlot else { return }
    held[id]!.hasSlot = false
    slots[job.runner]?.executing -= 1
  }

  /// The runner is done with it: its end is on disk, or it did not start.
  mutating func drop(_ id: JobID) {
    release(id)
    held[id] = nil
    for key in limits.end(id) { letIn(key) }
    if let ticket = returning.removeValue(forKey: id) { insert(ticket) }
  }

  /// It could not start, or was queued again: it waits where it was.
  mutating func putBack(_ ticket: Ticket) {
    // It was none for a rate either.
    if let runner = held[ticket.id]?.runner { slots[runner]?.latest.takeBack() }
    limits.takeBack(ticket)
    drop(ticket.id)
    insert(ticket)
  }

  /// A job of this runner runs elsewhere, as the store says.
  mutating func occupy(_ id: JobID, of runner: RunnerName) {
    drop(id)
    withdraw(id)
    for reading in readings.keys { readings[reading]!.remove(id) }
    slots[runner]?.elsewhere.insert(id)
  }

  /// It runs elsewhere no more.
  mutating func vacate(_ id: JobID, of runner: RunnerName) { slots[runner]?.elsewhere.remove(id) }

  // MARK: Transfers

  /// A giver has jobs that wait, perhaps: nothing starts before it has said which is the first.
  mutating func begin(_ transfer: Transfer) { if arrived[transfer] == nil { arrived[transfer] = .min } }

  /// A giver's next job that waits has this position. It may stand before what has come, if it was queued again.
  mutating func expect(_ position: Int64, of transfer: Transfer) {
    arrived[transfer] = min(arrived[transfer] ?? .max, position - 1)
  }

  /// All that waits there has come, up to this position.
  mutating func advance(_ transfer: Transfer, to position: Int64) {
    if let known = arrived[transfer] { arrived[transfer] = max(known, position) }
  }

  /// Nothing more comes, or it is not waited for.
  mutating func end(_ transfer: Transfer) { arrived[transfer] = nil }

  /// What a giver runs takes slots here.
  mutating func setRunning(_ jobs: Set<JobID>, at transfer: Transfer) {
    for id in (runningAtGivers[transfer] ?? []).subtracting(jobs) { vacate(id, of: transfer.runner) }
    for id in jobs { occupy(id, of: transfer.runner) }
    runningAtGivers[transfer] = jobs.isEmpty ? nil : jobs
  }

  // MARK: The part in the store

  /// Whether there is little left here of a backlog that goes on in the store.
  var wantsMore: Bool {
    !window.isComplete && !window.isReading
      && (waiting.count < window.size / 2 || isStarved || slots.keys.contains(where: window.awaitsFirstPage))
  }

  /// The backlog of a runner is to be read from its beginning.
  mutating func restart(_ runner: RunnerName) { if slots[runner] != nil { window.restart(runner) } }

  /// Whether no page was read since `restart`.
  func awaitsFirstPage(_ runner: RunnerName) -> Bool { window.awaitsFirstPage(runner) }

  /// The store is about to be asked for more; `takePages` or `cancelPages` follows.
  /// - Returns: behind which position, for each runner.
  mutating func beginPages() -> [RunnerName: Int64] { window.beginReading(started: Set(held.keys)) }

  mutating func cancelPages() { window.cancelReading() }

  mutating func takePages(_ pages: [RunnerName: BacklogPage]) {
    // Whoever still finds nothing says so when he looks.
    isStarved = false
    insert(window.endReading(pages))
  }

  // MARK: Reading the store

  /// What a store knows of the unfinished jobs of runners, at one instant.
  struct Snapshot: Sendable {
    var waiting: [Ticket] = []
    /// Jobs that run, with the runner that each is for.
    var running: [(id: JobID, runner: RunnerName)] = []
  }

  /// The store is about to be asked.
  /// - Returns: what `apply` or `cancelReading` wants to know.
  mutating func beginReading() -> Int {
    lastReading += 1
    readings[lastReading] = Set(held.keys)
    return lastReading
  }

  mutating func cancelReading(_ reading: Int) { readings[reading] = nil }

  /// Takes over what the store says of these runners. A job that runs and was held here at any time since the reading
  /// began is this queue's own affair; any other takes a slot, until a later snapshot says that it runs no more.
  mutating func apply(_ snapshot: Snapshot, of runners: some Sequence<RunnerName>, since reading: Int) {
    let ours = readings.removeValue(forKey: reading) ?? []
    insert(snapshot.waiting)
    let running = Dictionary(grouping: snapshot.running.filter { !ours.contains($0.id) }, by: \.runner)
    for runner in runners where slots[runner] != nil && slots[runner]!.lastReading < reading {
      let elsewhere = Set((running[runner] ?? []).map(\.id))
      for id in elsewhere { withdraw(id) }
      slots[runner]!.elsewhere = elsewhere
      slots[runner]!.lastReading = reading
      slots[runner]!.isRead = true
    }
  }
}

extension Backlog.Ticket {
  /// Of a job that waits; `nil` of any other.
  init?(_ record: JobRecord) {
    guard record.status == .queued, let position = record.position else { return nil }
    self.init(
      id: record.job.id, runner: record.job.runner, executor: record.job.executor, position: position,
      timing: Rare(JobTiming(record.job.options, notBefore: record.notBefore)),
      caller: ExactText(record.job.callerID))
  }

  /// Of a job that runs, for when it waits again.
  init(started record: JobRecord) {
    self.init(
      id: record.job.id, runner: record.job.runner, executor: record.job.executor, position: record.position ?? 0,
      timing: Rare(JobTiming(record.job.options, notBefore: nil)), caller: ExactText(record.job.callerID))
  }

  init(_ job: WaitingJob) {
    self.init(
      id: job.id, runner: job.runner, executor: job.executor, position: job.position, timing: job.timing,
      caller: ExactText(job.callerID))
  }
}
