import EventLoop
import JobModel
import Logging

/// Executes the attempts of a node or a remote worker, whatever their source. For an owner in another process, it also
/// renews the lease and repeats failed calls.
///
/// A lease is timed on a monotonic clock from the moment its fetch or renewal request was sent, so it ends here no
/// later than at the owner. If 90% of the lease elapses without a successful renewal, the lease *lapses*: the job is
/// killed unless it has exited. Either way its report is held and repeated, because an owner that returns resumes the
/// lease.
package actor WorkLoop {
  nonisolated let loop: EventLoop
  package nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  package nonisolated let execution: WorkExecution
  private let logger: Logger
  /// The leases that are in force or have lapsed.
  private var terms: [WorkLease: Term] = [:]
  /// The leases that only wait to be reported, and take no slot.
  private var slotless: Set<WorkLease> = []
  /// When this process began to stop.
  private var declinedAt: ContinuousClock.Instant?
  /// Cleared when this process no longer waits for anything but its jobs' processes.
  private var holdsReports = true
  private var isFenced = false
  private var fenceEnd: ContinuousClock.Instant?

  /// Further held reports keep their slots, which bounds the memory without losing one.
  private static var maximumSlotless: Int { 256 }
  private static var longestHold: Duration { .seconds(86_400) }

  private struct Term {
    let length: Duration
    /// When the last successful fetch or renewal request was sent.
    var requestedAt: ContinuousClock.Instant
    /// When to renew early, in order to learn of a stop.
    var poll: ContinuousClock.Instant?
    var lapsedAt: ContinuousClock.Instant?

    var renewal: ContinuousClock.Instant { min(requestedAt + length / 3, poll ?? end) }
    /// The pause after a failed call.
    var retryDelay: Duration { min(length / 10, .seconds(1)) }
    /// When this process treats the lease as lost and kills the job.
    var end: ContinuousClock.Instant { requestedAt + length * 0.9 }
    /// When the guard process kills the job, if this process has not.
    var guardDeadline: ContinuousClock.Instant { requestedAt + length * 0.97 }
  }

  /// Each job polls twice a second, but all together at most 200 times.
  private var nextPoll: ContinuousClock.Instant { .now + .milliseconds(max(500, 5 * terms.count)) }

  package init(_ execution: WorkExecution, logger: Logger) {
    self.execution = execution
    self.logger = logger
    loop = execution.loop
  }

  /// Executes a job that this process owns, which needs no renewals.
  package func run(_ attempt: Attempt, from source: any WorkSource) async { await execution.run(attempt, from: source) }

  /// Executes a leased job. Returns when its owner has accepted or refused the report, or the report is given up.
  /// - Parameter requestedAt: when the request that fetched it was sent.
  package func run(
    _ job: Job, by lease: WorkLease, lasting length: Duration, requestedAt: ContinuousClock.Instant,
    from source: any WorkSource, holding resources: NodeResources? = nil
  ) async {
    defer { source.place?.leave() }
    let first = Term(length: length, requestedAt: requestedAt, poll: source.pollsForStops ? nextPoll : nil)
    terms[lease] = first
    // A job that a restart in place has kept is running already, and must be reported in any case.
    let isKept = await execution.isExecuting(lease)
    if isKept, isFenced || fenceEnd != nil { await execution.fence(lease, "the lease of its node is over") }
    // A long wait for the job may have used up the lease here.
    if first.end <= .now { await renew(lease, at: source) }
    guard let term = terms[lease] ?? (isKept ? first : nil) else { return }
    let renewer = DelayedTask(after: term.renewal - .now, on: loop) { await self.keepRenewing(lease, at: source) }
    let retrying = Retrying(base: source, job: job, lease: lease, work: self)
    if isKept || declinedAt == nil && term.lapsedAt == nil && !isFenced && requestedAt >= fenceEnd ?? requestedAt {
      await execution.run(job, by: lease, until: term.guardDeadline, from: retrying, holding: resources)
    } else {
      source.place?.leave()
      try? await retrying.finish(AttemptReport(.released))
    }
    terms[lease] = nil
    slotless.remove(lease)
    await renewer.cancel()?.value
  }

  /// Stops a leased job at its owner's request.
  /// - Returns: whether this process has the job.
  package func stop(_ lease: WorkLease) async -> Bool {
    // The next owner may have resumed the lease under another runner of the queue.
    guard let held = terms.keys.first(where: { $0.number == lease.number }) else { return false }
    // An owner that stops together with this node recalls its jobs, which must not cost a finished one its files.
    if declinedAt == nil { await execution.stop(held, "stopped") } else { await execution.interrupt(held, "stopped") }
    return true
  }

  /// Releases the leased jobs that arrive from now on, since a fetch in flight cannot be taken back.
  package func declineLeases() { declinedAt = declinedAt ?? .now }

  /// Ends all leased jobs, which are then reported as interrupted.
  /// - Parameter kills: skips the grace period.
  package func interruptLeasedJobs(_ reason: String, kills: Bool) async {
    holdsReports = false
    for (lease, term) in terms {
      if term.lapsedAt != nil, kills { await lose(lease) }
      if kills { await execution.kill(lease, reason) } else { await execution.interrupt(lease, reason) }
    }
  }

  /// Kills the leased jobs that still run, because this node has lost its lease on a shared store. Their owners may give
  /// them to other nodes, so none starts that was requested before `endFence`.
  package func fence(_ reason: String) {
    isFenced = true
    for lease in terms.keys { execution.assumeIsolated { $0.fence(lease, reason) } }
  }

  package func endFence() { (isFenced, fenceEnd) = (false, .now) }

  /// Kills all leased jobs, and stops trying to reach their owners.
  package func abandonLeases() async { for lease in terms.keys { await lose(lease) } }

  private func lose(_ lease: WorkLease) async {
    guard terms.removeValue(forKey: lease) != nil else { return }
    logger.warning("lost the lease on a job", metadata: ["job": "\(lease.job)"])
    await execution.kill(lease, "its lease is over")
  }

  private func lapse(_ lease: WorkLease, at source: any WorkSource) async {
    guard let term = terms[lease], term.lapsedAt == nil else { return }
    guard holdsReports else { return await lose(lease) }
    terms[lease]?.lapsedAt = .now
    logger.warning(
      "lost the lease on a job; its report is kept until its owner responds", metadata: ["job": "\(lease.job)"])
    await execution.fence(lease, source.lapseReason)
  }

  /// Frees the slot of a lapsed lease, or gives up its report. A process that is stopping waits for one more period.
  private func hold(_ lease: WorkLease, _ term: Term, since lapse: ContinuousClock.Instant, at source: any WorkSource)
    async
  {
    let end = declinedAt.map { max($0, lapse) + term.length } ?? lapse + Self.longestHold
    if end <= .now { return await lose(lease) }
    await freeSlot(of: lease, at: source)
  }

  private func freeSlot(of lease: WorkLease, at source: any WorkSource) async {
    guard slotless.count < Self.maximumSlotless, await !execution.isExecuting(lease), terms[lease] != nil else {
      return
    }
    if slotless.insert(lease).inserted { await source.freeSlot() }
  }

  // MARK: Renewals

  /// A lapsed lease is renewed too, since the upload of its files may take longer than the owner's new period.
  private func keepRenewing(_ lease: WorkLease, at source: any WorkSource) async {
    while !Task.isCancelled, let term = terms[lease] {
      if let lapse = term.lapsedAt { await hold(lease, term, since: lapse, at: source) }
      let rest = term.renewal - .now
      if rest > .zero { try? await loop.sleep(for: rest) } else { await renew(lease, at: source) }
    }
  }

  /// When the current period of a lease began; `nil` if the lease is lost.
  package func start(of lease: WorkLease) -> ContinuousClock.Instant? { terms[lease]?.requestedAt }

  /// A renewal that crosses the job's report would find the lease over.
  private func endPolling(_ lease: WorkLease) { terms[lease]?.poll = nil }

  /// Tries once to renew a lease, and pauses after a failure.
  package func renew(_ lease: WorkLease, at source: any WorkSource) async {
    guard let term = terms[lease] else { return }
    let sentAt = ContinuousClock.now
    let time = term.lapsedAt == nil ? max(term.end - sentAt, .milliseconds(100)) : min(term.length, .seconds(10))
    // The job must end in time even if the call does not.
    let expiry = DelayedTask(after: time, on: loop) { await self.lapse(lease, at: source) }
    defer { expiry.cancel() }
    do throws(WorkSourceError) {
      let state = try await source.renew(within: time)
      guard state != .lost else { return await lose(lease) }
      terms[lease]?.requestedAt = sentAt
      let poll = state == .stop || terms[lease]?.poll == nil ? nil : nextPoll
      terms[lease]?.poll = poll
      if let term = terms[lease], term.lapsedAt == nil { await execution.extend(lease, until: term.guardDeadline) }
      if state == .stop { await execution.stop(lease, "stopped") }
    } catch {
      guard !Task.isCancelled else { return }
      if terms[lease]?.lapsedAt != nil {
        if case .refused = error { return await lose(lease) }
        try? await loop.sleep(for: term.retryDelay)
        return
      }
      guard term.end > .now else { return await lapse(lease, at: source) }
      logger.warning("cannot renew a lease, trying again", metadata: ["job": "\(lease.job)", "reason": "\(error)"])
      // Its artifacts may be waiting. Once a worker has stopped polling, its report may bring a job for the slot.
      if terms[lease]?.poll != nil || !source.pollsForStops { await freeSlot(of: lease, at: source) }
      try? await loop.sleep(for: min(term.end - .now, term.retryDelay))
    }
  }

  // MARK: Retries

  /// Repeats a call after transient errors, for as long as the lease is in force or its report is held.
  /// - Returns: `false` if the lease was given up first.
  @discardableResult
  private func insist(
    _ lease: WorkLease, at source: any WorkSource, _ failure: Logger.Message,
    _ call: @Sendable () async throws(WorkSourceError) -> Void
  ) async throws(WorkSourceError) -> Bool {
    while let term = terms[lease] {
      do throws(WorkSourceError) {
        try await call()
        return true
      } catch {
        if Task.isCancelled { throw error }
        let isTransient = if case .transient = error { true } else { false }
        logger.log(
          level: isTransient && term.lapsedAt != nil ? .debug : .warning, failure,
          metadata: ["job": "\(lease.job)", "reason": "\(error)"])
        guard isTransient else { throw error }
        // The runner's next owner may have other jobs.
        await freeSlot(of: lease, at: source)
        try? await loop.sleep(for: term.retryDelay)
      }
    }
    return false
  }

  private func deliver(_ report: AttemptReport, of lease: WorkLease, to source: any WorkSource)
    async throws(WorkSourceError)
  {
    endPolling(lease)
    var isDelivered = false
    defer { if !isDelivered { logger.logDiscardedResult(of: lease.job, report.end) } }
    isDelivered = try await insist(lease, at: source, "cannot finish or release a job") {
      () async throws(WorkSourceError) in try await source.finish(report)
    }
  }

  private struct Retrying: WorkSource {
    let base: any WorkSource
    let job: Job
    let lease: WorkLease
    let work: WorkLoop

    func fetch() async -> Assignment? { await base.fetch() }
    func expectedJob() async -> Job? { job }
    var place: AttemptWindow.Place? { base.place }
    var lapseReason: String { base.lapseReason }
    func noteLaunch(after time: Duration) { base.noteLaunch(after: time) }

    func renew(within time: Duration) async throws(WorkSourceError) -> RenewalState {
      try await base.renew(within: time)
    }

    func keep(_ pieces: [OutputPiece]) async throws(WorkSourceError) {
      try await work.insist(lease, at: base, "cannot upload job output") { () async throws(WorkSourceError) in
        // The owner would still store a cancelled upload, and could overwrite the report's pieces with it.
        let upload = Task(executorPreference: work.loop) { () async -> WorkSourceError? in
          do throws(WorkSourceError) { try await base.keep(pieces) } catch { return error }
          return nil
        }
        if let error = await upload.value { throw error }
      }
    }

    func finish(_ report: AttemptReport) async throws(WorkSourceError) {
      try await work.deliver(report, of: lease, to: base)
    }
  }
}

extension Logger {
  /// Reports that a job ran to its end in vain. Other ends of an attempt leave nothing to lose.
  package func logDiscardedResult(of job: JobID, _ end: AttemptEnd) {
    guard case .finished(let outcome) = end else { return }
    error(
      "discarded the result of a job, because it could not be stored; the job may run again",
      metadata: ["job": "\(job)", "exit_status": "\(outcome.exitStatus.map { "\($0)" } ?? "none")"])
  }
}
