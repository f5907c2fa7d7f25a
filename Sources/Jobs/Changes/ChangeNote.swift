/// Something about a stop or retry that its caller may not expect.
package struct ChangeNote: Sendable {
  package enum Kind: String, Sendable {
    /// Clean-ups that a stop leaves to run.
    case spared
    /// Created jobs, which a stop selects only by their status.
    case notStarted = "not_started"
    /// Completed clean-ups that run again.
    case cleanUpRepeated = "clean_up_repeated"
    /// Clean-ups that follow a retried job, and do not run again.
    case cleanUpLeft = "clean_up_left"
    /// Runs that stay failed although some of their steps are retried.
    case runLeft = "run_left"
    /// Failed jobs that depend on a retried one, and are not retried.
    case dependentLeft = "dependent_left"
    /// Scheduled runs that keep a definition which their schedule or template no longer has.
    case scheduleChanged = "schedule_changed"
    /// Completed jobs that depend on a retried one.
    case stale
    /// Retried jobs whose contexts are too large to be searched for dependents.
    case unsearched
    /// Retried jobs for which the search for dependents in other contexts was incomplete.
    case othersUnsearched = "others_unsearched"
    /// Jobs that someone stopped, and that a filter retries.
    case stopped
    /// Such jobs, and their runs, that were left out on request.
    case stoppedLeft = "stopped_left"
  }

  package let kind: Kind
  package let ids: [JobID]
  /// The jobs or runs whose retry covers what was left out.
  package var retry: [JobID] = []

  private static let mostNamed = 10

  package var message: String {
    let rest = ids.count - Self.mostNamed
    let names =
      ids.prefix(Self.mostNamed).map(\.rawValue).joined(separator: " ") + (rest > 0 ? " and \(rest) more" : "")
    let (one, many): (String, String) =
      switch kind {
      case .spared: ("\(names) has always, so it still runs", "\(names) have always, so they still run")
      case .notStarted:
        ("\(names) was created but not started, so it stays", "\(names) were created but not started, so they stay")
      case .cleanUpRepeated:
        (
          "\(names) has run; if that undid a completed step, that step must be repeated too",
          "\(names) have run; if that undid a completed step, that step must be repeated too"
        )
      case .cleanUpLeft: ("the clean-up \(names) does not run again", "the clean-ups \(names) do not run again")
      case .runLeft: ("the run \(names) stays failed", "the runs \(names) stay failed")
      case .dependentLeft:
        (
          "\(names) depends on a retried job and has failed too, but is not retried",
          "\(names) depend on a retried job and have failed too, but are not retried"
        )
      case .scheduleChanged:
        (
          "\(names) runs with its old command and options, although its schedule or template has changed; \(advice)",
          "\(names) run with their old commands and options, although their schedule or template has changed; \(advice)"
        )
      case .othersUnsearched:
        (
          "the search for dependents of \(names) in other contexts is incomplete, so clean-ups may be left out",
          "the search for dependents of \(names) in other contexts is incomplete, so clean-ups may be left out"
        )
      case .stale:
        (
          "this step completed before the retry, so its result is stale: \(names)",
          "these steps completed before the retry, so their results are stale: \(names)"
        )
      case .stopped:
        (
          "1 selected job was stopped on purpose: \(names)",
          "\(ids.count) selected jobs were stopped on purpose: \(names)"
        )
      case .stoppedLeft: ("skipping 1 stopped job: \(names)", "skipping \(ids.count) stopped jobs: \(names)")
      case .unsearched:
        (
          "the context of \(names) is too large to find all its clean-ups",
          "the contexts of \(names) are too large to find all their clean-ups"
        )
      }
    return ids.count == 1 ? one : many
  }

  /// What to do after `scheduleChanged`.
  private var advice: String {
    let first = ids.first.flatMap(Schedule.firing(of:))?.0
    let isOnly = ids.allSatisfy { Schedule.firing(of: $0)?.0 == first }
    return "`schedule trigger \(isOnly ? first?.rawValue ?? "NAME" : "NAME")` runs the current definition"
  }
}
