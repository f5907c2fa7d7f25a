import Supervisor

/// Limits what people are told about a schedule: three failed runs in an hour, and then one count an hour, until an
/// hour has passed without a failure. Times are measured from any fixed instant.
struct FailureQuota {
  /// The runs that were left out since a schedule's last message.
  struct Count {
    let schedule: ScheduleName
    /// The times of their firings.
    fileprivate(set) var runs: Set<Int64> = []
    fileprivate(set) var latest: PendingWebhook

    var headline: String {
      let since = Schedule.idSuffix(at: runs.min() ?? 0)
      return
        "Schedule \(schedule): \(runs.count) more \(runs.count == 1 ? "run" : "runs") did not complete since \(since)"
    }
  }

  private struct Entry {
    /// The times of the firings whose failures were sent.
    var sent: Set<Int64> = []
    var isCounting = false
    var count: Count?
    /// When the count is due or, without one, when the entry is forgotten.
    var deadline = Duration.zero
  }

  private var entries: [ScheduleName: Entry] = [:]

  private static let period = Duration.seconds(FailureStreak.reminderSeconds)

  /// Returns whether to send the end of a job now. If not, it is counted.
  /// - Parameter streak: returns the failures in a row of a schedule, if they are a problem. Unlike the quota, they
  ///   outlast a restart.
  mutating func admit(_ message: PendingWebhook, at now: Duration, streak: (ScheduleName) -> FailureStreak?) -> Bool {
    guard message.event.event.kind != .completed,
      let (name, run) = message.event.job.possibleRuns.lazy.compactMap(Schedule.firing(of:)).first
    else { return true }
    var entry = entries[name] ?? Entry()
    defer { entries[name] = entry }
    entry.sent = entry.sent.filter { abs(run - $0) < FailureStreak.reminderSeconds }
    // The steps of a run count once.
    if entry.sent.contains(run) { return true }
    var allowance = FailureStreak.threshold
    if let streak = streak(name), streak.isContinued(at: run) { allowance = streak.isReminder(at: run) ? 1 : 0 }
    if !entry.isCounting {
      entry.deadline = now + Self.period
      if entry.sent.count < allowance { return entry.sent.insert(run).inserted }
      entry.isCounting = true
    }
    var count = entry.count.take() ?? Count(schedule: name, latest: message)
    count.runs.insert(run)
    count.latest = message
    entry.count = count
    return false
  }

  /// Returns the counts that are due, and starts new ones.
  mutating func takeCounts(at now: Duration) -> [Count] {
    var due: [Count] = []
    for (name, entry) in entries where entry.deadline <= now {
      entries[name] = entry.count == nil ? nil : Entry(isCounting: true, deadline: now + Self.period)
      if let count = entry.count { due.append(count) }
    }
    return due
  }
}
