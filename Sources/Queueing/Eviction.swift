import JobModel

/// Decides when waiting jobs leave memory. What remains may double before the next eviction, which keeps the cost per
/// job constant even if few can be evicted.
struct Eviction: Sendable {
  /// Whether a free slot or a waiting worker could start a job with an executor.
  typealias Demand = (Backlog.Needs, ContinuousClock.Instant) -> Bool

  /// The runners of the queue. Only their jobs can be paged in again.
  var runners: Set<RunnerName> = []
  private let page: Int
  /// How many ready and how many delayed jobs may be in memory before some are evicted; `heldBack` is the number of
  /// ready jobs at which those that are held back are evicted.
  private var capacity = (ready: Int.max, delayed: Int.max, heldBack: Int.max)

  init(page: Int) { self.page = page }

  /// Evicts all but a page of the ready jobs, or of the delayed ones, once they exceed their capacity.
  mutating func evictIfFull(_ ready: inout ReadyJobs, _ deferred: inout DeferredJobs, into window: inout BacklogWindow)
  {
    guard page < .max, !window.isReading else { return }
    evictHeldBackIfFull(&ready, into: &window, demand: nil)
    capacity.ready = min(capacity.ready, doubled(ready.count))
    capacity.delayed = min(capacity.delayed, doubled(deferred.delayed.count))
    if ready.count > capacity.ready, !ready.needsPage {
      window.evict(ready.evict(keeping: page, where: isEvictable))
      capacity.ready = doubled(ready.count)
    }
    if deferred.delayed.count > capacity.delayed {
      window.evict(deferred.evictDelayed(keeping: page, where: isEvictable))
      capacity.delayed = doubled(deferred.delayed.count)
    }
  }

  /// Makes room for a page that was just read.
  /// - Parameter demand: set if a slot or worker has found no job. Only then do executors count, since none is in demand
  ///   while all slots are busy.
  mutating func notePage(in ready: inout ReadyJobs, _ window: inout BacklogWindow, demand: Demand?) {
    guard page < .max else { return }
    evictHeldBackIfFull(&ready, into: &window, demand: demand)
    // The jobs just read were needed to find one that can start. If evicted, they would be read again immediately.
    if demand != nil || ready.count > capacity.ready { capacity.ready = doubled(ready.count) }
  }

  /// Evicts all but a page of each group of jobs that is held back. The queue has to read past those to find a job that
  /// can start.
  private mutating func evictHeldBackIfFull(_ ready: inout ReadyJobs, into window: inout BacklogWindow, demand: Demand?)
  {
    capacity.heldBack = min(capacity.heldBack, doubled(ready.count))
    guard ready.count > capacity.heldBack else { return }
    let evicted = ready.evictHeldBack(keeping: page, where: isEvictable) { demand?($0, $1) ?? true }
    for (gap, tickets) in evicted { window.evict(tickets, into: gap) }
    capacity.heldBack = doubled(ready.count)
  }

  private func isEvictable(_ ticket: Backlog.Ticket) -> Bool { !ticket.isBlocked && runners.contains(ticket.runner) }

  private func doubled(_ count: Int) -> Int { 2 * max(page, count) }
}
