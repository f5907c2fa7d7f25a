/// Tracks which part of a queue's backlog is in memory. The rest stays in the store, however long it is.
///
/// A runner whose backlog may continue in the store has a *horizon*: all its waiting jobs up to that position are in
/// memory, or about to be inserted by the call that enqueued them. Jobs beyond it stay in the store until their page is
/// read. Jobs with a `JobTiming` are always in memory, since a priority or a due time may bring them to the head.
struct BacklogWindow: Sendable {
  private struct Reading {
    /// The horizons when the read began, except those of runners restarted since.
    var horizons: [RunnerName: Int64]
    /// Jobs started or withdrawn since the read began, for which the pages may be stale.
    var removed: Set<JobID>
    /// Jobs enqueued beyond a horizon since the read began.
    var queued: [JobID: Backlog.Ticket] = [:]
  }

  /// How many jobs are read at a time; `.max` where a whole backlog is in memory.
  let size: Int
  private var horizons: [RunnerName: Int64] = [:]
  private var reading: Reading?
  /// The lowest horizon: no waiting job of the queue before it is missing. `.max` when all are in memory.
  private(set) var horizon = Int64.max

  init(size: Int) { self.size = size }

  /// Whether the whole backlog is in memory.
  var isComplete: Bool { horizon == .max }
  var isReading: Bool { reading != nil }
  /// Whether no page was read since `restart`.
  func awaitsFirstPage(_ runner: RunnerName) -> Bool { horizons[runner] == .min }

  /// Records a newly enqueued job.
  /// - Returns: whether to keep it in memory; if not, a later page contains it.
  mutating func admit(_ ticket: Backlog.Ticket) -> Bool {
    if isComplete || belongsInMemory(ticket) { return true }
    reading?.queued[ticket.id] = ticket
    return false
  }

  private func belongsInMemory(_ ticket: Backlog.Ticket) -> Bool {
    ticket.timing.value != nil || ticket.position <= horizons[ticket.runner] ?? .max
  }

  /// Records that a job has started or was withdrawn.
  mutating func noteRemoved(_ id: JobID) {
    reading?.removed.insert(id)
    reading?.queued[id] = nil
  }

  /// Sets the horizon of runners that have none, so that jobs enqueued beyond `position` stay in the store.
  mutating func truncate(_ runners: some Sequence<RunnerName>, at position: Int64) {
    for runner in runners where horizons[runner] == nil { horizons[runner] = position }
    setHorizon()
  }

  /// Restarts paging at the beginning of a runner's backlog.
  mutating func restart(_ runner: RunnerName) {
    horizons[runner] = .min
    reading?.horizons[runner] = nil
    setHorizon()
  }

  /// Forgets a runner that has left the queue.
  mutating func remove(_ runner: RunnerName) {
    horizons[runner] = nil
    reading?.horizons[runner] = nil
    setHorizon()
  }

  /// Begins a page read.
  /// - Parameter started: jobs that run, or are about to.
  /// - Returns: for each runner, the position after which to read.
  mutating func beginReading(started: Set<JobID>) -> [RunnerName: Int64] {
    reading = Reading(horizons: horizons, removed: started)
    return horizons
  }

  /// Abandons a failed page read.
  mutating func cancelReading() { reading = nil }

  /// Completes a page read. Cuts all pages at the lowest page end, since later jobs cannot start before the next read
  /// anyway.
  /// - Returns: the jobs to insert into the backlog.
  mutating func endReading(_ pages: [RunnerName: BacklogPage]) -> [Backlog.Ticket] {
    guard let reading else { return [] }
    self.reading = nil
    let firstEnd = pages.values.compactMap(\.end).min() ?? .max
    var tickets: [Backlog.Ticket] = []
    for (runner, page) in pages {
      guard let before = reading.horizons[runner] else { continue }
      let end = max(firstEnd, before)
      var isTruncated = page.end != nil
      for job in page.jobs where !reading.removed.contains(job.id) {
        if job.timing.value == nil, job.position > end {
          isTruncated = true
        } else {
          tickets.append(Backlog.Ticket(job))
        }
      }
      horizons[runner] = isTruncated ? end : nil
    }
    setHorizon()
    return tickets + reading.queued.values.filter(belongsInMemory)
  }

  private mutating func setHorizon() { horizon = horizons.values.min() ?? .max }
}

/// One page of a runner's backlog, read from the store.
public struct BacklogPage: Hashable, Sendable {
  /// The jobs, ordered by position. The first page also has all jobs with a `JobTiming`, whatever their position; later
  /// pages have none of those.
  public var jobs: [WaitingJob]
  /// The position after which the next page begins; `nil` on the last page.
  public var end: Int64?

  /// Creates a page from jobs ordered by position.
  public init(jobs: [WaitingJob], end: Int64?) {
    self.jobs = jobs
    self.end = end
  }
}
