import Gossip

/// A change of the cluster, as one node sees it.
public struct ClusterChange: Hashable, Sendable {
  /// The types of change; the raw values are the event names.
  public enum Kind: String, Hashable, Sendable, CaseIterable {
    /// The node became a live member that takes runners: it joined, came back, or its drain was undone.
    case nodeJoined = "node.joined"
    case nodeFailed = "node.failed"
    case nodeLeft = "node.left"
    case nodeDraining = "node.draining"
    case runnerRegistered = "runner.registered"
    case runnerRemoved = "runner.removed"
    case runnerStarted = "runner.started"
    case runnerStopped = "runner.stopped"
    case runnerMoved = "runner.moved"
    case runnerPaused = "runner.paused"
    case runnerResumed = "runner.resumed"
    case runnerUpdated = "runner.updated"
    case scheduleCreated = "schedule.created"
    case schedulePaused = "schedule.paused"
    case scheduleResumed = "schedule.resumed"
    case scheduleUpdated = "schedule.updated"
    case scheduleDeleted = "schedule.deleted"
    case scheduleFailing = "schedule.failing"
    case scheduleRecovered = "schedule.recovered"
  }

  /// What happened to the node, runner or schedule.
  public let kind: Kind
  /// The affected node, or the owner of the affected runner; `nil` for a removed runner and for a schedule.
  public let node: NodeName?
  /// The affected runner; `nil` for a change of a node or schedule.
  public var runner: RunnerName?
  /// The previous owner of a moved or removed runner.
  public var former: NodeName?
  /// The affected schedule, if any.
  public var schedule: ScheduleName?
  /// Why the schedule is failing.
  package var reason: String?
}

/// The members, runners, runner settings and schedules at one instant. `ClusterFeed` compares successive snapshots.
struct ClusterSnapshot: Hashable, Sendable {
  enum NodeState: Hashable, Sendable { case present, draining, failed, left }

  struct Runner: Hashable, Sendable {
    var owner: NodeName
    var isStopped: Bool
  }

  var nodes: [NodeName: NodeState] = [:]
  var runners: [RunnerName: Runner] = [:]
  private var settings: [RunnerName: RunnerOverrides] = [:]
  private var schedules: [ScheduleName: Schedule] = [:]
  private var problems: [ScheduleName: String] = [:]

  init(_ registry: RunnerRegistry) {
    let ownership = registry.view.ownership
    settings = registry.catalog.all
    schedules = registry.schedules.definitions
    problems = registry.schedules.problems
    for member in ownership.members.values {
      let state: NodeState =
        if !member.isPresent { member.state == .left ? .left : .failed } else {
          member.profile.isDraining ? .draining : .present
        }
      nodes[member.nodeName] = state
    }
    for (name, claim) in ownership.claims {
      runners[name] = Runner(owner: claim.ownerName, isStopped: claim.state == .stopped)
    }
  }

  init() {}

  /// Returns the changes since an earlier snapshot; those of nodes first, since they often cause those of runners.
  func changes(since before: ClusterSnapshot) -> [ClusterChange] {
    var changes: [ClusterChange] = []
    for (name, state) in nodes.sorted(by: { $0.key < $1.key }) where before.nodes[name] != state {
      let kind: ClusterChange.Kind =
        switch state {
        case .present: .nodeJoined
        case .draining: .nodeDraining
        case .failed: .nodeFailed
        case .left: .nodeLeft
        }
      changes.append(ClusterChange(kind: kind, node: name))
    }
    let changed = runners.keys.filter { runners[$0] != before.runners[$0] }
    for name in (changed + before.runners.keys.filter { runners[$0] == nil }).sorted() {
      func add(_ kind: ClusterChange.Kind, former: NodeName? = nil) {
        changes.append(ClusterChange(kind: kind, node: runners[name]?.owner, runner: name, former: former))
      }
      switch (before.runners[name], runners[name]) {
      case (nil, _): add(.runnerRegistered)
      case (let then?, nil): add(.runnerRemoved, former: then.owner)
      case (let then?, let now?):
        if now.owner != then.owner { add(.runnerMoved, former: then.owner) }
        if now.isStopped != then.isStopped { add(now.isStopped ? .runnerStopped : .runnerStarted) }
      }
    }
    return changes + settingChanges(since: before) + scheduleChanges(since: before) + problemChanges(since: before)
  }

  private func settingChanges(since before: ClusterSnapshot) -> [ClusterChange] {
    guard settings != before.settings else { return [] }
    return runners.sorted { $0.key < $1.key }.flatMap { name, runner in
      let now = settings[name] ?? RunnerOverrides()
      var then = before.settings[name] ?? RunnerOverrides()
      var kinds: [ClusterChange.Kind] =
        now.isPaused == then.isPaused ? [] : [now.isPaused ? .runnerPaused : .runnerResumed]
      then.isPaused = now.isPaused
      if now != then { kinds.append(.runnerUpdated) }
      return kinds.map { ClusterChange(kind: $0, node: runner.owner, runner: name) }
    }
  }

  private func scheduleChanges(since before: ClusterSnapshot) -> [ClusterChange] {
    guard schedules != before.schedules else { return [] }
    let changed = schedules.compactMap { before.schedules[$0.key] == $0.value ? nil : $0.key }
    return (changed + before.schedules.keys.filter { schedules[$0] == nil }).sorted().flatMap { name in
      Self.kinds(from: before.schedules[name], to: schedules[name]).map {
        ClusterChange(kind: $0, node: nil, schedule: name)
      }
    }
  }

  private func problemChanges(since before: ClusterSnapshot) -> [ClusterChange] {
    Set(problems.keys).union(before.problems.keys).sorted().compactMap { name in
      let reason = problems[name]
      guard reason != before.problems[name], schedules[name]?.isPaused == false else { return nil }
      return ClusterChange(
        kind: reason == nil ? .scheduleRecovered : .scheduleFailing, node: nil, schedule: name, reason: reason)
    }
  }

  private static func kinds(from then: Schedule?, to now: Schedule?) -> [ClusterChange.Kind] {
    guard let now else { return [.scheduleDeleted] }
    guard var then else { return [.scheduleCreated] }
    let pause: [ClusterChange.Kind] =
      now.isPaused == then.isPaused ? [] : [now.isPaused ? .schedulePaused : .scheduleResumed]
    then.isPaused = now.isPaused
    return now == then ? pause : pause + [.scheduleUpdated]
  }
}

/// A stream of member, runner and schedule changes, as this node learns of them.
public actor ClusterFeed {
  private nonisolated let registry: RunnerRegistry
  public nonisolated var unownedExecutor: UnownedSerialExecutor { registry.unownedExecutor }
  private var last: ClusterSnapshots.Version
  private var changes: ArraySlice<ClusterChange> = []

  /// Creates a feed that reports changes from now on.
  public init(_ registry: RunnerRegistry) {
    self.registry = registry
    last = registry.snapshots.latest(of: registry, isExact: true)
  }

  /// Waits for the next change; `nil` when the task is cancelled, or the node ends.
  public func next() async -> ClusterChange? {
    while changes.isEmpty {
      // Compare before waiting: the cluster may have changed while the caller was handling the previous change.
      let now = registry.snapshots.latest(of: registry)
      if now.number != last.number {
        changes = ArraySlice(now.number == last.number + 1 ? now.changes : now.snapshot.changes(since: last.snapshot))
        last = now
      }
      if changes.isEmpty, await !registry.view.change(within: nil) { return nil }
    }
    return changes.removeFirst()
  }
}
