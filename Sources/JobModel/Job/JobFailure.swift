import Glibc

/// The failure of an attempt: its final status, its error text and the `retry_on` condition that it matches.
package struct JobFailure: Hashable, Sendable {
  package var status = JobStatus.failed
  package let reason: String
  package let condition: RetryCondition
  package var exitStatus: Int64?

  /// Returns `nil` for an attempt that succeeded, was stopped or lost, or never started.
  /// - Parameter timeoutSeconds: the job's effective timeout.
  package init?(_ ending: JobEnding, timeoutSeconds: Double) {
    switch ending {
    case .exited(0), .notStarted, .lost, .stopped: return nil
    case .exited(let code):
      reason = "exit status \(code)"
      condition = .exitStatus(UInt8(truncatingIfNeeded: code))
      exitStatus = code
    case .signalled(let signal):
      reason = "killed by signal \(signal) (\(SignalName.of(signal)))"
      condition = .signal
    case .outOfProcessorTime(let limit, let signal):
      // SIGXCPU indicates the CPU limit, but a SIGKILL may also have come from elsewhere.
      let cause = signal == SIGKILL ? "perhaps since it" : "it"
      let excess = "\(cause) used more processor time than limits.cpu_seconds (\(limit))"
      reason = "killed by signal \(signal) (\(SignalName.of(signal))): \(excess)"
      condition = .signal
    case .timedOut:
      status = .timeout
      reason = "timed out after \(timeoutSeconds) s"
      condition = .timeout
    case .probablyOutOfMemory(let end):
      guard let failure = JobFailure(end, timeoutSeconds: timeoutSeconds) else { return nil }
      reason = "\(failure.reason): probably out of memory"
      (condition, exitStatus) = (failure.condition, failure.exitStatus)
    case .overDeclaredMemory(let bytes):
      reason = "out of memory: it used more than the \(sizeText(bytes)) of its resources"
      condition = .signal
    case .outOfMemory(let byOwnLimit):
      reason =
        byOwnLimit
        ? "killed by the kernel: it used more memory than limits.memory_max_bytes"
        : "killed by the kernel: its machine, or the systemd unit of its node, had no memory left"
      condition = .signal
    }
  }
}
