import Cluster
import Gossip
import Supervisor

// Notes: what an operator should know, although nothing is wrong yet. They leave the exit status of `status` alone.

extension SupervisorAPI {
  private static let maximumRunnerNotes = 20
  private static let maximumScheduleNotes = 20

  func notes(onStopped names: [RunnerName], withJobs: Set<RunnerName>, besides problems: [OpenProblem], _ grant: Grant)
    -> [AttentionItem]
  {
    let reported = Set(problems.filter { $0.problem.kind == .runnerStopped }.compactMap(\.problem.runner))
    let found = registry.problems.stoppedRunners.findings(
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

  /// The schedules whose runs complete, although processes that they start are killed.
  func notesOnLeftovers(of only: ScheduleName?, _ grant: Grant) -> [AttentionItem] {
    let definitions = registry.schedules.definitions
    let found = (only.map { [$0] } ?? Array(definitions.keys)).compactMap { name -> (ScheduleName, LeftoverRun)? in
      guard let schedule = definitions[name], !schedule.isPaused,
        let run = registry.schedules.leftoverRun(of: schedule, templates: registry.catalog.templates),
        schedule.runners.allSatisfy(grant.allows), grant.allows(run.runner)
      else { return nil }
      return (name, run)
    }.sorted { $0.0 < $1.0 }
    let kind = "leftover_processes"
    var notes = found.prefix(Self.maximumScheduleNotes).map { name, run in
      AttentionItem(
        kind: kind, subject: name.rawValue, text: "Schedule \(name) leaves processes running, which are killed",
        detail: "Job \(run.job): \(run.leftovers.note).", see: .job(run.job.rawValue))
    }
    let others = found.dropFirst(notes.count).map(\.0)
    if let next = others.first {
      notes.append(
        AttentionItem(
          kind: kind, subject: "",
          text: "Processes of \(AttentionItem.count(others.count, "more schedule")) are killed",
          detail: AttentionItem.some(of: others), see: .schedule(next.rawValue)))
    }
    return notes
  }

  /// The deployments that are running, or were halted too recently for that to be a problem.
  func notesOnDeployments(besides problems: [OpenProblem], _ grant: Grant) -> [AttentionItem] {
    let reported = Set(problems.filter { $0.problem.kind == .deploymentUnfinished }.compactMap(\.problem.runner))
    let found = registry.catalog.deployments.all
      .filter { $0.next != nil && grant.allows($0.runner) && !reported.contains($0.runner) }
    return [true, false].compactMap { isHalted in
      let names = found.filter { ($0.next?.stage == .halted) == isHalted }.map(\.runner).sorted()
      guard let first = names.first else { return nil }
      let (isSingle, state) = (names.count == 1, isHalted ? "unfinished" : "running")
      let advice =
        isHalted
        ? "Apply the file again, or run `runner rollback \(first)`." : "`runner history \(first)` shows its step."
      return AttentionItem(
        kind: isHalted ? Problem.Kind.deploymentUnfinished.rawValue : "deployment_running",
        subject: isSingle ? first.rawValue : "",
        text: isSingle ? "A deployment of \(first) is \(state)" : "\(names.count) deployments are \(state)",
        detail: (isSingle ? "" : "\(AttentionItem.some(of: names)). ") + advice, see: .runner(first.rawValue))
    }
  }

  /// The services whose copies have got a secret that has changed since.
  func notesOnStaleSecrets(_ grant: Grant) -> [AttentionItem] {
    let writer = writers.services
    let found = registry.catalog.services.all.filter { grant.allows($0.runner) && !writer.staleSecrets(of: $0).isEmpty }
    guard let first = found.first else { return [] }
    let subject = found.count == 1 ? "Service \(first.name) runs" : "\(found.count) services run"
    return [
      AttentionItem(
        kind: "secrets_stale", subject: found.count == 1 ? first.name.rawValue : "",
        text: "\(subject) with an outdated secret",
        detail: (found.count == 1 ? "" : "\(AttentionItem.some(of: found.map(\.name))). ")
          + "Apply the file again, or run `service restart \(first.name)`.", see: .service(first.name.rawValue))
    ]
  }

  /// The services that run another release than their runner's jobs, as after `service rollback`.
  func notesOnReleases(_ grant: Grant) -> [AttentionItem] {
    let found = registry.catalog.services.all.filter { service in
      guard service.shouldRun, grant.allows(service.runner),
        let deployment = registry.catalog.deployments[service.runner]
      else { return false }
      let program = service.current.program
      return deployment.next == nil && program.release?.id != deployment.current.share(of: program)?.id
    }
    guard let first = found.first else { return [] }
    let subject = found.count == 1 ? "Service \(first.name) has" : "\(found.count) services have"
    return [
      AttentionItem(
        kind: "release_differs", subject: found.count == 1 ? first.name.rawValue : "",
        text: "\(subject) another release than the runner's jobs",
        detail: (found.count == 1 ? "" : "\(AttentionItem.some(of: found.map(\.name))). ")
          + "Apply the file again, or run `runner rollback \(first.runner)`.", see: .service(first.name.rawValue))
    ]
  }

  /// What the nodes have deleted or dropped within the last day, in order to keep working.
  func notesOnLosses() async -> [AttentionItem] {
    await registry.survey.dataLosses().map { loss in
      let node = loss.node.rawValue
      let (kind, text): (String, String) =
        switch loss.kind {
        case .history:
          ("history_deleted", "\(node) has deleted \(AttentionItem.count(loss.count, "finished job")) for space")
        case .output, .audit:
          (
            "lines_dropped",
            "\(node) has dropped \(AttentionItem.count(loss.count, "line")) of log.\(loss.kind.rawValue)_file"
          )
        }
      return AttentionItem(
        kind: kind, subject: node, text: text, detail: "Cause: \(loss.reason).", since: loss.since, see: .node(node))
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
