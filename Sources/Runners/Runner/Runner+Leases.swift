import EventLoop
import Logging

// The owner's side of the attempts that peers and remote workers execute. Each has a task that waits until its outcome
// is reported or its lease expires.

extension Runner {
  /// Leases jobs to a remote worker and records them as started. Returns an empty array on timeout.
  package func fetch(_ request: WorkRequest, until hangUp: HangUp? = nil) async throws(SupervisorError) -> [LeasedJob] {
    guard workers == .remote || workers == .both else {
      throw .runnerState(name, state, "remote workers are not enabled; set \"workers\" to \"remote\" or \"both\"")
    }
    return try await lease(request, to: nil, until: hangUp)
  }

  /// - Parameter peer: the node that asks; `nil` for a remote worker.
  package func lease(
    _ request: WorkRequest, to peer: NodeRun?, room: Backlog.Room = .withoutShape, until hangUp: HangUp? = nil
  )
    async throws(SupervisorError)
    -> [LeasedJob]
  {
    var wanted = request
    if peer != nil { wanted.features = .all }
    guard let (tickets, hasWaited) = await queue.fetch(wanted, by: peer?.node, room: room, until: hangUp) else {
      throw .runnerNotFound(name)
    }
    let granted =
      tickets.count == 1
      ? [await grant(tickets[0], to: request, peer)]
      : await tickets.concurrentMap(on: loop) { await self.grant($0, to: request, peer) }
    let leased = granted.compactMap(\.self)
    guard Task.isCancelled || hasWaited && hangUp?.hasHappened == true else { return leased }
    // The caller may never receive the response, so release the jobs.
    _ = await leased.concurrentMap(on: loop) { await self.running[$0.lease.job]?.lease?.close($0.lease, by: .released) }
    if Task.isCancelled { throw .store(.cancelled) }
    return []
  }

  /// Returns `nil` if the job's start could not be recorded, or it was stopped meanwhile.
  private func grant(_ ticket: Backlog.Ticket, to request: WorkRequest, _ peer: NodeRun?) async -> LeasedJob? {
    let (worker, seconds) = (
      request.worker, (peer ?? request.host) == nil ? settings.leaseSeconds : leaseSecondsOnNodes
    )
    let lease = peer.map { JobLease(seconds: seconds, peer: $0) } ?? JobLease(seconds: seconds, worker: worker)
    // A remote worker gets its variables from the node that it calls, which knows whether it is a service.
    let start =
      peer == nil
      ? await recordStart(ticket, by: lease).map { Start(record: $0, job: $0.job) }
      : await recordStart(onNode: ticket, by: lease)
    guard let start else { return nil }
    let record = start.record
    guard running[ticket.id]?.stop == nil else {
      await finish(ticket.id, AttemptReport(.released))
      await conclude(ticket)
      return nil
    }
    var leased = watchLease(ticket, record, lease, isResumed: false)
    if let host = request.host, let work = running[ticket.id]?.lease { events.send(.leased(work, to: host)) }
    if start.job !== record.job { leased = record.with(start.job).leased(timeoutSeconds: leased.job.timeoutSeconds) }
    if peer == nil { leased = leased.withLastAttempt(settings.retryPolicy(of: record.job).maxAttempts ?? 1) }
    await gate.started(queue, ticket.id)
    return LeasedJob(record: leased, lease: token(lease, of: ticket.id), seconds: lease.seconds)
  }

  /// The length of a lease for a peer or a node's worker service. It outlasts the node lease, which then alone decides
  /// whether the work survives an outage.
  private var leaseSecondsOnNodes: Int {
    guard let nodeLease = store.asShared?.nodeLease else {
      return settings.isLeaseStated ? settings.leaseSeconds : Int(PeerLease.defaultLength * 1.5 / .seconds(1))
    }
    return max(settings.leaseSeconds, Int((nodeLease * 1.5 / .seconds(1)).rounded(.up)))
  }

  nonisolated func token(_ lease: JobLease, of id: JobID) -> WorkLease {
    WorkLease(job: id, runner: name, number: lease.number)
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
    // Transfers do not count, and only the worker knows when they begin and end.
    if record.job.features.contains(.files) { timeLeft += execution.settings.uploadTime }
    if isResumed, let start = record.startedAt { timeLeft -= max(.zero, start.duration(to: store.time.now)) }
    // Unlike some workers, a node always enforces the timeout itself.
    let work = LeasedWork(
      lease, of: ticket.id, attempt: record.attempt,
      timeLeft: record.job.timeoutSeconds > 0 && lease.peer == nil ? timeLeft : nil, isResumed: isResumed,
      store: store, maxOutputBytes: execution.settings.maxOutputBytes,
      copy: UploadCopy(to: execution.settings.outputSink, of: record), lifecycle: lifecycle, on: loop)
    running[ticket.id]?.site = .leased(work)
    if let peer = lease.peer { events.send(.leased(work, to: peer)) }
    Task(executorPreference: loop) {
      await self.conclude(ticket, isRecorded: self.recordEnd(of: work, record, isResumed: isResumed))
    }
    return record
  }

  /// Resumes a lease granted by an earlier instance of this runner or by its former owner. The worker gets a full lease
  /// period to renew it.
  package func resume(_ ticket: Backlog.Ticket, _ record: JobRecord) async {
    // A stopping node has detached its leases for the next owner, and must not take them back.
    guard let lease = record.lease, running[ticket.id] == nil, lifecycle.phase != .stopping else { return }
    take(ticket)
    running[ticket.id]?.phase = .running(record)
    await queue.resume(ticket, on: name)
    watchLease(ticket, record, lease, isResumed: true)
    await repeatKeptStop(of: record)
    logger.info(
      "resumed the lease of a job that a \(lease.peer == nil ? "remote worker" : "node") fetched earlier",
      metadata: [
        "job": "\(ticket.id)", "runner": "\(name)", "worker": "\(lease.worker)", "seconds": "\(lease.seconds)",
      ])
  }

  private func recordEnd(of work: LeasedWork, _ record: JobRecord, isResumed: Bool) async -> Bool {
    let hold = await work.ended()
    let reported = await work.report
    guard var report = hold.report(reported, timeoutSeconds: record.job.timeoutSeconds) else { return false }
    let node = execution.settings.node
    if report.end == .expired, hold.awaitsContact {
      report.doubt =
        "its \(hold.lease.role) \(hold.lease.worker) did not report after node \(node) returned or took over"
    } else if report.end == .fenced, isResumed, reported?.summary == nil {
      report.summary = report.summary.map { "\($0), which node \(node) resumed after a restart or takeover" }
    }
    guard await recordEnd(of: record.job.id, report) else { return false }
    if execution.settings.outputSink != nil { await work.copyReportedOutput() }
    switch reported?.end ?? .expired {
    case .finished, .aborted: measurements.leases.add(.finished)
    case .released, .interrupted: measurements.leases.add(.released)
    case .fenced, .expired, .detached: measurements.leases.add(.expired)
    }
    return true
  }
}

extension JobRecord {
  /// Returns the record to send to a worker. It has the effective timeout, as workers do not know runner settings,
  /// and the trace context as a variable.
  fileprivate func leased(timeoutSeconds: Double) -> JobRecord {
    var environment = job.environment
    if environment["TRACEPARENT"] == nil { environment["TRACEPARENT"] = job.options?.trace?.text }
    return with(job.with(timeoutSeconds: timeoutSeconds, environment: environment))
  }

  /// Returns the record with the number of its last attempt as `max_attempts`, given how many attempts count.
  fileprivate func withLastAttempt(_ limit: Int) -> JobRecord {
    with(job.changingOptions { $0.retry.maxAttempts = limit + interruptions })
  }

  package func with(_ changed: Job) -> JobRecord {
    var record = JobRecord(
      job: changed, status: status, attempt: attempt, createdAt: createdAt, updatedAt: updatedAt, startedAt: startedAt,
      lease: lease)
    record.interruptions = interruptions
    return record
  }
}
