import Cluster
import Gossip
import Supervisor

// Notes: what an operator should know, although nothing is wrong yet. They leave the exit status of `status` alone.

extension SupervisorAPI {
  private static let maximumRunnerNotes = 20

  func notes(onStopped names: [RunnerName], withJobs: Set<RunnerName>, besides problems: [OpenProblem], _ grant: Grant)
    -> [AttentionItem]
  {
    let reported = Set(problems.filter { $0.problem.kind == .runnerStopped }.compactMap(\.problem.runner))
    let found = registry.problemChecks.stoppedRunners.findings(
      about: names.filter { !reported.contains($0) }, withQueuedJobs: withJobs)
    guard found.count <= Self.maximumRunnerNotes else {
      return [
        AttentionItem(
          kind: Problem.Kind.runnerStopped.rawValue, subject: "", text: "\(found.count) stopped runners hold back work",
          detail: AttentionItem.some(of: found.compactMap(\.runner)), see: .runner(nil))
      ]
    }
    return found.map { problem in
      var note = AttentionItem(OpenProblem(problem: problem, since: .now, reporters: []), for: grant)
      note.since = nil
      return note
    }
  }

  /// Revoked keys without an expiry keep their names for ever, so as a problem this could never end.
  func noteOnKeyNames() async -> AttentionItem? {
    guard let count = await records?.map.count(of: CreatedKey.kind),
      count * 10 >= Self.maximumKeyRecords * 9
    else { return nil }
    return AttentionItem(
      kind: Problem.Kind.recordQuota.rawValue, subject: "keys",
      text: "\(count) of \(Self.maximumKeyRecords) key names are in use",
      detail: "Revoked keys count until they expire. Reuse their names, or give new keys an expiry.")
  }
}
