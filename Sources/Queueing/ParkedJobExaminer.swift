import EventLoop
import JobModel
import Logging

/// Carries out the steps that `ParkedJobs` asks for, one at a time for each runner.
actor ParkedJobExaminer {
  nonisolated var unownedExecutor: UnownedSerialExecutor { live.loop.asUnownedSerialExecutor() }
  private let live: LiveBacklog
  private let store: any JobStore
  private let dependencies: JobDependencies
  private let outcomes: OutcomeWriter
  private let logger: Logger
  /// For each runner with parked jobs, the task that looks after them; `parkedWork` wakes those tasks.
  private var examiners: [RunnerName: Task<Void, Never>] = [:]
  private let parkedWork: ChangeSignal
  /// A runner near the limit may begin and cease to park jobs often, so only the first time is logged.
  private var runnersLoggedAsParking: Set<RunnerName> = []

  init(_ live: LiveBacklog, store: any JobStore, dependencies: JobDependencies, outcomes: OutcomeWriter, logger: Logger)
  {
    self.live = live
    self.store = store
    self.dependencies = dependencies
    self.outcomes = outcomes
    self.logger = logger
    parkedWork = ChangeSignal(on: live.loop)
  }

  var runnerCount: Int { examiners.count }

  func forget(_ runner: RunnerName) { runnersLoggedAsParking.remove(runner) }

  func close() { for task in examiners.values { task.cancel() } }

  /// Starts or wakes the task of each runner that has parked jobs.
  func examineParkedJobsIfNeeded() {
    let runners = live.inspect { $0.waiting.parkingRunners }
    guard !live.isClosed, !runners.isEmpty || !examiners.isEmpty else { return }
    if examiners.isEmpty {
      observeEnds { [weak self] id, isSuccess in self?.assumeIsolated { $0.noteEnded(id, isSuccess: isSuccess) } }
    }
    for runner in runners where examiners[runner] == nil {
      if runnersLoggedAsParking.insert(runner).inserted {
        logger.info(
          "a runner has more blocked jobs than it watches; the others may notice their dependencies' ends late",
          metadata: ["runner": "\(runner)"])
      }
      // Clear the origin, which may be the client that submitted a job.
      examiners[runner] = JobEvent.withoutCaller {
        Task(executorPreference: live.loop) { await self.examineParkedJobs(of: runner) }
      }
    }
    parkedWork.signal()
  }

  private func observeEnds(_ handler: (@Sendable (JobID, Bool) -> Void)?) {
    dependencies.assumeIsolated { $0.observeEnds(group: ObjectIdentifier(self), handler) }
  }

  private func noteEnded(_ id: JobID, isSuccess: Bool) {
    live.backlog.waiting.noteEnded(id, isSuccess: isSuccess)
    parkedWork.signal()
  }

  private func examineParkedJobs(of runner: RunnerName) async {
    var nextLookup = ContinuousClock.now
    while !live.isClosed, let step = live.backlog.waiting.nextStep(for: runner, at: .now) {
      switch step {
      case .read(let query, let limit): await readBlocked(of: runner, query, limit: limit)
      case .examine(let ids): await examine(ids, of: runner, nextLookup: &nextLookup)
      case .wait(let time): await parkedWork.wait(after: parkedWork.count, atMost: time - .now)
      }
    }
    examiners[runner] = nil
    if examiners.isEmpty { observeEnds(nil) }
  }

  private func readBlocked(of runner: RunnerName, _ query: BlockedJobQuery, limit: Int) async {
    do throws(JobStoreError) {
      let jobs = try await store.blockedJobs(of: runner, query, limit: limit)
      live.backlog.takeBlocked(jobs, of: runner, at: store.time.now)
      live.isUnreadable = false
      if !jobs.isEmpty { live.changed() }
    } catch {
      live.backlog.waiting.cancelBlocked(of: runner)
      await live.pause(after: error)
    }
  }

  /// Looks up the dependencies of visitors, stores the outcomes, and parks the visitors that are still blocked.
  private func examine(_ ids: [JobID], of runner: RunnerName, nextLookup: inout ContinuousClock.Instant) async {
    let visitors = ids.compactMap { live.backlog.waiting.dependent($0) }
    let (known, unknown) = live.backlog.waiting.dependencies(of: visitors)
    let statuses = await statuses(of: unknown, nextLookup: &nextLookup).merging(known) { $1 }
    await dependencies.awaitWatches(ofEnded: statuses.filter(\.value.isFinal).map(\.key))
    for ticket in visitors {
      if let outcome = live.backlog.waiting.outcome(for: ticket, given: statuses) {
        submit(outcome)
      }
    }
    // Each end of a job wakes this task, so it must not check all visitors each time.
    while !live.isClosed, ids.contains(where: hasPendingOutcome) {
      for id in ids {
        while !live.isClosed, hasPendingOutcome(id) { await parkedWork.wait(after: parkedWork.count) }
      }
    }
    endExamination(of: runner)
  }

  private func submit(_ outcome: JobDependencies.Outcome) { outcomes.assumeIsolated { $0.handle(outcome) } }

  private func hasPendingOutcome(_ id: JobID) -> Bool { outcomes.assumeIsolated { $0.isPending(id) } }

  private func endExamination(of runner: RunnerName) {
    // A visitor that was withdrawn and queued again meanwhile may be watched.
    for id in live.backlog.waiting.endExamination(of: runner) { dependencies.assumeIsolated { $0.forget(id) } }
    live.changed()
  }

  /// Calls `JobDependencies.statuses` at the rate of `LookupPacer`, but lets two rounds pass without a delay.
  /// - Parameter nextLookup: when the lookups so far would be done at exactly that rate.
  private func statuses(of ids: Set<JobID>, nextLookup: inout ContinuousClock.Instant) async -> [JobID: JobStatus] {
    var (statuses, rest) = ([JobID: JobStatus](), ArraySlice(ids))
    while !rest.isEmpty, !live.isClosed {
      let delay = nextLookup - .now - LookupPacer.roundLength * 2
      if delay > .zero { try? await live.loop.sleep(for: delay) }
      let round = Array(rest.prefix(LookupPacer.lookupsPerRound))
      rest.removeFirst(round.count)
      nextLookup = max(nextLookup, .now) + LookupPacer.roundLength * round.count / LookupPacer.lookupsPerRound
      statuses.merge(await dependencies.statuses(of: round)) { $1 }
    }
    return statuses
  }
}
