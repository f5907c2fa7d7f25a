import Synchronization

/// Holds each schedule's latest run with leftover processes on this node's runners, until `ScheduleHistory` records it.
///
/// The alternative, reading the history of every completed run, would cost clean runs requests to the store.
package final class LeftoverRuns: Sendable {
  private let runs = Mutex<[ScheduleName: LeftoverRun]>([:])

  /// Nothing takes the runs while there is no schedule, and a client may give its jobs such ids.
  private static let capacity = 10_000

  func add(_ leftovers: LeftoverProcesses, of job: Job) {
    guard let (name, time) = Schedule.firing(of: job.runMark?.run ?? job.id) else { return }
    runs.withLock { runs in
      guard runs[name].map({ $0.time <= time }) ?? (runs.count < Self.capacity) else { return }
      runs[name] = LeftoverRun(time: time, job: job, leftovers: leftovers)
    }
  }

  /// Returns the runs that have been added since the previous call.
  package func take() -> [ScheduleName: LeftoverRun] { runs.withLock { exchange(&$0, with: [:]) } }
}
