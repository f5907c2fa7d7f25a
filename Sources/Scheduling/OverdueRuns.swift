/// Finds the runs of one schedule that exceed its `warn_after`, or that hold up later ones beyond its `late_after`.
struct OverdueRuns: Sendable {
  private(set) var findings = ScheduleDirectory.Overdue()
  /// The oldest run that was running at the latest search.
  private(set) var oldest: JobID?
  /// The slow run, which stays so between its attempts.
  private var slow: JobID?
  /// When a pause last explained the wait, in seconds since 1970.
  private var pausedAt: Int64 = 0

  /// - Parameter latest: the schedule's latest jobs, newest first.
  mutating func update(_ schedule: Schedule, latest: [JobSummary], _ registry: RunnerRegistry) async throws {
    let now = registry.scheduleTime
    if schedule.isPaused || registry.catalog.isHeld || schedule.runners.contains(where: registry.isSuspended) {
      pausedAt = now
    }
    guard oldest != nil || findings != .init() || mayBeOverdue(schedule, latest, at: now) else { return }
    oldest = try await registry.oldestRunning(of: schedule)
    var starts: [JobID: Timestamp] = [:]
    // A queued job may be between two attempts.
    let queued = schedule.template?.hasSteps == true ? nil : latest.last { $0.status == .queued }?.id
    for case let run? in Set([oldest, slow, queued]) { starts[run] = try await registry.start(ofRun: run) }

    (slow, findings.slow) = (nil, nil)
    if let limit = schedule.warnAfterSeconds, let (run, start) = starts.min(by: { $0.value < $1.value }),
      now - start.milliseconds / 1000 > limit
    {
      (slow, findings.slow) = (run, "run \(run) has been running for over \(limit) s, since \(start)")
    }

    let (limit, deadline) = (schedule.lateAfterSeconds, now - schedule.lateAfterSeconds)
    // `LateRuns` reports the waits that have another cause.
    guard pausedAt < deadline, registry.schedules.lateness(of: schedule.name) == nil else {
      findings.blocked = nil
      return
    }
    let waiting = try await registry.waitingRun(of: schedule, dueBefore: deadline)
    guard let oldest, let start = starts[oldest] else {
      // A backlog has a moment between two runs.
      if waiting == nil { findings.blocked = nil }
      return
    }
    let blocker = "run \(oldest), which started at \(start)"
    if waiting != nil {
      findings.blocked = "runs have waited for over \(limit) s, now for \(blocker)"
    } else if schedule.overlap == .skip, schedule.next(after: start.milliseconds / 1000) ?? .max < deadline {
      findings.blocked = "firings have been skipped for over \(limit) s because of \(blocker)"
    } else {
      findings.blocked = nil
    }
  }

  /// Spares most schedules the search.
  private func mayBeOverdue(_ schedule: Schedule, _ latest: [JobSummary], at now: Int64) -> Bool {
    let limit = min(schedule.lateAfterSeconds, schedule.warnAfterSeconds ?? .max)
    if latest.contains(where: { !$0.status.isFinal && now - $0.createdAt.milliseconds / 1000 > limit }) { return true }
    // An older run may be unfinished.
    guard latest.count >= ScheduleRun.maximumKept else { return false }
    return latest.last?.status.isFinal == false || schedule.overlap == .allow && schedule.warnAfterSeconds != nil
  }
}

extension RunnerRegistry {
  fileprivate func oldestRunning(of schedule: Schedule) async throws(SupervisorError) -> JobID? {
    var (query, runs) = (JobQuery(limit: 1000, parts: []), [JobID]())
    (query.runner, query.status) = (schedule.job.runner, .running)
    // A closing job is queued while the steps run.
    if schedule.template?.hasSteps == true { (query.status, query.contextID) = (.queued, schedule.job.contextID) }
    query.callerID = schedule.job.callerID
    repeat {
      let page = try await lists.query(query)
      runs += page.jobs.map(\.job.id).filter { Schedule.firing(of: $0)?.0 == schedule.name }
      query.cursor = page.next
    } while query.cursor != nil
    return runs.filter { schedules.runNotes[$0]?.withholdsJobs != true }.min()
  }

  /// When an unfinished run began, or began again after it had ended.
  fileprivate func start(ofRun id: JobID) async throws(SupervisorError) -> Timestamp? {
    let run: JobDetails
    do { run = try await jobs.details(id) } catch {
      // It was deleted, or is lost with its node.
      if case .ownerUnreachable(let nodes, _) = error, await !isLinked(nodes) { return nil }
      if error.isTransient { throw error }
      return nil
    }
    let kind: JobEvent.Kind = run.record.job.steps == nil ? .started : .queued
    let current = run.history.reversed().prefix { $0.kind.status?.isFinal != true }
    return run.record.status.isFinal ? nil : current.last { $0.kind == kind }?.at ?? run.record.startedAt
  }

  /// Returns a run that was due before `time`, and has never started.
  fileprivate func waitingRun(of schedule: Schedule, dueBefore time: Int64) async throws -> JobID? {
    let time = max(0, time - Int64(schedule.jitterSeconds))
    let status: JobStatus = schedule.template?.hasSteps == true ? .created : .queued
    let jobs = try await localJobs.survey.jobs(of: [schedule.name], until: time, limit: ScheduleRun.maximumKept)
    for job in jobs where job.runner == schedule.job.runner && job.status == status {
      if job.createdAt.milliseconds / 1000 < time, try await localJobs.record(job.id).attempt == 0 { return job.id }
    }
    return nil
  }
}
