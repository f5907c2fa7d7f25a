import EventLoop
import HeapModule

/// What happens to a job when one of its dependencies does not succeed.
public enum DependencyPolicy: String, Hashable, Sendable, CaseIterable {
  /// It fails as well.
  case fail
  /// It runs all the same.
  case run
  /// It waits until another attempt of the dependency succeeds.
  case wait
}

/// A job that is to run after another one.
public struct JobDependent: Hashable, Sendable {
  /// The ID of the waiting job.
  public let id: JobID
  /// The runner in whose queue it waits.
  public let runner: RunnerName
}

/// Watches the dependencies of local jobs anywhere in the cluster, and admits or fails the dependents when they end.
actor JobDependencies {
  nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }

  /// A job that waits for others.
  private struct Waiting {
    let queue: JobQueue
    let runner: RunnerName
    let policy: DependencyPolicy
    var missing: Set<JobID>
  }
  private var waiting: [JobID: Waiting] = [:]
  /// The watch on one dependency.
  private struct Watch {
    enum State {
      /// No task runs for it until this instant.
      case paused(until: ContinuousClock.Instant)
      /// A task asks for the job, and waits for its end if it exists.
      case asking(Task<Void, Never>)
    }
    var state: State
    /// Until the next lookup; zero when the job was created during this one.
    var pause = JobDependencies.shortestPause
    var dependents: Set<JobID> = []
  }

  /// An entry of `lookups`; stale unless its watch is paused until this instant.
  private struct Lookup: Comparable {
    let at: ContinuousClock.Instant
    let id: JobID
    static func < (a: Lookup, b: Lookup) -> Bool { a.at < b.at }
  }
  private var lookups = Heap<Lookup>()
  private var timer: Timer?
  /// When the present round ends, and how many lookups it has left.
  private var round = (end: ContinuousClock.now, left: 0)
  /// A task takes some 13 KiB, and a request can name an id with 10 bytes: so lookups begin at a bounded rate.
  private static var lookupsPerRound: Int { 100 }
  private static var roundLength: Duration { .milliseconds(50) }
  private var watches: [JobID: Watch] = [:]
  /// Waits for a job's end.
  private var end: (@Sendable (JobID) async throws(SupervisorError) -> JobResult)?

  /// A missing dependency is polled, since its creation on another node sends no signal. Each poll costs a call to
  /// every node and the job may never appear, so the interval backs off exponentially.
  private static var shortestPause: Duration { .milliseconds(100) }
  private static var longestPause: Duration { .seconds(60) }

  init(loop: EventLoop) { self.loop = loop }

  /// - Parameter end: waits for the end of a job of the cluster.
  func use(_ end: @escaping @Sendable (JobID) async throws(SupervisorError) -> JobResult) { self.end = end }

  /// Returns a job's unmet dependencies, sorted.
  func missing(for id: JobID) -> [JobID] { (waiting[id]?.missing ?? []).sorted() }

  /// Jobs of this node that wait for one, by id, with their runners.
  /// - Parameter limit: how many at most.
  func dependents(of id: JobID, limit: Int) -> [JobDependent] {
    (watches[id]?.dependents ?? []).sorted().prefix(limit).compactMap { dependent in
      waiting[dependent].map { JobDependent(id: dependent, runner: $0.runner) }
    }
  }

  func add(_ ticket: Backlog.Ticket, of queue: JobQueue) {
    guard let timing = ticket.timing.value, waiting[ticket.id] == nil else { return }
    waiting[ticket.id] = Waiting(
      queue: queue, runner: ticket.runner, policy: timing.onFailure, missing: Set(timing.after))
    for id in timing.after {
      if watches[id] == nil {
        let now = ContinuousClock.now
        watches[id] = Watch(state: .paused(until: now))
        lookups.insert(Lookup(at: now, id: id))
      }
      watches[id]!.dependents.insert(ticket.id)
    }
    beginDueLookups()
  }

  /// Stops tracking the jobs of a queue that no longer runs on this node.
  func forget(_ queue: JobQueue) {
    for id in waiting.keys where waiting[id]!.queue === queue { forget(id) }
  }

  /// Stops tracking a dependent job and cancels the watches that only it needed.
  func forget(_ id: JobID) {
    for missing in waiting.removeValue(forKey: id)?.missing ?? [] {
      watches[missing]?.dependents.remove(id)
      if watches[missing]?.dependents.isEmpty == true { removeWatch(missing) }
    }
  }

  /// A job was made at this node, or queued again.
  func made(_ id: JobID) {
    switch watches[id]?.state {
    case .paused: beginLookup(id)
    case .asking: watches[id]!.pause = .zero
    case nil: break
    }
  }

  private func removeWatch(_ id: JobID) {
    if case .asking(let task) = watches.removeValue(forKey: id)?.state { task.cancel() }
    guard watches.isEmpty else { return }
    lookups = []
    timer?.close()
    timer = nil
  }

  private func beginDueLookups() {
    let now = ContinuousClock.now
    if now >= round.end { round = (now + Self.roundLength, Self.lookupsPerRound) }
    while round.left > 0, let next = lookups.min, next.at <= now {
      lookups.removeMin()
      guard case .paused(next.at) = watches[next.id]?.state else { continue }
      round.left -= 1
      beginLookup(next.id)
    }
    guard let next = lookups.min else { return }
    timer = timer ?? Timer(on: loop)
    timer?.schedule(after: (round.left > 0 ? next.at : round.end) - now) { [self] in
      assumeIsolated { $0.beginDueLookups() }
    }
  }

  private func beginLookup(_ id: JobID) {
    watches[id]?.state = .asking(Task(executorPreference: loop) { await self.lookUp(id) })
  }

  private func lookUp(_ id: JobID) async {
    // An error means that the job does not exist yet, or that its node cannot be reached.
    let result = try? await end?(id)
    guard !Task.isCancelled else { return }
    if let result, ended(id, result) { return }
    guard let pause = watches[id]?.pause else { return }
    let next = ContinuousClock.now + pause
    watches[id]!.state = .paused(until: next)
    watches[id]!.pause = min(max(pause * 2, Self.shortestPause), Self.longestPause)
    lookups.insert(Lookup(at: next, id: id))
    beginDueLookups()
  }

  /// - Returns: whether nobody waits for it any more.
  private func ended(_ id: JobID, _ result: JobResult) -> Bool {
    let isSuccess = if case .success = result { true } else { false }
    for dependent in watches[id]?.dependents ?? [] {
      guard let job = waiting[dependent] else { continue }
      if isSuccess || job.policy == .run {
        watches[id]!.dependents.remove(dependent)
        waiting[dependent]!.missing.remove(id)
        guard waiting[dependent]!.missing.isEmpty else { continue }
        waiting[dependent] = nil
        job.queue.assumeIsolated { $0.admit(dependent) }
      } else if job.policy == .fail {
        forget(dependent)
        job.queue.assumeIsolated { $0.refuse(dependent, "job \(id), after which it was to run, did not complete") }
      }
    }
    guard watches[id]?.dependents.isEmpty ?? true else { return false }
    removeWatch(id)
    return true
  }
}
