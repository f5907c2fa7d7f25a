import EventLoop
import ExactText
import Gossip
import JSONRPC
import Supervisor

// `cluster.attention`: the one rule for what the dashboard and `status` list.

extension SupervisorAPI {
  private static let maximumAttentionItems = 200
  /// How many schedules' last runs are looked up in one turn of the event loop.
  private static let schedulesPerLookup = 250

  var attentionMethod: Method<APICall> {
    Method(parameters: ["schedule"], byName: ["secret"]) { (params, call) async throws(JSONRPCError) in
      let grant = try authenticator.admit(params, call)
      let only: ScheduleName? = try params.optionalName("schedule")
      // Each part needs the rights of the method that shows the same facts.
      let seesCluster = authenticator.allows("cluster.status", params, call)
      let seesProblems = authenticator.allows("cluster.problems", params, call)
      let seesSchedules = authenticator.allows("schedule.list", params, call)

      // Concurrently, so that the timeouts for an unresponsive node do not add up.
      async let reports = seesProblems ? registry.problems.ofCluster() : (problems: [], unreachable: [])
      async let lastRuns = seesSchedules ? failedLastRuns(of: only, grant) : (items: [], unreachable: [])
      async let unconfined = only == nil && seesCluster ? notesOnUnconfinedProcesses() : []
      async let losses = only == nil && seesCluster ? notesOnLosses() : []
      let stopped = only == nil ? registry.problems.stoppedRunners.names.filter(grant.allows) : []
      let paused = only == nil ? registry.view.names.filter { grant.allows($0) && registry.catalog[$0].isPaused } : []
      async let waiting = runnersWithJobs(among: Set(stopped + paused))
      let (reported, runs, backlogs) = await (reports, lastRuns, waiting)

      let problems = withoutRepeats(reported.problems.filter { grant.allows($0.problem) })
      // These say more than that the last run has failed.
      let failing = Set(
        problems.filter { [.scheduleFailing, .scheduleRunsFailing].contains($0.problem.kind) }
          .map { ExactText($0.problem.subject) })
      var items = problems.map { AttentionItem($0, for: grant) }
      if let only {
        items.removeAll { if case .schedule(let name) = $0.see { !name.isExactly(only.rawValue) } else { true } }
      } else {
        let members = seesCluster ? await membersInUse() : []
        items = runnerItems(grant, paused: paused.filter(backlogs.names.contains), members) + items
        if seesCluster {
          let status = await registry.membership.clusterStatus()
          let ofMembers = AttentionItem.items(
            of: members, status, silent: reported.unreachable, leases: registry.view.silentLeases)
          // The member list shows a broken link sooner, and from both ends.
          items.removeAll { item in
            item.kind == Problem.Kind.linkDown.rawValue
              && status.pathFaults.contains { $0.fault.peer.rawValue == item.subject }
          }
          items = ofMembers + items
          items += AttentionItem.items(of: status, besides: problems, isLast: await registry.membership.isLastMember())
        }
      }
      items += runs.items.filter { !failing.contains(ExactText($0.subject)) }

      let shown = (items.filter(\.isCritical) + items.filter { !$0.isCritical }).prefix(Self.maximumAttentionItems)
      var result: JSONObject = [
        "items": .array(shown.map(\.json)), "omitted": .int(Int64(items.count - shown.count)),
        "restricted": .bool(!(seesCluster && seesProblems && seesSchedules)),
      ]
      var notes = notes(onStopped: stopped, withJobs: backlogs.names, besides: problems, grant)
      if only == nil, seesCluster, let note = await noteOnKeyNames() { notes.insert(note, at: 0) }
      if only == nil, authenticator.allows("service.list", params, call) {
        notes += notesOnDeployments(besides: problems, grant) + notesOnReleases(grant) + notesOnStaleSecrets(grant)
      }
      if seesSchedules { notes += notesOnLeftovers(of: only, grant) }
      notes += await unconfined + losses
      if !notes.isEmpty { result["notes"] = .array(notes.map(\.json)) }
      return call.marking(.object(result), lacking: reported.unreachable + runs.unreachable + backlogs.unreachable)
    }
  }

  /// A member that a new node has replaced needs no attention.
  private func membersInUse() async -> [ClusterMember] {
    let replaced = await registry.membership.replacedMembers()
    return await registry.membership.members().filter { $0.state == "alive" || !replaced.contains($0.name.member) }
  }

  /// Drops `node_down`, which the member list shows sooner. Also drops the reports about a job from the other runners
  /// of its queue, if its own runner names it.
  private func withoutRepeats(_ reported: [OpenProblem]) -> [OpenProblem] {
    func queue(of problem: Problem) -> QueueName? { problem.runner.flatMap { registry.runners.queue(of: $0) } }
    let named = Set(reported.map(\.problem).filter(\.namesJob).compactMap(queue))
    return reported.filter { open in
      let problem = open.problem
      if problem.concernsOneJob, !problem.namesJob, let queue = queue(of: problem) { return !named.contains(queue) }
      return problem.kind != .nodeDown
    }
  }

  // MARK: Runners

  /// Asks the owners only if there are such runners, because that costs time for each runner of the cluster.
  private func runnersWithJobs(among names: Set<RunnerName>) async -> (names: Set<RunnerName>, unreachable: [NodeName])
  {
    if names.isEmpty { return ([], []) }
    let statuses = await registry.runners.statuses().runners.filter { names.contains($0.name) }
    return (
      Set(statuses.filter { $0.queued > 0 }.map(\.name)), statuses.filter { $0.state == .unavailable }.map(\.node)
    )
  }

  private func runnerItems(_ grant: Grant, paused: [RunnerName], _ members: [ClusterMember]) -> [AttentionItem] {
    // Moved runners are worth reporting only while a node is absent.
    let reportsMoves = members.contains { $0.state != "alive" || $0.isDraining }
    var (unavailable, moved, hosts): ([RunnerName], [RunnerName], Set<NodeName>) = ([], [], [])
    for name in registry.view.names where grant.allows(name) {
      guard let claim = registry.view.claim(of: name) else { continue }
      if !registry.view.isPresent(claim.owner) {
        unavailable.append(name)
      } else if reportsMoves, claim.epoch > 1 {
        moved.append(name)
        hosts.insert(claim.ownerName)
      }
    }
    func item(_ kind: String, _ names: [RunnerName], _ noun: String, _ state: String, isCritical: Bool = false)
      -> AttentionItem?
    {
      guard let first = names.first else { return nil }
      let only = names.count == 1 ? first.rawValue : nil
      return AttentionItem(
        kind: kind, subject: only ?? "", text: "\(AttentionItem.count(names.count, noun)) \(state)",
        detail: AttentionItem.some(of: names), isCritical: isCritical, see: .runner(only))
    }
    return [
      item("runners_unavailable", unavailable, "runner", "unavailable", isCritical: true),
      item("runners_paused", paused, "paused runner", "with queued jobs"),
      item("runners_moved", moved, "runner", "moved to \(AttentionItem.some(of: hosts.sorted()))"),
    ].compactMap(\.self)
  }

  // MARK: Schedules

  private static let badOutcomes = [
    "failed": "failed", "timeout": "timed out", "missed": "was missed", "lost": "was lost", "refused": "was refused",
  ]

  /// Finds the schedules whose last run went wrong, newest first. That is a problem only once it repeats.
  private func failedLastRuns(of only: ScheduleName?, _ grant: Grant) async -> (
    items: [AttentionItem], unreachable: [NodeName]
  ) {
    let definitions = registry.schedules.definitions
    let names = only.map { [$0] } ?? Array(definitions.keys)
    let starts = Array(stride(from: 0, to: names.count, by: Self.schedulesPerLookup))
    let parts = await starts.concurrentMap(atOnce: .max, on: registry.loop, yieldingEvery: 1) {
      start -> ([AttentionItem], [NodeName]) in
      let schedules = names[start...].prefix(Self.schedulesPerLookup).compactMap { definitions[$0] }
        .filter { !$0.isPaused && $0.runners.allSatisfy(grant.allows) }
      let (runs, unreachable) = await registry.runs(of: schedules, limit: 1)
      let items = runs.compactMap { name, runs -> AttentionItem? in
        guard let run = runs.first, let words = Self.badOutcomes[run.outcome] else { return nil }
        // The backfill's problem names it, and the run's time says nothing about when it failed.
        if registry.schedules.notes(of: name).backfill?.progress.failures.contains(run.time) == true { return nil }
        return AttentionItem(
          kind: "last_run_failed", subject: name.rawValue, text: "The last run of \(name) \(words)",
          since: Timestamp(milliseconds: run.time * 1000),
          see: run.hasJob ? .job(Schedule.id(of: name, at: run.time).rawValue) : .schedule(name.rawValue))
      }
      return (items, unreachable)
    }
    let items = parts.flatMap(\.0).sorted { a, b in
      guard let first = a.since, let second = b.since, first != second else {
        return a.subject.utf8.lexicographicallyPrecedes(b.subject.utf8)
      }
      return first > second
    }
    return (items, parts.flatMap(\.1))
  }
}
