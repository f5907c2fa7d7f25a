import EventLoop

// A client's call makes the steps of a scheduled run wait for its turn, which `PendingRuns` gives.

extension RunControl {
  var notes: RunNotes { schedules.runNotes }
  var now: Int64 { router.core.store.time.now.milliseconds / 1000 }

  /// Returns the schedule that has created a job or its run, which may have been deleted.
  package static func schedule(of job: Job) -> ScheduleName? {
    guard let (name, _) = Schedule.firing(of: job.runMark?.run ?? job.id) else { return nil }
    return job.callerID.isExactly(Schedule.caller(of: name)) ? name : nil
  }

  /// Call this before queueing any job of a run with steps.
  /// - Parameter job: the closing job or a step.
  func awaitTurn(for job: Job) async throws(SupervisorError) {
    guard let run = job.runMark?.run, job.runMark?.role != .job else { return }
    // A step must not undo what was noted about the rest of its run.
    if let note = notes[run], note.state != .waiting, note.state != .outOfOrder {
      guard job.steps != nil else { return }
      try await notes.replace(note, with: nil)
    }
    guard let schedule = Self.schedule(of: job).flatMap({ schedules[$0]?.schedule }), schedule.overlap != .allow,
      // Such a run has the turn, or already waits for it.
      try await !isUnderWay(run)
    else { return }
    try await notes.set(RunNote(.waiting, run: run, runner: schedule.job.runner, at: now))
  }

  /// Call this before a client's start or retry of any job. A closing job is left to the call for its whole run.
  func awaitTurn(forJob id: JobID, of scope: JobScope, isRetry: Bool) async throws(SupervisorError) {
    guard let (name, _) = id.possibleRuns.lazy.compactMap({ Schedule.firing(of: $0) }).first,
      let schedule = schedules[name]?.schedule, schedule.overlap != .allow
    else { return }
    let record = try await routing.record(id, of: scope)
    guard record.job.steps == nil, isRetry ? record.status.isFinal : record.status == .created else { return }
    if record.job.runMark?.role == .step { return try await awaitTurn(for: record.job) }
    // Under the other policies, a single job takes its turn by its limit key.
    guard schedule.overlap == .replace, Self.schedule(of: record.job) == name else { return }
    try await notes.set(RunNote(.waiting, run: id, runner: schedule.job.runner, at: now))
  }

  /// Whether a run has a job that is queued or running.
  package func isUnderWay(_ run: JobID) async throws(SupervisorError) -> Bool {
    if try await record(run)?.status == .queued { return true }
    return try await !steps(of: run, in: [.queued, .running]).isEmpty
  }

  /// Finds the reachable steps of a run without its closing job.
  package func steps(of run: JobID, in statuses: [JobStatus]) async throws(SupervisorError) -> [JobRecord] {
    var (query, found) = (JobQuery(limit: 1000, parts: []), [JobID: JobRecord]())
    query.contextID = run.rawValue
    for status in statuses {
      query.status = status
      repeat {
        let page = try await lists.query(query)
        for step in page.jobs where step.job.runMark?.run == run { found[step.job.id] = step }
        query.cursor = page.next
      } while query.cursor != nil
    }
    return Array(found.values)
  }
}
