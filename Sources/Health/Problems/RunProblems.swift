import EventLoop
import Gossip

extension ClusterView {
  /// Whether this node acts on the notes of a runner's runs: as its owner, or in place of one that cannot.
  package func keepsRunNotes(of runner: RunnerName) -> Bool {
    let able = ownership.present
    let owner = claim(of: runner)?.owner.nodeName
    return (able.first { $0 == owner } ?? able.min())?.member == ownership.me
  }
}

extension RunNote {
  /// What an operator should know about the run of a schedule.
  func problem(at now: Int64) -> Problem? {
    guard let (schedule, _) = Schedule.firing(of: run) else { return nil }
    let (names, isRecent) = (nodes.map(\.rawValue).joined(separator: " or "), now - since < Self.reportedSeconds)
    func problem(_ kind: Problem.Kind, _ cause: String, _ remedy: String) -> Problem {
      Problem(kind, subject: run.rawValue, runner: runner, cause: cause, remedy: remedy)
    }
    switch state {
    // A run that is being triggered during a failover seems lost for a moment.
    case .lost where now - since >= 3:
      let sequel = isOvertaken ? "; a later run has begun since" : ""
      return problem(
        .runLost, "this run of schedule \(schedule) was not known to have ended when node \(names) failed\(sequel)",
        "start that node, or give the run up with `job stop` or `cluster forget`")
    case .forgotten where isRecent:
      return problem(
        .runLost, "this run of schedule \(schedule) was on node \(names), which was forgotten or has lost it",
        "check what the run has done, and repeat it with `schedule trigger`")
    case .waiting where isOvertaken, .outOfOrder where isRecent:
      return problem(
        .runOutOfOrder, "this run of schedule \(schedule) has returned with node \(names), and follows a later run",
        "check whether it overwrites newer results; with the overlap policy skip, such a run ends instead")
    default: return nil
    }
  }

}

extension LocalNode {
  /// A dependency may be submitted after its dependents, so a missing one is no problem at first.
  private static let missingDependencySeconds = TestDelays.capped(900)

  /// Finds the runners of this node with jobs that have long waited for a job which exists nowhere.
  func missingDependencies() async -> [Problem] {
    let waits = await dependencies.waitsForMissingJobs(longerThan: .seconds(Self.missingDependencySeconds))
    var problems: [Problem] = []
    for (runner, waits) in Dictionary(grouping: waits, by: \.dependent.runner) {
      var missing = Dictionary(waits.map { ($0.dependent.id, $0.missing) }, uniquingKeysWith: min)
        .sorted { $0.key < $1.key }[...]
      // A failover may have lost the waiting job too, which then could not even be stopped.
      while let id = missing.first?.key, await runners[runner]?.queue.withdrawIfLost(id) == true {
        missing.removeFirst()
      }
      guard let first = missing.popFirst() else { continue }
      problems.append(
        Problem(
          .dependencyMissing, subject: runner.rawValue, runner: runner,
          cause: "job \"\(first.key)\" waits for job \"\(first.value)\", which does not exist"
            + (missing.isEmpty ? "" : "; \(missing.count) more of the runner's jobs wait for missing jobs"),
          remedy: "submit the missing job, or stop the waiting one"))
    }
    return problems
  }
}
