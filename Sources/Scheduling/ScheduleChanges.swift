/// Tells a periodic task which schedules to look at, so that those which merely exist cost it nothing.
struct ScheduleChanges: Sendable {
  private var seen: (view: UInt64, directory: UInt64)?
  private var unvisited: [ScheduleName] = []

  /// Returns the schedules whose definition, firing or notes have changed since the previous call. It is `nil` if any
  /// may be affected, as at the first call and after a change of runners or members.
  mutating func take(from registry: RunnerRegistry) -> Set<ScheduleName>? {
    let former = seen
    let (names, count) = registry.schedules.changeLog.changes(since: former?.directory)
    seen = (registry.view.changeCount, count)
    guard let former, let names else { return nil }
    return registry.view.schedules(changedSince: former.view)?.union(names)
  }

  /// Returns the next few of all schedules in turn, for checks of what changes without notice.
  mutating func nextInTurn(_ count: Int, from registry: RunnerRegistry) -> [ScheduleName] {
    let all = registry.schedules.definitions
    if unvisited.isEmpty || all.count <= count { unvisited = Array(all.keys) }
    let names = Array(unvisited.suffix(count))
    unvisited.removeLast(names.count)
    return names
  }
}
