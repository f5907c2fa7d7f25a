/// Why an attempt is to end early.
package enum AttemptStop: Sendable {
  /// The job is to fail. `key` names the API key that asked for that.
  case requested(String, EndCause, key: String?)
  case shutdown(String)
  /// The node has lost its lease on a shared store.
  case fenced(String)

  package var reason: String {
    switch self {
    case .requested(let reason, _, _), .shutdown(let reason), .fenced(let reason): reason
    }
  }
}

/// What becomes of a job after an attempt.
package struct AttemptVerdict: Hashable, Sendable {
  package let step: JobTransition
  /// `nil` if the attempt succeeded or was given back.
  package let cause: EndCause?
  /// For the history, if `step` cannot carry it.
  package var reason: String?

  /// From this many interruptions on, a fence uses up an attempt, so that a job which causes it cannot repeat for ever.
  package static let freeInterruptions = 20
}

extension AttemptReport {
  /// Decides the outcome of an attempt, whether the owner, a peer or a remote worker executed it.
  ///
  /// A job that ended by itself keeps its outcome even if a stop was pending, but is not retried. One that the stop has
  /// reached is reported as `interrupted`, whatever its exit status.
  /// - Parameters:
  ///   - record: the job as this attempt started it.
  ///   - fraction: random, from 0 up to 1, for the jitter of the backoff before a retry.
  ///   - now: the current time on the store's clock.
  /// - Returns: `nil` if the attempt is left to the next owner.
  package func verdict(
    for record: JobRecord, _ settings: RunnerSettings, stop: AttemptStop?, fraction: @autoclosure () -> Double,
    at now: Timestamp
  ) -> AttemptVerdict? {
    func fail(_ reason: String, _ cause: EndCause) -> AttemptVerdict {
      AttemptVerdict(
        step: .finish(cause == .timeout ? .timeout : .failed, .error(reason), output, at: now), cause: cause)
    }
    func failUnlessAllowed(_ reason: String, _ cause: EndCause) -> AttemptVerdict {
      guard record.job.rules.allowsFailure else { return fail(reason, cause) }
      return AttemptVerdict(step: .finish(.completed, .success(""), output, at: now), cause: cause, reason: reason)
    }
    func lose(_ known: String?) -> AttemptVerdict {
      let loss =
        known ?? record.lease.map { "its \($0.role) \($0.worker) was lost while it ran" }
        ?? "its node stopped while it ran"
      let (count, maximum) = (record.countedAttempts, settings.retryPolicy(of: record.job).maxAttempts ?? 1)
      if settings.onNodeLoss == .requeue, count < maximum {
        return AttemptVerdict(step: .requeue(at: now, reason: loss), cause: .lost)
      }
      return fail(end == .fenced && record.lease == nil ? loss : "\(loss) (attempt \(count) of \(maximum))", .lost)
    }
    switch (end, stop) {
    case (.detached, _): return nil
    case (.finished(let outcome), _):
      if record.job.rules.isCondition, let decision = outcome.decision(of: record.job) {
        return AttemptVerdict(step: .finish(.completed, decision, output, at: now), cause: nil)
      }
      guard case .error(let text) = outcome.result else {
        return AttemptVerdict(
          step: .finish(.completed, outcome.result, output, at: now), cause: nil, reason: leftovers?.note)
      }
      let cause = outcome.condition.cause
      let next = settings.nextAttempt(
        of: record, after: outcome.condition, advice: advice, fraction: fraction(), at: now)
      guard let next else { return failUnlessAllowed(text, cause) }
      if case .requested(let reason, let cause, _)? = stop { return fail(reason, cause) }
      return AttemptVerdict(step: .retryAfterBackoff(text, notBefore: next, at: now), cause: cause)
    case (_, .requested(let reason, let cause, _)?): return fail(reason, cause)
    case (.released, _): return AttemptVerdict(step: .putBack(at: now), cause: nil)
    case (.aborted(let error), _): return failUnlessAllowed(error, .error)
    case (.expired, _): return lose(doubt)
    case (.fenced, _):
      guard settings.allowsRestart(of: record.job), record.interruptions < AttemptVerdict.freeInterruptions else {
        return lose(summary)
      }
      return AttemptVerdict(step: .interrupt(at: now), cause: .interrupted, reason: summary)
    case (.interrupted(let reason), _):
      guard settings.allowsRestart(of: record.job) else { return fail(reason, .interrupted) }
      // `work.release` promises a remote worker that the attempt number is not used up.
      if let lease = record.lease, lease.peer == nil { return AttemptVerdict(step: .putBack(at: now), cause: nil) }
      return AttemptVerdict(step: .interrupt(at: now), cause: .interrupted)
    }
  }
}

extension RetryCondition {
  fileprivate var cause: EndCause {
    switch self {
    case .timeout: .timeout
    case .signal: .signal
    case .exitStatus: .exit
    case .failed: .error
    }
  }
}
