import EventLoop

/// How an attempt ended, wherever it was executed.
package enum AttemptEnd: Hashable, Sendable {
  /// The job succeeded, or failed in a way that `retry_on` can match.
  case finished(WorkOutcome)
  /// The job could not be launched or supervised. It is never retried.
  case aborted(String)
  /// Its processes were told to end, for this reason.
  case interrupted(String)
  /// The job is given back, and the attempt does not count.
  case released
  /// The node or worker that executed it could not renew a lease, has killed it, and says so.
  case fenced
  /// The node or worker that executed it was lost.
  case expired
  /// The owner lost the runner or is shutting down. The lease stays valid, and the next owner resumes it.
  case detached

  /// The exit status of the job's process, if it has one.
  package var exitStatus: Int64? { if case .finished(let outcome) = self { outcome.exitStatus } else { nil } }

  /// Whether the job completed.
  package var isSuccess: Bool { if case .finished(let outcome) = self { outcome.isSuccess } else { false } }
}

/// What the executing side tells a job's owner about an attempt.
package struct AttemptReport: Sendable {
  /// Why an attempt that nobody stopped was released.
  package enum Obstacle: Sendable {
    /// The node's lease on a shared store was over before the launch.
    case fenced
    /// The launcher found that a lease was over.
    case late(String)
    /// The machine lacks a resource. `user` is set if the job runs as a user other than the node's.
    case shortage(UVError, user: UInt32?)
  }

  package var end: AttemptEnd
  /// Why the job failed, for the log. Unlike the job's error, it never contains the job's output.
  package var summary: String?
  /// For the history of an expired attempt, if it is not known that its node or worker was lost.
  package var doubt: String?
  /// The attempt's complete output, unless it is stored in pieces.
  package var output: JobOutput?
  /// The part of `output` that is not stored in pieces yet.
  package var unstored: [OutputPiece] = []
  package var obstacle: Obstacle?
  /// If set, `end` applies only once no other node or worker is left to try.
  package var startFault: StartFault?
  package var advice: FailureAdvice?
  /// Whether the output was too large to keep in memory, so that the pieces are its only copy.
  package var isStreamed = false
  package var usage: ResourceUsage?
  /// How long the job had its slot, if the executing side says so.
  package var duration: Duration?

  package init(
    _ end: AttemptEnd, summary: String? = nil, output: JobOutput? = nil, obstacle: Obstacle? = nil,
    usage: ResourceUsage? = nil
  ) {
    self.usage = usage
    self.end = end
    self.summary = summary
    self.output = output
    self.obstacle = obstacle
  }
}

extension RunnerSettings {
  /// Whether a job that was interrupted may start again.
  package func allowsRestart(of job: Job) -> Bool {
    onNodeLoss == .requeue && retryPolicy(of: job).maxAttempts ?? 1 > 1
  }
}

extension AttemptReport {
  /// The site lacks the job's code. The job waits for another, and fails once all have declined it for this long.
  package static func declined(_ reason: String, patience: Duration) -> AttemptReport {
    var report = AttemptReport.notStarted(reason, nil)
    report.advice = .decline(patience: patience)
    return report
  }
}
