import DequeModule
import EventLoop
import JobModel

/// Decides what to read and examine for a runner that has more blocked jobs than are watched in memory. The others are
/// *parked*: they are only in the store (docs/internals/decisions/0022).
///
/// A parked job comes into memory as a *visitor*: its dependencies are looked up once, the outcome is stored, and it is
/// parked again if it is still blocked. The caller must finish each step before it asks for the next. An end that a
/// lookup has just missed is then always handled after the job is parked again.
struct ParkedJobs: Sendable {
  typealias Ticket = Backlog.Ticket

  enum Step: Equatable {
    /// Call `JobStore.blockedJobs`, and then `endReading` or `cancelReading`.
    case read(BlockedJobQuery, limit: Int)
    /// Look up the dependencies of these visitors, store the outcomes, and call `endExamination`.
    case examine([JobID])
    /// Nothing is to be done before this instant, unless jobs arrive or end.
    case wait(until: ContinuousClock.Instant)
  }

  /// The kinds of steps, which take turns.
  private enum Phase: Int, CaseIterable {
    /// Visits the jobs whose first unmet dependency is known to have ended.
    case wake
    /// Reads the jobs just beyond the horizon, to be watched.
    case refill
    /// Visits all parked jobs in turn, to find any other end.
    case sweep
    case examination
  }

  /// The end of a job that parked jobs may wait for.
  private struct End {
    let isSuccess: Bool
    /// Dependents beyond this position were queued later, and may mean a new job with the same ID.
    let limit: Int64
    /// The position after which its dependents are yet to be read.
    var position = Int64.min
  }

  /// The read in flight.
  private struct Reading {
    let query: BlockedJobQuery
    let limit: Int
    /// Jobs that were withdrawn or changed since it began.
    var stale: Set<JobID> = []
    /// The horizon may not rise above this, because jobs were parked during the read.
    var horizon = Int64.max
  }

  /// The runner's blocked jobs up to this position are in memory; `.max` if none is parked.
  private(set) var horizon = Int64.max
  /// The highest position of a job that was not watched.
  private var lastPosition = Int64.min
  /// The visitors that wait for their examination, and those that are being examined.
  private var waiting: [JobID] = []
  private var examined: [JobID] = []
  /// The ends whose dependents are yet to be read, and their order.
  private var ends: [JobID: End] = [:]
  private var order = Deque<JobID>()
  /// The ends whose dependents the last wake has read.
  private var latestEnds: [JobID: End] = [:]
  /// Whether a wake may have more dependents to read. Refills wait, because their jobs could overtake earlier ones
  /// or miss the end of a job that is deleted by then.
  private var isReleasing = false
  /// The position after which the present sweep continues; `nil` between sweeps.
  private var sweep: Int64?
  private var lastSweepRead: ContinuousClock.Instant?
  private var sweepPause = RetryDelay(from: Self.shortestPause, upTo: Self.longestPause)
  private var phase = Phase.examination
  private var reading: Reading?
  /// How many jobs are read at a time.
  private let batch: Int

  /// The pause between two sweeps starts short when jobs are parked, and doubles with each sweep.
  private static var shortestPause: Duration { .seconds(1) }
  private static var longestPause: Duration { .seconds(60) }
  /// A sweep visits 1,000 jobs a second at most, to leave the processor to other work.
  private static var sweepInterval: Duration { .milliseconds(100) }
  private static var jobsPerSweepRead: Int { 100 }

  /// Bounds the memory for ends while the store is slow to read.
  private var maximumEnds: Int { 40 * batch }

  /// How many dependents a wake reads for each end, at least. If it finds that many, it has to read again, and a step
  /// usually has two: the next step and the closing job.
  private var leastDependents: Int { batch > 2 ? 4 : 2 }
  private var endsPerWake: Int { 2 * batch / leastDependents }

  /// - Parameter batch: how many jobs are read at a time, at least 1.
  init(batch: Int) { self.batch = batch }

  /// The jobs that are in memory for an examination.
  var visitors: [JobID] { examined + waiting }

  /// Returns whether a visitor's dependency has succeeded, if its end is the reason for the visit. The dependency may be
  /// deleted long before the last of very many dependents is examined.
  func knownEnd(of dependency: JobID, for ticket: Ticket) -> Bool? {
    latestEnds[dependency].flatMap { ticket.position <= $0.limit ? $0.isSuccess : nil }
  }

  /// Whether a visitor's dependency has succeeded while the visitor was waiting. A watch would have counted that, too.
  func hasSucceeded(_ dependency: JobID, for ticket: Ticket) -> Bool {
    guard let end = ends[dependency] ?? latestEnds[dependency] else { return false }
    return end.isSuccess && ticket.position <= end.limit
  }

  /// Whether a wake is yet to read a job. To release it earlier would let it overtake others.
  func awaitsWake(_ ticket: Ticket) -> Bool {
    guard let id = ticket.dependencies.first, let end = ends[id] else { return false }
    // An end may be reported again and again. That must not hold back the jobs that the last wake has read for it.
    return ticket.position > latestEnds[id]?.position ?? end.position
  }

  // MARK: Events

  /// Takes a job that was queued and cannot be watched.
  /// - Returns: whether it becomes a visitor; if not, it is parked, and a sweep examines it.
  mutating func add(_ ticket: Ticket) -> Bool {
    sweepPause.reset()
    lastPosition = max(lastPosition, ticket.position)
    guard waiting.count < batch else {
      park(ticket)
      return false
    }
    waiting.append(ticket.id)
    return true
  }

  /// Takes a job that a wake or a sweep has read, and that was not in memory.
  mutating func addVisitor(_ id: JobID) { waiting.append(id) }

  /// Records that a blocked job is only in the store.
  mutating func park(_ ticket: Ticket) { lowerHorizon(to: ticket.position - 1) }

  /// Records that any of the runner's blocked jobs may be only in the store.
  /// - Parameter position: that of the last one.
  mutating func restart(upTo position: Int64) {
    lastPosition = max(lastPosition, position)
    sweepPause.reset()
    lowerHorizon(to: .min)
  }

  private mutating func lowerHorizon(to position: Int64) {
    horizon = min(horizon, position)
    if let allowed = reading?.horizon { reading!.horizon = min(allowed, position) }
  }

  /// Records that a job has ended. If too many ends are pending, it is left to a sweep.
  mutating func noteEnded(_ id: JobID, isSuccess: Bool) {
    guard ends.count < maximumEnds else {
      sweepPause.reset()
      return
    }
    if ends.updateValue(End(isSuccess: isSuccess, limit: lastPosition), forKey: id) == nil { order.append(id) }
  }

  /// Puts an end back at the front, to read its remaining dependents, unless the job has ended again.
  private mutating func resume(_ id: JobID, after position: Int64) {
    guard ends[id] == nil, var end = latestEnds[id] else { return }
    end.position = position
    ends[id] = end
    order.prepend(id)
  }

  /// Records that a job was withdrawn or has changed in the store.
  mutating func noteRemoved(_ id: JobID) { reading?.stale.insert(id) }

  // MARK: Steps

  /// Begins the next step.
  /// - Parameter room: how many more jobs may be watched.
  /// - Returns: `nil` if no job is parked or visiting any more.
  mutating func nextStep(room: Int, at now: ContinuousClock.Instant) -> Step? {
    guard horizon < .max || !waiting.isEmpty else { return nil }
    let sweepTime = lastSweepRead.map { $0 + (sweep == nil ? sweepPause.current : Self.sweepInterval) } ?? now
    for _ in Phase.allCases {
      phase = Phase(rawValue: phase.rawValue + 1) ?? .wake
      switch phase {
      case .wake where !ends.isEmpty:
        latestEnds = [:]
        while latestEnds.count < endsPerWake, let id = order.popFirst() {
          latestEnds[id] = ends.removeValue(forKey: id)
        }
        // The dependents up to the horizon are in memory already.
        let positions = latestEnds.mapValues { max($0.position, horizon) }
        return beginReading(.dependents(positions), limit: max(batch / latestEnds.count, leastDependents))
      case .refill where horizon < .max && room >= batch && !isReleasing:
        return beginReading(.after(horizon), limit: batch)
      case .sweep where horizon < .max && sweepTime <= now:
        lastSweepRead = now
        return beginReading(.after(max(sweep ?? .min, horizon)), limit: min(batch, Self.jobsPerSweepRead))
      case .examination where !waiting.isEmpty:
        (examined, waiting) = (waiting, [])
        return .examine(examined)
      default: continue
      }
    }
    return .wait(until: sweepTime)
  }

  private mutating func beginReading(_ query: BlockedJobQuery, limit: Int) -> Step {
    reading = Reading(query: query, limit: limit)
    return .read(query, limit: limit)
  }

  /// Abandons a failed read, so that it is repeated.
  mutating func cancelReading() {
    guard case .dependents = reading.take()?.query else { return }
    for (id, position) in latestEnds.mapValues(\.position).sorted(by: <) { resume(id, after: position) }
  }

  /// Completes a read.
  /// - Returns: the jobs to watch and the jobs to visit, unless they are in memory already.
  mutating func endReading(_ found: [Ticket]) -> (watch: [Ticket], visit: [Ticket]) {
    guard let reading = reading.take() else { return ([], []) }
    /// The position after which more jobs may follow.
    func end(of jobs: [Ticket]) -> Int64? { jobs.count >= reading.limit ? jobs.map(\.position).max() : nil }
    let current = found.filter { !reading.stale.contains($0.id) }
    switch phase {
    case .refill:
      horizon = min(end(of: found) ?? .max, reading.horizon)
      return (current, [])
    case .sweep:
      sweep = end(of: found)
      if sweep == nil { sweepPause.next() }
    case .examination: preconditionFailure("a read has ended during an examination")
    case .wake:
      let rest = Dictionary(grouping: found, by: { $0.dependencies[0] }).compactMapValues(end)
      for id in latestEnds.keys { latestEnds[id]!.position = rest[id] ?? .max }
      for (id, position) in rest.sorted(by: <) { resume(id, after: position) }
      isReleasing = !rest.isEmpty || latestEnds.count == endsPerWake && !ends.isEmpty
    }
    return ([], current)
  }

  /// Completes an examination, and returns its visitors. Those that are still blocked must be passed to `park`.
  mutating func endExamination() -> [JobID] {
    defer { (examined, latestEnds) = ([], [:]) }
    return examined
  }
}
