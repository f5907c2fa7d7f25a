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

  /// Returns `nil` if there is nothing to record.
  package init?(_ cause: EndCause?, usage: ResourceUsage? = nil) {
    if cause == nil, usage == nil { return nil }
    (self.cause, self.usage) = (cause, usage)
  }
}
