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
  /// The outcomes that are not stored yet, and the task that stores them.
  private var outcomes = DependencyOutcomes()
  private var outcomeWriting: Task<Void, Never>?

  init(_ live: LiveBacklog, store: any JobStore, dependencies: JobDependencies, ends: JobEndRecorder) {
    self.live = live
    self.store = store
    self.dependencies = dependencies
    self.ends = ends
  }

  func close() {
    outcomeWriting?.cancel()
    dependencies.assumeIsolated { $0.forget(group: ObjectIdentifier(self)) }
  }

  /// Has a job's dependencies watched.
  func watch(_ ticket: Backlog.Ticket) {
    let handler = eventHandler { $0.handle($1) }
    dependencies.assumeIsolated { $0.add(ticket, group: ObjectIdentifier(self), handler) }
  }

  /// Whether an outcome of one of these jobs has yet to be stored.
  func isPending(_ ids: [JobID]) -> Bool {
    ids.reversed().contains { live.backlog.waiting.dependent($0).map(outcomes.isPending) ?? false }
  }

  /// How many outcomes are written at a time. Each write holds its job in memory, with a payload of up to 10 MiB.
  private static var outcomesPerBatch: Int { 16 }

  /// Takes the outcome of a job's dependencies, and has it stored.
  func handle(_ outcome: JobDependencies.Outcome) {
    guard let ticket = live.backlog.waiting.dependent(outcome.job) else { return }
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
      let batch = outcomes.take(Self.outcomesPerBatch)
      let stored = await batch.concurrentMap(on: live.loop) { await self.write($0.outcome, at: $0.place) }
      for ((place, outcome), isStored) in zip(batch, stored) where dependent(at: place) != nil {
        if case .met = outcome { live.backlog.admit(place.id, isStored: isStored) }
      }
      outcomes.finishBatch()
      live.changed()
    }
    outcomeWriting = nil
  }

  /// Fails a job, or records which dependencies it still waits for. Waits while the store is unavailable.
  /// - Returns: whether the store has recorded the unmet dependencies.
  private func write(_ outcome: JobDependencies.Outcome, at place: DependencyOutcomes.Place) async -> Bool {
    guard let ticket = dependent(at: place) else { return false }
    var unmet: [JobID] = []
    switch outcome {
    case .failed(let id, let dependency):
      live.backlog.withdraw(id)
      if live.backlog.has(ticket.runner) {
        await ends.fail(id, "job \(dependency), \(MessageText.failedDependency)", .dependency)
      }
      return false
    case .partlyMet(let id):
      unmet = await dependencies.unmet(for: id)
      // The job is no longer watched. If that is because of another outcome, a later batch has it.
      if unmet.isEmpty { return false }
    case .narrowed(_, let rest): unmet = rest
    case .met: break
    }
    while live.backlog.has(ticket.runner), dependent(at: place) != nil, !live.isClosed {
      do throws(JobStoreError) {
        _ = try await store.transition(ticket.id, .narrowDependencies(to: unmet, at: .now))
        return true
      } catch {
        guard case .unavailable = error else { break }
        try? await live.loop.sleep(for: .milliseconds(200))
      }
    }
    return false
  }

  /// Returns the job's ticket, unless it was withdrawn or retried since.
  private func dependent(at place: DependencyOutcomes.Place) -> Backlog.Ticket? {
    live.backlog.waiting.dependent(place.id).flatMap { $0.position == place.position ? $0 : nil }
  }
}
