import ExactText
import HeapModule
import JobModel

/// Enforces per-key and per-caller limits: counts running jobs and recent starts, and sets aside jobs over a limit.
package struct KeyedLimits: Sendable {
  /// Identifies a group of jobs that share a limit.
  package enum Key: Hashable, Sendable {
    /// A key chosen by the client (`ConcurrencyLimit`).
    case named(ExactText)
    case caller(ExactText)
  }

  /// The jobs that have the same key and the same limit for it, so that either all of them are held back or none.
  enum Group: Hashable, Sendable {
    case named(ConcurrencyLimit)
    case caller(ExactText)

    var key: Key {
      switch self {
      case .named(let limit): .named(limit.key)
      case .caller(let caller): .caller(caller)
      }
    }
  }

  private struct Bound {
    let key: Key
    let concurrency: Int
    var rate: StartRate?
  }

  /// The time at which a key's rate limit allows one of its held-back jobs to start.
  private struct Opening: Comparable, Sendable {
    let at: ContinuousClock.Instant
    let key: Key

    static func == (a: Opening, b: Opening) -> Bool { a.at == b.at }
    static func < (a: Opening, b: Opening) -> Bool { a.at < b.at }
  }

  /// How many jobs of one caller may run at a time; `nil` for no limit.
  let perCaller: Int?
  private var running: [JobID: [Key]] = [:]
  private var runningCounts: [Key: Int] = [:]
  /// The held-back tickets, by key and original lane.
  private var aside: [Key: [Backlog.Lane: TicketLane]] = [:]
  private var recentStarts: [Key: RecentStarts] = [:]
  private var openings = Heap<Opening>()
  /// The keys in `openings`, each once.
  private var scheduledKeys: Set<Key> = []
  /// The jobs to which later ones must leave the last start that a key allows.
  private var keepers: [Key: Backlog.Head] = [:]

  init(perCaller: Int? = nil) { self.perCaller = perCaller }

  private func bounds(of ticket: Backlog.Ticket) -> [Bound] {
    var bounds: [Bound] = []
    if let limit = ticket.timing.value?.limit { bounds.append(bound(of: .named(limit))) }
    if perCaller != nil, let caller = ticket.caller { bounds.append(bound(of: .caller(caller))) }
    return bounds
  }

  private func bound(of group: Group) -> Bound {
    switch group {
    case .named(let limit): Bound(key: group.key, concurrency: limit.concurrency, rate: limit.rate)
    case .caller: Bound(key: group.key, concurrency: perCaller ?? .max)
    }
  }

  /// Whether a key is at its concurrency limit.
  private func isFull(_ bound: Bound) -> Bool { runningCounts[bound.key] ?? 0 >= bound.concurrency }

  /// Returns when a key's rate limit allows the next start; `nil` if it does now.
  private func opening(of bound: Bound, at now: ContinuousClock.Instant) -> ContinuousClock.Instant? {
    bound.rate.flatMap { recentStarts[bound.key]?.opening(by: $0, at: now) }
  }

  /// Whether one of a job's keys is at its concurrency limit.
  func isFull(for ticket: Backlog.Ticket) -> Bool { bounds(of: ticket).contains(where: isFull) }

  /// Whether a key is at its concurrency or rate limit. In the second case it gets an opening.
  private mutating func isReached(_ bound: Bound, at now: ContinuousClock.Instant) -> Bool {
    guard !isFull(bound) else { return true }
    guard let time = opening(of: bound, at: now) else { return false }
    scheduleOpening(bound.key, at: time)
    return true
  }

  /// Also counts the start that a job must leave to the key's keeper.
  /// - Parameter ticket: `nil` for jobs in the store, which count as later than any keeper.
  private mutating func isReached(_ bound: Bound, for ticket: Backlog.Ticket?, at now: ContinuousClock.Instant) -> Bool
  {
    if isReached(bound, at: now) { return true }
    guard !keepers.isEmpty, let keeper = keepers[bound.key], ticket.map({ $0.head.rank > keeper.rank }) ?? true else {
      return false
    }
    if bound.rate?.starts == 1 { return true }
    let rate = bound.rate.map { StartRate(starts: $0.starts - 1, seconds: $0.seconds) }
    return isReached(Bound(key: bound.key, concurrency: bound.concurrency - 1, rate: rate), at: now)
  }

  /// Replaces the keepers. A job keeps no start of one key while another key holds it back.
  /// - Parameter tickets: in queue order.
  /// - Returns: the keys that may now admit another job.
  mutating func keepLastStarts(for tickets: [Backlog.Ticket], at now: ContinuousClock.Instant) -> [Key] {
    let former = keepers
    keepers = [:]
    for ticket in tickets {
      let all = bounds(of: ticket)
      let reached = all.filter { isFull($0) || opening(of: $0, at: now) != nil }
      for bound in all where keepers[bound.key] == nil && reached.allSatisfy({ $0.key == bound.key }) {
        keepers[bound.key] = ticket.head
      }
    }
    return former.filter { keepers[$0.key] != $0.value }.map(\.key)
  }

  /// Whether the jobs of a group would be set aside now. If a rate limit is the reason, their key gets an opening.
  mutating func holdsBack(_ group: Group, at now: ContinuousClock.Instant) -> Bool {
    isReached(bound(of: group), for: nil, at: now)
  }

  /// Sets aside a job whose turn has come if one of its keys is at its concurrency or rate limit.
  /// - Returns: whether the job was set aside.
  mutating func holdsBack(_ ticket: Backlog.Ticket, at now: ContinuousClock.Instant) -> Bool {
    for bound in bounds(of: ticket) where isReached(bound, for: ticket, at: now) {
      aside[bound.key, default: [:]][Backlog.Lane(ticket), default: TicketLane()].insert(ticket)
      return true
    }
    return false
  }

  /// Returns those of a job's keys that have both held-back jobs and the capacity to start one now.
  ///
  /// Call it for a job that leaves the head of its lane without starting. Held-back jobs are normally readmitted when a
  /// job with the same key ends, and a job that does not start causes no such end.
  /// A key that only its rate holds back gets an opening instead.
  mutating func free(of ticket: Backlog.Ticket, at now: ContinuousClock.Instant) -> [Key] {
    bounds(of: ticket).filter { aside[$0.key] != nil && !isReached($0, for: ticket, at: now) }.map(\.key)
  }

  /// Whether jobs are set aside for one of this job's keys.
  func hasAside(sharingKeyWith ticket: Backlog.Ticket) -> Bool { bounds(of: ticket).contains { aside[$0.key] != nil } }

  /// Counts a starting job against the limits of its keys.
  mutating func begin(_ ticket: Backlog.Ticket, at now: ContinuousClock.Instant) {
    let bounds = bounds(of: ticket)
    if bounds.isEmpty { return }
    // The job may already count as running elsewhere.
    let isNew = running[ticket.id] == nil
    if isNew { running[ticket.id] = bounds.map(\.key) }
    for bound in bounds {
      if isNew { runningCounts[bound.key, default: 0] += 1 }
      if !keepers.isEmpty, keepers[bound.key] == ticket.head { keepers[bound.key] = nil }
      guard let rate = bound.rate else { continue }
      evictExpired(at: now)
      recentStarts[bound.key, default: RecentStarts()].add(now, by: rate)
      if aside[bound.key] != nil {
        scheduleOpening(bound.key, at: recentStarts[bound.key]!.opening(by: rate, at: now) ?? now)
      }
    }
  }

  /// Refunds the rate limit for a job that could not start.
  mutating func refundStart(_ ticket: Backlog.Ticket) {
    guard running[ticket.id] != nil else { return }
    for bound in bounds(of: ticket) where bound.rate != nil { recentStarts[bound.key]?.refundStart() }
  }

  /// Releases the capacity of a job that no longer runs.
  /// - Returns: its keys, each of which may now admit another job.
  mutating func end(_ id: JobID) -> [Key] {
    guard let keys = running.removeValue(forKey: id) else { return [] }
    for key in keys { runningCounts[key] = runningCounts[key].flatMap { $0 > 1 ? $0 - 1 : nil } }
    return keys
  }

  /// Removes and returns the first job of each lane that a key holds back.
  /// - Parameter isWaiting: whether a ticket is still valid; stale ones are discarded.
  mutating func takeAside(_ key: Key, where isWaiting: (Backlog.Ticket) -> Bool) -> [Backlog.Ticket] {
    guard var lanes = aside.removeValue(forKey: key) else { return [] }
    var tickets: [Backlog.Ticket] = []
    for lane in Array(lanes.keys) {
      while let ticket = lanes[lane]!.first {
        lanes[lane]!.removeFirst()
        if isWaiting(ticket) {
          tickets.append(ticket)
          break
        }
      }
      if lanes[lane]!.first == nil { lanes[lane] = nil }
    }
    if !lanes.isEmpty { aside[key] = lanes }
    return tickets
  }

  /// Whether any job is set aside.
  var hasAside: Bool { !aside.isEmpty }

  /// Removes and returns all jobs that are set aside, stale tickets included.
  mutating func takeAllAside() -> [Backlog.Ticket] {
    defer { aside = [:] }
    return aside.values.flatMap { $0.values.flatMap(\.all) }
  }

  /// Returns the key that holds a job back, if any.
  func key(holding id: JobID, at position: Int64) -> Key? {
    aside.first { $0.value.values.contains { $0.has(id, at: position) } }?.key
  }

  // MARK: Rates

  mutating func countEarlier(_ starts: [ContinuousClock.Instant], of key: Key, until expiry: ContinuousClock.Instant) {
    recentStarts[key, default: RecentStarts()].merge(starts, until: expiry)
  }

  /// When a key's rate limit next allows a start; `nil` for never.
  var nextOpening: ContinuousClock.Instant? { openings.min?.at }

  /// Removes and returns a key whose rate limit now allows another start.
  mutating func takeOpening(at now: ContinuousClock.Instant) -> Key? {
    guard let first = openings.min, first.at <= now else { return nil }
    scheduledKeys.remove(first.key)
    return openings.removeMin().key
  }

  private mutating func scheduleOpening(_ key: Key, at time: ContinuousClock.Instant) {
    if scheduledKeys.insert(key).inserted { openings.insert(Opening(at: time, key: key)) }
  }

  private static let evictionThreshold = 1000

  /// Evicts keys with expired rate windows. It scans only when the dictionary would have to grow, to amortize the cost.
  private mutating func evictExpired(at now: ContinuousClock.Instant) {
    guard recentStarts.count >= Self.evictionThreshold, recentStarts.count == recentStarts.capacity else { return }
    recentStarts = recentStarts.filter { $0.value.end! > now }
    // Without room to grow, the next start would scan again.
    recentStarts.reserveCapacity(2 * recentStarts.count)
  }
}
