import Cluster
import EventLoop
import ExactText
import Gossip
import Supervisor
import Webhooks

/// Turns failed nodes and missed or failing schedules into webhook messages, one for the whole cluster.
///
/// A message is first written to a replicated record; `AlertDuty` decides by which node.
actor AlertMonitor {
  private nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let hooks: [Webhook]
  private let webhooks: Webhooks
  private let records: NodeRecords
  private let cluster: ClusterNode?
  private let node: NodeName
  private var duty: AlertDuty
  private var task: Task<Void, Never>?

  private static let round = Duration.seconds(1)
  /// A schedule fails briefly whenever its runner is between two owners.
  private static let roundsToFail = 5

  /// Returns `nil` if no webhook asks for alerts.
  init?(
    _ hooks: [Webhook], _ webhooks: Webhooks?, _ records: NodeRecords, cluster: ClusterNode?, node: NodeName,
    on loop: EventLoop
  ) {
    guard let webhooks, hooks.contains(where: { !$0.alerts.isEmpty }) else { return nil }
    self.hooks = hooks.filter { !$0.alerts.isEmpty }
    self.webhooks = webhooks
    self.records = records
    self.cluster = cluster
    self.node = node
    self.loop = loop
    duty = AlertDuty(node: node.member)
  }

  /// Members that have failed already are not reported. Misses are: the node may have stopped just after one.
  func start() async {
    let failed = await conditions(await cluster?.members ?? []).filter { $0.value.condition.kind == .nodeFailed }
    duty = AlertDuty(node: node.member, ignoring: failed.mapValues { $0.condition.occurrence })
    task = Task(executorPreference: loop) {
      while (try? await self.loop.sleep(for: Self.round)) != nil {
        await self.updateRecords()
        await self.deliver()
      }
    }
  }

  func stop() async {
    guard let task else { return }
    task.cancel()
    await task.value
    await deliver()
  }

  private func conditions(_ members: [Member]) async -> [ExactText: (condition: AlertCondition, webhook: String)] {
    var all = AlertCondition.all(in: members) + AlertCondition.all(in: records.schedules)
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
      if record.author == node.member { await write(.remove(body: []), to: name, replacing: record) }
    }
    let steps = duty.round(
      current: current.mapValues { condition, _ in
        .init(occurrence: condition.occurrence, delay: condition.kind == .scheduleFailing ? Self.roundsToFail : 0)
      },
      stored: stored.mapValues { entry, record in
        .init(occurrence: entry.occurrence, sender: entry.pending == nil ? nil : record.author)
      }, present: Set(members.filter(\.isPresent).map(\.name)))
    for (name, step) in steps where !Task.isCancelled {
      let record = stored[name]?.record
      switch step {
      case .raise:
        guard let (condition, webhook) = current[name] else { continue }
        let entry = AlertDirectory.Entry(
          webhook: webhook, occurrence: condition.occurrence, pending: condition.alert(from: node, at: .now))
        await write(.set(body: entry.body), to: name, replacing: record)
      case .adopt: if let record { await write(.set(body: record.body), to: name, replacing: record) }
      case .clear: await write(.remove(body: []), to: name, replacing: record)
      }
    }
  }

  /// Passes this node's pending alerts to the senders, and records those that they have finished.
  private func deliver() async {
    for hook in hooks {
      let stored = records.alerts.all.values.filter { $0.entry.webhook == hook.name }
      let own = stored.filter { $0.record.author == node.member }
      let finished = await webhooks.setAlerts(own.compactMap { $0.entry.pending }, of: hook.name)
      for (entry, record) in stored {
        guard let alert = entry.pending, finished.contains(alert.id) else { continue }
        let done = AlertDirectory.Entry(webhook: entry.webhook, occurrence: entry.occurrence)
        await write(.set(body: done.body), to: record.name, replacing: record)
      }
    }
  }

  /// Does nothing if the record has changed meanwhile. The next round repeats a failed write.
  private func write(_ change: RecordKeeper.Change, to name: ExactText, replacing expected: Record?) async {
    let subject = Record.Subject(kind: AlertDirectory.kind, name: name)
    _ = try? await records.keeper.changeOnDisk(subject) { (known, _) throws(Never) in
      (known?.isRemoved == true ? nil : known) == expected ? change : nil
    }
  }
}
