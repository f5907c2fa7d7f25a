import Cluster
import Distributed
import EventLoop
import Gossip

// Planned maintenance: what a node holds, decommissioning it, and spreading queues.

/// A node's state and what depends on it.
package struct NodeStatus: Sendable {
  package let node: NodeName
  /// A member's state, or `decommissioned`.
  package let state: String
  package var isDraining = false
  /// `nil` if the node is down and has not reported them.
  package var holdings: NodeHoldings?

  fileprivate static func decommissioned(_ node: NodeName) -> NodeStatus {
    NodeStatus(node: node, state: "decommissioned", holdings: NodeHoldings())
  }
}

/// A move of `rebalance`, and why it failed, if it did.
package struct QueueMove: Sendable {
  package let queue: QueueName
  package let from, to: NodeName
  package let error: SupervisorError?
}

extension RunnerRegistry {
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
      status.holdings = routing.storeHasAllJobs ? NodeHoldings() : await view.cluster?.departure(of: target)?.holdings
    } else if member.supports(.maintenance) {
      status.holdings = try await router.ask(target, "status of node \(target)") { try await $0.holdings() }
    } else {
      status.holdings = try await holdings(ofOlder: target)
    }
    return status
  }

  /// Continues to decommission a node for a few seconds at most. Repeat it until the state is `decommissioned`.
  package func decommission(_ target: NodeName) async throws(SupervisorError) -> NodeStatus {
    guard router.isClustered else { throw .nodeUnavailable(nil, "this node is not in a cluster") }
    guard let member = try await memberUnlessDecommissioned(target), let cluster = view.cluster else {
      return .decommissioned(target)
    }
    guard member.isPresent || target == node else { return try await decommission(absent: member, cluster) }
    guard member.supports(.maintenance) else {
      throw .nodeUnavailable(nil, "node \(target) (\(member.profile.version)) cannot hand over; upgrade it first")
    }
    let rest = try await router.ask(target, "decommissioning node \(target)") { try await $0.decommission() }
    // The node leaves by itself. If it is this one, it could not respond to another call.
    let deadline = ContinuousClock.now + ClusterSystem.defaultLimit
    while rest == nil, ContinuousClock.now < deadline {
      let isGone = target == node ? await cluster.isClosed : await cluster.member(target.member) == nil
      if isGone { return .decommissioned(target) }
      guard await view.change(within: .milliseconds(20)) else { break }
    }
    return NodeStatus(node: target, state: "\(member.state)", isDraining: true, holdings: rest ?? NodeHoldings())
  }

  /// Removes a member that is down, if that loses nothing.
  private func decommission(absent member: Member, _ cluster: ClusterNode) async throws(SupervisorError) -> NodeStatus {
    let target = member.nodeName
    if await cluster.departure(of: target)?.isDecommissioned != true {
      guard routing.storeHasAllJobs else {
        throw .nodeUnavailable(nil, "node \(target) is down; start it to hand over its jobs, or forget it to lose them")
      }
      let departure = Departure(
        run: member.profile.startedAt, holdings: NodeHoldings(), logEnd: 0, isDecommissioned: true)
      do { try await cluster.publish(Departure.subject(of: target), body: departure.wireBytes) } catch {
        throw .store(.unavailable(error.reason))
      }
    }
    try await forgetNode(target)
    return .decommissioned(target)
  }

  private func memberUnlessDecommissioned(_ target: NodeName) async throws(SupervisorError) -> Member? {
    if context.lifecycle.phase == .joining { throw .joining }
    if let member = await view.cluster?.member(target.member) { return member }
    if await view.cluster?.departure(of: target)?.isDecommissioned == true { return nil }
    throw .nodeUnavailable(target, "no member has that name")
  }

  /// Counts with the calls of protocol 5, so that a rolling upgrade can wait for a drain. With SQLite, running and
  /// queued jobs are counted up to 1,000 each, and transfers in doubt are not counted.
  private func holdings(ofOlder target: NodeName) async throws(SupervisorError) -> NodeHoldings {
    let statuses = try await router.ask(target, "status of node \(target)") { try await $0.statuses() }
    var holdings = NodeHoldings(runners: statuses.count)
    if case .shared(let store) = context.store.kind {
      for id in try await mappingStoreErrors(await store.all(.running, \.job.id)) {
        do throws(JobStoreError) { if try await store.place(id).node == target { holdings.running += 1 } } catch {
          if error != .notFound(id) { throw .store(error) }
        }
      }
      return holdings
    }
    return try await router.ask(target, "status of node \(target)") { [holdings, names = view.names] peer in
      var (holdings, query) = (holdings, JobQuery(limit: 1000, parts: []))
      query.status = .running
      holdings.running = try await peer.query(query).jobs.count
      query.status = .queued
      holdings.queued = try await peer.query(query).jobs.count
      holdings.finished = try await (peer.endedJobs(of: names) + statuses.map(\.ended)).reduce(0) { $0 + $1.total }
      holdings.webhooks = try await peer.webhooks().reduce(0) { $0 + $1.waiting }
      return holdings
    }
  }

  // MARK: Rebalancing

  /// Whether `rebalance` would move nothing.
  package var isBalanced: Bool { view.ownership.spread.isBalanced }

  /// Spreads the queues evenly over the nodes. Running jobs finish where they are.
  package func rebalance(isDryRun: Bool) async throws(SupervisorError) -> [QueueMove] {
    try context.lifecycle.requireOpen()
    await hosting.health.survey()
    let ownership = view.ownership
    let runners = Dictionary(ownership.claims.map { ($0.value.queueName, $0.key) }, uniquingKeysWith: min)
    let moves = ownership.spread.moves
    let errors = await failures(of: moves, atOnce: 16) { (move) async throws(SupervisorError) in
      if !isDryRun { try await self.move(runners[move.queue]!, to: move.to) }
    }
    return zip(moves, errors).map { QueueMove(queue: $0.queue, from: $0.from, to: $0.to, error: $1) }
  }
}
