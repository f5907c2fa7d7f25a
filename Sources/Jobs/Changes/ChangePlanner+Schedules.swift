import EventLoop

extension ChangePlanner {
  /// Returns a note on the scheduled runs in a plan that their schedules would now create differently. A job has its own
  /// copy of the definition, so its retry repeats the old one.
  func noteOnChangedSchedules(in plan: ChangePlan, _ selection: ChangeSelection) async -> ChangeNote? {
    let scheduled = selection.records.filter { Schedule.firing(of: $0.run ?? $0.job.id) != nil }
    if scheduled.isEmpty { return nil }
    let planned = Set(plan.entries.lazy.map(\.id))
    let roots = Set(scheduled.lazy.filter { planned.contains($0.job.id) }.map { $0.run ?? $0.job.id }).sorted()
    let answers = await roots.concurrentMap(atOnce: Self.lookupsAtOnce, on: loop, yieldingEvery: 16) {
      await hasChanged($0)
    }
    let changed = zip(roots, answers).filter(\.1).map(\.0)
    return changed.isEmpty ? nil : ChangeNote(kind: .scheduleChanged, ids: changed)
  }

  /// - Parameter id: a run's only job, or its closing job, which has a digest of the steps.
  private func hasChanged(_ id: JobID) async -> Bool {
    // A key must not learn of other runners' schedules.
    guard let (name, time) = Schedule.firing(of: id), let schedule = runs.schedules[name]?.schedule,
      schedule.runners.allSatisfy(scope.includes(runner:)), let stored = try? await runs.record(id)?.job,
      let current = try? await schedule.run(at: time, of: templates).root
    else { return false }
    // Jitter and overlap only decide when a run starts.
    func untimed(_ job: Job) -> Job { job.undated.changingOptions { ($0.runAt, $0.limit) = (nil, nil) } }
    return untimed(stored) != untimed(current)
  }
}
