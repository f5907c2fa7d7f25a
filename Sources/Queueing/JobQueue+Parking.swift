import EventLoop
import JobModel

// Carries out the steps that `ParkedJobs` asks for, one at a time for each runner.

extension JobQueue {
  /// Starts or wakes the task of each runner that has parked jobs.
  func examineParkedJobsIfNeeded() {
    let runners = inspectBacklog { $0.parkingRunners }
    guard !isClosed, !runners.isEmpty || !examiners.isEmpty else { return }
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
        Task(executorPreference: loop) { await self.examineParkedJobs(of: runner) }
      }
    }
    parkedWork.signal()
  }

  /// Withdraws a blocked job that has ended. A read may have brought it into memory while its end was being written.
  package func withdrawBlocked(_ record: JobRecord) {
    if let ticket = backlog.dependent(record.job.id), ticket.position == record.position { withdraw(ticket.id) }
  }

  private func observeEnds(_ handler: (@Sendable (JobID, Bool) -> Void)?) {
    dependencies.assumeIsolated { $0.observeEnds(group: ObjectIdentifier(self), handler) }
  }

  private func noteEnded(_ id: JobID, isSuccess: Bool) {
    backlog.noteEnded(id, isSuccess: isSuccess)
    parkedWork.signal()
  }

  private func examineParkedJobs(of runner: RunnerName) async {
    var nextLookup = ContinuousClock.now
    while !isClosed, let step = backlog.nextStep(for: runner, at: .now) {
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
      backlog.takeBlocked(jobs, of: runner, at: store.time.now)
      isUnreadable = false
      if !jobs.isEmpty { pump() }
    } catch {
      backlog.cancelBlocked(of: runner)
      await pause(after: error)
    }
  }

  /// Looks up the dependencies of visitors, stores the outcomes, and parks the visitors that are still blocked.
  private func examine(_ ids: [JobID], of runner: RunnerName, nextLookup: inout ContinuousClock.Instant) async {
    let visitors = ids.compactMap { backlog.dependent($0) }
    let statuses = await statuses(of: Set(visitors.lazy.flatMap(\.dependencies)), nextLookup: &nextLookup)
    for ticket in visitors { if let outcome = backlog.outcome(for: ticket, given: statuses) { handle(outcome) } }
    while !isClosed, ids.reversed().contains(where: { backlog.dependent($0).map(outcomes.isPending) ?? false }) {
      await parkedWork.wait(after: parkedWork.count)
    }
    endExamination(of: runner)
  }

  private func endExamination(of runner: RunnerName) {
    // A visitor that was withdrawn and queued again meanwhile may be watched.
    for id in backlog.endExamination(of: runner) { dependencies.assumeIsolated { $0.forget(id) } }
    pump()
  }

  /// Calls `JobDependencies.statuses` at the rate of `LookupPacer`, but lets two rounds pass without a delay.
  /// - Parameter nextLookup: when the lookups so far would be done at exactly that rate.
  private func statuses(of ids: Set<JobID>, nextLookup: inout ContinuousClock.Instant) async -> [JobID: JobStatus] {
    var (statuses, rest) = ([JobID: JobStatus](), ArraySlice(ids))
    while !rest.isEmpty, !isClosed {
      let delay = nextLookup - .now - LookupPacer.roundLength * 2
      if delay > .zero { try? await loop.sleep(for: delay) }
      let round = Array(rest.prefix(LookupPacer.lookupsPerRound))
      rest.removeFirst(round.count)
      nextLookup = max(nextLookup, .now) + LookupPacer.roundLength * round.count / LookupPacer.lookupsPerRound
      statuses.merge(await dependencies.statuses(of: round)) { $1 }
    }
    return statuses
  }
}
