import Cluster
import EventLoop
import Logging

// The steps of every attempt, wherever it is executed: `take`, `recordStarts`, `recordEnds` and `conclude`.

extension Runner {
  package nonisolated func handle(_ event: QueueEvent) {
    switch event {
    case .fetched(let ticket): assumeIsolated { $0.take(ticket) }
    case .dequeued(let ticket): assumeIsolated { $0.execute(ticket) }
    case .hasWork: events.send(.hasWork(name))
    case .needsReview: events.send(.needsReview(queue))
    }
  }

  /// Holds a job that has left the backlog, so that a stop request finds it.
  func take(_ ticket: Backlog.Ticket, _ attempt: HeldAttempt? = nil) {
    running[ticket.id] = attempt ?? HeldAttempt(ticket)
    logger.debug("job dequeued", metadata: ["job": "\(ticket.id)"])
    updateStopState()
    held.assumeIsolated { $0.add(ticket.id, of: ticket.runner, self) }
  }

  /// What the store records about a job that leaves the backlog.
  struct PlannedStart {
    let ticket: Backlog.Ticket
    /// `nil` if this node executes it.
    let lease: JobLease?
    var details: EndDetails?
  }

  /// Marks jobs as running in the store, and concludes the attempts that it refuses.
  func recordStarts(_ starts: [PlannedStart]) async -> [JobRecord?] {
    let now = Timestamp.now
    let results = await recorder.start(
      starts.map {
        JobStep(
          $0.ticket.id, of: $0.ticket.runner, .start(at: now, lease: $0.lease, window: $0.ticket.window),
          ending: $0.details)
      })
    var written: [Backlog.Ticket] = []
    for (start, result) in zip(starts, results) {
      guard case .failure(let error) = result else {
        written.append(start.ticket)
        continue
      }
      running[start.ticket.id]?.phase = .notExecuted(error)
      await withdraw(start.ticket)
    }
    for ticket in written where ticket.window == nil { await queue.waitUntilCounted(ticket.id) }
    if !written.isEmpty, let obstacle = await obstacleAfterStart() {
      _ = await written.concurrentMap(on: loop) { await self.putBack($0.id, obstacle) }
      for ticket in written { await withdraw(ticket) }
      return starts.map { _ in nil }
    }
    var records = results.map { try? $0.get() }
    for case let record? in records { running[record.job.id]?.phase = .running(record) }
    // A transfer of this runner's backlog may be waiting for these starts to be stored.
    observer?()
    for case (let index, let record?) in records.enumerated() where record.job.rules.always || record.job.usesBranches {
      let variables = record.job.rules.always ? await dependencies.outcomeVariables(for: record.job) : [:]
      records[index]?.fields.job = record.job.prepared(adding: variables)
    }
    return records
  }

  /// Writing a start can take as long as an outage, during which the runner may have been paused.
  private func obstacleAfterStart() async -> NotExecuted? {
    do throws(RecordsUnwritable) { try await catalog.refreshIfStale() } catch {
      return .waits(.store, reason: error.reason)
    }
    return catalog[name].isPaused ? .paused : nil
  }

  private func withdraw(_ ticket: Backlog.Ticket) async {
    // The queue must hear of the refusal immediately. Only a shutdown waits for the workspace to be removed.
    if case .local(_, let task)? = running[ticket.id]?.site { tasks.start { await task.value } }
    await conclude(ticket)
  }

  /// Finishes, retries or requeues jobs. The history of each names whoever stopped it.
  /// - Returns: for each, whether the step is on disk.
  func recordEnds(_ reports: [(id: JobID, report: AttemptReport)]) async -> [Bool] {
    var decided: [(index: Int, end: DecidedEnd, isPrecious: Bool)] = []
    for (index, (id, report)) in reports.enumerated() {
      guard let end = decide(id, report) else { continue }
      // The holder of a lease repeats its report, and a job that a client has stopped needs no result.
      decided.append((index, end, end.record.lease == nil && running[id]?.mustFail == false))
    }
    var ready: [(index: Int, end: DecidedEnd)] = []
    for (index, end, _) in decided {
      let (id, step) = (end.step.id, end.step.transition)
      await execution.detours.noteEnd(of: end.record, on: self, end.report, step)
      if !step.isEnd, !end.report.unstored.isEmpty { await keepThroughOutage(end.report.unstored, of: end.record) }
      if case .fenced? = running[id]?.stop, await isTakenOver(end.record) { continue }
      ready.append((index, end))
    }
    ready = ready.compactMap { index, end in completed(end).map { (index, $0) } }
    let ends = ready.map(\.end)
    let written = await recorder.end(ends) { [self] index in
      // A job that returns to this backlog keeps its slot, so that later jobs do not start before it is requeued.
      if !ends[index].returns {
        assumeIsolated { $0.noteAccepted(ends[index].step.transition, of: ends[index].step.id) }
      }
    }
    var recorded = reports.map { _ in false }
    for case (let (index, end), let record?) in zip(ready, written) {
      recorded[index] = true
      noteWritten(end, as: record)
    }
    // The outbox keeps the result for the next run of a node that stops.
    guard lifecycle.phase != .stopping || execution.outbox == nil else { return recorded }
    for (index, end, isPrecious) in decided where isPrecious && !recorded[index] {
      logger.logDiscardedResult(of: end.step.id, end.report.end)
    }
    return recorded
  }

  /// Judges an attempt, which can no longer be stopped afterwards.
  private func decide(_ id: JobID, _ reported: AttemptReport) -> DecidedEnd? {
    let report = reported.startFault == nil && reported.advice == nil ? reported : diverting(id, reported)
    guard let attempt = running[id], case .running(let record) = attempt.phase,
      let verdict = report.verdict(
        for: record, settings, stop: attempt.stop, fraction: .random(in: 0..<1), at: store.time.now)
    else { return nil }
    running[id]?.phase = .ending
    noteForWindows(report, of: record.job)
    let ending = EndDetails(verdict.cause, usage: report.usage, reason: verdict.reason, isOfAttempt: verdict.step.isEnd)
    return DecidedEnd(
      record: record, report: report, cause: verdict.cause,
      step: JobStep(id, of: record.job.runner, verdict.step, ending: ending))
  }

  /// Adds what depends on the moment of the write. Returns `nil` if this runner must not write it any more.
  private func completed(_ decided: DecidedEnd) -> DecidedEnd? {
    guard let attempt = running[decided.step.id], !isSuperseded(decided.step.id) else { return nil }
    var end = decided
    end.returns = !end.step.transition.isEnd && attempt.stop == nil
    end.reason = end.report.summary ?? attempt.stop?.reason
    if let key = attempt.stoppedBy { end.step.who = key }
    return end
  }

  private func noteWritten(_ end: DecidedEnd, as written: JobRecord) {
    if end.step.transition.isEnd {
      if written.status == .completed, let leftovers = end.report.leftovers {
        execution.leftoverRuns.add(leftovers, of: end.record.job)
      }
      noteEnd(
        of: written, end.cause, exitStatus: end.report.end.exitStatus,
        reason: written.status == .completed ? nil : end.reason)
    } else if end.returns, let ticket = Backlog.Ticket(written) {
      // Its dependencies were met before the first attempt, and may have been deleted since.
      running[end.step.id]?.phase = .requeued(ticket.withoutDependencies)
    }
  }

  private func noteAccepted(_ end: JobTransition, of id: JobID) {
    releaseSlots(of: id)
    // A shared store may still refuse the step.
    guard case .finish(.completed, _, _, _) = end, case .embedded = store.kind else { return }
    dependencies.assumeIsolated { $0.noteAcceptedSuccess(of: id) }
  }

  /// Turns a failed or declined start into a release, if another node or worker may be able to start the job.
  private func diverting(_ id: JobID, _ report: AttemptReport) -> AttemptReport {
    guard case .running(let record)? = running[id]?.phase else { return report }
    let cause = report.summary ?? ""
    var returns = false
    if let fault = report.startFault {
      returns = execution.detours.assumeIsolated { $0.divert(record, of: self, fault, cause: cause) }
    } else if case .decline(let patience)? = report.advice {
      returns = execution.detours.assumeIsolated { $0.decline(record, of: self, patience: patience, cause: cause) }
    }
    guard returns else { return report }
    // The queue may move before the release is on disk, and takes its rate windows along.
    queue.assumeIsolated { $0.refundStart(Backlog.Ticket(started: record)) }
    var release = report
    release.end = .released
    return release
  }

  private func releaseSlots(of id: JobID) {
    // The queue comes first, so that this runner is among those that wait for the node's slot.
    queue.assumeIsolated { $0.release(id) }
    if let slot = running[id]?.slot.take() { execution.slots.release(slot) }
    running[id]?.lease?.assumeIsolated { $0.noteAccepted() }
  }

  /// Lets go of a job, and reports what became of it to the queue and the start gate.
  func conclude(_ ticket: Backlog.Ticket, isRecorded: Bool = false) async {
    let id = ticket.id
    guard let attempt = running.removeValue(forKey: id) else { return }
    if running.isEmpty { forgetUnwatchedLeases() }
    if case .requeued(let next) = attempt.phase { await queue.enqueueNextAttempt(next) }
    // Wake output readers so that they see the final state, which is on disk by now.
    attempt.local?.process?.outputSignal.signal()
    await attempt.lease?.dropped(isRecorded: isRecorded)
    attempt.outcome?.resolve(false)
    await held.remove(id, self)
    observer?()
    if case .notExecuted(let reason) = attempt.phase {
      switch reason {
      case .gone: await queue.drop(id)
      case .runsElsewhere: await queue.occupy(id, of: ticket.runner)
      case .paused:
        repeatStop(attempt.stop, of: id)
        await queue.putBack(ticket)
      case .waits(let cause, let reason, let pause):
        repeatStop(attempt.stop, of: id)
        await queue.putBack(ticket)
        await gate.failed(queue, id, cause, reason, pause: pause)
      }
      // If the job was the trial of a queue on hold, that trial ends without a result.
      await gate.idle(queue, id)
    } else {
      await queue.drop(id)
      await gate.started(queue, id)
    }
    if let slot = attempt.slot { execution.slots.release(slot) }
    updateStopState()
    changes.resumeAll()
  }

  /// Whether a newer instance of this runner on this node holds the job.
  ///
  /// That happens if a peer adopted the runner and requeued the job, and the runner then moved back here and started
  /// the job again. The earlier attempt must write nothing more, because the store could not tell it from the later
  /// one.
  func isSuperseded(_ id: JobID) -> Bool {
    let isSuperseded = held.assumeIsolated { $0.holder(of: id) } !== self
    if isSuperseded { logger.warning("a later attempt of a job is already running", metadata: ["job": "\(id)"]) }
    return isSuperseded
  }
}
