import Cluster
import ExactText
import Gossip

/// Follows the runs of one schedule on its runner's owner, and notes those that are overdue or keep failing.
struct RunWatch: Sendable {
  private let registry: RunnerRegistry
  private let records: RecordKeeper
  private var overdue = OverdueRuns()
  /// Whether each of the latest failed jobs was stopped, which is no fault of the job.
  private var stops: [JobSummary: Bool] = [:]

  init(_ registry: RunnerRegistry, _ records: RecordKeeper) { (self.registry, self.records) = (registry, records) }

  /// - Parameter latest: the schedule's latest jobs, newest first.
  /// - Returns: whether nothing is left to follow.
  mutating func check(_ schedule: Schedule, latest: [JobSummary]) async -> Bool {
    do {
      try await overdue.update(schedule, latest: latest, registry)
      registry.schedules.setOverdue(overdue.findings, of: schedule.name)
      var jobs = latest
      // Behind a long backlog, the runs that have ended are not among the latest.
      if latest.last?.status.isFinal == false, let (_, time) = overdue.oldest.flatMap(Schedule.firing(of:)) {
        jobs += try await registry.localJobs.survey.jobs(of: [schedule.name], until: time, limit: latest.count)
      }
      try await countFailures(of: schedule, among: jobs.filter { $0.runner == schedule.job.runner })
    } catch {
      // The store and the links log their outages. The findings stand until a check succeeds.
      return false
    }
    return overdue.oldest == nil && overdue.findings == .init() && latest.allSatisfy(\.status.isFinal)
  }

  private mutating func countFailures(of schedule: Schedule, among jobs: [JobSummary]) async throws {
    let (name, directory) = (schedule.name, registry.schedules)
    let ended = jobs.filter(\.status.isFinal).compactMap { job in Schedule.firing(of: job.id).map { (job, $0.1) } }
    let successes = ended.filter { $0.0.status == .completed }.map(\.1)
    let lastSuccess = max(successes.max() ?? 0, directory.notes(of: name).lastSuccess ?? 0)
    let known = directory.streaks[name.rawValue] ?? FailureStreak()
    var failures: [Int64] = []
    stops = stops.filter { jobs.contains($0.key) }
    // Older jobs may be those of a deleted schedule with this name.
    let earliest = max(lastSuccess + 1, schedule.createdAt, known.isProblem ? known.times[0] : 0)
    for (job, time) in ended where time >= earliest && !known.times.contains(time) {
      if stops[job] == nil {
        stops[job] = try await registry.jobs.details(job.id).history.lastTransition?.cause == .stopped
      }
      if stops[job] == false { failures.append(time) }
    }
    // A failure from a wrong clock would outlast every success.
    var streak = known.times.last ?? 0 > ScheduleRun.latestTime(at: registry.scheduleTime) ? FailureStreak() : known
    streak.update(failures: failures, lastSuccess: lastSuccess)
    if streak == known { return }
    let subject = Record.Subject(kind: .failureStreak, name: ExactText(name.rawValue))
    _ = try await records.change(subject) { [streak] (_, _) throws(Never) in
      streak.times.isEmpty || directory[name] == nil ? .remove(body: []) : .set(body: streak.wireBytes)
    }
  }
}
