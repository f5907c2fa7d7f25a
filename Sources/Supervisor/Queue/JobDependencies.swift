import EventLoop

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

  /// Whether a job's dependencies allow it to run.
  enum Outcome: Equatable, Sendable {
    case met(JobID)
    case failed(JobID, dependency: JobID)
  }

  /// A job that waits for others.
  private struct Waiting {
    /// Identifies the queue that added the job, for `forget(group:)`.
    let group: ObjectIdentifier
    let handler: @Sendable (Outcome) -> Void
    let runner: RunnerName
    let policy: DependencyPolicy
    var missing: Set<JobID>
  }
  private var waiting: [JobID: Waiting] = [:]
  /// The keys of `waiting`, by group.
  private var groups: [ObjectIdentifier: Set<JobID>] = [:]
  /// The watch on one dependency.
  private struct Watch {
    enum State {
      /// The dependency is not looked up before this instant.
      case paused(until: ContinuousClock.Instant)
      /// A task asks for the job, and waits for its end if it exists.
      case asking(Task<Void, Never>)
    }
    /// The runners whose jobs wait for this dependency. The lookup is scheduled with the `LookupPacer` of each, and the
    /// first pacer that gets to it begins it.
    var runners: Set<RunnerName> = []
    var state: State
    /// The delay before the next lookup; zero when the job was created during the current lookup.
    var pause = JobDependencies.shortestPause
    var dependents: Set<JobID> = []
  }

  /// One for each runner, so that the jobs of one runner cannot delay those of others.
  private var pacers: [RunnerName: LookupPacer] = [:]
  private var watches: [JobID: Watch] = [:]
  /// Waits for a job's end.
  private var awaitResult: (@Sendable (JobID) async throws(SupervisorError) -> JobResult)?

  /// A missing dependency is polled, since its creation on another node sends no signal. Each poll costs a call to
  /// every node and the job may never appear, so the interval backs off exponentially.
  private static var shortestPause: Duration { .milliseconds(100) }
  private static var longestPause: Duration { .seconds(60) }

  init(loop: EventLoop) { self.loop = loop }

  /// - Parameter awaitResult: waits for the end of a job of the cluster.
  func use(_ awaitResult: @escaping @Sendable (JobID) async throws(SupervisorError) -> JobResult) {
    self.awaitResult = awaitResult
  }

  /// Returns a job's unmet dependencies, sorted.
  func missing(for id: JobID) -> [JobID] { (waiting[id]?.missing ?? []).sorted() }

  /// Returns the local jobs that wait for job `id`, sorted by their ids.
  /// - Parameter limit: how many at most.
  func dependents(of id: JobID, limit: Int) -> [JobDependent] {
    (watches[id]?.dependents ?? []).sorted().prefix(limit).compactMap { dependent in
      waiting[dependent].map { JobDependent(id: dependent, runner: $0.runner) }
    }
  }

  /// Watches a job's dependencies, and calls `handler` on the loop once they are met or one has failed.
  func add(_ ticket: Backlog.Ticket, group: ObjectIdentifier, _ handler: @escaping @Sendable (Outcome) -> Void) {
    guard let timing = ticket.timing.value, waiting[ticket.id] == nil else { return }
    waiting[ticket.id] = Waiting(
      group: group, handler: handler, runner: ticket.runner, policy: timing.onFailure, missing: Set(timing.after))
    groups[group, default: []].insert(ticket.id)
    for id in timing.after {
      watches[id, default: Watch(state: .paused(until: .now))].dependents.insert(ticket.id)
      if watches[id]!.runners.insert(ticket.runner).inserted, case .paused(let time) = watches[id]!.state {
        pacer(of: ticket.runner).add(id, at: time)
      }
    }
  }

  /// Stops tracking all jobs that were added with this group.
  func forget(group: ObjectIdentifier) {
    for id in groups[group] ?? [] { forget(id) }
  }

  /// Stops tracking a dependent job and cancels the watches that only it needed.
  func forget(_ id: JobID) {
    guard let job = waiting.removeValue(forKey: id) else { return }
    groups.remove(id, at: job.group)
    for missing in job.missing {
      watches[missing]?.dependents.remove(id)
      if watches[missing]?.dependents.isEmpty == true { removeWatch(missing) }
    }
  }

  /// Looks up a watched job without further delay, because it was just created or retried on this node.
  func noteCreated(_ id: JobID) {
    switch watches[id]?.state {
    case .paused: beginLookup(id)
    case .asking: watches[id]!.pause = .zero
    case nil: break
    }
  }

  private func removeWatch(_ id: JobID) {
    if case .asking(let task) = watches.removeValue(forKey: id)?.state { task.cancel() }
    guard watches.isEmpty else { return }
    for pacer in pacers.values { pacer.close() }
    pacers = [:]
  }

  private func pacer(of runner: RunnerName) -> LookupPacer {
    if let pacer = pacers[runner] { return pacer }
    let pacer = LookupPacer(on: loop) { [self] id, time in
      // Skip the lookup unless the watch is still paused until this very time: another pacer may have begun it.
      assumeIsolated { if case .paused(time) = $0.watches[id]?.state { $0.beginLookup(id) } }
    }
    pacers[runner] = pacer
    return pacer
  }

  private func beginLookup(_ id: JobID) {
    watches[id]?.state = .asking(Task(executorPreference: loop) { await self.lookUp(id) })
  }

  private func lookUp(_ id: JobID) async {
    // An error means that the job does not exist yet, or that its node cannot be reached.
    let result = try? await awaitResult?(id)
    guard !Task.isCancelled else { return }
    if let result, applyResult(id, result) { return }
    guard let pause = watches[id]?.pause else { return }
    let next = ContinuousClock.now + pause
    watches[id]!.state = .paused(until: next)
    watches[id]!.pause = min(max(pause * 2, Self.shortestPause), Self.longestPause)
    watches[id]!.runners = Set(watches[id]!.dependents.compactMap { waiting[$0]?.runner })
    for runner in watches[id]!.runners { pacer(of: runner).add(id, at: next) }
  }

  /// Applies a dependency's result to its dependents.
  /// - Returns: whether no dependent is left.
  private func applyResult(_ id: JobID, _ result: JobResult) -> Bool {
    let isSuccess = if case .success = result { true } else { false }
    for dependent in watches[id]?.dependents ?? [] {
      guard let job = waiting[dependent] else { continue }
      if isSuccess || job.policy == .run {
        watches[id]!.dependents.remove(dependent)
        waiting[dependent]!.missing.remove(id)
        guard waiting[dependent]!.missing.isEmpty else { continue }
        forget(dependent)
        job.handler(.met(dependent))
      } else if job.policy == .fail {
        forget(dependent)
        job.handler(.failed(dependent, dependency: id))
      }
    }
    guard watches[id]?.dependents.isEmpty ?? true else { return false }
    removeWatch(id)
    return true
  }
}
