import Cluster
import EventLoop
import Gossip

/// Figures about this node and the whole cluster. Each names the nodes whose part is missing.
package actor ClusterSurvey: NodeActor {
  package nonisolated let core: NodeCore
  private nonisolated let router: Router
  private nonisolated let clusterWork: ClusterWork
  private var knownExecutors: (names: Set<ExecutorName>, until: ContinuousClock.Instant)?

  package init(_ core: NodeCore, _ router: Router, _ clusterWork: ClusterWork) {
    self.core = core
    self.router = router
    self.clusterWork = clusterWork
  }

  private static var patience: Duration { .seconds(2) }

  /// Finds the oldest job at the head of a queue.
  /// - Parameter runners: `nil` for all.
  package func oldestWait(of runners: [RunnerName]?) async -> (wait: QueueWait?, unreachable: [NodeName]) {
    let owners = Array(owners(of: runners))
    let answers = await router.askAll(owners, within: Self.patience) { try await $0.call(Calls.oldestWait, runners) }
    return (answers.values.compactMap(\.self).max { $0.milliseconds < $1.milliseconds }, answers.unreachable)
  }

  /// Lists remote workers by runner and name. Former owners are asked too, because they may still hold leases.
  /// - Parameter runners: `nil` for all.
  package func workers(of runners: [RunnerName]?) async -> (workers: [WorkerStatus], unreachable: [NodeName]) {
    let nodes = Array(owners(of: runners).union(view.ownership.peers + [node]))
    let answers = await router.askAll(nodes, within: Self.patience) { try await $0.call(Calls.workers, runners) }
    let merged = Dictionary(answers.values.joined().map { ($0.id, $0) }, uniquingKeysWith: { $0.merging($1) })
    let workers = merged.values.filter { view.claim(of: $0.id.runner) != nil }
    return (workers.sorted { ($0.id.runner, $0.id.name) < ($1.id.runner, $1.id.name) }, answers.unreachable)
  }

  private func owners(of runners: [RunnerName]?) -> Set<NodeName> {
    Set((runners ?? view.names).compactMap { view.claim(of: $0)?.ownerName })
  }

  /// Returns the activity of one node or of all live members, sorted by name.
  package func activities(of target: NodeName? = nil) async -> (nodes: [NodeActivity], unreachable: [NodeName]) {
    let nodes = target.map { [$0] } ?? view.ownership.present
    let answers = await router.askAll(nodes, within: .seconds(1)) { try await $0.call(Calls.activity) }
    return (answers.values.sorted { $0.slots.node < $1.slots.node }, answers.unreachable)
  }

  /// Returns the latest start of a node within the last hour. `history(of:)` lacks what that node counted before.
  package func recentStart(of target: NodeName?) async -> Timestamp? {
    let uptime = await activities(of: target).nodes.map(\.uptimeMilliseconds).min()
    guard let uptime, uptime < HourlyJobStatistics.minutes * 60_000 else { return nil }
    return Timestamp(milliseconds: Timestamp.now.milliseconds - Int64(uptime))
  }

  /// Returns the isolation of the members that report it in time, sorted by name.
  package func isolations() async -> [NodeIsolation] {
    let nodes = view.ownership.present
    let answers = await router.askAll(nodes, within: .seconds(1)) { try await $0.call(Calls.jobIsolation) }
    return answers.values.sorted { $0.node < $1.node }
  }

  /// The executors of the members that respond. The result is kept briefly, since one file may have many jobs to check.
  package func executors() async -> Set<ExecutorName> {
    if let knownExecutors, .now < knownExecutors.until { return knownExecutors.names }
    let names = Set(await isolations().flatMap(\.executors.keys))
    knownExecutors = (names, .now + .seconds(2))
    return names
  }

  package var resourceLoad: ResourceLoad { clusterWork.resourceLoad }

  /// This node's slots.
  package var slotUsage: SlotUsage { clusterWork.slotUsage }

  /// Returns the earliest creation time among the head jobs of this node's queues; `nil` if no job waits.
  /// Paused queues do not count.
  package func oldestQueuedJob() async -> Timestamp? {
    var oldest: Timestamp?
    if local.catalog.isHeld { return nil }
    let runners = await Array(local.runners.values)
    let active = Set(runners.filter { !local.catalog[$0.name].isPaused }.map(\.queue.name))
    for queue in await Array(local.queues.values) where active.contains(queue.name) {
      guard let time = await queue.waitingSince() else { continue }
      oldest = min(oldest ?? time, time)
    }
    return oldest
  }

  /// Returns the last hour's job statistics of one node, or of the whole cluster if `target` is `nil`.
  /// - Returns: an entry for each minute from the first with activity to the current one, and the unreachable nodes.
  package func history(of target: NodeName?) async throws(SupervisorError) -> (
    minutes: [JobMinute], unreachable: [NodeName]
  ) {
    let now = Timestamp.now
    let answers: Router.Answers<[JobMinute]>
    if let target {
      try view.requirePresent(target)
      answers = Router.Answers(values: [
        try await router.ask(target, "history of node \(target)") { try await $0.call(Calls.history) }
      ])
    } else {
      answers = await router.askMembers { try await $0.call(Calls.history) }
    }
    let last = HourlyJobStatistics.minute(of: now)
    var minutes = (last - HourlyJobStatistics.minutes + 1...last).map { JobMinute($0) }
    for minute in answers.values.joined() {
      // The clock of another node may be a minute ahead.
      let index = min(minute.minute, last) - minutes[0].minute
      if minutes.indices.contains(index) { minutes[index] = minutes[index] + minute }
    }
    let leadingIdleMinutes = minutes.prefix { $0 == JobMinute($0.minute) }.count
    return (Array(minutes.dropFirst(min(leadingIdleMinutes, minutes.count - 1))), answers.unreachable)
  }

  /// Returns the recent losses of the members that report them in time, sorted by node.
  package func dataLosses() async -> [DataLoss] {
    let ownership = view.ownership
    let nodes = ownership.present.filter { ownership.supports(.newDefaults, $0) }.sorted()
    let answers = await router.askAll(nodes, within: .seconds(1)) { try await $0.call(Calls.dataLosses) }
    return Array(answers.values.joined())
  }

  /// This node's space. It does not wait for I/O.
  package func space() async -> NodeSpace { await core.ownSpace() }

  /// Returns the space of the members that report it in time, sorted by name.
  package func spaces() async -> [NodeSpace] {
    let answers = await router.askAll(view.ownership.present, within: .seconds(1)) {
      try await $0.call(Calls.diskSpace)
    }
    return answers.values.sorted { $0.node < $1.node }
  }
}
