import Supervisor
import Synchronization

/// Limits what people are told about a schedule that keeps failing to one run an hour.
package final class FailureReminders: Sendable {
  private let schedules: ScheduleDirectory
  /// The run of each schedule's latest reminder, which its replicated streak shows only some seconds later.
  private let latest = Mutex<[ScheduleName: Int64]>([:])

  package init(_ schedules: ScheduleDirectory) { self.schedules = schedules }

  /// Whether the end of a run, or of one of its steps, is left out.
  func mutes(_ job: JobID, _ kind: JobEvent.Kind) -> Bool {
    guard kind != .completed, let (name, time) = job.possibleRuns.lazy.compactMap(Schedule.firing(of:)).first,
      let streak = schedules.lastingFailure(of: name), streak.isContinued(at: time)
    else { return false }
    guard streak.isReminder(at: time) else { return true }
    return latest.withLock { latest in
      latest = latest.filter { abs(time - $0.value) < FailureStreak.reminderSeconds }
      if let reminder = latest[name] { return reminder != time }
      latest[name] = time
      return false
    }
  }
}
