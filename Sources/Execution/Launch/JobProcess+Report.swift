import JobModel
import Shell

extension JobProcess {
  /// Describes the attempt, once `run` has returned `ending` and the output is complete.
  func report(_ ending: JobEnding, timeoutSeconds: Double, notesLeftovers: Bool) -> AttemptReport {
    var report = describe(ending, timeoutSeconds: timeoutSeconds)
    report.usage = usage
    if report.end.isSuccess, let (killed, areUnfinished) = leftovers {
      if areUnfinished {
        report.end = .finished(WorkOutcome(.error(killed.failure)))
        // A retry would repeat the work that succeeded, and leave the same processes.
        (report.summary, report.advice) = (killed.failure, .neverRetry)
      } else if notesLeftovers {
        warn(killed.note)
        report.leftovers = killed
      }
    }
    report.isStreamed = isStreamed
    let (stdout, stderr) = replacements
    report.masked = MaskCounts(stdout: stdout, stderr: stderr, result: report.end.isSuccess ? stdout : 0)
    report.times = clock.times
    if !isStreamed { report.output = output }
    if !report.end.isSuccess || hasMoreThanResult { report.unstored = takeLastPieces() }
    return report
  }

  private func describe(_ ending: JobEnding, timeoutSeconds: Double) -> AttemptReport {
    if let failure = JobFailure(ending, timeoutSeconds: timeoutSeconds) {
      let cause: WorkOutcome.Cause? =
        switch failure.condition {
        case .timeout: .timeout
        case .signal: .signal
        case .failed, .exitStatus: nil
        }
      let outcome = WorkOutcome(.error(explained(failure.reason)), exitStatus: failure.exitStatus, cause: cause)
      return AttemptReport(.finished(outcome), summary: failure.reason)
    }
    switch ending {
    case .stopped(let reason): return AttemptReport(.interrupted(reason), summary: reason)
    case .lost(let signal):
      let reason =
        "its launcher " + (signal == 0 ? "ended" : "was killed by signal \(signal) (\(SignalName.of(signal)))")
      return AttemptReport(.aborted(explained(reason)), summary: reason)
    default: return AttemptReport(.finished(WorkOutcome(.success(text), exitStatus: 0)))
    }
  }

  private func explained(_ reason: String) -> String {
    let stderr = StrictScript.withCauseLast(errorEnd)
    return stderr.isEmpty ? reason : "\(reason): \(stderr)"
  }
}
