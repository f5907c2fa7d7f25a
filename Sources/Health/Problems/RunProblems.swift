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
