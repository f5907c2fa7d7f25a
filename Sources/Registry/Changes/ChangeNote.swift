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
    /// Completed jobs that depend on a retried one.
    case stale
    /// Retried jobs whose contexts are too large to be searched for dependents.
    case unsearched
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
}
