import DequeModule
import JobModel

/// The jobs of a backlog that are due and have no unmet dependencies. Picks the next one by priority, position, aging
/// and per-key limits.
struct ReadyJobs: Sendable {
  typealias Ticket = Backlog.Ticket
  private typealias Lane = Backlog.Lane

  /// Tickets by position, in one lane per priority and needs, since a node or worker can take only some jobs.
  private var lanes = OrderedLanes()
  /// The position of each ready job. A ticket in `lanes` that does not match an entry here is stale.
  private var waiting: [JobID: Int64] = [:]
  /// How many tickets have become stale since the lanes were last rebuilt.
  private var staleCount = 0
  private var limits: KeyedLimits
  /// Call `sortByBars` after changing the bars of a job that is here.
  var bars = StartBars()
  /// The sites that have declined each job, and a superset of them all.
  private var decliners: [JobID: Set<WorkSite>] = [:]
  private var allDecliners: Set<WorkSite> = []
  /// One in this many starts goes to the oldest job, whatever its priority; 0 disables aging.
  private let aging: Int
  /// How many starts in a row have overtaken the oldest job by priority.
  private var priorityStreak = 0
  /// The time of the last `takeFirst`.
  private var lastAttempt: ContinuousClock.Instant?
  /// Whether the last `takeFirst` needed a job that may be only in the store: the next one by priority and position
  /// (`lacksFirst`), or the one with the lowest position, which aging starts (`lacksOldest`).
  private(set) var (lacksFirst, lacksOldest) = (false, false)
  /// Set when a job with a shape enters a lane. `WaitingJobs` clears it when none is left.
  var hasShapes = false
  /// The first job with a shape of each lane that its key has admitted since `takeReadmitted`.
  private var readmitted: [Lane: Ticket] = [:]

  init(aging: Int, perCaller: Int?) {
    self.aging = aging
    limits = KeyedLimits(perCaller: perCaller)
  }

  var count: Int { waiting.count }
  var isEmpty: Bool { waiting.isEmpty }
  /// Whether the last `takeFirst` needed jobs that are only in the store, so that another page must be read.
  var needsPage: Bool { lacksFirst || lacksOldest }
  /// When a key's rate limit next allows a start; `nil` if none holds a job back.
  var nextOpening: ContinuousClock.Instant? { limits.nextOpening }
  /// The waiting job with the lowest position.
  var first: JobID? { first { _ in true }?.id }

  /// Returns the waiting job with the lowest position among those with some needs.
  func first(where isWanted: (Backlog.Needs) -> Bool) -> Ticket? {
    lanes.all.compactMap { key, lane in isWanted(key.needs) ? lane.first { waiting[$0.id] == $0.position } : nil }
      .min { $0.position < $1.position }
  }

  /// What the jobs need, once for each lane.
  var needs: [Backlog.Needs] {
    lanes.all.filter { _, lane in lane.first(where: { waiting[$0.id] == $0.position }) != nil }.map(\.key.needs)
  }

  /// Whether so many shapes wait that the queue does not search the store for more.
  var hasManyShapes: Bool {
    guard lanes.count >= SizeOffer.maximumSizes else { return false }
    var shapes: Set<JobShape> = []
    return lanes.heads.contains { head in
      if let shape = head.lane.needs.shape { shapes.insert(shape) }
      return shapes.count >= SizeOffer.maximumSizes
    }
  }

  var limitsCallers: Bool { limits.perCaller != nil }
  var laneCount: Int { lanes.count }

  func hasLane(_ lane: Backlog.Lane) -> Bool { lanes.all[lane] != nil }

  /// Returns an upper bound on the jobs ahead of a waiting job, since stale tickets may count; `nil` if the job does
  /// not wait here, or if some of those are only in the store.
  func count(before id: JobID, in window: BacklogWindow) -> Int? {
    guard let position = waiting[id] else { return nil }
    let priority = lanes.all.first { $0.value.has(id, at: position) }?.key.priority ?? 0
    guard window.gaps.isEmpty, window.coversAll(ahead: priority, position) else { return nil }
    let before = lanes.all.reduce(0) { count, lane in
      if lane.key.priority < priority { return count }
      return count + (lane.key.priority > priority ? lane.value.count : lane.value.count(before: position))
    }
    return min(before, waiting.count - 1)
  }

  /// Returns the key whose concurrency or rate limit holds a job back, if any.
  func blockingKey(of id: JobID) -> KeyedLimits.Key? { waiting[id].flatMap { limits.key(holding: id, at: $0) } }

  /// Returns the ticket without its caller, unless there is a per-caller limit.
  func prepared(_ ticket: Ticket) -> Ticket {
    guard limits.perCaller == nil else { return ticket }
    var ticket = ticket
    ticket.caller = nil
    return ticket
  }

  func position(of id: JobID) -> Int64? { waiting[id] }

  private func withBars(_ ticket: Ticket) -> Ticket {
    var ticket = ticket
    let sites = Backlog.AvoidedSites(barred: bars.jobs[ticket.id], declined: decliners[ticket.id])
    ticket.avoided = Rare(sites.barred == nil && sites.declined == nil ? nil : sites)
    return ticket
  }

  /// Includes every site that is kept from some job.
  var avoidedSites: Set<WorkSite> { allDecliners.isEmpty ? bars.sites : allDecliners.union(bars.sites) }

  /// Call `sortByBars` afterwards if the job is here.
  mutating func setDecliners(_ sites: Set<WorkSite>, of id: JobID) {
    decliners[id] = sites.isEmpty ? nil : sites
    if decliners.isEmpty { allDecliners = [] } else { allDecliners.formUnion(sites) }
  }

  /// Moves the jobs to the lanes of their current bars.
  mutating func sortByBars() { restore(takeAll().map { withBars($0) }) }

  mutating func insert(_ ticket: Ticket) {
    let ticket = withBars(ticket)
    lanes.change(Lane(ticket)) { $0.insert(ticket) }
    if ticket.shape != nil { hasShapes = true }
    setPosition(ticket.position, of: ticket.id)
  }

  /// A ticket of the job with its former position becomes stale.
  private mutating func setPosition(_ position: Int64?, of id: JobID) {
    let former = exchange(&waiting[id], with: position)
    if let former, former != position { lanes.markUnchecked(at: former) }
  }

  mutating func merge(_ tickets: [Ticket]) {
    let new = tickets.map { withBars($0) }.sorted { $0.position < $1.position }
    for (lane, tickets) in Dictionary(grouping: new, by: { Lane($0) }) {
      lanes.change(lane) { $0.merge(tickets) }
      if lane.needs.shape != nil { hasShapes = true }
    }
    waiting.reserveCapacity(waiting.count + new.count)
    for ticket in new { setPosition(ticket.position, of: ticket.id) }
  }

  /// Removes a job and returns whether it was present.
  mutating func remove(_ id: JobID) -> Bool {
    guard waiting[id] != nil else { return false }
    setPosition(nil, of: id)
    // Starts discard stale tickets too, but jobs may be stopped or expire for days while none starts.
    staleCount += 1
    if staleCount > waiting.count { restore(takeAll()) }
    return true
  }

  /// Empties the lanes and what is set aside, and returns the tickets that are not stale. `restore` must follow.
  ///
  /// No ticket may be dropped without rebuilding both, because it may be the one whose turn would readmit others.
  private mutating func takeAll() -> [Ticket] {
    var seen = Set<JobID>()
    let all = limits.takeAllAside() + exchange(&lanes, with: OrderedLanes()).all.values.flatMap(\.all)
    staleCount = 0
    return all.filter { waiting[$0.id] == $0.position && seen.insert($0.id).inserted }.sorted {
      $0.position < $1.position
    }
  }

  /// Puts tickets into their lanes, or aside if a limit held them back at the last attempt.
  private mutating func restore(_ tickets: [Ticket]) {
    guard let lastAttempt else { return merge(tickets) }
    merge(tickets.filter { !limits.holdsBack($0, at: lastAttempt) })
  }

  /// Removes the evictable jobs beyond the first ones of each lane, and returns them.
  /// - Parameter count: how many jobs to keep, shared among the lanes.
  mutating func evict(keeping count: Int, where isEvictable: @escaping (Ticket) -> Bool) -> [Ticket] {
    let share = BacklogPage.share(of: count, among: lanes.count)
    var evicted: [Ticket] = []
    // Keep a ticket in memory if jobs are set aside for one of its keys. Those jobs may be readmitted only when this
    // ticket is skipped (`clearHeads`) or its job ends, and neither happens while it is evicted.
    let isRemoved = { [limits] in isEvictable($0) && !limits.hasAside(sharingKeyWith: $0) }
    // Every job may have a shape, and thus a lane, of its own.
    for (index, lane) in lanes.heads.map(\.lane).enumerated() {
      let kept = lane.needs.shape == nil || index < count ? share : 0
      let removed = lanes.change(lane) { $0.removeAll(after: kept, where: isRemoved) }
      for ticket in removed where waiting[ticket.id] == ticket.position {
        setPosition(nil, of: ticket.id)
        evicted.append(ticket)
      }
    }
    return evicted
  }

  /// Removes the evictable jobs beyond the first `count` of each group that is held back. In a queue with shapes
  /// any job may have to let others pass, so all needs form groups, which share `count`.
  /// - Parameter isInDemand: whether a job with an executor could start at a time.
  /// - Returns: their tickets, by the gap that they leave.
  mutating func evictHeldBack(
    keeping count: Int, where isEvictable: (Ticket) -> Bool,
    isInDemand: (Backlog.Needs, ContinuousClock.Instant) -> Bool
  ) -> [BacklogGaps.Gap: [Ticket]] {
    let lastAttempt = lastAttempt
    let unwanted = Set(lanes.all.keys.map(\.needs)).filter { needs in
      hasShapes || lastAttempt.map { !isInDemand(needs, $0) } == true
    }
    guard limits.hasAside || !unwanted.isEmpty else { return [:] }
    let all = takeAll()
    var members: [BacklogGaps.Group: [Ticket]] = [:]
    for ticket in all where isEvictable(ticket) {
      if let lastAttempt, let group = ticket.limitGroups.first(where: { limits.holdsBack($0, at: lastAttempt) }) {
        members[.limit(group), default: []].append(ticket)
      } else if hasShapes ? ticket.avoided.value == nil : unwanted.contains(ticket.needs) {
        members[.executor(ticket.needs), default: []].append(ticket)
      }
    }
    var evicted: [BacklogGaps.Gap: [Ticket]] = [:]
    let count = hasShapes ? BacklogPage.share(of: count, among: members.count) : count
    for (group, tickets) in members where tickets.count > count {
      let sequences = Dictionary(grouping: tickets) { BacklogGaps.Gap($0, in: group) }
      let share = BacklogPage.share(of: count, among: sequences.count)
      for (gap, tickets) in sequences where tickets.count > share {
        // Jobs may share a position, and a gap must not begin before one that stays.
        let rest = tickets[share...].drop { $0.position == tickets[share - 1].position }
        if !rest.isEmpty { evicted[gap] = Array(rest) }
      }
    }
    for ticket in evicted.values.joined() { waiting[ticket.id] = nil }
    restore(all.filter { waiting[$0.id] != nil })
    return evicted
  }

  /// Whether a group's limit keeps its jobs from starting now.
  mutating func holdsBack(_ group: KeyedLimits.Group, at now: ContinuousClock.Instant) -> Bool {
    limits.holdsBack(group, at: now)
  }

  /// Clears `needsPage` until the next `takeFirst`.
  mutating func resetNeedsPage() { (lacksFirst, lacksOldest) = (false, false) }

  // MARK: Starts

  /// Counts a job that is already running against the limits of its keys.
  mutating func countRunning(_ ticket: Ticket, at now: ContinuousClock.Instant) {
    limits.begin(prepared(ticket), at: now)
  }

  mutating func countEarlier(
    _ starts: [ContinuousClock.Instant], of key: KeyedLimits.Key, until expiry: ContinuousClock.Instant
  ) {
    limits.countEarlier(starts, of: key, until: expiry)
  }

  /// Refunds the rate limits of a job that could not start.
  mutating func refundStart(_ ticket: Ticket) { limits.refundStart(ticket) }

  /// Passes the per-key capacity of a job that no longer runs to the jobs that were held back.
  mutating func releaseLimits(of id: JobID) { for key in limits.end(id) { readmit(key) } }

  /// Reinserts the jobs whose key's rate limit allows a start again.
  mutating func readmitDue(at now: ContinuousClock.Instant) {
    while let key = limits.takeOpening(at: now) { readmit(key) }
  }

  /// Dequeues the next job that has an allowed executor and lies within `limit`.
  mutating func takeFirst(
    upTo limit: StartLimit, in window: BacklogWindow, for taker: Backlog.Taker = .init(),
    at now: ContinuousClock.Instant, if isWanted: ((Ticket) -> Bool)? = nil,
    where isAllowed: (Backlog.Needs) -> Bool
  ) -> Ticket? {
    let (first, oldest) = heads(upTo: limit, in: window, for: taker, at: now, where: isAllowed)
    guard let first else { return nil }
    // The oldest job may be only in the store.
    let oldestPriority = oldest?.priority ?? window.oldestHorizon?.priority ?? first.priority
    var (taken, streak) = (first, first.priority > oldestPriority ? priorityStreak + 1 : 0)
    if let oldest, aging > 0, streak >= aging { (taken, streak) = (oldest, 0) }
    guard isWanted?(taken) != false else { return nil }
    priorityStreak = streak
    lanes.change(Lane(taken)) { $0.removeFirst() }
    setPosition(nil, of: taken.id)
    limits.begin(taken, at: now)
    return taken
  }

  /// Returns the first job of each lane that no limit holds back, in queue order.
  mutating func allHeads(at now: ContinuousClock.Instant) -> Deque<Backlog.Head> {
    lastAttempt = now
    clearHeads(at: now) { _ in true }
    return lanes.heads
  }

  /// Finds the first job by priority and the oldest one that may start, and notes whether the store has better ones.
  mutating func heads(
    upTo limit: StartLimit, in window: BacklogWindow, for taker: Backlog.Taker = .init(),
    at now: ContinuousClock.Instant,
    where isAllowed: (Backlog.Needs) -> Bool
  ) -> (first: Ticket?, oldest: Ticket?) {
    lastAttempt = now
    clearHeads(at: now, where: isAllowed)
    var (first, oldest): (Ticket?, Ticket?)
    var start = 0
    while start < lanes.heads.count {
      let run = lanes.priorityRun(from: start)
      start = run.upperBound
      // Within a priority, only the earliest job that may start counts.
      let highest = limit.position(for: lanes.heads[run.lowerBound].lane.priority)
      let last = first == nil ? highest : min(highest, oldest?.position ?? .max)
      let found = lanes.heads[run].first { head in
        head.position > last
          || isAllowed(head.lane.needs) && (!taker.mayPass || bars.allow(taker.site, head.lane))
            && head.lane.avoided.value?.declined?.contains(taker.site) != true
      }
      guard let found, found.position <= last, let head = lanes.all[found.lane]?.first else { continue }
      if window.coversAll(upTo: head.position), head.position < oldest?.position ?? .max { oldest = head }
      if first == nil, window.coversAll(ahead: head.priority, head.position, upTo: limit) { first = head }
    }
    let hasMore =
      limit.rank == nil
      ? !window.coversAll(upTo: limit.position) : !window.coversAll(ahead: .min + 1, .max, upTo: limit)
    (lacksFirst, lacksOldest) = (hasMore && first == nil, hasMore && oldest == nil && aging > 0)
    guard bars.sites.contains(taker.site) else { return (first, oldest) }
    return (
      first.flatMap { bars.allow(taker.site, Lane($0)) ? $0 : nil },
      oldest.flatMap { bars.allow(taker.site, Lane($0)) ? $0 : nil }
    )
  }

  /// Removes tickets that cannot start now from the head of each lane.
  private mutating func clearHeads(at now: ContinuousClock.Instant, where isAllowed: (Backlog.Needs) -> Bool) {
    var isDone = lanes.unchecked.isEmpty
    // Two jobs with the same two keys, each held back by another one, must not readmit each other forever.
    var readmitting: Set<JobID> = []
    while !isDone {
      isDone = true
      for lane in Array(lanes.unchecked) where isAllowed(lane.needs) {
        while let head = lanes.all[lane]?.first {
          // Withdrawn jobs leave their ticket behind; it is thrown away when it comes to the head.
          let isWithdrawn = waiting[head.id] != head.position
          // A job whose key is at its concurrency or rate limit is set aside until the key has capacity again.
          guard isWithdrawn || limits.holdsBack(head, at: now) else {
            if head.caller == nil, head.timing.value?.limit == nil { lanes.markChecked(lane) }
            break
          }
          lanes.change(lane) { $0.removeFirst() }
          // Readmit jobs set aside for its keys that have capacity, possibly into a lane that was already visited.
          let keys = limits.free(of: head, at: now)
          guard !keys.isEmpty, isWithdrawn || readmitting.insert(head.id).inserted else { continue }
          for key in keys where readmit(key) { isDone = false }
        }
      }
    }
  }

  /// Reinserts the first job of every lane that was set aside for a key, since it is unknown which of them can start.
  /// - Returns: whether any job was reinserted.
  @discardableResult
  private mutating func readmit(_ key: KeyedLimits.Key) -> Bool {
    let tickets = limits.takeAside(key) { waiting[$0.id] == $0.position }
    for ticket in tickets { lanes.change(Lane(ticket)) { $0.insert(ticket) } }
    for ticket in tickets where ticket.shape != nil {
      hasShapes = true
      let earlier = readmitted[Lane(ticket)].flatMap { isWaiting($0) && $0.position < ticket.position ? $0 : nil }
      if earlier == nil, !limits.isFull(for: ticket) { readmitted[Lane(ticket)] = ticket }
    }
    return !tickets.isEmpty
  }

  // MARK: Reservations

  /// Whether jobs with a size may be waiting.
  /// - Parameter ofRunners: whether the runners give every job a size.
  func hasSizes(ofRunners: Bool) -> Bool { !isEmpty && (ofRunners || hasShapes || !readmitted.isEmpty) }

  /// Returns the waiting jobs with a shape that their key has admitted since the last call. A smaller job may have used
  /// that start immediately, so that they are set aside again.
  mutating func takeReadmitted() -> [Backlog.Head: Ticket] {
    Dictionary(uniqueKeysWithValues: exchange(&readmitted, with: [:]).values.filter(isWaiting).map { ($0.head, $0) })
  }

  /// Returns the ticket of a lane's first job; `nil` if that is only in the store.
  func ticket(at head: Backlog.Head) -> Ticket? {
    lanes.all[head.lane]?.first.flatMap { $0.position == head.position ? $0 : nil }
  }

  /// Whether a job still waits in the same lane and place.
  func isWaiting(_ ticket: Ticket) -> Bool {
    waiting[ticket.id] == ticket.position && withBars(ticket).avoided == ticket.avoided
  }

  /// Makes later jobs leave these the last start that their keys allow, until the next call.
  /// - Returns: whether other jobs may be able to start now.
  mutating func keepLastStarts(for tickets: [Ticket], at now: ContinuousClock.Instant) -> Bool {
    let keys = limits.keepLastStarts(for: tickets, at: now)
    for key in keys { readmit(key) }
    return !keys.isEmpty
  }
}
