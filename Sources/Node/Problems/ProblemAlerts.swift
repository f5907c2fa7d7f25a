import Cluster
import EventLoop
import ExactText
import Gossip
import Supervisor
import Webhooks

/// Surveys the cluster's problems and writes the notices that `ProblemDuty` asks for. `AlertMonitor` delivers them.
actor ProblemAlerts {
  private nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let registry: RunnerRegistry
  private let records: NodeRecords
  private let cluster: ClusterNode?
  private let node: MemberName
  private let dashboard: String
  private var duty: ProblemDuty

  init(
    _ registry: RunnerRegistry, _ records: NodeRecords, cluster: ClusterNode?, node: MemberName, dashboard: String,
    on loop: EventLoop
  ) {
    self.registry = registry
    self.records = records
    self.cluster = cluster
    self.node = node
    self.dashboard = dashboard
    self.loop = loop
    duty = ProblemDuty(node: node)
  }

  /// Runs until it is cancelled.
  func run(for webhooks: Webhooks) async {
    var lastSurvey = 0
    for round in 1... {
      guard (try? await loop.sleep(for: AlertMonitor.round)) != nil else { return }
      // Both sides of a partition may have announced a problem, and each announcement needs its resolution.
      for (notice, record) in records.alerts.takeDisplaced() where record.author == node {
        await write(notice, to: AlertCondition.hash([notice.webhook, notice.problemID]), over: nil)
      }
      let usable = await webhooks.hooks
      let hooks = usable.filter { !$0.alerts.isDisjoint(with: [.problemOpened, .problemResolved]) }
      for (notice, record) in records.alerts.notices.values where record.author == node {
        if !usable.contains(where: { $0.name == notice.webhook }), await records.hasWebhook(notice.webhook) { continue }
        if !hooks.contains(where: { $0.name == notice.webhook }) { await write(nil, to: record.name, over: record) }
      }
      if hooks.isEmpty { continue }
      let members = await cluster?.members ?? []
      // A survey calls every member, so those whose turn comes later do it less often.
      guard round - lastSurvey > members.count(where: { $0.isPresent && $0.name < node }) else { continue }
      lastSurvey = round
      await survey(members, for: hooks, in: round)
    }
  }

  private func survey(_ members: [Member], for hooks: [Webhook], in round: Int) async {
    let stored = records.alerts.notices.filter { entry in hooks.contains { $0.name == entry.value.notice.webhook } }
    let (problems, silent) = await registry.problems()
    var current: [ExactText: (open: OpenProblem, hook: Webhook, witnesses: [MemberName])] = [:]
    for open in problems {
      for hook in hooks {
        let name = AlertCondition.hash([hook.name, open.problem.kind.rawValue, open.problem.subject])
        guard stored[name] != nil || concerns(open.problem, hook) else { continue }
        current[name] = (open, hook, registry.witnesses(of: open))
      }
    }
    for (name, entry) in stored { current[name] = current[entry.notice.recordName] }
    let known = stored.mapValues { notice, record in
      ProblemDuty.Stored(
        witness: notice.witness, sender: notice.isPending ? record.author : nil, endsWithReturn: notice.isAboutAbsence,
        needsJobs: notice.isAboutOutcomes)
    }
    let standings = await self.standings(of: members, silent: silent, witnesses: known.values.map(\.witness))
    let steps = duty.steps(in: round, current: current.mapValues { $0.witnesses }, stored: known, members: standings)
    for (name, step) in steps where !Task.isCancelled {
      var notice = stored[name]?.notice
      switch step {
      case .open:
        guard let (open, hook, witnesses) = current[name], let witness = witnesses.first else { continue }
        // For a moment after a partition, a peer still reports the members of this side.
        let isHearsay = open.problem.kind == .nodeDown && !open.reporters.contains(where: { $0.member == node })
        if isHearsay, standings[witness]?.isPresent == true { continue }
        notice = ProblemNotice(opening: open, for: hook, witness: witness, dashboard: dashboard)
      case .resolve:
        notice?.resolve(dashboard: dashboard)
        if !hooks.contains(where: { $0.name == notice?.webhook && $0.alerts.contains(.problemResolved) }) {
          notice = nil
        }
      case .follow: if let witness = current[name]?.witnesses.first { notice?.witness = witness }
      case .adopt: break
      }
      await write(notice, to: name, over: stored[name]?.record)
    }
  }

  private func standings(of members: [Member], silent: [NodeName], witnesses: [MemberName]) async
    -> [MemberName: ProblemDuty.Standing]
  {
    var standings: [MemberName: ProblemDuty.Standing] = [node: .responding(run: 0)]
    for member in members {
      standings[member.name] = member.isPresent ? .responding(run: member.profile.startedAt) : .down
    }
    for name in silent { standings[name.member] = .silent }
    for name in await registry.replacedMembers() { standings[name] = .removed }
    for name in witnesses where standings[name] == nil {
      if await registry.isForgotten(name) { standings[name] = .removed }
    }
    return standings
  }

  /// Problems of nodes concern every webhook, like `node.failed`.
  private func concerns(_ problem: Problem, _ hook: Webhook) -> Bool {
    if let runner = problem.runner, hook.filter.runners?.contains(runner) == false { return false }
    guard problem.kind == .scheduleFailing, let caller = hook.filter.callerID else { return true }
    return records.schedules[ScheduleName(trusted: problem.subject)]?.schedule.job.callerID.isExactly(caller) == true
  }

  private func write(_ notice: ProblemNotice?, to name: ExactText, over expected: Record?) async {
    await records.keeper.replace(expected, of: Record.Subject(kind: .problemNotice, name: name), with: notice?.body)
  }
}
