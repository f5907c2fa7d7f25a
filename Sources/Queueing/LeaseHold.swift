import JobModel

/// The owner's state machine for one job leased to a peer or remote worker. Once it has an ending, later ones are ignored.
package struct LeaseHold: Hashable, Sendable {
  package let lease: JobLease
  /// When the lease expires unless it is renewed.
  package private(set) var end: ContinuousClock.Instant
  package private(set) var ending: AttemptEnd?
  /// Why the job is to be stopped, if it is.
  package private(set) var stopReason: String?
  /// When the job's timeout takes effect; `nil` if it has none.
  private let deadline: ContinuousClock.Instant?
  /// Whether the worker still had the job after `deadline`. One that was silent since before then counts as lost.
  package private(set) var hasTimedOut = false

  /// - Parameter now: when the lease was granted, or resumed after a restart or takeover. A resumed lease gets a full
  ///   period, because the time of its last renewal is unknown.
  /// - Parameter timeLeft: how long the job may still run. The lease outlasts it until the worker confirms the end,
  ///   because not every worker can kill a job, and a retry must not overlap it.
  package init(_ lease: JobLease, at now: ContinuousClock.Instant, timeLeft: Duration? = nil) {
    deadline = timeLeft.map { now + $0 }
    self.lease = lease
    end = now + .seconds(lease.seconds)
  }

  package mutating func renew(_ number: UInt64, at now: ContinuousClock.Instant) -> RenewalState {
    elapse(at: now)
    guard number == lease.number, ending == nil else { return .lost }
    end = now + .seconds(lease.seconds)
    noteContact(at: now)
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

  private mutating func noteContact(at now: ContinuousClock.Instant) {
    if let deadline, now > deadline { hasTimedOut = true }
  }

  /// Replaces an ending with a timeout if there was one, unless the worker has reported that itself.
  private func enforcingTimeout(_ ending: AttemptEnd, seconds: Double) -> AttemptEnd {
    if case .finished(let outcome) = ending, outcome.cause == .timeout, !outcome.isSuccess { return ending }
    guard hasTimedOut, let failure = JobFailure(.timedOut, timeoutSeconds: seconds) else { return ending }
    return .finished(WorkOutcome(.error(failure.reason), cause: .timeout))
  }

  package mutating func stop(_ reason: String) { stopReason = stopReason ?? reason }

  /// Ends the lease on the owner's initiative.
  package mutating func end(by ending: AttemptEnd) { self.ending = self.ending ?? ending }

  /// Marks the lease as expired if its time has run out.
  package mutating func elapse(at now: ContinuousClock.Instant) {
    if ending == nil, now >= end { ending = .expired }
  }

  /// Returns the transition to store once the lease has ended; `nil` if there is none.
  /// - Parameters:
  ///   - record: the job with the attempt that the lease is about, and with its effective timeout.
  ///   - settings: the settings of the job's runner.
  ///   - fraction: random, from 0 up to 1, for the jitter of the backoff before a retry.
  ///   - now: the current time on the store's clock.
  package func step(
    for record: JobRecord, _ settings: RunnerSettings, output: JobOutput? = nil, fraction: @autoclosure () -> Double,
    at now: Timestamp
  ) -> JobTransition? {
    guard let ending, ending != .detached else { return nil }
    if let stopReason { return .finish(.failed, .error(stopReason), output, at: now) }
    var end = enforcingTimeout(ending, seconds: record.job.timeoutSeconds)
    // `work.release` promises a remote worker that the attempt number is not used up.
    if case .interrupted = end, lease.holder == nil, settings.allowsRestart(of: record.job) { end = .released }
    return end.step(
      for: record, settings, output: output, loss: "its \(role) \(lease.worker) was lost while it ran",
      fraction: fraction(), at: now)
  }

  /// Says for the log why the attempt did not succeed. A worker's error text will not do, as it may contain job output.
  /// - Parameter reported: the `AttemptReport.summary`.
  package func summary(reported: String?) -> String? {
    if let reason = stopReason ?? (hasTimedOut ? "timed out" : reported) { return reason }
    switch ending {
    case .expired: return "its \(role) was lost"
    case .released, .interrupted: return "released"
    default: return ending?.isSuccess == true ? nil : "\(role) \(lease.worker) reported a failure"
    }
  }

  private var role: String { lease.holder == nil ? "worker" : "node" }
}
