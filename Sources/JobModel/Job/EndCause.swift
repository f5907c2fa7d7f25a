/// Why an attempt or a job did not complete. Histories and the API contain the raw values.
package enum EndCause: String, Sendable, CaseIterable {
  /// Its process exited with a status other than 0.
  case exit
  case signal
  case timeout
  /// A client stopped the job or its runner.
  case stopped
  /// Its node or worker ended it in order to shut down.
  case interrupted
  /// Its node or worker was lost.
  case lost
  /// A job that it waited for did not complete.
  case dependency
  /// It did not start before its deadline.
  case expired
  case runnerRemoved = "runner_removed"
  /// Anything else, such as a failed launch or an exception in a worker.
  case error
}

/// What a job's history records about an end, besides the `JobTransition`, whose cases are public.
///
/// A class, so that every pending step of a store grows by only a pointer.
package final class EndDetails: Sendable {
  package let cause: EndCause?
  package let usage: ResourceUsage?
  /// For a `retry`, which undoes an end: the job's timeout from now on.
  package let nextTimeout: Double?
  /// Replaces the step's own reason in the history.
  package let reason: String?
  /// Whether the job must be running. A shared store may have lost the attempt's start, and its output with it.
  package let isOfAttempt: Bool

  /// Returns `nil` if there is nothing to record.
  package init?(_ cause: EndCause?, usage: ResourceUsage? = nil, reason: String? = nil, isOfAttempt: Bool = false) {
    if cause == nil, usage == nil, !isOfAttempt { return nil }
    self.isOfAttempt = isOfAttempt
    (self.cause, self.usage, self.reason, nextTimeout) = (cause, usage, reason, nil)
  }

  /// The details of a step without a cause, such as the release of a start.
  package init(reason: String) {
    isOfAttempt = false
    (cause, usage, self.reason, nextTimeout) = (nil, nil, reason, nil)
  }

  /// The details of a retry that raises a job's timeout; `nil` unless it exceeds the job's own.
  package init?(raising job: Job, toTimeout seconds: Double?) {
    guard let seconds, seconds > job.timeoutSeconds else { return nil }
    isOfAttempt = false
    (cause, usage, reason, nextTimeout) = (nil, nil, "Retried manually with a timeout of \(seconds) s", seconds)
  }
}
