import DequeModule
import EventLoop
import JobModel

/// Watches the dependencies of local jobs anywhere in the cluster, and admits or fails the dependents when they end.
/// The queues limit how many jobs are watched (`ParkedJobs`).
///
/// A dependency's status is looked up first. If the job is unfinished, a task waits for its end. Both take memory, so
/// both are limited for each runner. A dependency that is missing, or for which no wait is free, is looked up again
/// after a pause, and at once if it is created or ends on this node.
package actor JobDependencies {
  package nonisolated let loop: EventLoop
  package nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }

  /// Whether a job's dependencies allow it to run.
  package enum Outcome: Equatable, Sendable {
    /// Some are met, and others are not.
    case partlyMet(JobID)
    /// The same for a job that is not watched, with those that are not met.
    case narrowed(JobID, to: [JobID])
    case met(JobID)
    /// All are met, and those of its `Branch` have been read.
    case decided(JobID, BranchFinding)
    case failed(JobID, dependency: JobID)
    /// All steps of a closing job have ended. Those that are named have failed or were deleted.
    case stepsEnded(JobID, unsuccessful: [JobID])

    /// The dependent job.
    package var job: JobID {
      switch self {
      case .partlyMet(let id), .narrowed(let id, _), .met(let id), .decided(let id, _), .failed(let id, _),
        .stepsEnded(let id, _):
        id
      }
    }

    var hasAllMet: Bool {
      switch self {
      case .met, .decided: true
      default: false
      }
    }

    /// Derives the outcome for a job that is not watched; `nil` if nothing has changed for it.
    /// - Parameter end: returns whether a dependency has succeeded; `nil` unless it has ended.
    init?(_ ticket: Backlog.Ticket, end: (JobID) -> Bool?) {
      let policy = ticket.timing.value?.onFailure
      let fatal = policy == .fail ? ticket.dependencies : ticket.fatalDependency.map { [$0] } ?? []
      if let failed = fatal.first(where: { end($0) == false }) {
        self = .failed(ticket.id, dependency: failed)
        return
      }
      let unmet = ticket.dependencies.filter { policy == .run && !ticket.closesRun ? end($0) == nil : end($0) != true }
      if ticket.closesRun, unmet.allSatisfy({ end($0) == false }) {
        self = .stepsEnded(ticket.id, unsuccessful: unmet)
        return
      }
      guard unmet.count < ticket.dependencies.count else { return nil }
      self = unmet.isEmpty ? .met(ticket.id) : .narrowed(ticket.id, to: unmet)
    }
  }

  /// A job that waits for others.
  private struct Waiting {
    /// Identifies the queue that added the job, for `forget(group:)`.
    let group: ObjectIdentifier
    let handler: @Sendable (Outcome) -> Void
    let runner: RunnerName
    let position: Int64
    let policy: DependencyPolicy
    let fatalDependency: JobID?
    var unmet: Set<JobID>
    /// The steps that have failed or were deleted; `nil` unless it is a closing job.
    var unsuccessful: [JobID]?
  }
  private var waiting: [JobID: Waiting] = [:]
  /// The keys of `waiting`, by group.
  private var groups: [ObjectIdentifier: Set<JobID>] = [:]
  /// The watch on one dependency.
  private struct Watch {
    enum State {
      /// The dependency is not looked up before this instant.
      case paused(until: ContinuousClock.Instant)
      /// A task asks for the job's status, on the account of this runner.
      case asking(Task<Void, Never>, RunnerName)
      /// A task waits for the job's end, on the account of this runner.
      case awaiting(Task<Void, Never>, RunnerName)
    }
    /// The runners whose jobs wait for this dependency. The lookup is scheduled with the `LookupPacer` of each, and the
    /// first pacer that gets to it begins it.
    var runners: Set<RunnerName> = []
    var state: State
    /// The delay before the next lookup; zero when the job has changed during the current lookup.
    var pause = JobDependencies.shortestPause
    /// Whether the job is in the `overflow` of an `Account`.
    var isInOverflow = false
    /// Whether the last lookup found that no such job exists.
    var isMissing = false
    /// The nodes that a lookup could not reach, since the job was last found.
    var unreached: [NodeName] = []
    /// Whether the last lookup found that the job has ended, so that only dependents which await its retry are left.
    var hasEnded = false
    var dependents: Set<JobID> = []
  }

  /// The lookups and waits of one runner.
  private struct Account {
    let pacer: LookupPacer
    var waits = 0
    /// Unfinished dependencies for which no wait was free, in the order in which they were found.
    var overflow = Deque<JobID>()
  }

  /// One for each runner, so that the jobs of one runner cannot delay those of others.
  private var accounts: [RunnerName: Account] = [:]
  private var watches: [JobID: Watch] = [:]
  /// Since when no lookup has found each watched dependency that one has reported as missing.
  private var missingSince: [JobID: ContinuousClock.Instant] = [:]
  private let foundMissing: ChangeSignal
  package nonisolated let lookups: JobLookups
  /// The `always` jobs that are starting, and the variables that tell them how their dependencies ended.
  package nonisolated let runOutcomes: Requests<Job, [VariableName: String]>
  package nonisolated let branches: Requests<Branch, Result<BranchFinding, SupervisorError>>
  /// The handlers of `observeEnds`, by group.
  private var endObservers: [ObjectIdentifier: @Sendable (JobID, Bool) -> Void] = [:]

  /// The most dependencies whose end one runner awaits at a time.
  static var maximumWaits: Int { 1000 }

  /// A missing dependency is polled, since its creation on another node sends no signal. Each poll costs a call to
  /// every node and the job may never appear, so the interval backs off exponentially.
  private static var shortestPause: Duration { .milliseconds(100) }
  private static var longestPause: Duration { .seconds(60) }

  package init(loop: EventLoop) {
    self.loop = loop
    foundMissing = ChangeSignal(on: loop)
    lookups = JobLookups(loop: loop)
    (runOutcomes, branches) = (Requests(loop: loop), Requests(loop: loop))
  }

  /// Returns a job's unmet dependencies, sorted.
  package func unmet(for id: JobID) -> [JobID] { (waiting[id]?.unmet ?? []).sorted() }

  /// Like `unmet`, with the unsuccessful steps of a closing job. They stay on record, since they decide its outcome.
  func unmetToStore(for id: JobID) -> [JobID] { unmet(for: id) + (waiting[id]?.unsuccessful ?? []) }

  /// Returns the first of these watched dependencies that does not exist.
  package func firstMissing(of ids: [JobID]) -> JobID? { ids.first { watches[$0]?.isMissing == true } }

  /// Returns the watched jobs that wait for a job which has not existed for some time.
  package func waitsForMissingJobs(longerThan time: Duration) -> [(missing: JobID, dependent: JobDependent)] {
    let latest = ContinuousClock.now - time
    return missingSince.filter { $0.value <= latest }.keys.flatMap { id in
      dependents(of: id, limit: .max).map { (missing: id, dependent: $0) }
    }
  }

  /// Waits until a watched dependency is missing, or the task is cancelled.
  package func waitForMissingJob() async {
    if missingSince.isEmpty { await foundMissing.wait(after: foundMissing.count) }
  }

  /// Lets a dependent count a missing job as failed. It cannot wait for that job's retry.
  package func giveUp(_ id: JobID, for dependent: JobID) {
    guard let job = waiting[dependent], job.unmet.contains(id) else { return }
    if job.policy == .run {
      meet(id, for: dependent, isSuccess: false)
      if watches[id]?.dependents.isEmpty == true { removeWatch(id) }
    } else {
      forget(dependent)
      job.handler(.failed(dependent, dependency: id))
    }
  }

  /// Ends the pauses after the lookups that could not reach a node, because one has returned or was forgotten.
  package func repeatFailedLookups() {
    for (id, watch) in watches where !watch.unreached.isEmpty {
      guard case .paused = watch.state else { continue }
      watches[id]!.state = .paused(until: .now)
      for runner in watch.runners { scheduleLookup(id, for: runner) }
    }
  }

  /// Returns the nodes that may have a watched dependency, and could not be reached.
  package func unreachedNodes(for id: JobID) -> [NodeName] { watches[id]?.unreached ?? [] }

  /// Returns the watched jobs that wait for job `id`, sorted by their ids.
  /// - Parameter limit: how many at most.
  package func dependents(of id: JobID, limit: Int) -> [JobDependent] {
    (watches[id]?.dependents ?? []).sorted().prefix(limit).compactMap { dependent in
      waiting[dependent].map { JobDependent(id: dependent, runner: $0.runner) }
    }
  }

  /// Watches a job's dependencies, and calls `handler` on the loop whenever one is met or has failed.
  package func add(_ ticket: Backlog.Ticket, group: ObjectIdentifier, _ handler: @escaping @Sendable (Outcome) -> Void)
  {
    // Another queue may still have a job with this id, whose commit was lost.
    if waiting[ticket.id]?.position ?? .max < ticket.position { forget(ticket.id) }
    guard let timing = ticket.timing.value, waiting[ticket.id] == nil else { return }
    waiting[ticket.id] = Waiting(
      group: group, handler: handler, runner: ticket.runner, position: ticket.position, policy: timing.onFailure,
      fatalDependency: ticket.fatalDependency, unmet: Set(timing.after), unsuccessful: timing.closesRun ? [] : nil)
    groups[group, default: []].insert(ticket.id)
    for id in timing.after {
      watches[id, default: Watch(state: .paused(until: .now))].dependents.insert(ticket.id)
      // That end decides this job's fate, so it must not wait out the pause of the others.
      if watches[id]!.hasEnded, timing.onFailure != .wait || id == ticket.fatalDependency,
        case .paused = watches[id]!.state
      {
        watches[id]!.hasEnded = false
        watches[id]!.state = .paused(until: .now)
        for runner in watches[id]!.runners { scheduleLookup(id, for: runner) }
      }
      if watches[id]!.runners.insert(ticket.runner).inserted { scheduleLookup(id, for: ticket.runner) }
    }
  }

  private func scheduleLookup(_ id: JobID, for runner: RunnerName) {
    if case .paused(let time) = watches[id]?.state { pacer(of: runner).add(id, at: time) }
  }

  /// Stops tracking all jobs that were added with this group.
  package func forget(group: ObjectIdentifier) {
    for id in groups[group] ?? [] { forget(id) }
  }

  /// Stops tracking a dependent job and cancels the watches that only it needed.
  package func forget(_ id: JobID) {
    guard let job = waiting.removeValue(forKey: id) else { return }
    groups.remove(id, at: job.group)
    for dependency in job.unmet {
      watches[dependency]?.dependents.remove(id)
      if watches[dependency]?.dependents.isEmpty == true { removeWatch(dependency) }
    }
  }

  /// Looks up a watched job without further delay, because it was just created, retried or ended on this node.
  package func noteChanged(_ id: JobID) {
    switch watches[id]?.state {
    case .paused: beginLookup(id, for: watches[id]!.runners.first!)
    case .asking, .awaiting: watches[id]!.pause = .zero
    case nil: break
    }
  }

  /// Like `noteChanged`, for a job that has ended.
  package func noteEnded(_ record: JobRecord) {
    noteChanged(record.job.id)
    for handler in endObservers.values { handler(record.job.id, record.status == .completed) }
  }

  /// Releases the dependents of a job whose success is yet to be committed, so that they can start in the same commit.
  /// The store must have checked that step, and must commit no later one without it.
  package func noteAcceptedSuccess(of id: JobID) {
    // Parked jobs learn of an end only after the commit.
    if endObservers.isEmpty, case .awaiting? = watches[id]?.state { applyEnd(id, isSuccess: true) }
  }

  // MARK: Jobs that are not watched

  /// Calls `handler` on the loop with each job that ends on this node, or whose end settles a watch, and with whether
  /// it has succeeded. `nil` stops that.
  func observeEnds(group: ObjectIdentifier, _ handler: (@Sendable (JobID, Bool) -> Void)?) {
    endObservers[group] = handler
  }

  /// Looks jobs up once, all at the same time, and returns the statuses of those that were found.
  package func statuses(of ids: [JobID]) async -> [JobID: JobStatus] {
    let statuses = await ids.concurrentMap(on: loop) { [lookups] in try? await lookups.status(of: $0, waits: false) }
    return zip(ids, statuses).reduce(into: [:]) { $0[$1.0] = $1.1 }
  }

  /// Lets the watches of jobs that have ended learn of it, for about two seconds at most. Their dependents are ahead of
  /// the parked ones, which must not overtake them.
  func awaitWatches(ofEnded ids: [JobID]) async {
    func isBehind(_ id: JobID) -> Bool { watches[id]?.hasEnded == false }
    let behind = ids.filter(isBehind)
    for id in behind { noteChanged(id) }
    for _ in 0..<1000 {
      guard behind.contains(where: isBehind), (try? await loop.sleep(for: .milliseconds(2))) != nil else { return }
    }
  }

  /// Waits until a job's end is committed, which its dependents may have heard of earlier; `nil` if the lookup fails.
  func finalStatus(of id: JobID) async -> JobStatus? { try? await lookups.status(of: id, waits: true) }

  // MARK: Lookups

  private func removeWatch(_ id: JobID) {
    guard let state = watches.removeValue(forKey: id)?.state else { return }
    missingSince[id] = nil
    leave(state)
    guard watches.isEmpty else { return }
    for account in accounts.values { account.pacer.close() }
    accounts = [:]
  }

  private func pacer(of runner: RunnerName) -> LookupPacer {
    if let account = accounts[runner] { return account.pacer }
    let pacer = LookupPacer(on: loop) { [self] id, time in
      // Skip the lookup unless the watch is still paused until this very time: another pacer may have begun it.
      assumeIsolated { if case .paused(time) = $0.watches[id]?.state { $0.beginLookup(id, for: runner) } }
    }
    accounts[runner] = Account(pacer: pacer)
    return pacer
  }

  private func beginLookup(_ id: JobID, for runner: RunnerName) {
    pacer(of: runner).noteBegun()
    enter(.asking(Task(executorPreference: loop) { await self.lookUp(id, for: runner, waits: false) }, runner), id)
  }

  private func beginWait(_ id: JobID, for runner: RunnerName) {
    accounts[runner]!.waits += 1
    enter(.awaiting(Task(executorPreference: loop) { await self.lookUp(id, for: runner, waits: true) }, runner), id)
  }

  private func enter(_ state: Watch.State, _ id: JobID) {
    let former = watches[id]!.state
    watches[id]!.state = state
    leave(former)
  }

  /// Ends the task of a watch's former state, and lets the next lookup or wait take its place.
  private func leave(_ state: Watch.State) {
    switch state {
    case .paused: break
    case .asking(let task, let runner):
      task.cancel()
      pacer(of: runner).noteAnswered()
    case .awaiting(let task, let runner):
      task.cancel()
      accounts[runner]!.waits -= 1
      while let id = accounts[runner]!.overflow.popFirst() {
        watches[id]?.isInOverflow = false
        if case .paused = watches[id]?.state { return beginWait(id, for: runner) }
      }
    }
  }

  private func lookUp(_ id: JobID, for runner: RunnerName, waits: Bool) async {
    guard !Task.isCancelled else { return }
    // An error means that the job does not exist yet, or that its node cannot be reached.
    var (status, isMissing): (JobStatus?, Bool) = (nil, false)
    do throws(SupervisorError) { status = try await lookups.status(of: id, waits: waits) } catch {
      isMissing = error == .store(.notFound(id))
      if case .ownerUnreachable(let nodes, _) = error { watches[id]?.unreached = nodes }
      if case .callLost(let node, _) = error { watches[id]?.unreached = [node] }
    }
    guard !Task.isCancelled else { return }
    watches[id]?.isMissing = isMissing
    if status != nil { missingSince[id] = nil } else if isMissing { missingSince[id] = missingSince[id] ?? .now }
    if isMissing { foundMissing.signal() }
    if status != nil { watches[id]?.unreached = [] }
    watches[id]?.hasEnded = status?.isFinal == true
    if let status, status.isFinal {
      applyEnd(id, isSuccess: status == .completed)
    } else if status != nil {
      if accounts[runner]!.waits < Self.maximumWaits { return beginWait(id, for: runner) }
      if !watches[id]!.isInOverflow { addToOverflow(id, of: runner) }
    } else if isMissing {
      applyDeletion(id)
    }
    guard let pause = watches[id]?.pause else { return }
    let next = ContinuousClock.now + pause
    watches[id]!.pause = min(max(pause * 2, Self.shortestPause), Self.longestPause)
    watches[id]!.runners = Set(watches[id]!.dependents.compactMap { waiting[$0]?.runner })
    enter(.paused(until: next), id)
    for runner in watches[id]!.runners { pacer(of: runner).add(id, at: next) }
  }

  private func addToOverflow(_ id: JobID, of runner: RunnerName) {
    watches[id]!.isInOverflow = true
    accounts[runner]!.overflow.append(id)
    // While no wait ends, the dependencies that have ended meanwhile would pile up.
    guard accounts[runner]!.overflow.count > 2 * watches.count else { return }
    var seen = Set<JobID>()
    accounts[runner]!.overflow.removeAll { [watches] in watches[$0] == nil || !seen.insert($0).inserted }
  }

  /// A closing job is queued only when all its steps exist, so a missing one will not appear.
  private func applyDeletion(_ id: JobID) {
    for dependent in watches[id]?.dependents ?? [] where waiting[dependent]?.unsuccessful != nil {
      meet(id, for: dependent, isSuccess: false)
    }
    if watches[id]?.dependents.isEmpty == true { removeWatch(id) }
  }

  private func meet(_ id: JobID, for dependent: JobID, isSuccess: Bool) {
    watches[id]!.dependents.remove(dependent)
    waiting[dependent]!.unmet.remove(id)
    if !isSuccess { waiting[dependent]!.unsuccessful?.append(id) }
    let job = waiting[dependent]!
    guard job.unmet.isEmpty else { return job.handler(.partlyMet(dependent)) }
    forget(dependent)
    job.handler(job.unsuccessful.map { Outcome.stepsEnded(dependent, unsuccessful: $0) } ?? .met(dependent))
  }

  /// Applies a dependency's end to its dependents, and removes its watch if none is left.
  private func applyEnd(_ id: JobID, isSuccess: Bool) {
    for dependent in watches[id]?.dependents ?? [] {
      guard let (policy, handler) = waiting[dependent].map({ ($0.policy, $0.handler) }) else { continue }
      if isSuccess || policy == .run {
        meet(id, for: dependent, isSuccess: isSuccess)
      } else if policy == .fail || waiting[dependent]?.fatalDependency == id {
        forget(dependent)
        handler(.failed(dependent, dependency: id))
      }
    }
    if watches[id]?.dependents.isEmpty == true { removeWatch(id) }
    if watches[id] == nil { for handler in endObservers.values { handler(id, isSuccess) } }
  }
}
