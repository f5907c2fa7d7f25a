import Cluster
import EventLoop
import ExactText
import Gossip
import JSONRPC
import Logging
import Supervisor
import Webhooks

/// Turns problems, failed nodes and missed or failing schedules into webhook messages, one for the whole cluster.
///
/// A message is first written to a replicated record; `AlertDuty` decides by which node.
actor AlertMonitor {
  private nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private var hooks: [Webhook] = []
  private let webhooks: Webhooks
  private let records: NodeRecords
  private let cluster: ClusterNode?
  private let node: NodeName
  private var duty: AlertDuty
  private let registry: RunnerRegistry
  private let dashboard: String
  private let logger: Logger
  /// By webhook.
  private var doubts: [String: DoubtfulAbsences] = [:]
  private var tasks: [Task<Void, Never>] = []

  static let round = Duration.seconds(1)
  /// A schedule fails briefly whenever its runner is between two owners.
  private static let roundsToFail = 5

  init?(
    _ webhooks: Webhooks?, _ registry: RunnerRegistry, _ records: NodeRecords, cluster: ClusterNode?, node: NodeName,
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
    self.logger = logger
    duty = AlertDuty(node: node.member)
  }

  /// Members that have failed already are reported only in place of `problem.opened`. Misses are reported: the node may
  /// have stopped just after one.
  func start() async {
    hooks = await webhooks.hooks.filter { !$0.alerts.isEmpty && !$0.alerts.contains(.problemOpened) }
    let failed = await conditions(await cluster?.members ?? []).filter { $0.value.condition.kind == .nodeFailed }
    duty = AlertDuty(node: node.member, ignoring: failed.mapValues { $0.condition.occurrence })
    let problems = ProblemAlerts(registry, records, cluster: cluster, node: node.member, dashboard: dashboard, on: loop)
    tasks.append(Task(executorPreference: loop) { await problems.run(for: self.webhooks) })
    tasks.append(Task(executorPreference: loop) { await self.run() })
  }

  func stop() async {
    guard !tasks.isEmpty else { return }
    for task in tasks { task.cancel() }
    for task in tasks { await task.value }
    await deliver()
  }

  private func run() async {
    while (try? await loop.sleep(for: Self.round)) != nil {
      hooks = await webhooks.hooks
      await updateRecords()
      await deliver()
    }
  }

  private func conditions(_ members: [Member]) async -> [ExactText: (condition: AlertCondition, webhook: String)] {
    if hooks.allSatisfy({ $0.alerts.isEmpty }) { return [:] }
    let replaced = await registry.replacedMembers()
    var all =
      AlertCondition.all(in: members.filter { !replaced.contains($0.name) }) + AlertCondition.all(in: records.schedules)
    for schedule in records.schedules.all.map(\.schedule) {
      guard let record = await records.keeper.record(.scheduleRuns, schedule.name.rawValue), !record.isRemoved,
        let runs = try? [ScheduleRun](wireBytes: record.body), let miss = AlertCondition.miss(of: schedule, in: runs)
      else { continue }
      all.append(miss)
    }
    var byName: [ExactText: (condition: AlertCondition, webhook: String)] = [:]
    for hook in hooks {
      for condition in all where condition.concerns(hook) {
        byName[condition.recordName(for: hook)] = (condition, hook.name)
      }
    }
    return byName
  }

  private func updateRecords() async {
    let members = await cluster?.members ?? []
    let current = await conditions(members)
    var stored = records.alerts.all
    for (name, (entry, record)) in stored where !hooks.contains(where: { $0.name == entry.webhook }) {
      stored[name] = nil
      if await records.hasWebhook(entry.webhook) { continue }
      if record.author == node.member { await write(nil, to: name, replacing: record) }
    }
    // An event that stands for `problem.opened` is not repeated while that problem is open.
    let lasting = Set(
      records.alerts.notices.values.compactMap { $0.notice.isResolved ? nil : $0.notice.twinRecordName })
    var delayed: [ExactText: AlertDuty.Condition] = [:]
    for (name, (condition, _)) in current {
      let isDoubtful = condition.kind == .scheduleFailing && !lasting.contains(name)
      delayed[name] = .init(occurrence: condition.occurrence, delay: isDoubtful ? Self.roundsToFail : 0)
    }
    let present = Set(members.filter(\.isPresent).map(\.name))
    let steps = duty.round(
      current: delayed,
      stored: stored.mapValues { entry, record in
        let isDoubtful = entry.pending?.absentMember.map { present.contains($0) } ?? false
        return AlertDuty.Stored(
          occurrence: entry.occurrence, sender: entry.pending == nil ? nil : record.author, isDoubtful: isDoubtful)
      }, present: present)
    for (name, step) in steps where !Task.isCancelled {
      let record = stored[name]?.record
      switch step {
      case .raise:
        guard let (condition, webhook) = current[name] else { continue }
        let entry = AlertDirectory.Entry(
          webhook: webhook, occurrence: condition.occurrence,
          pending: condition.alert(from: node, at: .now, dashboard: dashboard))
        await write(entry.body, to: name, replacing: record)
      case .adopt: if let record { await write(record.body, to: name, replacing: record) }
      case .clear: if !lasting.contains(name) { await write(nil, to: name, replacing: record) }
      }
    }
  }

  /// Passes this node's pending alerts to the senders, and records those that they have finished.
  private func deliver() async {
    doubts = doubts.filter { entry in hooks.contains { $0.name == entry.key } }
    for hook in hooks {
      let stored = records.alerts.all.values.filter { $0.entry.webhook == hook.name }
      let own = stored.filter { $0.record.author == node.member }
      let notices = records.alerts.notices.values.filter { $0.notice.webhook == hook.name && $0.notice.isPending }
      var alerts: [Alert] = own.compactMap { $0.entry.pending }
      for (notice, record) in notices where record.author == node.member {
        // A resolution must not overtake the event that announced its problem.
        let twin = notice.twinRecordName
        if stored.contains(where: { $0.record.name == twin && $0.entry.pending != nil }) { continue }
        alerts.append(notice.alert)
      }
      let verdicts = await judge(alerts, of: hook.name)
      let finished = await webhooks.setAlerts(alerts.filter { verdicts[$0.id] == nil }, of: hook.name)
      for (id, verdict) in verdicts where verdict == .drop && !finished.contains(id) { await drop(id, of: hook.name) }
      for (notice, record) in notices where finished.contains(notice.alert.id) {
        var done = notice
        done.isPending = false
        await records.keeper.replace(record, of: record.subject, with: done.isResolved ? nil : done.body)
      }
      for (entry, record) in stored {
        guard let alert = entry.pending, finished.contains(alert.id) else { continue }
        let done = AlertDirectory.Entry(webhook: entry.webhook, occurrence: entry.occurrence)
        await write(done.body, to: record.name, replacing: record)
      }
    }
  }

  private func judge(_ alerts: [Alert], of webhook: String) async -> [String: DoubtfulAbsences.Verdict] {
    let members = await cluster?.members ?? []
    var pending: [String: DoubtfulAbsences.Subject] = [:]
    for alert in alerts {
      guard let name = alert.absentMember, let member = members.first(where: { $0.name == name }) else { continue }
      pending[alert.id] = DoubtfulAbsences.Subject(isPresent: member.isPresent, run: member.profile.startedAt)
    }
    let alive = members.count(where: { $0.state == .alive })
    let expected = members.count(where: { $0.state != .left })
    let isUnreachable = await webhooks.isUnreachable(webhook)
    return doubts[webhook, default: DoubtfulAbsences()].round(
      pending: pending, hasMajority: 2 * alive > expected, reachesReceiver: !isUnreachable)
  }

  /// Removes an undelivered alert, and the notice that would resolve it.
  private func drop(_ id: String, of webhook: String) async {
    let event = records.alerts.all.values.first { $0.entry.webhook == webhook && $0.entry.pending?.id == id }?.record
    for (notice, record) in records.alerts.notices.values where notice.webhook == webhook {
      let isTwin = event != nil && notice.twinRecordName == event?.name
      if isTwin || notice.alert.id == id { await records.keeper.replace(record, of: record.subject, with: nil) }
    }
    if let event { await write(nil, to: event.name, replacing: event) }
    logger.info(
      "dropped an alert about a member that kept running while this node was cut off",
      metadata: ["webhook": "\(webhook)", "alert": "\(id)"])
  }

  /// Does nothing if the record has changed meanwhile. Without a body, removes it.
  private func write(_ body: [UInt8]?, to name: ExactText, replacing expected: Record?) async {
    await records.keeper.replace(expected, of: Record.Subject(kind: AlertDirectory.kind, name: name), with: body)
  }
}

extension Alert {
  /// The member whose failure it announces.
  fileprivate var absentMember: MemberName? {
    let kind = Kind(rawValue: data["event"]?.stringValue ?? "")
    let isDown = kind == .problemOpened && data["kind"]?.stringValue == Problem.Kind.nodeDown.rawValue
    guard isDown || kind == .nodeFailed, let name = data[isDown ? "subject" : "node"]?.stringValue else { return nil }
    return MemberName(name)
  }
}
