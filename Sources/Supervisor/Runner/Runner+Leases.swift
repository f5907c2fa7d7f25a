import Cluster
import EventLoop
import Logging

// Jobs that remote workers execute (`WorkLease.swift`). Each has a task on the owner that waits until the worker
// reports an outcome or the lease expires.

extension Runner {
  /// Leases jobs to a worker and records them as started. Returns an empty array on timeout.
  func fetch(_ request: WorkRequest) async throws(SupervisorError) -> [LeasedJob] {
    guard settings.workers.includesRemote else {
      throw .runnerState(
        name, state, "remote workers are not enabled; set \"workers\" to \"remote\" or \"both\"")
    }
    guard let tickets = await queue.fetch(request) else { throw .runnerNotFound(name) }
    let leased = await tickets.concurrentMap(on: context.loop) { await self.lease($0, to: request.worker) }
      .compactMap(\.self)
    guard !Task.isCancelled else {
      // The worker will never receive the response, so release the jobs.
      for job in leased { _ = await running[job.lease.job]?.lease?.close(job.lease, by: .released) }
      throw .store(.cancelled)
    }
    return leased
  }

  /// Records a job as started by a worker. Returns `nil` if the start could not be recorded, or the job was stopped
  /// meanwhile.
  private func lease(_ ticket: Backlog.Ticket, to worker: WorkerName) async -> LeasedJob? {
    let lease = JobLease(seconds: settings.leaseSeconds, worker: worker)
    let record: JobRecord
    do throws(NotExecuted) { record = try await recordStart(ticket, by: lease) } catch {
      // Rethrow inside `carryOut`, which frees the job's slot or puts the job back, as the error requires.
      await carryOut(ticket) { () async throws(NotExecuted) in throw error }
      return nil
    }
    if let reason = running[ticket.id]?.stopReason {
      await carryOut(ticket) { () async throws(NotExecuted) in await end(record, .stopped(reason), of: nil) }
      return nil
    }
    let leased = watchLease(ticket, record, lease, isResumed: false)
    await context.gate.started(queue, ticket.id)
    return LeasedJob(
      record: leased,
      lease: WorkLease(job: ticket.id, runner: name, number: lease.number), seconds: lease.seconds)
  }

  /// How long after a job's timeout its worker's report still counts. The worker starts its own timer later than the
  /// owner, and the report takes time to arrive.
  private static var reportingTime: Duration { .milliseconds(500) }

  /// Starts the task that waits for the lease to end and then records how it ended.
  /// - Returns: the job as its worker sees it.
  @discardableResult
  private func watchLease(_ ticket: Backlog.Ticket, _ stored: JobRecord, _ lease: JobLease, isResumed: Bool)
    -> JobRecord
  {
    let record = stored.leased(timeoutSeconds: timeoutSeconds(of: stored.job))
    var timeLeft = Duration.seconds(record.job.timeoutSeconds) + Self.reportingTime
    if isResumed, let start = record.startedAt {
      // The job may have ended in time while there was no owner to report to.
      timeLeft = max(timeLeft - max(.zero, start.duration(to: context.store.time.now)), .seconds(lease.seconds))
    }
    let work = LeasedWork(
      lease, attempt: record.attempt, timeLeft: record.job.timeoutSeconds > 0 ? timeLeft : nil, context)
    attach(work, to: ticket.id)
    Task(executorPreference: context.loop) {
      await self.carryOut(ticket) { () async throws(NotExecuted) in
        let hold = await work.ended()
        await ClusterSystem.$origin.withValue(await self.running[ticket.id]?.stoppedBy ?? ClusterSystem.origin) {
          await self.recordLeaseEnd(hold, record)
        }
      }
    }
    return record
  }

  /// Resumes a lease granted by an earlier instance of this runner or by its former owner. The worker gets a full lease
  /// period to renew it.
  func resume(_ ticket: Backlog.Ticket, _ record: JobRecord) async {
    // A stopping node has detached its leases for the next owner, and must not take them back.
    guard let lease = record.lease, running[ticket.id] == nil, context.lifecycle.phase != .stopping else { return }
    take(ticket)
    await queue.resume(ticket, on: name)
    watchLease(ticket, record, lease, isResumed: true)
    context.logger.info(
      "resumed the lease of a job that a remote worker fetched earlier",
      metadata: [
        "job": "\(ticket.id)", "runner": "\(name)", "worker": "\(lease.worker)", "seconds": "\(lease.seconds)",
      ])
  }

  private func recordLeaseEnd(_ hold: LeaseHold, _ record: JobRecord) async {
    let id = record.job.id
    let step = hold.step(for: record, settings, fraction: .random(in: 0..<1), at: context.store.time.now)
    guard let step, !isSuperseded(id) else { return }
    let written: JobRecord
    let accepted = step.isEnd ? slotReleaseCallback(id) : endingCallback(id)
    do { written = try await context.store.transition(id, step, accepted: accepted) } catch {
      return context.logger.warning(
        "the end of a lease was not recorded", metadata: ["job": "\(id)", "reason": "\(error)"])
    }
    context.measurements.leases.add(
      hold.ending == .expired ? .expired : hold.ending == .released ? .released : .finished)
    let worker = hold.lease.worker
    let cause = hold.hasTimedOut ? "timed out" : hold.ending == .expired ? "its worker was lost" : nil
    if written.status.isFinal {
      var exitStatus: Int64?
      if case .finished(let outcome) = hold.ending { exitStatus = outcome.exitStatus }
      // Do not log the worker's error text, which may contain job output.
      let reason = hold.stopReason ?? cause ?? "worker \(worker) reported a failure"
      noteEnd(of: written, exitStatus: exitStatus, reason: written.status == .completed ? nil : reason)
    } else {
      enqueueAfterAttempt(written)
      let reason = cause ?? (hold.ending == .released ? "released" : "it failed")
      context.logger.info(
        "a leased job was requeued",
        metadata: [
          "job": "\(id)", "runner": "\(name)", "worker": "\(worker)", "attempt": "\(record.attempt)",
          "reason": "\(reason)",
        ])
    }
  }
}

extension JobRecord {
  /// Returns the record to send to a worker. It has the effective timeout, as workers do not know runner settings,
  /// and the trace context as a variable.
  fileprivate func leased(timeoutSeconds: Double) -> JobRecord {
    var environment = job.environment
    if environment["TRACEPARENT"] == nil { environment["TRACEPARENT"] = job.options?.trace?.text }
    let started = Job(
      id: job.id, callerID: job.callerID, contextID: job.contextID, payload: job.payload, runner: job.runner,
      executor: job.executor, timeoutSeconds: timeoutSeconds, environment: environment, options: job.options)
    return JobRecord(
      job: started, status: status, attempt: attempt, createdAt: createdAt, updatedAt: updatedAt, startedAt: startedAt)
  }
}
