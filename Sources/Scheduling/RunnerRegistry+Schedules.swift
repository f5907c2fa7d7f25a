import Gossip

// What schedules need to know about runners, jobs and members.

extension RunnerRegistry {
  /// Whether this node owns a runner, as far as it knows.
  nonisolated func isOwner(of name: RunnerName) -> Bool { view.claim(of: name)?.owner == node.member }

  /// Whether this node can find the jobs that a member has stored.
  nonisolated func reachesStore(of member: MemberName?) -> Bool {
    member.map { view.isPresent(routing.reader(of: $0.nodeName).member) } ?? store.isRemote
  }

  /// For how many schedules a background task reads at a time. Their reads share the round trips to a shared store.
  nonisolated var concurrentLookups: Int { store.isRemote ? 128 : 16 }

  /// The times of a schedule's latest firing with a job, of its triggers and of its backfill's active runs. They
  /// change with each new run.
  nonisolated func runTimes(of entry: ScheduleDirectory.Entry) -> [Int64] {
    let notes = schedules.notes(of: entry.schedule.name)
    return [entry.last?.jobTime ?? Firing.noJob] + notes.triggers + (notes.backfill?.progress.active ?? [])
  }

  /// Waits until the clock of the schedules no longer shows this second.
  package nonisolated func waitForScheduleTime(after second: Int64) async throws(SupervisorError) {
    while scheduleTime == second {
      do { try await loop.sleep(for: .milliseconds(20)) } catch { throw .store(.cancelled) }
    }
  }

  /// Why a schedule cannot create or start jobs; `nil` if it can, or is paused.
  package func problem(of schedule: Schedule) async -> String? {
    guard !schedule.isPaused else { return nil }
    if let template = schedule.template {
      if let problem = template.problem(with: catalog.templates[template.name]) { return problem }
      for name in schedule.runners where view.claim(of: name) == nil { return "runner \"\(name)\" does not exist" }
    }
    let name = schedule.job.runner
    guard let owner = view.claim(of: name)?.owner else { return "runner \"\(name)\" does not exist" }
    guard owner == node.member else {
      // An owner that has lost only its peers keeps its lease, and continues to fire.
      if view.ownership.isStopped(owner), await !leaseholders.contains(NodeName(trusted: owner.rawValue), in: store) {
        return "node \"\(owner.rawValue)\", which owns runner \"\(name)\", is down"
      }
      return schedules.notes(of: schedule.name).problem.flatMap { $0.author == owner ? $0.reason : nil }
    }
    if case .cron(_, let zone) = schedule.timing, !Schedule.isKnown(zone: zone) {
      return "node \"\(node)\" cannot read time zone \(zone); install tzdata, or tzdata-legacy for a former name"
    }
    if schedule.template == nil, let runner = await local.runners[name] {
      do throws(SupervisorError) { _ = try await runner.check(schedule.job) } catch { return "\(error)" }
    }
    return schedules.firingError(of: schedule) ?? schedules.lateness(of: schedule.name)
  }

  /// Checks a schedule that was just changed against this node's executors, because another owner reports its problem
  /// only later. That node may have other executors, so this is a warning.
  package func earlyWarning(about schedule: Schedule) async -> String? {
    let name = schedule.job.runner
    guard schedule.template == nil, let queue = queue(of: name) else { return nil }
    if let warning = await missingExecutor(of: schedule.job, queue: queue, overrides: catalog[name]) {
      return warning
    }
    guard !isOwner(of: name), await problem(of: schedule) == nil else { return nil }
    let reason = await problem(of: schedule.job, queue: queue, overrides: catalog[name])
    return reason.map { "could not run on this node: \($0)" }
  }

  /// The ways in which a schedule that creates jobs may still not do what its author expects.
  package nonisolated func warnings(about schedule: Schedule) -> [String] {
    var warnings = catalog.isHeld ? [RestoreHold.notice] : []
    if case .cron(let cron, _) = schedule.timing, let warning = cron.warning { warnings.append(warning) }
    warnings += ScriptWarnings.about(schedule.job)
    let notes = schedules.notes(of: schedule.name)
    if notes.source == .removedFromConfig, let node = notes.sourceNode {
      let remedy = schedule.isPaused ? ", so it is paused; delete it, or resume it" : "; delete it, or update it"
      warnings.append("no longer in the configuration of node \"\(node.rawValue)\"\(remedy) to keep it")
    }
    for runner in schedule.runners where isSuspended(runner) {
      let isStopped = view.claim(of: runner)?.state == .stopped
      warnings.append("runner \"\(runner)\" is \(isStopped ? "stopped" : "paused"), so the jobs stay queued")
    }
    return warnings
  }

  /// Whether a runner is stopped or paused.
  nonisolated func isSuspended(_ runner: RunnerName) -> Bool {
    view.claim(of: runner)?.state == .stopped || catalog.all[runner]?.isPaused == true
  }

  /// Stops a job of this runner, and its steps on any runner.
  func stop(scheduled id: JobID, of runner: RunnerName) async throws(SupervisorError) {
    let scope = JobScope(runners: [runner])
    let target = try await ChangeTarget { () async throws(SupervisorError) in
      try await runControl.stop(job: id, of: scope)
    }
    if target == .run { try await runControl.stop(id, of: .all) }
  }

  /// Stops the triggered runs and the firing at `former`, to make way for a new run.
  /// - Throws: the error with which the new run would be refused, before anything is stopped.
  package func replaceRuns(of schedule: Schedule, including former: Int64?, by new: TemplateRun)
    async throws(SupervisorError)
  {
    let earlier = try await unfinishedRuns(of: schedule, including: former)
      .map { Schedule.id(of: schedule.name, at: $0) }.filter { $0 != new.root.id }
    if earlier.isEmpty { return }
    let ending = try await jobsOutOfTheWay(afterStopping: earlier)
    for case let error? in await submissions.rehearse(new.jobs, without: ending) { throw error }
    for run in earlier {
      do { try await stop(scheduled: run, of: schedule.job.runner) } catch {
        // `LostRuns` ends a run on a node that is down when that node returns.
        if case .ownerUnreachable(let nodes, _) = error, await !isLinked(nodes) { continue }
        // The job may be between two owners. Other errors mean that it has ended.
        if error.isTransient { throw error }
      }
    }
  }

  /// Returns the unfinished jobs of these runs, except those that still hold their unique key once they are stopped.
  private func jobsOutOfTheWay(afterStopping runs: [JobID]) async throws(SupervisorError) -> [JobID] {
    var records: [JobRecord] = []
    for run in runs {
      guard let root = try await runControl.record(run) else { continue }
      records.append(root)
      if root.job.steps != nil { records += try await runControl.steps(of: run, in: [.created, .queued, .running]) }
    }
    let now = store.time.now.milliseconds
    let freed = records.filter { record in
      if record.outlivesStop { return false }
      guard let key = record.job.options?.unique else { return true }
      return !key.states.contains(.failed) && Double(now - record.createdAt.milliseconds) >= key.seconds * 1000
    }
    return freed.map(\.job.id)
  }

  /// Returns the times of a schedule's unfinished runs, among the triggered ones and the firing at `time`.
  package func unfinishedRuns(of schedule: Schedule, including time: Int64?) async throws(SupervisorError) -> [Int64] {
    var times = Set(schedules.notes(of: schedule.name).triggers)
    if let time, time != Firing.noJob { times.insert(time) }
    var unfinished: [Int64] = []
    for time in times.sorted() where try await isUnfinished(at: time, schedule) { unfinished.append(time) }
    return unfinished
  }

  /// Whether one of these nodes has a working link, so that it was only slow to respond.
  func isLinked(_ nodes: [NodeName]) async -> Bool {
    let linked = await view.cluster?.linked ?? []
    return nodes.contains { linked.contains($0.member) }
  }

  /// Returns whether the job of the firing at `time` exists and has not ended. A job that is stored on a node that
  /// is down counts as ended; otherwise the schedule would stall until that node returns.
  func isUnfinished(at time: Int64, _ schedule: Schedule) async throws(SupervisorError) -> Bool {
    do {
      let job = try await jobs.summary(Schedule.id(of: schedule.name, at: time))
      return job.runner == schedule.job.runner && !job.status.isFinal
    } catch {
      switch error {
      case .ownerUnreachable(let nodes, _): if await isLinked(nodes) { throw error }
      case .nodeNotReached(let node, _), .callLost(let node, _): if await isLinked([node]) { throw error }
      default: if error.isTransient { throw error }
      }
      return false
    }
  }
}
