import JobModel

/// The owner's state machine for one job leased to a remote worker. Once it has an `Ending`, later ones are ignored.
package struct LeaseHold: Hashable, Sendable {
  package enum Ending: Hashable, Sendable {
    case finished(WorkOutcome)
    /// The worker gave it back.
    case released
    /// It was not renewed in time.
    case expired
    /// This node lost the runner or is shutting down. The lease stays valid, and the next owner resumes it.
    case detached
  }

  package let lease: JobLease
  /// When the lease expires unless it is renewed.
  package private(set) var end: ContinuousClock.Instant
  package private(set) var ending: Ending?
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
  package mutating func close(_ number: UInt64, by ending: Ending, at now: ContinuousClock.Instant) -> Bool {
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
  private func enforcingTimeout(_ ending: Ending, seconds: Double) -> Ending {
    if case .finished(let outcome) = ending, outcome.cause == .timeout, !outcome.isSuccess { return ending }
    guard hasTimedOut, let failure = JobFailure(.timedOut, timeoutSeconds: seconds) else { return ending }
    return .finished(WorkOutcome(.error(failure.reason), cause: .timeout))
  }

  package mutating func stop(_ reason: String) { stopReason = stopReason ?? reason }

  package mutating func detach() { ending = ending ?? .detached }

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
  package func step(for record: JobRecord, _ settings: RunnerSettings, fraction: Double, at now: Timestamp)
    -> JobTransition?
  {
    guard let ending, ending != .detached else { return nil }
    if let stopReason { return .finish(.failed, .error(stopReason), nil, at: now) }
    switch enforcingTimeout(ending, seconds: record.job.timeoutSeconds) {
    case .detached: return nil
    case .released: return .putBack(at: now)
    case .expired:
      let maximum = settings.retryPolicy(of: record.job).maxAttempts ?? 1
      let reason = "its worker \(lease.worker) was lost while it ran"
      if settings.onNodeLoss == .requeue, record.attempt < maximum { return .requeue(at: now, reason: reason) }
      return .finish(.failed, .error("\(reason) (attempt \(record.attempt) of \(maximum))"), nil, at: now)
    case .finished(let outcome):
      guard case .error(let text) = outcome.result else { return .finish(.completed, outcome.result, nil, at: now) }
      if let next = settings.nextAttempt(of: record, after: outcome.condition, fraction: fraction, at: now) {
        return .retryAfterBackoff(text, notBefore: next, at: now)
      }
      return .finish(outcome.cause == .timeout ? .timeout : .failed, outcome.result, nil, at: now)
    }
  }
}
