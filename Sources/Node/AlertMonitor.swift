import Cluster
import EventLoop
import ExactText
import Gossip
import Supervisor
import Webhooks

/// Turns failed nodes and missed or failing schedules into webhook messages, one for the whole cluster.
///
/// A message is first written to a replicated record. Its author sends it, and a peer takes over if the author is gone.
/// Members wait in the order of their names before they write, so the later ones normally find the work done.
actor AlertMonitor {
  private nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let hooks: [Webhook]
  private let webhooks: Webhooks
  private let records: NodeRecords
  private let cluster: ClusterNode?
  private let node: NodeName
  /// The occurrences of current conditions that need no further message, by record name.
  private var reported: [ExactText: Int64] = [:]
  /// For how many rounds each change has been due.
  private var waited: [Step: Int] = [:]
  private var task: Task<Void, Never>?

  private enum Step: Hashable {
    case raise(ExactText)
    case adopt(ExactText)
    case clear(ExactText)
  }

  private static let round = Duration.seconds(1)
  private static let roundsPerRank = 3
  /// A schedule fails briefly whenever its runner is between two owners.
  private static let roundsToFail = 5
  /// A condition that returns within this many rounds has not ended.
  private static let roundsToClear = 10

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
  }

  /// Call it before the scheduler starts: the misses and failed members that are already known are not reported.
  func start() async {
    reported = await conditions(await cluster?.members ?? []).mapValues { $0.condition.occurrence }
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
      guard let record = await records.keeper.record(ScheduleNotes.runsKind, schedule.name.rawValue), !record.isRemoved,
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
    let present = Set(members.filter(\.isPresent).map(\.name) + [node.member])
    let turn = present.filter { $0 < node.member }.count * Self.roundsPerRank
    let current = await conditions(members)
    let (stored, before) = (records.alerts.all, waited)
    waited = [:]
    reported = reported.filter { current[$0.key] != nil }
    func isDue(_ step: Step, after rounds: Int) -> Bool {
      waited[step] = before[step, default: 0] + 1
      return before[step, default: 0] >= rounds && !Task.isCancelled
    }

    for (name, (condition, webhook)) in current where condition.occurrence > reported[name] ?? .min {
      if let known = stored[name]?.entry, known.occurrence >= condition.occurrence {
        reported[name] = known.occurrence
      } else if isDue(.raise(name), after: turn + (condition.kind == .scheduleFailing ? Self.roundsToFail : 0)) {
        let entry = AlertDirectory.Entry(
          webhook: webhook, occurrence: condition.occurrence, pending: condition.alert(from: node, at: .now))
        await write(.set(body: entry.body), to: name, replacing: stored[name]?.record)
      }
    }
    for (name, (entry, record)) in stored {
      if !hooks.contains(where: { $0.name == entry.webhook }) {
        if record.author == node.member { await write(.remove(body: []), to: name, replacing: record) }
      } else if entry.pending != nil {
        guard !present.contains(record.author), isDue(.adopt(name), after: turn) else { continue }
        await write(.set(body: record.body), to: name, replacing: record)
      } else if current[name] == nil, isDue(.clear(name), after: turn + Self.roundsToClear) {
        await write(.remove(body: []), to: name, replacing: record)
      }
    }
  }

  /// Passes this node's pending alerts to the senders, and records those that they have finished.
  private func deliver() async {
    let own = records.alerts.all.values.filter { $0.record.author == node.member }
    for hook in hooks {
      let stored = own.filter { $0.entry.webhook == hook.name }
      let finished = await webhooks.setAlerts(stored.compactMap { $0.entry.pending }, of: hook.name)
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
    _ = try? await records.keeper.change(subject) { (known, _) throws(Never) in
      (known?.isRemoved == true ? nil : known) == expected ? change : nil
    }
  }
}
