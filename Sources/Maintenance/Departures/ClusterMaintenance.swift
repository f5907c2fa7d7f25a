import Cluster
import EventLoop
import Gossip

/// A node's state and what depends on it.
package struct NodeStatus: Sendable {
  package let node: NodeName
  /// A member's state, or `decommissioned`.
  package let state: String
  package var isDraining = false
  /// `nil` if the node is down and has not reported them.
  package var holdings: NodeHoldings?
  /// About how many queued and running jobs a node had when it went down without reporting its holdings.
  package var unfinishedJobs: Int?
  /// Why it does not become idle by itself, and what to do.
  package var obstacle: String?

  fileprivate static func decommissioned(_ node: NodeName) -> NodeStatus {
    NodeStatus(node: node, state: "decommissioned", holdings: NodeHoldings())
  }
}

/// A move of `rebalance`, and why it failed, if it did.
package struct QueueMove: Sendable {
  package let queue: QueueName
  package let from, to: NodeName
  /// The services that follow the queue.
  package let services: [ServiceName]
  package let error: SupervisorError?
}

/// Planned maintenance: what a node holds, decommissioning it, and spreading queues.
package actor ClusterMaintenance: NodeActor {
  package nonisolated let core: NodeCore
  private nonisolated let router: Router
  private nonisolated let routing: any JobRouting
  private nonisolated let hosting: RunnerHosting
  private nonisolated let maintenance: NodeMaintenance
  private nonisolated let membership: Membership

  package init(
    _ core: NodeCore, _ router: Router, _ routing: any JobRouting, _ hosting: RunnerHosting,
    _ maintenance: NodeMaintenance, _ membership: Membership
  ) {
    self.core = core
    self.router = router
    self.routing = routing
    self.hosting = hosting
    self.maintenance = maintenance
    self.membership = membership
  }

  /// Moves a runner, with all others of its queue, to another node, without losing or repeating a job.
  package func move(_ name: RunnerName, to target: NodeName) async throws(SupervisorError) {
    try core.lifecycle.requireOpen()
    guard let claim = view.claim(of: name) else { throw .runnerNotFound(name) }
    try view.requirePresent(target)
    // Keep the target from passing the queue on to a member that joins. An unreachable one fails the move below.
    try? await router.ask(target, within: .seconds(2), "runner \(name)") {
      try await $0.call(Calls.pin, claim.queueName)
    }
    do throws(SupervisorError) {
      try await router.askOwner(of: name, within: nil) { try await $0.call(Calls.move, (claim.queueName, to: target)) }
    } catch {
      throw router.forClient(error)
    }
  }

  /// - Parameter stopNode: shuts the node down for good, without waiting for that.
  package func prepareDecommissioning(
    webhooks: (any WebhookHandover)?, stopNode: @escaping @Sendable () async throws -> Void
  ) async {
    await maintenance.use(webhooks, stopNode: stopNode)
  }

  package func status(ofNode target: NodeName) async throws(SupervisorError) -> NodeStatus {
    guard router.isClustered || target != node else {
      return NodeStatus(node: node, state: "alive", holdings: try await maintenance.holdings())
    }
    guard let member = try await memberUnlessDecommissioned(target) else { return .decommissioned(target) }
    var status = NodeStatus(node: target, state: "\(member.state)", isDraining: member.profile.isDraining)
    if !member.isPresent {
      status.holdings =
        routing.reader(of: target) == target ? await view.cluster?.departure(of: target)?.holdings : NodeHoldings()
      if status.holdings == nil {
        status.unfinishedJobs = await view.cluster?.majorityKeeper?.unfinishedJobs[target.member]
      }
    } else {
      status.holdings = try await router.ask(target, "status of node \(target)") { try await $0.call(Calls.holdings) }
      status.obstacle = await obstacle(at: target, status.holdings)
    }
    return status
  }

  private func obstacle(at target: NodeName, _ holdings: NodeHoldings?) async -> String? {
    guard holdings?.running != 0, !view.ownership.absent.isEmpty else { return nil }
    let problems = try? await router.ask(target, within: .seconds(1), "its problems") {
      try await $0.call(Calls.openProblems)
    }
    return problems?.first { $0.problem.kind == .resultsHeld }.map { "\($0.problem.cause); \($0.problem.remedy)" }
  }

  /// Continues to decommission a node for a few seconds at most. Repeat it until the state is `decommissioned`.
  package func decommission(_ target: NodeName) async throws(SupervisorError) -> NodeStatus {
    guard router.isClustered else { throw .nodeUnavailable(nil, "this node is not in a cluster") }
    guard let member = try await memberUnlessDecommissioned(target), let cluster = view.cluster else {
      return .decommissioned(target)
    }
    guard member.isPresent || target == node else { return try await decommission(absent: member, cluster) }
    let rest = try await router.ask(target, "decommissioning node \(target)") { try await $0.call(Calls.decommission) }
    // The node leaves by itself. If it is this one, it could not respond to another call.
    let deadline = ContinuousClock.now + ClusterSystem.defaultLimit
    while rest == nil, ContinuousClock.now < deadline {
      let isGone = target == node ? await cluster.isClosed : await cluster.member(target.member) == nil
      if isGone {
        if target != node { await membership.noteRemoval(of: target) }
        return .decommissioned(target)
      }
      guard await view.change(within: .milliseconds(20)) else { break }
    }
    let holdings = rest ?? NodeHoldings()
    return NodeStatus(
      node: target, state: "\(member.state)", isDraining: true, holdings: holdings,
      obstacle: await obstacle(at: target, holdings))
  }

  /// Removes a member that is down, if that loses nothing.
  private func decommission(absent member: Member, _ cluster: ClusterNode) async throws(SupervisorError) -> NodeStatus {
    let target = member.nodeName
    if await cluster.departure(of: target)?.isDecommissioned != true {
      guard routing.reader(of: target) != target else {
        throw .nodeUnavailable(nil, "node \(target) is down; start it to hand over its jobs, or forget it to lose them")
      }
      let departure = Departure(
        run: member.profile.startedAt, holdings: NodeHoldings(), logEnd: 0, isDecommissioned: true)
      do { try await cluster.publish(Departure.subject(of: target), body: departure.wireBytes) } catch {
        throw .store(.unavailable(error.reason))
      }
    }
    try await membership.forgetNode(target)
    return .decommissioned(target)
  }

  private func memberUnlessDecommissioned(_ target: NodeName) async throws(SupervisorError) -> Member? {
    if core.lifecycle.phase == .joining { throw .joining }
    if let member = await view.cluster?.member(target.member) { return member }
    if await view.cluster?.departure(of: target)?.isDecommissioned == true { return nil }
    throw .nodeUnavailable(target, "no member has that name")
  }

  // MARK: Rebalancing

  /// Whether `rebalance` would move nothing.
  package var isBalanced: Bool { view.ownership.spread.isBalanced }

  /// Spreads the queues evenly over the nodes. Running jobs finish where they are.
  package func rebalance(isDryRun: Bool) async throws(SupervisorError) -> [QueueMove] {
    try core.lifecycle.requireOpen()
    await hosting.health.survey()
    let ownership = view.ownership
    let names = Dictionary(ownership.claims.map { ($0.value.queueName, $0.key) }, uniquingKeysWith: min)
    let moves = ownership.spread.moves
    let followers = await core.serviceKeeper.followers(of: Dictionary(moves.map { ($0.queue, $0.to) }) { $1 })
    let errors = await failures(of: moves, atOnce: 16) { (move) async throws(SupervisorError) in
      if !isDryRun { try await self.move(names[move.queue]!, to: move.to) }
    }
    return zip(moves, errors).map {
      QueueMove(queue: $0.queue, from: $0.from, to: $0.to, services: followers[$0.queue] ?? [], error: $1)
    }
  }
}
