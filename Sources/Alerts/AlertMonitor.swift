import Cluster
import EventLoop
import ExactText
import Gossip
import Logging
import Registry
import Webhooks

/// Turns problems and missed runs into webhook messages, one for the whole cluster.
///
/// Each round finds what is wrong, writes the records that `AlertDuty` asks for, and has `AlertDelivery` send them.
package actor AlertMonitor {
  private typealias Key = Record.Subject

  /// Something that a webhook should know.
  private struct Matter {
    let webhook: String
    let finding: AlertDuty.Finding
    /// Returns the record that announces it; `nil` if this node should not.
    let announcement: () -> StoredAlert.Content?
  }

  private nonisolated let loop: EventLoop
  package nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let webhooks: Webhooks
  private let registry: RunnerRegistry
  private let records: AlertRecords
  private let cluster: ClusterNode?
  private let node: NodeName
  private let dashboard: String
  private let delivery: AlertDelivery
  private var duty: AlertDuty
  private var missedRuns = MissedRuns()
  /// The latest survey; `nil` while no webhook takes problems.
  private var survey: ProblemSurvey?
  private var isSurveyNew = false
  private var roundsSinceSurvey = 0
  private var tasks: [Task<Void, Never>] = []

  private static let round = Duration.seconds(1)
  /// A schedule fails briefly whenever its runner is between two owners.
  private static let roundsToFail = 5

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
    duty = AlertDuty(node: node.member)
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
    duty = AlertDuty(node: node.member, ignoring: ignored)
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
    await delivery.deliver(members: members)
  }

  private func runRound() async {
    let hooks = await webhooks.hooks
    await tidyRecords(for: hooks)
    await updateRecords(for: hooks)
    await delivery.deliver(members: members)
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
    let witnesses = records.alerts.all.compactMap { $0.notice?.witness }
    survey = await ProblemSurvey(by: node.member, of: members, witnesses: witnesses, registry)
    (isSurveyNew, roundsSinceSurvey) = (true, 0)
  }

  private func events(among members: [Member]) async -> [AlertEvent] {
    let (problems, schedules) = (await registry.problemChecks.commonProblems(among: members), records.schedules)
    return problems.compactMap { AlertEvent.derived(from: $0, members: members, schedules: schedules) }
      + missedRuns.events(in: schedules)
  }

  /// - Parameter lasting: the events whose problems are open.
  private func matters(in events: [AlertEvent], for hook: Webhook, lasting: Set<Key>) -> [Key: Matter] {
    var matters: [Key: Matter] = [:]
    for event in events where event.concerns(hook) {
      let key = event.key(for: hook)
      let delay = event.kind == .scheduleFailing && !lasting.contains(key) ? Self.roundsToFail : 0
      matters[key] = Matter(webhook: hook.name, finding: .init(occurrence: event.occurrence, delay: delay)) {
        [node, dashboard] in
        .event(occurrence: event.occurrence, pending: event.alert(from: node, at: .now, dashboard: dashboard))
      }
    }
    return matters
  }

  private func matters(
    in survey: ProblemSurvey, for hook: Webhook, stored: [Key: StoredAlert], present: Set<MemberName>
  )
    -> [Key: Matter]
  {
    func key(_ kind: Problem.Kind, _ subject: String) -> Key {
      StoredAlert.key(.problemNotice, hook.name, kind.rawValue, subject)
    }
    var matters: [Key: Matter] = [:]
    for (open, witnesses) in survey.problems {
      let key = key(open.problem.kind, open.problem.subject)
      guard stored[key] != nil || concerns(open.problem, hook) else { continue }
      matters[key] = Matter(webhook: hook.name, finding: .init(witnesses: witnesses)) { [node, dashboard] in
        // For a moment after a partition, a peer still reports the members of this side.
        let isHearsay = open.problem.kind == .nodeDown && !open.reporters.contains(node)
        guard let witness = witnesses.first, !(isHearsay && present.contains(witness)) else { return nil }
        return .notice(ProblemNotice(opening: open, for: hook, witness: witness, dashboard: dashboard))
      }
    }
    // A displaced notice has a record of another name.
    for (name, alert) in stored where alert.webhook == hook.name {
      if let notice = alert.notice { matters[name] = matters[key(notice.kind, notice.subject)] }
    }
    return matters
  }

  /// Problems of nodes concern every webhook, like `node.failed`.
  private func concerns(_ problem: Problem, _ hook: Webhook) -> Bool {
    if let runner = problem.runner, hook.filter.runners?.contains(runner) == false { return false }
    guard problem.kind == .scheduleFailing, let caller = hook.filter.callerID else { return true }
    return records.schedules[ScheduleName(trusted: problem.subject)]?.schedule.job.callerID.isExactly(caller) == true
  }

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
    let events = hooks.allSatisfy { $0.alerts.isEmpty } ? [] : await events(among: members)
    let (all, survey, isSurveyNew) = (records.alerts.all, survey, isSurveyNew)
    self.isSurveyNew = false
    var stored: [Key: StoredAlert] = [:]
    for alert in all where hooks.contains(where: { $0.name == alert.webhook && $0.takes(alert) }) {
      if alert.notice == nil || survey != nil { stored[alert.record.subject] = alert }
    }
    // An event that stands for `problem.opened` is not repeated while that problem is open.
    let lasting = Set(all.compactMap { $0.notice?.isResolved == false ? $0.eventKey : nil })
    var current: [Key: Matter] = [:]
    for hook in hooks {
      current.merge(matters(in: events, for: hook, lasting: lasting)) { $1 }
      guard let survey, hook.takesProblems else { continue }
      current.merge(matters(in: survey, for: hook, stored: stored, present: present)) { $1 }
    }
    let steps = duty.steps(
      current: current.mapValues(\.finding), stored: stored.mapValues { AlertDuty.Stored($0) }, present: present,
      standings: survey?.standings ?? [:])
    // Events sort first: a failed node often explains the problems. An older survey is no reason to write a notice.
    for (key, step) in steps.sorted(by: { $0.key < $1.key })
    where !Task.isCancelled && (key.kind == .alert || isSurveyNew) {
      if step == .raise, let matter = current[key], let content = matter.announcement() {
        await records.keeper.replace(stored[key]?.record, of: key, with: content.body(for: matter.webhook))
      }
      guard let alert = stored[key] else { continue }
      var notice = alert.notice
      switch step {
      case .raise: break
      case .adopt: await records.keeper.replace(alert.record, of: key, with: alert.record.body)
      case .follow:
        if let witness = current[key]?.finding.witnesses.first { notice?.witness = witness }
        await records.replace(alert, with: notice.map { .notice($0) })
      case .end:
        if lasting.contains(key) { continue }
        notice?.resolve(dashboard: dashboard)
        let isWanted = hooks.contains { $0.name == alert.webhook && $0.alerts.contains(.problemResolved) }
        await records.replace(alert, with: isWanted ? notice.map { .notice($0) } : nil)
      }
    }
  }
}

extension Webhook {
  fileprivate var takesProblems: Bool { !alerts.isDisjoint(with: [.problemOpened, .problemResolved]) }

  fileprivate func takes(_ alert: StoredAlert) -> Bool { alert.notice == nil || takesProblems }
}
