import EventLoop
import JobModel

/// Stores what became of the dependencies of a queue's jobs. A job is admitted only after the store has recorded that they
/// are met, so that it does not wait for them again after a restart or a move, when they may have been deleted.
actor OutcomeWriter {
  nonisolated var unownedExecutor: UnownedSerialExecutor { live.loop.asUnownedSerialExecutor() }
  private let live: LiveBacklog
  private let store: any JobStore
  private let dependencies: JobDependencies
  private let ends: JobEndRecorder
  private let branches: BranchDecider
  /// The outcomes that are not stored yet, and the task that stores them.
  private var outcomes = DependencyOutcomes()
  private var outcomeWriting: Task<Void, Never>?
  /// The closing jobs whose progress is stored when `progressTimer` ends. A write for each step would take quadratic time.
  private var progressed: Set<JobID> = []
  private var progressTimer: Task<Void, Never>?
  /// The closing jobs whose steps a client is stopping.
  private var stopping: Set<DependencyOutcomes.Place> = []

  init(_ live: LiveBacklog, store: any JobStore, dependencies: JobDependencies, ends: JobEndRecorder) {
    self.live = live
    self.store = store
    self.dependencies = dependencies
    self.ends = ends
    branches = BranchDecider(live, requests: dependencies.branches)
  }

  func close() {
    outcomeWriting?.cancel()
    progressTimer?.cancel()
    branches.assumeIsolated { $0.close() }
    dependencies.assumeIsolated { $0.forget(group: ObjectIdentifier(self)) }
  }

  /// Has a job's dependencies watched.
  func watch(_ ticket: Backlog.Ticket) {
    let handler = eventHandler { $0.handle($1) }
    dependencies.assumeIsolated { $0.add(ticket, group: ObjectIdentifier(self), handler) }
  }

  /// Whether an outcome of this job has yet to be stored.
  func isPending(_ id: JobID) -> Bool {
    guard let ticket = live.backlog.waiting.dependent(id) else { return false }
    return outcomes.isPending(for: ticket)
      || branches.assumeIsolated { $0.deciding.contains(DependencyOutcomes.Place(ticket)) }
  }

  /// How many outcomes are written at a time. Each write holds its job in memory, with a payload of up to 10 MiB.
  private var outcomesPerBatch: Int { store.isRemote ? 64 : 16 }

  /// Takes the outcome of a job's dependencies, and has it stored.
  func handle(_ outcome: JobDependencies.Outcome) {
    guard let ticket = live.backlog.waiting.dependent(outcome.job) else { return }
    if case .met = outcome, let branch = ticket.branch {
      let handler = eventHandler { $0.handle($1) } as @Sendable (JobDependencies.Outcome) -> Void
      return branches.assumeIsolated { $0.decide(ticket, by: branch, handler) }
    }
    guard ticket.closesRun, case .partlyMet = outcome else { return add(outcome, of: ticket) }
    progressed.insert(ticket.id)
    if progressTimer == nil { progressTimer = Task(executorPreference: live.loop) { await self.storeProgressLater() } }
  }

  private func storeProgressLater() async {
    guard (try? await live.loop.sleep(for: .milliseconds(250))) != nil else { return }
    for ticket in progressed.compactMap({ live.backlog.waiting.dependent($0) }) {
      add(.partlyMet(ticket.id), of: ticket)
    }
    (progressed, progressTimer) = ([], nil)
  }

  /// Makes a closing job end as stopped, unless all its steps complete.
  func expectStop(of id: JobID) {
    stopping = stopping.filter { live.dependent(at: $0) != nil }
    if let ticket = live.backlog.waiting.dependent(id) { stopping.insert(DependencyOutcomes.Place(ticket)) }
  }

  private func add(_ outcome: JobDependencies.Outcome, of ticket: Backlog.Ticket) {
    outcomes.add(outcome, of: ticket)
    guard outcomeWriting == nil else { return }
    // Clear the origin, which may be the client that named the dependency.
    outcomeWriting = JobEvent.withoutCaller {
      Task(executorPreference: live.loop) { await self.storeOutcomes() }
    }
  }

  /// Stores what became of dependencies, and then admits the jobs that wait for none any more.
  private func storeOutcomes() async {
    while !outcomes.isEmpty, !live.isClosed {
      var batch = outcomes.take(outcomesPerBatch)
      let last = batch.indices.filter { index in
        batch[index].outcome.hasAllMet && live.dependent(at: batch[index].place)?.timing.value?.runsLast == true
      }
      if !last.isEmpty {
        let objections = await last.map { batch[$0].place }.concurrentMap(on: live.loop) {
          await self.recheckMet(at: $0)
        }
        for case (let index, let outcome?) in zip(last, objections) { batch[index].outcome = outcome }
      }
      let isAlone = batch.count == 1
      let stored = await batch.concurrentMap(on: live.loop) {
        await self.write($0.outcome, at: $0.place, isAlone: isAlone)
      }
      for ((place, outcome), isStored) in zip(batch, stored) where live.dependent(at: place) != nil {
        switch outcome {
        case .met, .decided(_, .run): live.backlog.admit(place.id, isStored: isStored)
        case .decided(_, .items) where isStored: live.backlog.admit(place.id, isStored: true)
        // It has ended, or is no longer this queue's.
        case .decided: live.backlog.withdraw(place.id)
        default: break
        }
      }
      outcomes.finishBatch()
      live.changed()
    }
    outcomeWriting = nil
  }

  /// Makes an `always` job wait again for the dependencies that were retried after it saw them end.
  /// - Returns: its new outcome, if there are any.
  private func recheckMet(at place: DependencyOutcomes.Place) async -> JobDependencies.Outcome? {
    let found = await live.loop.withTimeout(.seconds(2)) { [dependencies, store] () async -> [JobID: JobStatus] in
      let ids = try? await store.record(place.id).job.options?.after
      return await dependencies.statuses(of: ids ?? [])
    }
    let unfinished = (found ?? [:]).filter { !$0.value.isFinal }.keys.sorted()
    guard !unfinished.isEmpty, var ticket = live.dependent(at: place), !live.isClosed else { return nil }
    var timing = ticket.timing.value
    timing?.after = unfinished
    ticket.timing = Rare(timing)
    watch(ticket)
    return .narrowed(place.id, to: unfinished)
  }

  /// Fails a job, or records which dependencies it still waits for. Waits while the store is unavailable.
  /// - Returns: whether the store has recorded the unmet dependencies.
  private func write(_ outcome: JobDependencies.Outcome, at place: DependencyOutcomes.Place, isAlone: Bool) async
    -> Bool
  {
    guard let ticket = live.dependent(at: place) else { return false }
    var unmet: [JobID] = []
    var item: ListItem?
    let index = ticket.branch?.itemFrom?.index ?? 1
    var accepted: (@Sendable () -> Void)?
    switch outcome {
    case .stepsEnded(_, let unsuccessful):
      await closeRun(at: place, unsuccessful: unsuccessful)
      return false
    case .failed(let id, let dependency), .decided(let id, .failedSource(let dependency)):
      if withdraw(ticket) { await ends.fail(id, "job \(dependency), \(MessageText.failedDependency)", .dependency) }
      return false
    case .decided(let id, .unusable(let reason)):
      // The fault of an array counts once.
      if withdraw(ticket) { await ends.fail(id, reason, index == 1 ? .error : .dependency) }
      return false
    case .decided(let id, .skip(let reason)):
      if withdraw(ticket) { await ends.skip(id, reason: index == 1 ? reason : nil) }
      return false
    case .decided(let id, .items(let items)):
      guard index <= items.count else {
        if withdraw(ticket) { await ends.skip(id, reason: index == 1 ? "its list is empty" : nil) }
        return false
      }
      item = ListItem(items[index - 1], of: items.count)
    case .partlyMet(let id):
      unmet = await dependencies.unmetToStore(for: id)
      // The job is no longer watched. If that is because of another outcome, a later batch has it.
      if unmet.isEmpty { return false }
    case .narrowed(_, let rest): unmet = rest
    case .met, .decided(_, .run):
      if ticket.mayHandleFailure, await isNeedless(handlerAt: place) {
        if withdraw(ticket) { await ends.complete(ticket.id, with: "null") }
        return false
      }
      if isAlone { accepted = { [self] in assumeIsolated { $0.admitIfItStarts(at: place) } } }
    }
    while live.backlog.has(ticket.runner), live.dependent(at: place) != nil, !live.isClosed {
      do throws(JobStoreError) {
        _ = try await store.transition(
          ticket.id, .narrowDependencies(to: unmet, item: item, at: .now), accepted: accepted)
        return true
      } catch {
        guard case .unavailable = error else { break }
        try? await live.loop.sleep(for: .milliseconds(200))
      }
    }
    return false
  }

  /// Takes a job out of the backlog, and returns whether this queue is still the one to end it.
  private func withdraw(_ ticket: Backlog.Ticket) -> Bool {
    live.backlog.withdraw(ticket.id)
    return live.backlog.has(ticket.runner)
  }

  /// Whether a job only handles the failure of a call that is known to have completed.
  private func isNeedless(handlerAt place: DependencyOutcomes.Place) async -> Bool {
    let hasCompleted = await live.loop.withTimeout(.seconds(2)) { [dependencies, store] () async -> Bool in
      guard let call = try? await store.record(place.id).job.handledCall else { return false }
      return await dependencies.finalStatus(of: call) == .completed
    }
    return hasCompleted == true && live.dependent(at: place) != nil && !live.isClosed
  }

  /// Admits a job before its outcome is committed, so that the next job of a chain starts in the same commit. Such a job
  /// cannot be evicted from memory, so there must be a slot for it.
  private func admitIfItStarts(at place: DependencyOutcomes.Place) {
    guard let ticket = live.dependent(at: place), ticket.limitGroups.isEmpty, ticket.timing.value?.notBefore == nil,
      live.inspect({ $0.isFree(for: ticket.runner) })
    else { return }
    live.backlog.admit(place.id, isStored: false)
    live.changed()
  }

  /// Ends a closing job, unless one of its unsuccessful steps was retried and is unfinished again.
  private func closeRun(at place: DependencyOutcomes.Place, unsuccessful: [JobID]) async {
    // Other outcomes wait meanwhile.
    let found = await live.loop.withTimeout(.seconds(2)) { [dependencies] in
      await dependencies.statuses(of: unsuccessful)
    }
    let statuses = found ?? [:]
    guard var ticket = live.dependent(at: place), !live.isClosed else { return }
    let failed = Set(unsuccessful.filter { statuses[$0] != .completed })
    var timing = ticket.timing.value
    timing?.after.removeAll { !failed.contains($0) }
    ticket.timing = Rare(timing)
    guard statuses.values.allSatisfy(\.isFinal) else { return watch(ticket) }
    let isStopped = stopping.remove(place) != nil
    guard withdraw(ticket) else { return }
    await ends.closeRun(ticket, unsuccessful: failed, isStopped: isStopped)
  }
}
