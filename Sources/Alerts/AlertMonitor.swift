import Cluster
import EventLoop
import ExactText
import Gossip
import Logging
import Registry
import Webhooks

/// Turns problems and missed runs into webhook messages, one for the whole cluster.
///
/// Each round finds what is wrong, writes the records that `AlertPlanner` asks for, and has `AlertDelivery` send them.
package actor AlertMonitor {
  private typealias Key = Record.Subject

  private nonisolated let loop: EventLoop
  package nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let webhooks: Webhooks
  private let registry: RunnerRegistry
  private let records: AlertRecords
  private let cluster: ClusterNode?
  private let node: NodeName
  private let dashboard: String
  private let delivery: AlertDelivery
  private var planner: AlertPlanner
  private var missedRuns = MissedRuns()
  private var endedDeployments = EndedDeployments()
  /// The latest survey; `nil` while no webhook takes problems.
  private var survey: ProblemSurvey?
  private var isSurveyNew = false
  private var roundsSinceSurvey = 0
  /// The nodes with a lease on the shared store; empty while no member has failed.
  private var leaseholders: Set<MemberName> = []
  private var leaseQuery: Task<Void, Never>?
  private var tasks: [Task<Void, Never>] = []

  private static let round = Duration.seconds(1)

  package init?(
    _ webhooks: Webhooks?, _ registry: RunnerRegistry, _ records: AlertRecords, cluster: ClusterNode?, node: NodeName,
    dashboard: String, on loop: EventLoop, logger: Logger
  ) {
    guard let webhooks else { return nil }
    self.webhooks = webhooks
    self.registry = registry
    self.records = records
    self.cluster = cluster
    self.node = node
    self.dashboard = dashboard
    self.loop = loop
    delivery = AlertDelivery(webhooks, records, node: node.member, on: loop, logger: logger)
    planner = AlertPlanner(node: node, dashboard: dashboard, schedules: records.schedules)
  }

  private var members: [Member] { get async { await cluster?.members ?? [] } }

  /// Members that have failed already are reported only in place of `problem.opened`. Misses are reported: the node may
  /// have stopped just after one.
  package func start() async {
    var ignored: [Key: Int64] = [:]
    let failures = await events(among: members).filter { $0.kind == .nodeFailed }
    for hook in await webhooks.hooks where !hook.alerts.contains(.problemOpened) {
      for event in failures where event.concerns(hook) { ignored[event.key(for: hook)] = event.occurrence }
    }
    planner = AlertPlanner(node: node, dashboard: dashboard, schedules: records.schedules, ignoring: ignored)
    // A survey waits for members that do not respond, which must not delay the rounds.
    tasks.append(
      Task(executorPreference: loop) { [self] in await loop.repeating(every: Self.round) { await updateSurvey() } })
    tasks.append(
      Task(executorPreference: loop) { [self] in await loop.repeating(every: Self.round) { await runRound() } })
  }

  package func stop() async {
    guard !tasks.isEmpty else { return }
    for task in tasks { task.cancel() }
    for task in tasks { await task.value }
    leaseQuery?.cancel()
    await leaseQuery?.value
    await delivery.deliver(members: members, problems: survey?.problems.map(\.open.problem))
  }

  private func runRound() async {
    let hooks = await webhooks.hooks
    await tidyRecords(for: hooks)
    await updateRecords(for: hooks)
    await delivery.deliver(members: members, problems: survey?.problems.map(\.open.problem))
  }

  // MARK: Findings

  private func updateSurvey() async {
    roundsSinceSurvey += 1
    guard await webhooks.hooks.contains(where: \.takesProblems) else {
      survey = nil
      return
    }
    let members = await members
    // A survey calls every member, so those whose turn comes later do it less often.
    guard roundsSinceSurvey > members.count(where: { $0.isPresent && $0.name < node.member }) else { return }
    let witnesses = records.alerts.all.compactMap(\.notice).flatMap {
      [$0.witness, $0.reporter] + ($0.kind == .nodeFailsJobs ? [MemberName($0.subject)] : [])
    }
    survey = await ProblemSurvey(by: node.member, of: members, witnesses: witnesses, registry)
    (isSurveyNew, roundsSinceSurvey) = (true, 0)
  }

  private func events(among members: [Member]) async -> [AlertEvent] {
    let (problems, schedules) = (await registry.problems.commonProblems(among: members), records.schedules)
    return problems.compactMap { AlertEvent.derived(from: $0, members: members, schedules: schedules) }
      + missedRuns.events(in: schedules)
  }

  /// Reads the leases in a task of its own, because alerts must not wait for the database.
  private func updateLeaseholders(among members: [Member]) {
    guard members.contains(where: { $0.state == .failed }) else {
      leaseholders = []
      return
    }
    guard leaseQuery == nil else { return }
    leaseQuery = Task(executorPreference: loop) {
      let holders = await self.registry.leaseholders.all(in: self.registry.store)
      await self.setLeaseholders(holders)
    }
  }

  private func setLeaseholders(_ nodes: Set<NodeName>) { (leaseholders, leaseQuery) = (Set(nodes.map(\.member)), nil) }

  // MARK: Records

  /// Restores this node's displaced notices, and removes its records that no webhook takes any more.
  private func tidyRecords(for hooks: [Webhook]) async {
    // Both sides of a partition may have announced a problem, and each announcement needs its resolution.
    for alert in records.alerts.takeDisplaced() where alert.record.author == node.member {
      guard let id = alert.notice?.id else { continue }
      await records.keeper.replace(nil, of: StoredAlert.key(.problemNotice, alert.webhook, id), with: alert.record.body)
    }
    for alert in records.alerts.all where alert.record.author == node.member {
      let hook = hooks.first { $0.name == alert.webhook }
      let isWanted = if let hook { hook.takes(alert) } else { await records.hasWebhook(alert.webhook) }
      if !isWanted { await records.replace(alert, with: nil) }
    }
  }

  private func updateRecords(for hooks: [Webhook]) async {
    let members = await members
    let present = Set(members.filter(\.isPresent).map(\.name) + [node.member])
    var events = hooks.allSatisfy { $0.alerts.isEmpty } ? [] : await events(among: members)
    events += endedDeployments.events(of: registry.catalog.deployments.plans, for: hooks)
    if hooks.contains(where: { !$0.alerts.isEmpty }) { updateLeaseholders(among: members) }
    let situation = AlertPlanner.Situation(
      hooks: hooks, alerts: records.alerts.all, events: events, survey: survey, isSurveyNew: isSurveyNew,
      present: present, cutOff: leaseholders.subtracting(present), now: .now)
    isSurveyNew = false
    for write in planner.writes(in: situation) where !Task.isCancelled {
      await records.keeper.replace(write.expected, of: write.key, with: write.body)
    }
  }
}
