import ExactText

/// Finds the schedules that cannot fire, and the runs that fail, take too long or are lost.
struct ScheduleProblems: NodeComponent, ProblemDetector {
  let core: NodeCore
  let schedules: ScheduleDirectory

  func problems(in check: ProblemCheck) -> [Problem] {
    failingSchedules + runProblems + schedules.problemsOfRuns + schedules.problemsOfBackfills
  }

  var failingSchedules: [Problem] {
    schedules.problems.map { name, cause in
      let runner = schedules[name]?.schedule.job.runner
      let lacksOwner = runner.flatMap(view.claim).map { !view.isPresent($0.owner) } ?? false
      return Problem(
        .scheduleFailing, subject: name.rawValue, runner: runner, cause: cause,
        remedy: lacksOwner
          ? "start a node that may own its runner, or wait for a peer to take over"
          : "correct the schedule or its runner, or pause the schedule")
    }
  }

  private var runProblems: [Problem] {
    let now = core.store.time.now.milliseconds / 1000
    return schedules.runNotes.all.filter { view.keepsRunNotes(of: $0.runner) }.compactMap { $0.problem(at: now) }
  }
}

extension ScheduleDirectory {
  /// The schedules whose runs keep failing, take too long or hold up later ones.
  fileprivate var problemsOfRuns: [Problem] {
    let failing = streaks.all.keys.compactMap { key -> Problem? in
      let name = ScheduleName(trusted: key.rawValue)
      guard let time = lastingFailure(of: name)?.times.last else { return nil }
      let run = Schedule.id(of: name, at: time)
      return problem(
        .scheduleRunsFailing, of: name, "its last \(FailureStreak.threshold) runs have failed, most recently \(run)",
        "see why with `job show \(run)`; then correct the job, or pause the schedule")
    }
    let late = overdue.flatMap { name, found in
      [
        found.slow.flatMap {
          problem(.scheduleSlow, of: name, $0, "check the run with `job logs`; stop it, or raise --warn-after")
        },
        found.blocked.flatMap {
          problem(
            .scheduleBlocked, of: name, $0,
            "stop that run if it hangs; otherwise run the schedule less often, or raise --late-after")
        },
      ]
    }
    return failing + late.compactMap(\.self)
  }

  /// A failure counts until its run is retried, or the backfill is repeated or cancelled.
  fileprivate var problemsOfBackfills: [Problem] {
    backfills.compactMap { name, status in
      let (progress, cancel) = (status.progress, "`schedule backfill \(name) --cancel`")
      if status.backfill.isCancelled { return nil }
      if progress.isStuck, let obstacle = progress.obstacle {
        return problem(
          .backfillFailing, of: name, "it cannot continue: \(obstacle)", "correct that, or end it with \(cancel)")
      }
      guard progress.failed > 0 else { return nil }
      let first = progress.failures.first.map { ", first \(Schedule.id(of: name, at: $0))" } ?? ""
      return problem(
        .backfillFailing, of: name, "\(progress.failed) of its \(status.backfill.total) runs failed\(first)",
        "see why with `job show`; then repeat the backfill, or accept the gaps with \(cancel)")
    }
  }

  private func problem(_ kind: Problem.Kind, of name: ScheduleName, _ cause: String, _ remedy: String) -> Problem? {
    self[name].map {
      Problem(kind, subject: name.rawValue, runner: $0.schedule.job.runner, cause: cause, remedy: remedy)
    }
  }
}
