import EventLoop
import Gossip
import Logging

/// Decides what becomes of the runs that are noted as lost or stopped, once their nodes return or are forgotten.
struct LostRuns: Sendable {
  let registry: RunnerRegistry
  let history: ScheduleHistory
  let logger: Logger

  private var notes: RunNotes { registry.schedules.runNotes }
  /// For how long the jobs of a forgotten node are still expected.
  private static var keptSeconds: Int64 { 30 * 86_400 }

  /// Runs until it is cancelled.
  func run() async {
    await registry.loop.repeating("settle a lost run", every: .milliseconds(250), first: .zero, logger: logger) {
      let seen = registry.view.changeCount
      let own = notes.all.filter { $0.state != .waiting && registry.view.keepsRunNotes(of: $0.runner) }
      let errors = await failures(of: own, atOnce: 16, on: registry.loop) { (note) async throws(SupervisorError) in
        try await self.settle(note)
      }
      if let error = errors.compactMap(\.self).first { throw error }
      let isActive = own.contains { $0.state == .lost || $0.state == .stopped || isBack($0) }
      if registry.view.changeCount == seen { _ = await registry.view.change(within: .seconds(isActive ? 1 : 60)) }
    }
  }

  private func isBack(_ note: RunNote) -> Bool {
    note.state != .outOfOrder && note.nodes.contains { registry.view.isPresent($0.member) }
  }

  private func isForgotten(_ note: RunNote) -> Bool {
    let ownership = registry.view.ownership
    return note.nodes.contains { ownership.members[$0.member] == nil && !ownership.absent.contains($0) }
  }

  private func settle(_ note: RunNote) async throws(SupervisorError) {
    let schedule = Schedule.firing(of: note.run).flatMap { registry.schedules[$0.0]?.schedule }
    let age = registry.scheduleTime - note.since
    if note.state == .stopped {
      if isBack(note) || isForgotten(note) { try await finishStop(note, schedule) }
      return
    }
    guard let schedule, age < (note.state == .outOfOrder ? RunNote.reportedSeconds : Self.keptSeconds) else {
      return try await notes.replace(note, with: nil)
    }
    if note.state == .outOfOrder { return }
    if !note.isOvertaken, await isOvertaken(note.run, schedule) {
      var next = note
      next.isOvertaken = true
      return try await notes.replace(note, with: next)
    }
    // A run that was being triggered during the failure appears on a live node.
    guard isBack(note) || note.state == .lost else { return }
    do throws(SupervisorError) { try await resume(registry.jobs.details(note.run), note, schedule) } catch {
      switch error {
      case .store(.notFound(note.run)): try await giveUp(note, schedule)
      // Its node, or an unrelated one, is still down.
      case .ownerUnreachable:
        if note.state == .lost, isForgotten(note), !isDown(note) { try await giveUp(note, schedule) }
      default: throw error
      }
    }
  }

  private func isDown(_ note: RunNote) -> Bool { note.nodes.contains(where: registry.view.ownership.absent.contains) }

  /// Whether a later run has begun, under a policy that orders runs.
  private func isOvertaken(_ run: JobID, _ schedule: Schedule) async -> Bool {
    guard schedule.overlap != .allow, let (_, time) = Schedule.firing(of: run),
      registry.schedules.recentFirings[schedule.name].keys.contains(where: { $0 > time })
    else { return false }
    let runs = await registry.runs(of: [schedule], limit: ScheduleRun.maximumKept).runs[schedule.name] ?? []
    return runs.contains { other in
      guard other.time > time, let status = JobStatus(exactly: other.outcome) else { return false }
      return status == .running || status.isFinal
    }
  }

  /// Applies the overlap policy to a run that has returned.
  private func resume(_ root: JobDetails, _ note: RunNote, _ schedule: Schedule) async throws(SupervisorError) {
    let (job, status) = (root.record.job, root.record.status)
    let hasSteps = job.steps != nil
    var hasWork = !status.isFinal
    if hasSteps, note.isOvertaken { hasWork = try await registry.runControl.hasUnfinishedSteps(job.id) }
    guard note.isOvertaken, hasWork, schedule.overlap != .allow else { return try await notes.replace(note, with: nil) }
    guard schedule.overlap != .queue else {
      // A single job takes its turn by its limit key.
      let next = note.entering(hasSteps ? .waiting : .outOfOrder, at: registry.scheduleTime)
      return try await notes.replace(note, with: next)
    }
    if !status.isFinal {
      guard try await end(overtaken: root, note) else { return }
    }
    if hasSteps { try await registry.runControl.stopCompletely(job.id) }
    try await release(stopped: note, schedule)
  }

  /// Drops the note of a stopped run. Its `always` steps wait for their turn, or they would clean up under a later run.
  private func release(stopped note: RunNote, _ schedule: Schedule?) async throws(SupervisorError) {
    var next: RunNote?
    if let schedule, schedule.overlap != .allow,
      try await registry.runControl.steps(of: note.run, in: [.queued]).contains(where: \.outlivesStop)
    {
      next = RunNote(.waiting, run: note.run, runner: note.runner, at: registry.scheduleTime)
    }
    try await notes.replace(note, with: next)
  }

  /// - Returns: `false` if the job is still on its way to this node.
  private func end(overtaken root: JobDetails, _ note: RunNote) async throws(SupervisorError) -> Bool {
    let job = root.record.job
    let runner = await registry.local.runners[job.runner]
    do throws(SupervisorError) {
      if let runner, root.node == registry.node {
        let nodes = note.nodes.map(\.rawValue).joined(separator: " or ")
        try await runner.stop(job.id, reason: "overtaken by a later run of its schedule while node \(nodes) was down")
      } else if runner == nil || root.record.status == .running {
        try await registry.jobs.stop(job.id)
      } else {
        return false
      }
    } catch .store(.wrongState) {}
    return true
  }

  /// Handles a run that no member has.
  private func giveUp(_ note: RunNote, _ schedule: Schedule) async throws(SupervisorError) {
    guard let (_, time) = Schedule.firing(of: note.run) else { return }
    if !isForgotten(note) {
      // The node that has returned is about to create the job.
      let last = registry.schedules[schedule.name]?.last
      if last?.owed.contains(where: { $0.time == time }) == true || last?.time == time && last?.isDone == false {
        return
      }
      // A run without an outcome has not been skipped or deleted. Its node has returned with another disk.
      let hasOutcome = registry.schedules.notes(of: schedule.name).runs.contains { $0.time == time }
      let isReported = registry.scheduleTime - note.since < RunNote.reportedSeconds
      guard note.state == .lost ? isBack(note) && !hasOutcome : isReported else {
        return try await notes.replace(note, with: nil)
      }
    }
    guard note.state == .lost, await history.record([.lost(at: time)], of: schedule.name) else { return }
    // The note would withhold an `always` step for weeks.
    if note.isOvertaken { try await registry.runControl.stopSteps(of: note.run, force: true) }
    try await notes.replace(note, with: note.entering(.forgotten, at: registry.scheduleTime))
  }

  /// Stops the jobs that a client's stop could not reach.
  private func finishStop(_ note: RunNote, _ schedule: Schedule?) async throws(SupervisorError) {
    // While other notes were settled, this stop may have ended, and its job may have been retried.
    guard notes[note.run] == note else { return }
    var isComplete = true
    for id in note.steps.isEmpty ? [note.run] : note.steps {
      do throws(SupervisorError) {
        if id != note.run, try await registry.jobs.details(id).record.outlivesStop { continue }
        let target = try await ChangeTarget { () async throws(SupervisorError) in
          try await registry.routing.stop(id, of: .all)
        }
        if target == .run { try await registry.runControl.stopCompletely(id) }
      } catch {
        switch error {
        case .store(.wrongState): break
        case .store(.notFound):
          if id == note.run { try await registry.runControl.stopSteps(of: id) }
          guard isForgotten(note), let (name, time) = Schedule.firing(of: id) else { break }
          if await !history.record([.lost(at: time)], of: name) { isComplete = false }
        case .ownerUnreachable: isComplete = false
        default: throw error
        }
      }
    }
    if isComplete { try await release(stopped: note, schedule) }
  }
}

extension ScheduleRun {
  static func lost(at time: Int64) -> ScheduleRun { ScheduleRun(time: time, outcome: "lost") }
}
