import Cluster
import Distributed
import EventLoop
import Gossip
import Logging

/// The entry point to the domain: tracks which node owns each runner and routes calls to it, locally or remotely.
///
/// Job calls are in `RunnerRegistry+Jobs.swift`; placement is in `RunnerRegistry+Ownership.swift`.
public actor RunnerRegistry {
  nonisolated let context: RunnerContext
  public nonisolated var unownedExecutor: UnownedSerialExecutor { context.loop.asUnownedSerialExecutor() }
  nonisolated let node: NodeName
  nonisolated let system: ClusterSystem
  /// Whether this node belongs to a cluster, or is alone and decides everything by itself.
  public nonisolated let isClustered: Bool

  nonisolated let started = Timestamp.now
  /// The start time on the monotonic clock.
  nonisolated let begun = ContinuousClock.now
  /// The members that this node knew right after joining.
  var metWhenJoining: Set<MemberName> = []
  let configured: [RunnerSettings]
  /// Who owns what, as far as this node knows.
  nonisolated let view: ClusterView
  var ownership: Ownership { view.ownership }
  nonisolated let local: LocalNode
  private nonisolated let peers: Peers
  /// How long calls to other nodes take.
  public nonisolated var peerCalls: Histogram { peers.times }
  /// This node's RPC endpoint, which also serves local calls.
  private var supervisor: NodeSupervisor!
  var cluster: ClusterNode?
  /// Calls that wait for events.
  nonisolated let watches: EventWatches
  /// Where jobs of other nodes were found.
  var locations = LocationCache()
  /// Runners for which calls await a new owner, each with the node last expected to adopt it.
  var wanted: [RunnerName: NodeName] = [:]
  /// Registrations that are being made.
  private var registering: Set<RunnerName> = []
  /// Runners that are being removed.
  var removing: Set<RunnerName> = []
  /// Calls that wait for changes of owners and members.
  nonisolated var changes: Waiters { view.changes }
  /// The path faults that each member has reported (`RunnerRegistry+PathFaults.swift`).
  var faultReports: [NodeName: FaultReport] = [:]
  /// When each absent member went away. Used only with an embedded store (`RunnerRegistry+Copies.swift`).
  var awaySince: [MemberName: Timestamp] = [:]
  var review: Task<Void, Never>?
  var isReviewDue = false
  /// Whether the pending reconciliation skips the wait for `nextReview`.
  var isReviewUrgent = false
  var nextReview = ContinuousClock.now

  enum State { case joining, open, draining }
  var state: State {
    didSet { if state == .open, opened == nil { opened = .now } }
  }
  /// When this node began to take calls.
  private(set) var opened: ContinuousClock.Instant?
  /// Set once the wait for configured runners to be placed has timed out.
  var hasWaitedForConfigured = false
  /// Whether the node is shutting down. An operator's `drainNode` does not set this.
  public var isDraining: Bool { state == .draining }
  /// Why a shared store does not let this node run jobs at present, if so.
  var leaseLoss: String?
  /// The callback that reports this node's webhooks.
  var webhookStatuses: (@Sendable () async -> [WebhookStatus])?
  /// The running background tasks (`RunnerRegistry+Shared.swift`).
  var chores: [UInt64: Task<Void, Never>] = [:]
  var nextChore: UInt64 = 0

  /// Creates a registry that does not serve yet; call `recover` next.
  /// - Parameters:
  ///   - wishes: the configured placement preferences.
  ///   - system: the cluster's actor system, or `nil` for a standalone node. If set, call `join` after `recover`.
  public init(
    context: RunnerContext, configured: [RunnerSettings] = [], wishes: [QueueName: NodeName] = [:],
    system: ClusterSystem? = nil
  ) {
    self.context = context
    self.configured = configured
    node = context.node
    isClustered = system != nil
    let me = context.node.member
    self.system =
      system
      ?? ClusterSystem(node: me, loop: context.loop, errors: SupervisorError.self) {
        (peer, _, _) throws(ClusterError) in throw .unreachable(peer, reason: "this node is not in a cluster")
      }
    view = ClusterView(Ownership(me: context.node, wishes: wishes), on: context.loop)
    peers = Peers(self.system)
    watches = EventWatches(on: context.loop)
    let settings = Dictionary(configured.map { ($0.name, $0) }, uniquingKeysWith: { $1 })
    local = LocalNode(context: context, configured: settings, view: view, peers: peers)
    state = .joining
  }

  /// Restores the runners and jobs of the node's previous run. Call it once, before the API listens.
  public func recover() async throws(SupervisorError) {
    supervisor = NodeSupervisor(self, local, actorSystem: system)
    if let shared = context.shared { await watch(shared) }
    await context.dependencies.use { [weak self] (id) async throws(SupervisorError) in
      guard let self else { throw .draining }
      return try await self.result(id)
    }
    context.labels.observe { [weak self, view, context] (node, labels) in
      view.learn(labels, of: node)
      Task(executorPreference: context.loop) { await self?.planReview() }
    }
    for settings in configured { view.learn(settings.nodes, of: settings.name, queue: settings.queue) }
    for name in context.overrides.names { learnDemand(of: name) }
    context.overrides.observe { [weak self, local, context] name in
      Task(executorPreference: context.loop) {
        await local.adjust(name)
        await self?.learnDemand(of: name)
      }
    }
    do { try await local.recover(hostsConfigured: !isClustered) } catch {
      await endChores()
      await context.workspaces.close()
      throw error
    }
    if context.shared != nil { beginPolling() }
    for claim in await hosted() { view.learn(claim) }
    if !isClustered {
      state = .open
      await local.open()
      if let shared = context.shared {
        await adoptShared(shared)
        await placeRunners()
      }
    }
  }

  /// Refreshes a runner's placement constraints and schedules a reconciliation, as it may have to move.
  private func learnDemand(of name: RunnerName) {
    let settings = configured.first { $0.name == name }
    let overrides = context.overrides[name]
    var demand = settings?.nodes ?? NodeDemand()
    demand.required = overrides.required ?? demand.required
    demand.preferred = overrides.preferred ?? demand.preferred
    view.learn(demand, of: name, queue: settings?.queue)
    view.changed()
    planReview()
  }

  /// Why the node is not ready to serve calls; `nil` if it is ready.
  public var unreadiness: String? {
    switch state {
    case .joining: "the node is joining its cluster"
    case .open: leaseLoss ?? placing
    case .draining: "the node is stopping"
    }
  }

  /// The reason for not being ready while configured runners are unplaced, as calls would get `runnerNotFound`.
  private var placing: String? {
    let missing = hasWaitedForConfigured ? [] : unplaced
    if missing.isEmpty { return nil }
    return "runners of the configuration have no owner yet: \(missing.map(\.rawValue).joined(separator: ", "))"
  }

  func requireOpen() throws(SupervisorError) {
    switch state {
    case .open: if let leaseLoss { throw .store(.unavailable(leaseLoss, retryAfterMilliseconds: 1000)) }
    case .joining: throw .joining
    case .draining: throw .draining
    }
  }

  /// Workspaces and payload files of ended jobs that could not be removed so far.
  public var workspacesNotRemoved: Int { get async { await context.workspaces.notRemoved } }

  /// Which queues of this node may start jobs, and which are on hold.
  public nonisolated var gate: StartGate { context.gate }

  // MARK: Nodes

  /// Calls a node, which may be this one, and maps failures to `SupervisorError`.
  /// - Parameters:
  ///   - limit: the timeout of a remote call; `nil` waits for as long as the node is alive.
  ///   - what: describes the request in error messages.
  func ask<Value: Sendable>(
    _ node: NodeName, within limit: Duration? = ClusterSystem.defaultLimit, _ what: @autoclosure () -> String,
    _ body: (NodeSupervisor) async throws -> Value
  ) async throws(SupervisorError) -> Value {
    guard node == self.node else { return try await peers.ask(node, within: limit, what(), body) }
    do { return try await body(supervisor) } catch let error as SupervisorError { throw error } catch {
      preconditionFailure("a call within the node failed with \(error)")
    }
  }

  // MARK: Runners

  /// The names of all runners.
  public var list: [RunnerName] { view.names }

  /// Whether a runner of this name is registered.
  public nonisolated func isKnown(_ name: RunnerName) -> Bool { view.claim(of: name) != nil }

  /// Returns the queue that a runner drains, or `nil` if the runner is unknown.
  public nonisolated func queue(of name: RunnerName) -> QueueName? {
    view.claim(of: name).map(\.queueName)
  }

  /// The node on which a runner lives.
  func owner(of name: RunnerName) throws(SupervisorError) -> NodeName {
    guard let claim = view.claim(of: name) else { throw .runnerNotFound(name) }
    return claim.ownerName
  }

  /// Calls the owner of a runner. Retries against the new owner if the old one lost the runner or died.
  /// - Parameter waits: whether to wait for a new owner if the current one is unreachable.
  func askOwner<Value: Sendable>(
    of name: RunnerName, within limit: Duration? = ClusterSystem.defaultLimit, waits: Bool = true,
    _ body: (NodeSupervisor) async throws -> Value
  ) async throws(SupervisorError) -> Value {
    let deadline = ContinuousClock.now + Self.takeoverTime
    var isWaiting = false
    defer { if isWaiting { wanted[name] = nil } }
    while true {
      let owner = try owner(of: name)
      do throws(SupervisorError) {
        guard view.isPresent(owner.member) else {
          throw .nodeNotReached(owner, "runner \(name) has no owner at present")
        }
        return try await ask(owner, within: limit, "runner \(name)", body)
      } catch {
        if case .nodeNotReached = error, !waits { throw error }
        if case .nodeNotReached = error, isClustered {
          want(name)
          isWaiting = true
        }
        guard isClustered, Self.mayBeElsewhere(error, name), ContinuousClock.now < deadline,
          await view.change(within: .milliseconds(100))
        else { throw error }
      }
    }
  }

  /// How long a call waits for a runner to get a new owner.
  static var takeoverTime: Duration { .seconds(3) }

  /// Whether the call was certainly not carried out, and another node may do it soon.
  private static func mayBeElsewhere(_ error: SupervisorError, _ name: RunnerName) -> Bool {
    switch error {
    case .runnerNotFound(name), .nodeNotReached, .draining, .joining: true
    default: false
    }
  }

  /// Registers and starts a runner on the node that hosts its queue, or by default on this node. Idempotent.
  /// - Throws: `queueConflict` if the runner is registered with another queue.
  public func register(_ name: RunnerName, queue: QueueName) async throws(SupervisorError) {
    try requireOpen()
    if try isRegistered(name, queue) { return }
    let owner = ownership.owner(of: queue) ?? (ownership.isDrained ? ownership.place(queue) : node) ?? node
    if owner == node { return try await registerHere(name, queue: queue) }
    try await ask(owner, "registering runner \(name)") { try await $0.register(name, queue: queue) }
  }

  private func isRegistered(_ name: RunnerName, _ queue: QueueName) throws(SupervisorError) -> Bool {
    guard let claim = view.claim(of: name) else { return false }
    let present = claim.queueName
    guard present == queue else { throw .queueConflict(name, present) }
    return true
  }

  func registerHere(_ name: RunnerName, queue: QueueName) async throws(SupervisorError) {
    try requireOpen()
    await changes.wait(while: { registering.contains(name) })
    if try isRegistered(name, queue) { return }
    registering.insert(name)
    defer {
      registering.remove(name)
      changes.resumeAll()
    }
    try await host([RegisteredRunner(name: name, queue: queue, epoch: ownership.nextEpoch(name))])
    if let shared = context.shared {
      // The store may already have the runner, with another owner or another queue.
      if view.claim(of: name) == nil { try await learnOwners(shared) }
      _ = try isRegistered(name, queue)
    }
    // The registration has failed if the claim was rejected, or lost to the claim of an absent node.
    guard let owner = view.claim(of: name)?.owner, view.isPresent(owner) else {
      throw .store(.unavailable("another claim on runner \(name) has won, try again", retryAfterMilliseconds: 1000))
    }
    context.logger.info("runner registered", metadata: ["runner": "\(name)", "queue": "\(queue)"])
  }

  /// Stops a runner, fails its unfinished jobs and unregisters it.
  public func remove(_ name: RunnerName) async throws(SupervisorError) {
    try await askOwner(of: name, within: nil) { try await $0.remove(name) }
  }

  func removeHere(_ name: RunnerName) async throws(SupervisorError) {
    guard let claim = view.claim(of: name), removing.insert(name).inserted else { throw .runnerNotFound(name) }
    defer { removing.remove(name) }
    try await local.forget(name)
    var tombstone = claim
    tombstone.owner = node.member
    tombstone.epoch += 1
    tombstone.revision = Self.revision
    tombstone.state = .removed
    await publish([tombstone])
  }

  func startHere(_ name: RunnerName) async throws(SupervisorError) {
    await publish(try await local.startRunner(name), isStopped: false)
  }

  func stopHere(_ name: RunnerName, force: Bool) async throws(SupervisorError) {
    await publish(try await local.stopRunner(name, force: force), isStopped: true)
  }

  /// Lets a stopped runner take jobs from its queue again.
  public func start(_ name: RunnerName) async throws(SupervisorError) {
    try requireOpen()
    try await askOwner(of: name) { try await $0.startRunner(name) }
  }

  /// Stops a runner and waits for its running jobs; `force` stops them too. It stays stopped across node restarts.
  public func stop(_ name: RunnerName, force: Bool) async throws(SupervisorError) {
    try await askOwner(of: name, within: nil) { try await $0.stopRunner(name, force: force) }
  }

  /// Fetches a runner's status from its owner. The counts include jobs that ended on other nodes.
  public func status(_ name: RunnerName) async throws(SupervisorError) -> RunnerStatus {
    let status = try await askOwner(of: name) { try await $0.status(name) }
    return await withEndsElsewhere([status])[0]
  }

  /// Returns a runner's effective settings: run-time overrides on top of its owner's configuration.
  public func settings(of name: RunnerName) async throws(SupervisorError) -> RunnerOverrides {
    RunnerOverrides(text: try await askOwner(of: name) { try await $0.settings(of: name) })
  }

  /// The runner settings that were changed at run time.
  public nonisolated var overrides: RunnerDirectory { context.overrides }

  /// The schedules of the cluster.
  public nonisolated var schedules: ScheduleDirectory { context.schedules }

  /// All runners, by name. Those whose owner cannot be reached are `unavailable`, and the owner is named.
  public func statuses() async -> (runners: [RunnerStatus], unreachable: [NodeName]) {
    let owners = Set(ownership.claims.values.map(\.ownerName)).union([node])
    let answers = await askAll(Array(owners)) { try await $0.statuses() }
    var known: [RunnerName: RunnerStatus] = [:]
    for status in answers.values.flatMap(\.self) { known[status.name] = status }
    let runners = view.names.compactMap { name -> RunnerStatus? in
      guard let claim = view.claim(of: name) else { return nil }
      return known[name] ?? .unavailable(name, claim)
    }
    return (
      await withEndsElsewhere(runners), answers.unreachable.filter { node in runners.contains { $0.node == node } }
    )
  }

  /// Returns the local runners' statuses for metrics, counting only jobs that ended since each was hosted here.
  public func localStatuses() async -> [RunnerStatus] {
    await local.ownStatuses().sorted { $0.name < $1.name }
  }

  struct Answers<Value: Sendable>: Sendable {
    var values: [Value] = []
    var unreachable: [NodeName] = []
  }

  /// Sends the same request to several nodes concurrently.
  func askAll<Value: Sendable>(
    _ nodes: [NodeName], within limit: Duration = .seconds(5),
    _ body: @escaping @Sendable (NodeSupervisor) async throws -> Value
  ) async -> Answers<Value> {
    var answers = Answers<Value>()
    if nodes == [node] {
      if let value = try? await body(supervisor) { answers.values = [value] }
      return answers
    }
    let outcomes = await withTaskGroup(of: (NodeName, Value?).self) { group in
      for node in nodes {
        group.addTask {
          // Await outside the tuple, as everywhere: Swift 6.3.1 with -O may lose tuple elements that precede an await.
          let value = try? await self.ask(node, within: limit, "", body)
          return (node, value)
        }
      }
      var outcomes: [(NodeName, Value?)] = []
      for await outcome in group { outcomes.append(outcome) }
      return outcomes
    }
    for (node, value) in outcomes {
      if let value { answers.values.append(value) } else { answers.unreachable.append(node) }
    }
    answers.unreachable.sort()
    return answers
  }
}

extension RunnerStatus {
  static func unavailable(_ name: RunnerName, _ claim: RunnerClaim) -> RunnerStatus {
    RunnerStatus(
      name: name, queue: claim.queueName, node: claim.ownerName,
      state: .unavailable, epoch: claim.epoch, concurrency: 0, queued: 0, running: 0, ended: EndedJobs())
  }
}
