import JobModel

/// Tracks which part of a queue's backlog is in memory. The rest stays in the store, however long it is
/// (docs/internals/decisions/0022).
///
/// A runner's jobs of one priority form a *sequence*, ordered by position. A sequence that continues in the store has a
/// *horizon*: its jobs up to that position are in memory, or about to be inserted by the call that enqueued them. A
/// runner's delayed jobs have a horizon in time, and join their sequence when they are due. A sequence may have
/// *gaps* before its horizon (`BacklogGaps`); a gap counts as a horizon whenever its jobs may start. Blocked jobs are in no
/// sequence; `ParkedJobs` tracks those that are only in the store. Of the start deadlines of jobs in the store only the
/// earliest is kept; when it passes, the expired jobs are read.
struct BacklogWindow: Sendable {
  typealias Ticket = Backlog.Ticket

  /// The horizon of one sequence.
  struct Horizon: Sendable {
    let runner: RunnerName
    let priority: Int
    let position: Int64

    /// The sort key for the order in which jobs start: highest priority first, then lowest position.
    var rank: (Int, Int64) { (-priority, position) }
  }

  /// The horizons of one runner.
  private struct Extent {
    enum State {
      /// No page was read since `restart`.
      case unread
      /// Delayed jobs are due that are only in the store.
      case overdue
      /// The horizons are valid, so the runner does not keep the queue from choosing its next job.
      case current
    }
    var state = State.current
    /// For each priority whose sequence continues in the store, the position of its horizon.
    var positions: [Int: Int64] = [:]
    /// Jobs that are delayed until this time or later are only in the store.
    var time: Timestamp?
  }

  private struct Reading {
    /// The queries in flight. `restart` and `remove` drop a runner's entry, so that its stale page is ignored.
    var queries: [RunnerName: BacklogQuery]
    /// Jobs started, withdrawn or changed since the read began, for which the pages may be stale.
    var removed: Set<JobID>
    /// Jobs enqueued beyond a horizon since the read began.
    var queued: [JobID: Ticket] = [:]
  }

  /// How many jobs are read at a time; `.max` where a whole backlog is in memory.
  let size: Int
  /// The runners whose backlog continues in the store.
  private var extents: [RunnerName: Extent] = [:]
  /// The runners that may have parked jobs.
  private var parking: Set<RunnerName> = []
  private(set) var gaps = BacklogGaps()
  /// Where the gaps begin whose jobs may start (`openGaps`).
  private var gapHorizons: [Horizon] = [] { didSet { findFirstHorizons() } }
  private var reading: Reading?
  /// Whether a runner needs a page before it is known which job is next.
  private(set) var isStalled = false
  /// Of the horizons of the sequences, the first by priority, then position, and the one with the lowest position.
  private var earliest: (byRank: Horizon?, byPosition: Horizon?)
  /// The earliest horizon in time.
  private var timeHorizon: Timestamp?
  /// No job that is only in the store has a start deadline before this time, unless expired jobs are yet to be read.
  private var deadline: Timestamp?
  /// Whether `deadline` has passed, so that `beginReadingExpired` is to be called.
  private(set) var hasExpiredJobs = false

  init(size: Int) { self.size = size }

  /// When `markOverdue` is to be called; `nil` for never.
  var due: Timestamp? { .earlier(timeHorizon, deadline) }
  /// The horizon that comes first by priority, then position: no job ahead of it that may start is missing from memory.
  private var firstHorizon: Horizon?
  /// The horizon with the lowest position: no job up to that position that may start is missing from memory.
  private(set) var oldestHorizon: Horizon?
  /// Whether a sequence has not been read to its end.
  var hasHorizons: Bool { earliest.byRank != nil }
  /// Whether the whole backlog is in memory.
  var isComplete: Bool { extents.isEmpty && parking.isEmpty }
  /// Whether all jobs that are due are in memory.
  var hasAllDueJobs: Bool { !isStalled && earliest.byRank == nil && gaps.isEmpty }
  var isReading: Bool { reading != nil }
  /// Whether no page was read since `restart`.
  func awaitsFirstPage(_ runner: RunnerName) -> Bool { extents[runner]?.state == .unread }

  /// Whether all due jobs that start before one with this priority and position are in memory.
  /// - Parameter limit: jobs beyond it are disregarded.
  func coversAll(ahead priority: Int, _ position: Int64, upTo limit: StartLimit = .none) -> Bool {
    !isStalled && firstHorizon(below: limit).map { (-priority, position) <= $0.rank } ?? true
  }

  /// Returns the horizon that comes first by priority, then position, of those within a limit.
  func firstHorizon(below limit: StartLimit) -> Horizon? {
    if limit == .none { return firstHorizon }
    return (horizons + gapHorizons).filter { $0.position < limit.position(for: $0.priority) }.min { $0.rank < $1.rank }
  }

  /// Whether all due jobs up to this position are in memory.
  func coversAll(upTo position: Int64) -> Bool { !isStalled && position <= oldestHorizon?.position ?? .max }

  // MARK: Jobs

  /// Whether a waiting job belongs in memory; if not, a later page contains it.
  func covers(_ ticket: Ticket) -> Bool {
    guard !isComplete, let extent = extents[ticket.runner], !ticket.isBlocked else { return true }
    guard extent.state != .unread else { return false }
    if let time = ticket.timing.value?.notBefore { return extent.time.map { time < $0 } ?? true }
    return ticket.position <= extent.positions[ticket.priority] ?? .max && gaps.gap(of: ticket) == nil
  }

  /// Records a job that was enqueued or has become due.
  /// - Returns: whether to keep it in memory (`covers`).
  mutating func admit(_ ticket: Ticket) -> Bool {
    if covers(ticket) { return true }
    if ticket.timing.value?.notBefore == nil, let gap = gaps.gap(of: ticket) { gaps.add(ticket, to: gap) }
    reading?.queued[ticket.id] = ticket
    deadline = .earlier(deadline, ticket.timing.value?.startBefore)
    return false
  }

  /// Records that a job has started, was withdrawn or has changed in the store.
  mutating func noteRemoved(_ id: JobID) {
    reading?.removed.insert(id)
    reading?.queued[id] = nil
  }

  /// Records that a runner has parked jobs, until `endParking`.
  /// - Parameter time: the start deadline of a job that is being parked.
  mutating func noteParked(by runner: RunnerName, deadline time: Timestamp? = nil) {
    parking.insert(runner)
    deadline = .earlier(deadline, time)
  }

  mutating func endParking(_ runner: RunnerName) { parking.remove(runner) }

  /// Lowers the horizons below jobs that leave memory, or widens their executor's gap. No read may be in flight.
  mutating func evict(_ tickets: [Ticket]) {
    precondition(!isReading, "jobs were evicted during a page read, which would move the horizons past them")
    for ticket in tickets {
      var extent = extents[ticket.runner] ?? Extent()
      if let time = ticket.timing.value?.notBefore {
        extent.time = min(extent.time ?? time, time)
      } else if let gap = gaps.executorGap(of: ticket) {
        // A horizon before the gap would make other jobs wait until all of the gap has been read again.
        gaps.add(ticket, to: gap)
      } else {
        extent.positions[ticket.priority] = min(extent.positions[ticket.priority] ?? .max, ticket.position - 1)
      }
      extents[ticket.runner] = extent
      deadline = .earlier(deadline, ticket.timing.value?.startBefore)
    }
    summarize()
  }

  /// Records the gap that held-back jobs leave in their sequence. No read may be in flight.
  mutating func evict(_ tickets: [Ticket], into gap: BacklogGaps.Gap) {
    precondition(!isReading, "jobs were evicted during a page read, which would move the gap past them")
    if extents[gap.runner] == nil { extents[gap.runner] = Extent() }
    for ticket in tickets {
      gaps.add(ticket, to: gap)
      deadline = .earlier(deadline, ticket.timing.value?.startBefore)
    }
  }

  /// Sets which gaps count as horizons. Call it before a job is chosen.
  /// - Parameter mayStart: whether a job of a group could start now.
  mutating func openGaps(where mayStart: (BacklogGaps.Group) -> Bool) {
    if !gaps.isEmpty || !gapHorizons.isEmpty { gapHorizons = gaps.horizons(where: mayStart) }
  }

  /// Marks each runner that has due jobs beyond its horizon in time. The queue is stalled until they are read. Also
  /// notes whether jobs in the store may have missed their start deadline.
  mutating func markOverdue(at now: Timestamp) {
    if let time = deadline, time <= now { (deadline, hasExpiredJobs) = (nil, true) }
    guard let timeHorizon, timeHorizon <= now else { return }
    for (runner, extent) in extents where extent.state == .current && extent.time.map({ $0 <= now }) == true {
      extents[runner]!.state = .overdue
    }
    summarize()
  }

  // MARK: Runners

  /// Restarts paging at the beginning of the runners' backlogs.
  mutating func restart(_ runners: [RunnerName]) {
    for runner in runners {
      extents[runner] = Extent(state: .unread)
      reading?.queries[runner] = nil
    }
    if !runners.isEmpty { summarize() }
  }

  /// Forgets a runner that has left the queue.
  mutating func remove(_ runner: RunnerName) {
    reading?.queries[runner] = nil
    parking.remove(runner)
    gaps.remove(runner)
    gapHorizons.removeAll { $0.runner == runner }
    if extents.removeValue(forKey: runner) != nil { summarize() }
  }

  // MARK: Reading

  /// The horizons of all sequences that continue in the store.
  var horizons: [Horizon] {
    extents.flatMap { runner, extent in extent.positions.map { Horizon(runner: runner, priority: $0, position: $1) } }
  }

  /// Begins a page read and returns the query for each runner. If the window `isStalled`, it reads for the runners that
  /// stall it; otherwise it reads the jobs beyond `horizons`.
  /// - Parameter started: jobs that run, or are about to.
  mutating func beginReading(
    beyond horizons: [Horizon], started: Set<JobID>, at now: Timestamp
  ) -> [RunnerName: BacklogQuery] {
    var queries: [RunnerName: BacklogQuery] = [:]
    for (runner, extent) in extents where extent.state != .current {
      queries[runner] = extent.state == .overdue ? .delayed(from: extent.time!) : .first(now: now)
    }
    for (runner, own) in Dictionary(grouping: horizons, by: \.runner) where !isStalled {
      let positions = Dictionary(own.map { ($0.priority, $0.position) }, uniquingKeysWith: min)
      queries[runner] = .next(after: positions, delayedFrom: extents[runner]?.time)
    }
    reading = Reading(queries: queries, removed: started)
    return queries
  }

  /// Begins a read of the jobs that have missed their start deadline, and returns the query for each runner.
  /// - Parameter started: jobs that run, or are about to.
  mutating func beginReadingExpired(started: Set<JobID>, at now: Timestamp) -> [RunnerName: BacklogQuery] {
    let queries = Dictionary(
      uniqueKeysWithValues: parking.union(extents.keys).map { ($0, BacklogQuery.expired(at: now)) })
    hasExpiredJobs = false
    reading = Reading(queries: queries, removed: started)
    return queries
  }

  /// Abandons a failed page read.
  mutating func cancelReading() {
    for case .expired in (reading.take()?.queries ?? [:]).values { hasExpiredJobs = true }
  }

  /// Completes a page read and moves the horizons.
  /// - Returns: the jobs to `admit`, and those that have missed their start deadline.
  mutating func endReading(
    _ pages: [RunnerName: BacklogPage], at now: Timestamp
  ) -> (waiting: [Ticket], expired: [Ticket]) {
    guard let reading = reading.take() else { return ([], []) }
    var (tickets, expired) = (Array(reading.queued.values), [Ticket]())
    for (runner, query) in reading.queries {
      guard let page = pages[runner], var extent = extents[runner] ?? (parking.contains(runner) ? Extent() : nil) else {
        continue
      }
      let found = page.jobs.filter { !reading.removed.contains($0.id) && reading.queued[$0.id] == nil }
        .map { Ticket($0, at: now) }
      if case .expired = query { expired += found } else { tickets += found }
      switch query {
      case .expired: break
      case .first: extent = Extent(positions: page.ends, time: page.delayedFrom)
      case .next(let positions, _):
        for (priority, start) in positions {
          let end = page.ends[priority]
          gaps.noteRead(of: runner, priority: priority, after: start, upTo: end ?? .max)
          // A read for a gap may lie anywhere before or beyond the horizon.
          guard let horizon = extent.positions[priority], horizon >= start else { continue }
          extent.positions[priority] = end.map { max($0, horizon) }
        }
      case .delayed(let from):
        // If more than a page of delayed jobs is due at once, the job that should start first may be among those not
        // read, since this page is ordered by time. Paging then restarts at the beginning of the runner's backlog.
        let isFlooded = page.delayedFrom.map { $0 <= max(from, now) } ?? false
        extent = isFlooded ? Extent(state: .unread) : Extent(positions: extent.positions, time: page.delayedFrom)
      }
      let isAllRead = extent.state == .current && extent.positions.isEmpty && extent.time == nil
      extents[runner] = isAllRead && !gaps.hasGap(of: runner) ? nil : extent
      if extents[runner] != nil || parking.contains(runner) { deadline = .earlier(deadline, page.nextDeadline) }
    }
    if gaps.isEmpty { gapHorizons = [] }
    summarize()
    return (tickets, expired)
  }

  private mutating func findFirstHorizons() {
    firstHorizon = gapHorizons.reduce(earliest.byRank) { first, gap in
      first.map { $0.rank < gap.rank ? $0 : gap } ?? gap
    }
    oldestHorizon = gapHorizons.reduce(earliest.byPosition) { first, gap in
      first.map { $0.position < gap.position ? $0 : gap } ?? gap
    }
  }

  /// Recomputes `earliest`, `isStalled` and `timeHorizon` from `extents`.
  private mutating func summarize() {
    let all = horizons
    earliest = (all.min { $0.rank < $1.rank }, all.min { $0.position < $1.position })
    findFirstHorizons()
    isStalled = extents.values.contains { $0.state != .current }
    timeHorizon = extents.values.compactMap { $0.state == .current ? $0.time : nil }.min()
  }
}

extension Timestamp? {
  /// Returns the earlier of two times, where `nil` stands for never.
  static func earlier(_ a: Timestamp?, _ b: Timestamp?) -> Timestamp? { if let a, let b { min(a, b) } else { a ?? b } }
}
