import JobModel

/// The owner's state machine for one job leased to a peer or remote worker. Once it has an ending, later ones are ignored.
package struct LeaseHold: Hashable, Sendable {
  package let lease: JobLease
  /// When the lease expires unless it is renewed.
  package private(set) var end: ContinuousClock.Instant
  package private(set) var ending: AttemptEnd?
  /// Whether the owner has stored the ending, or never will.
  private var isSettled = false
  /// Why the job is to be stopped, if it is.
  package private(set) var stopReason: String?
  /// Whether a remote worker may have been told to stop. Unlike a node, it does not report whether it has cut the job
  /// short, so its outcome does not count then.
  private var isWorkerStopping: Bool
  /// When the job's timeout takes effect; `nil` if it has none.
  private var deadline: ContinuousClock.Instant?
  /// Whether the holder had no owner to renew with for an unknown time, and has not been in touch since.
  package private(set) var awaitsContact: Bool
  /// Whether the worker still had the job after `deadline`. One that was silent since before then counts as lost.
  package private(set) var hasTimedOut = false
  /// The count in the job's row, as last read. `end` allows for all those renewals.
  package private(set) var recorded: RecordedRenewals

  /// - Parameter now: when the lease was granted, or resumed after a restart or takeover. A resumed lease gets a full
  ///   period, because the time of its last renewal is unknown.
  /// - Parameter timeLeft: how long the job may still run. The lease outlasts it until the worker confirms the end,
  ///   because not every worker can kill a job, and a retry must not overlap it.
  /// - Parameter isResumed: whether an earlier owner has answered renewals, perhaps with a stop.
  /// - Parameter isShared: whether other nodes can record renewals in the store. The lease then outlasts `end` until it
  ///   is revoked there.
  package init(
    _ lease: JobLease, at now: ContinuousClock.Instant, timeLeft: Duration? = nil, isResumed: Bool = false,
    isShared: Bool = false
  ) {
    recorded = isShared ? .zero : .revoked
    isWorkerStopping = isResumed && lease.peer == nil
    awaitsContact = isResumed
    deadline = timeLeft.map { now + $0 }
    self.lease = lease
    end = now + .seconds(lease.seconds)
    if isResumed { postponeTimeout(at: now) }
  }

  package mutating func renew(_ number: UInt64, at now: ContinuousClock.Instant) -> RenewalState {
    elapse(at: now)
    guard number == lease.number else { return .lost }
    // The worker must keep its result until that is on disk, because the owner may die first.
    if case .finished? = ending, !isSettled { return .active }
    guard ending == nil else { return .lost }
    end = now + .seconds(lease.seconds)
    noteContact(at: now)
    if !hasTimedOut, lease.peer == nil { isWorkerStopping = stopReason != nil }
    return stopReason == nil && !hasTimedOut ? .active : .stop
  }

  /// Ends the lease at the worker's request.
  /// - Returns: `false` if the number does not match or the lease has already ended.
  package mutating func close(_ number: UInt64, by ending: AttemptEnd, at now: ContinuousClock.Instant) -> Bool {
    elapse(at: now)
    guard number == lease.number, self.ending == nil else { return false }
    noteContact(at: now)
    self.ending = ending
    return true
  }

  /// Notes that the ending is on disk, or will not be written.
  package mutating func settle() { isSettled = true }

  /// Grants a full period after the owner was paused, since the holder could neither renew nor report meanwhile.
  package mutating func resume(at now: ContinuousClock.Instant) {
    guard ending == nil else { return }
    end = now + .seconds(lease.seconds)
    awaitsContact = true
    postponeTimeout(at: now)
  }

  /// Applies the count in the job's row. Nobody knows when a renewal was recorded, so it grants a full period from now.
  /// - Parameter now: an instant after the read.
  package mutating func note(_ renewals: RecordedRenewals, at now: ContinuousClock.Instant) {
    guard renewals != recorded, recorded != .revoked else { return }
    recorded = renewals
    if renewals != .revoked { resume(at: now) }
  }

  /// However short the lease is, a report may hang at the former owner while renewals already reach this one.
  private static var leastTimeToReport: Duration { .seconds(60) }

  /// Leaves the worker time to report, because the job may have ended in time while no report could be stored.
  package mutating func postponeTimeout(at now: ContinuousClock.Instant) {
    deadline = deadline.map { max($0, now + max(.seconds(lease.seconds), Self.leastTimeToReport)) }
  }

  private mutating func noteContact(at now: ContinuousClock.Instant) {
    awaitsContact = false
    if let deadline, now > deadline { hasTimedOut = true }
  }

  /// Replaces an ending with a timeout if there was one, unless the worker has reported that itself.
  private func enforcingTimeout(_ ending: AttemptEnd, seconds: Double) -> AttemptEnd {
    if case .finished(let outcome) = ending, outcome.cause == .timeout, !outcome.isSuccess { return ending }
    // Since the fence, the worker has only held the report.
    if ending == .fenced { return ending }
    guard hasTimedOut, let failure = JobFailure(.timedOut, timeoutSeconds: seconds) else { return ending }
    return .finished(WorkOutcome(.error(failure.reason), cause: .timeout))
  }

  package mutating func stop(_ reason: String) { stopReason = stopReason ?? reason }

  /// Ends the lease on the owner's initiative.
  package mutating func end(by ending: AttemptEnd) {
    if self.ending == nil { (self.ending, awaitsContact) = (ending, false) }
  }

  /// Marks the lease as expired if its time has run out, and no other node can renew it.
  package mutating func elapse(at now: ContinuousClock.Instant) {
    if ending == nil, now >= end, recorded == .revoked { ending = .expired }
  }

  /// Returns how the attempt ended, as the owner sees it; `nil` if it is in progress or left to the next owner.
  /// - Parameter reported: the report that has ended the lease, if one has.
  package func report(_ reported: AttemptReport?, timeoutSeconds: Double) -> AttemptReport? {
    guard let ending, ending != .detached else { return nil }
    var report = reported ?? AttemptReport(ending)
    report.end = enforcingTimeout(ending, seconds: timeoutSeconds)
    if let stopReason, isWorkerStopping { report.end = .interrupted(stopReason) }
    if report.end != ending { report.advice = nil }
    report.summary = summary(of: report)
    return report
  }

  /// Says for the log why the attempt did not succeed. A worker's error text will not do, as it may contain job output.
  private func summary(of report: AttemptReport) -> String? {
    switch report.end {
    case .finished where hasTimedOut: "timed out"
    case .finished(let outcome) where outcome.isSuccess: nil
    case .finished, .aborted: report.summary ?? "\(lease.role) \(lease.worker) reported a failure"
    case .released, .interrupted: stopReason ?? report.summary ?? "released"
    case .fenced: report.summary ?? "its \(lease.role) \(lease.worker) could not renew the job's lease"
    case .expired, .detached: stopReason ?? "its \(lease.role) was lost"
    }
  }
}
