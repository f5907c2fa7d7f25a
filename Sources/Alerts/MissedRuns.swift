import Registry

/// The latest miss of each schedule. Only the schedules that have changed are read again.
struct MissedRuns {
  private var misses: [ScheduleName: AlertEvent] = [:]
  private var seen: UInt64?

  mutating func events(in schedules: ScheduleDirectory) -> [AlertEvent] {
    let (changed, count) = schedules.changeLog.changes(since: seen)
    seen = count
    for name in changed ?? Set(schedules.definitions.keys).union(misses.keys) {
      misses[name] = schedules[name].flatMap { AlertEvent.miss(of: $0.schedule, in: schedules.notes(of: name)) }
    }
    return Array(misses.values)
  }
}
