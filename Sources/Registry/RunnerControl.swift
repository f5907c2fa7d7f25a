import Cluster
import Gossip

/// Calls about runners, which go to their owners.
package actor RunnerControl: NodeActor {
  package nonisolated let core: NodeCore
  private nonisolated let router: Router
  private nonisolated let routing: any JobRouting
  private nonisolated let hosting: RunnerHosting

  init(_ core: NodeCore, _ router: Router, _ routing: any JobRouting, _ hosting: RunnerHosting) {
    self.core = core
    self.router = router
    self.routing = routing
    self.hosting = hosting
  }

  /// The names of all runners.
  package nonisolated var list: [RunnerName] { view.names }

  /// Whether a runner of this name is registered.
  package nonisolated func isKnown(_ name: RunnerName) -> Bool { view.claim(of: name) != nil }

  /// Returns the queue that a runner drains, or `nil` if the runner is unknown.
  package nonisolated func queue(of name: RunnerName) -> QueueName? {
    view.claim(of: name).map(\.queueName)
  }

  /// Registers a runner on a node that suits the settings that it is about to get.
  package func register(_ name: RunnerName, queue: QueueName, overrides: RunnerOverrides) async throws(SupervisorError)
  {
    try core.lifecycle.requireOpen()
    let demand = overrides.demandOnOwner(configured: local.configured[name])
    if !isKnown(name), let home = view.ownership.home(of: name, in: queue, demand), home != node {
      // The node may have just failed. Placement then corrects what the runner cannot do without.
      let done: Void? = try? await router.ask(home, "registering runner \(name)") {
        try await $0.call(Calls.register, (name, queue: queue))
      }
      if done != nil { return }
    }
    try await register(name, queue: queue)
  }

  /// Registers and starts a runner on the node that hosts its queue, or else on this node if it is fit. Idempotent.
  /// - Throws: `queueConflict` if the runner is registered with another queue.
  package func register(_ name: RunnerName, queue: QueueName) async throws(SupervisorError) {
    try core.lifecycle.requireOpen()
    if try hosting.isRegistered(name, queue) { return }
    let known = view.ownership
    let isFit = !known.isDrained && known.health(of: node.member).grade == .healthy
    let owner = known.owner(of: queue) ?? (isFit ? node : known.place(queue)) ?? node
    if owner == node { return try await hosting.register(name, queue: queue) }
    try await router.ask(owner, "registering runner \(name)") {
      try await $0.call(Calls.register, (name, queue: queue))
    }
  }

  private func askOwner<Value: Sendable>(
    of name: RunnerName, within limit: Duration? = ClusterSystem.defaultLimit,
    _ body: @Sendable (Peer) async throws -> Value
  ) async throws(SupervisorError) -> Value {
    do { return try await router.askOwner(of: name, within: limit, body) } catch { throw router.forClient(error) }
  }

  /// Stops a runner, fails its unfinished jobs and unregisters it.
  package func remove(_ name: RunnerName) async throws(SupervisorError) {
    try await askOwner(of: name, within: nil) { try await $0.call(Calls.remove, name) }
  }

  /// Lets a stopped runner take jobs from its queue again.
  package func start(_ name: RunnerName) async throws(SupervisorError) {
    try core.lifecycle.requireOpen()
    try await askOwner(of: name) { try await $0.call(Calls.startRunner, name) }
  }

  /// Stops a runner and waits for its running jobs; `force` stops them too. It stays stopped across node restarts.
  package func stop(_ name: RunnerName, force: Bool) async throws(SupervisorError) {
    let epoch = view.claim(of: name)?.epoch
    do throws(SupervisorError) {
      try await router.askOwner(of: name, within: nil) { try await $0.call(Calls.stopRunner, (name, force: force)) }
    } catch .runnerNotFound where view.claim(of: name).map({ $0.epoch != epoch }) == true {
      // The runner moved while the call waited for its jobs.
      try await stop(name, force: force)
    } catch {
      if await router.isCutOffByRestart(error) { return try await stop(name, force: force) }
      throw router.forClient(error)
    }
  }

  /// Fetches a runner's status from its owner. The counts include jobs that ended on other nodes.
  package func status(_ name: RunnerName) async throws(SupervisorError) -> RunnerStatus {
    let status = try await askOwner(of: name) { try await $0.call(Calls.status, name) }
    return await routing.addingJobsElsewhere([status])[0]
  }

  /// Returns a runner's effective settings: run-time overrides on top of its owner's configuration.
  package func settings(of name: RunnerName) async throws(SupervisorError) -> RunnerOverrides {
    RunnerOverrides(text: try await askOwner(of: name) { try await $0.call(Calls.settings, name) })
  }

  /// Returns why a runner's queue is on hold; `nil` if it is not, or if its owner does not respond.
  package func holdReason(of name: RunnerName) async -> String? {
    guard let owner = try? router.owner(of: name) else { return nil }
    return try? await router.ask(owner, within: .seconds(1), "runner \(name)") {
      try await $0.call(Calls.holdReason, name)
    }
  }

  /// Returns the statuses of all runners, sorted by name. A runner whose owner does not respond has the state
  /// `unavailable`, and that owner is listed in `unreachable`.
  package func statuses() async -> (runners: [RunnerStatus], unreachable: [NodeName]) {
    let owners = Set(view.ownership.claims.values.map(\.ownerName)).union([node])
    let answers = await router.askAll(Array(owners)) { try await $0.call(Calls.statuses) }
    var known: [RunnerName: RunnerStatus] = [:]
    for status in answers.values.flatMap(\.self) { known[status.name] = status }
    let runners = view.names.compactMap { name -> RunnerStatus? in
      guard let claim = view.claim(of: name) else { return nil }
      return known[name] ?? .unavailable(name, claim)
    }
    return (
      await routing.addingJobsElsewhere(runners),
      answers.unreachable.filter { node in runners.contains { $0.node == node } }
    )
  }

  /// Returns the local runners' statuses for metrics, counting only jobs that ended since each was hosted here.
  package func localStatuses() async -> [RunnerStatus] {
    await local.ownStatuses().sorted { $0.name < $1.name }
  }
}

extension RunnerStatus {
  static func unavailable(_ name: RunnerName, _ claim: RunnerClaim) -> RunnerStatus {
    RunnerStatus(
      name: name, queue: claim.queueName, node: claim.ownerName,
      state: .unavailable, epoch: claim.epoch, concurrency: 0, queued: 0, running: 0, ended: EndedJobs())
  }
}
