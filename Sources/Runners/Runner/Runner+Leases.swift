import EventLoop
import Logging

// The owner's side of the attempts that peers and remote workers execute. They start and end in lists. Only one that
// lasts gets a task of its own, which lets its lease expire.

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
    let fetcher = Backlog.Fetcher(wanted, by: peer?.node, room: room)
    let windows = tickets.flatMap { window(behind: $0, atMost: request.window, for: fetcher) }
    let leased = windows.isEmpty ? [] : await grant(windows, to: request, peer)
    guard Task.isCancelled || hasWaited && hangUp?.hasHappened == true else { return leased }
    // The caller may never receive the response, so release the jobs.
    let works = leased.compactMap { job in running[job.lease.job]?.lease.map { ($0, job.lease) } }
    for (work, lease) in works { await work.close(lease, with: AttemptReport(.released)) }
    for (work, _) in works { await work.waitUntilSettled() }
    if Task.isCancelled { throw .store(.cancelled) }
    return []
  }

  /// Leaves out the jobs whose starts could not be recorded, or that were stopped meanwhile.
  private func grant(_ tickets: [Backlog.Ticket], to request: WorkRequest, _ peer: NodeRun?) async -> [LeasedJob] {
    let settings = settings
    let seconds = (peer ?? request.host) == nil ? settings.leaseSeconds : leaseSecondsOnNodes
    let leases = tickets.enumerated().map { index, ticket in
      let number = ticket.window?.leaseNumber(index) ?? .random(in: 0...(.max))
      return peer.map { JobLease(number: number, seconds: seconds, peer: $0) }
        ?? JobLease(number: number, seconds: seconds, worker: request.worker)
    }
    let planned = zip(tickets, leases).map { PlannedStart(ticket: $0, lease: $1) }
    // A remote worker gets its variables from the node that it calls, which knows whether it is a service.
    let starts =
      peer == nil
      ? await recordStarts(planned).map { $0.map { Start(record: $0, job: $0.job) } }
      : await recordStarts(onNode: planned)
    var (jobs, stopped): ([LeasedJob], [Backlog.Ticket]) = ([], [])
    jobs.reserveCapacity(tickets.count)
    for case (let index, let start?) in starts.enumerated() {
      let (ticket, lease, record) = (tickets[index], leases[index], start.record)
      guard running[ticket.id]?.stop == nil else {
        stopped.append(ticket)
        continue
      }
      let work = hold(lease, of: record, isResumed: false)
      if let host = request.host { events.send(.leased(work, to: host)) }
      let lastAttempt = peer == nil ? settings.retryPolicy(of: record.job).maxAttempts ?? 1 : nil
      let leased = record.leased(as: start.job, timeoutSeconds: work.timeoutSeconds, limit: lastAttempt)
      await gate.started(queue, ticket.id)
      jobs.append(LeasedJob(record: leased, lease: token(lease, of: ticket.id), seconds: lease.seconds))
    }
    if stopped.isEmpty { return jobs }
    _ = await recordEnds(stopped.map { ($0.id, AttemptReport(.released)) })
    for ticket in stopped { await conclude(ticket) }
    return jobs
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

  /// Begins to time a lease whose job is recorded as started.
  @discardableResult
  private func hold(_ lease: JobLease, of record: JobRecord, isResumed: Bool) -> LeasedWork {
    let timeout = timeoutSeconds(of: record.job)
    var timeLeft = Duration.seconds(timeout) + Self.reportingTime
    if record.isInWindow { timeLeft += LeaseWindow.longestTime }
    // Transfers do not count, and only the worker knows when they begin and end.
    if record.job.features.contains(.files) { timeLeft += execution.settings.uploadTime }
    if isResumed, let start = record.startedAt { timeLeft -= max(.zero, start.duration(to: store.time.now)) }
    // Unlike some workers, a node always enforces the timeout itself.
    let work = LeasedWork(
      lease, of: record.job.id, attempt: record.attempt, timeoutSeconds: timeout,
      timeLeft: timeout > 0 && lease.peer == nil ? timeLeft : nil, isResumed: isResumed, store: store,
      maxOutputBytes: execution.settings.maxOutputBytes,
      copy: execution.settings.outputSink.flatMap { UploadCopy(to: $0, of: record) }, lifecycle: lifecycle, on: loop
    ) { [self] work in assumeIsolated { $0.noteEnded(work) } }
    running[record.job.id]?.site = .leased(work)
    if let peer = lease.peer { events.send(.leased(work, to: peer)) }
    unwatchedLeases.append(work)
    watchAlarm.set(to: true, delay: { _ in Self.timeUntilWatched }, handler { $0.watchLastingLeases() })
    return work
  }

  /// Well below the shortest lease.
  private static var timeUntilWatched: Duration { .milliseconds(100) }

  private func watchLastingLeases() {
    for work in exchange(&unwatchedLeases, with: []) where !work.assumeIsolated({ $0.hasEnded }) {
      Task(executorPreference: loop) { await work.watch() }
    }
  }

  /// An alarm must not outlast the loop.
  func forgetUnwatchedLeases() {
    guard !unwatchedLeases.isEmpty else { return }
    unwatchedLeases = []
    watchAlarm.clear()
  }

  /// Resumes a lease granted by an earlier instance of this runner or by its former owner. The worker gets a full lease
  /// period to renew it.
  package func resume(_ ticket: Backlog.Ticket, _ record: JobRecord) async {
    // A stopping node has detached its leases for the next owner, and must not take them back.
    guard let lease = record.lease, running[ticket.id] == nil, lifecycle.phase != .stopping else { return }
    take(ticket)
    running[ticket.id]?.phase = .running(record)
    await queue.resume(ticket, on: name)
    hold(lease, of: record, isResumed: true)
    await repeatKeptStop(of: record)
    logger.info(
      "resumed the lease of a job that a \(lease.peer == nil ? "remote worker" : "node") fetched earlier",
      metadata: [
        "job": "\(ticket.id)", "runner": "\(name)", "worker": "\(lease.worker)", "seconds": "\(lease.seconds)",
      ])
  }

  /// The leases that end before the task runs are recorded as one list.
  private func noteEnded(_ work: LeasedWork) {
    endedLeases.append(work)
    guard endedLeases.count == 1 else { return }
    JobEvent.withoutCaller { _ = Task(executorPreference: loop) { await self.recordEndedLeases() } }
  }

  private func recordEndedLeases() async {
    var (works, reports): ([(LeasedWork, Backlog.Ticket)], [(id: JobID, report: AttemptReport)]) = ([], [])
    var detached: [Backlog.Ticket] = []
    for work in exchange(&endedLeases, with: []) {
      guard let ticket = running[work.job]?.ticket else { continue }
      if let report = await work.finalReport(at: execution.settings.node) {
        works.append((work, ticket))
        reports.append((work.job, report))
      } else {
        detached.append(ticket)
      }
    }
    for ticket in detached { await conclude(ticket) }
    guard !works.isEmpty else { return }
    for ((work, ticket), isRecorded) in zip(works, await recordEnds(reports)) {
      if isRecorded {
        if execution.settings.outputSink != nil { await work.copyReportedOutput() }
        measurements.leases.add(await work.outcome)
      }
      await conclude(ticket, isRecorded: isRecorded)
    }
  }
}

extension JobRecord {
  /// Returns the record to send to a worker. It has the effective timeout, as workers do not know runner settings,
  /// and the trace context as a variable.
  /// - Parameter limit: how many attempts count. The job's `max_attempts` then becomes the number of its last attempt.
  fileprivate func leased(as executed: Job, timeoutSeconds: Double, limit: Int?) -> JobRecord {
    var environment = executed.environment
    if let trace = executed.options?.trace, environment["TRACEPARENT"] == nil {
      environment["TRACEPARENT"] = trace.text
    }
    var leased = executed.with(timeoutSeconds: timeoutSeconds, environment: environment)
    let free = interruptions - (isInWindow ? 1 : 0)
    if let limit { leased = leased.changingOptions { $0.retry.maxAttempts = limit + free } }
    return with(leased)
  }

  package func with(_ changed: Job) -> JobRecord {
    var record = JobRecord(
      job: changed, status: status, attempt: attempt, createdAt: createdAt, updatedAt: updatedAt, startedAt: startedAt,
      lease: lease)
    record.interruptions = interruptions
    return record
  }
}
