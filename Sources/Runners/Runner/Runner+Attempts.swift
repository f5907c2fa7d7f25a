import Cluster
import EventLoop
import Logging

// The steps of every attempt, wherever it is executed: `take`, `recordStart`, `recordEnd` and `conclude`.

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
  func take(_ ticket: Backlog.Ticket, _ attempt: HeldAttempt = HeldAttempt()) {
    running[ticket.id] = attempt
    updateStopState()
    held.assumeIsolated { $0.add(ticket.id, of: ticket.runner, self) }
  }

  /// Marks a job as running in the store, or concludes the attempt if the store refuses.
  func recordStart(_ ticket: Backlog.Ticket, by lease: JobLease?, _ details: EndDetails? = nil) async -> JobRecord? {
    do throws(NotExecuted) {
      let record = try await recorder.start(ticket.id, by: lease, details)
      await queue.waitUntilCounted(ticket.id)
      if let obstacle = await obstacleAfterStart() {
        await putBack(ticket.id, obstacle)
        await withdraw(ticket)
        return nil
      }
      running[ticket.id]?.phase = .running(record)
      // A transfer of this runner's backlog may be waiting for this start to be stored.
      observer?()
      return record.job.rules.always ? await dependencies.runOutcomes.informing(record) : record
    } catch {
      running[ticket.id]?.phase = .notExecuted(error)
      await withdraw(ticket)
      return nil
    }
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

  /// Finishes, retries or requeues a job. Its history names whoever stopped it.
  /// - Returns: whether the step is on disk.
  @discardableResult
  func recordEnd(of id: JobID, _ reported: AttemptReport) async -> Bool {
    let report = reported.startFault == nil && reported.advice == nil ? reported : diverting(id, reported)
    guard case .running(let record)? = running[id]?.phase,
      let verdict = report.verdict(
        for: record, settings, stop: running[id]?.stop, fraction: .random(in: 0..<1), at: store.time.now)
    else { return false }
    let step = verdict.step
    let ending = EndDetails(verdict.cause, usage: report.usage, reason: verdict.reason, isOfAttempt: step.isEnd)
    running[id]?.phase = .ending
    // The holder of a lease repeats its report, and a job that a client has stopped needs no result.
    var isLost = record.lease == nil && running[id]?.mustFail == false
    // The outbox keeps the result for the next run of a node that stops.
    defer {
      if isLost, lifecycle.phase != .stopping || execution.outbox == nil {
        logger.logDiscardedResult(of: id, report.end)
      }
    }
    await execution.detours.noteEnd(of: record, on: self, report, step)
    if !step.isEnd, !report.unstored.isEmpty { await keepThroughOutage(report.unstored, of: record) }
    if case .fenced? = running[id]?.stop, await isTakenOver(record) { return false }
    guard let attempt = running[id], !isSuperseded(id) else { return false }
    // A job that returns to this backlog keeps its slot, so that later jobs do not start before it is requeued.
    let returns = !step.isEnd && attempt.stop == nil
    let reason = report.summary ?? attempt.stop?.reason
    var accepted: (@Sendable () -> Void)?
    if !returns { accepted = { [self] in assumeIsolated { $0.noteAccepted(step, of: id) } } }
    let written = await ClusterSystem.$origin.withValue(attempt.stoppedBy ?? ClusterSystem.origin) {
      await self.recorder.end(record, by: step, ending, reason: reason, accepted: accepted)
    }
    guard let written else { return false }
    isLost = false
    if step.isEnd {
      if written.status == .completed, let leftovers = report.leftovers {
        execution.leftoverRuns.add(leftovers, of: record.job)
      }
      noteEnd(
        of: written, verdict.cause, exitStatus: report.end.exitStatus,
        reason: written.status == .completed ? nil : reason)
    } else if returns, let ticket = Backlog.Ticket(written) {
      // Its dependencies were met before the first attempt, and may have been deleted since.
      running[id]?.phase = .requeued(ticket.withoutDependencies)
    }
    return true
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
