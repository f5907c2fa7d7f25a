import Gossip

/// This node's view of who owns which runner, and the placement rules that follow from it. It is a value, so the rules
/// can be read and tested without a cluster.
package struct Ownership: Sendable {
  package let me: MemberName
  /// The configured placement preferences.
  package let preferences: [QueueName: NodeName]
  /// The claims of all registered runners.
  package private(set) var claims: [RunnerName: RunnerClaim] = [:]
  /// Runner counts by queue and owner. This index avoids scanning all claims for each of thousands of queues.
  private var runnerCounts: [QueueName: [MemberName: Int]] = [:]
  /// The epochs of removed runners.
  private(set) var removed: [RunnerName: UInt64] = [:]
  /// Every member, this node among them.
  package private(set) var members: [MemberName: Member] = [:]
  /// Whether any member has declared a zone.
  private var hasZones = false
  /// Owners that are not known as members yet, and when each was first seen. A claim can arrive before the membership
  /// update for its node.
  private var unknownOwners: [MemberName: ContinuousClock.Instant] = [:]
  /// How long an unknown owner has to appear as a member before it counts as gone.
  private static let unknownOwnerTimeout = Duration.seconds(10)
  /// Members that report that no peer can call them.
  package var isolated: Set<MemberName> = []
  /// The health of the members that report a fault or have no slots.
  package var impaired: [MemberName: NodeHealth] = [:]
  /// With a store for each node: the voters that may hold a lease although gossip takes them for gone.
  package internal(set) var leaseholders: Set<MemberName> = []
  /// Likewise, the voters that a majority does not hear although gossip may.
  package internal(set) var silent: Set<MemberName> = []
  /// The peers of this node's previous run, until it has joined.
  var expected: [MemberName] = []
  /// The absent members whose place a new node has taken.
  package internal(set) var replaced: Set<MemberName> = []
  /// The cache of `names`; `nil` after a claim has changed.
  private var sortedNames: [RunnerName]?
  /// Node labels, and the runners' constraints on them.
  private var labels: [MemberName: NodeLabels] = [:]
  private var demands: [RunnerName: NodeDemand] = [:]
  /// `demands` grouped by queue, because a queue is placed on one node as a whole.
  private var queueDemands: [QueueName: [RunnerName: NodeDemand]] = [:]

  package init(me: NodeName, preferences: [QueueName: NodeName]) {
    self.me = me.member
    self.preferences = preferences
  }

  /// The names of all runners, in order.
  var names: [RunnerName] {
    mutating get {
      if let sortedNames { return sortedNames }
      let names = claims.keys.sorted()
      sortedNames = names
      return names
    }
  }

  /// Applies a claim. Ignores claims with an invalid runner or queue name.
  mutating func learn(_ claim: RunnerClaim, at now: ContinuousClock.Instant) {
    guard let name = claim.runnerName, (try? QueueName(claim.queue)) != nil else { return }
    sortedNames = nil
    if let before = claims[name] { adjustRunnerCount(before, by: -1) }
    if claim.state != .removed { adjustRunnerCount(claim, by: 1) }
    setQueueDemand(claim.state == .removed ? nil : demands[name], of: name, claim.queueName)
    if claim.state == .removed {
      claims[name] = nil
      removed[name] = claim.epoch
    } else {
      claims[name] = claim
      removed[name] = nil
      if claim.owner != me, members[claim.owner] == nil, unknownOwners[claim.owner] == nil {
        unknownOwners[claim.owner] = now
      }
    }
  }

  private mutating func adjustRunnerCount(_ claim: RunnerClaim, by change: Int) {
    let queue = claim.queueName
    let count = (runnerCounts[queue]?[claim.owner] ?? 0) + change
    runnerCounts[queue, default: [:]][claim.owner] = count == 0 ? nil : count
    if runnerCounts[queue]?.isEmpty == true { runnerCounts[queue] = nil }
  }

  mutating func learn(_ member: Member) {
    members[member.name] = member
    if !member.profile.zone.utf8.isEmpty { hasZones = true }
    unknownOwners[member.name] = nil
  }

  /// Forgets members that the cluster has forgotten.
  mutating func keep(_ known: [Member]) {
    let names = Set(known.map(\.name))
    members = members.filter { names.contains($0.key) }
  }

  /// The epoch of a runner's next owner.
  package func nextEpoch(_ name: RunnerName) -> UInt64 { (claims[name]?.epoch ?? removed[name] ?? 0) + 1 }

  func isRemoved(_ name: RunnerName) -> Bool { removed[name] != nil }

  // MARK: Members

  /// Whether a node is a live member, as far as this node knows.
  package func isPresent(_ node: MemberName) -> Bool { node == me || members[node]?.isPresent == true }

  /// Whether a node is live and not draining.
  package func takesRunners(_ node: MemberName) -> Bool {
    isPresent(node) && members[node]?.profile.isDraining != true && !silent.contains(node)
  }

  /// Whether a node can run no unpinned `one` service, and start no job.
  package func isStopped(_ node: MemberName) -> Bool {
    silent.contains(node) || !isPresent(node) && !leaseholders.contains(node)
  }

  /// Whether a node is gone, so that others may adopt its runners.
  private func isGone(_ node: MemberName, at now: ContinuousClock.Instant) -> Bool {
    isStopped(node) && unknownOwners[node].map { $0.duration(to: now) > Self.unknownOwnerTimeout } != false
  }

  /// Members that failed or left, and whose jobs therefore cannot be queried.
  package var absent: [NodeName] {
    let gone = members.values.filter { !$0.isPresent }.map(\.name) + expected.filter { members[$0] == nil }
    return gone.filter { $0 != me }.map(\.nodeName).sorted()
  }

  /// The absent members that no new node has replaced. Only these are worth a warning.
  package var missing: [NodeName] { absent.filter { !replaced.contains($0.member) } }

  /// The live members other than this node.
  package var peers: [NodeName] {
    members.values.filter { $0.isPresent && $0.name != me }.map(\.nodeName).sorted()
  }

  package var hasPeers: Bool { members.values.contains { $0.isPresent && $0.name != me } }

  /// Whether this node accepts no runners, because an operator drained it or it is shutting down.
  package var isDrained: Bool { !takesRunners(me) }

  /// Nodes that may own runners.
  private var eligible: [MemberName] {
    // A node without a cluster is its only member.
    if members.isEmpty { return [me] }
    return callable(members.keys.filter(takesRunners))
  }

  /// Filters out isolated members, unless that would leave none.
  private func callable(_ names: [MemberName]) -> [MemberName] {
    if isolated.isEmpty { return names }
    let callable = names.filter { !isolated.contains($0) }
    return callable.isEmpty ? names : callable
  }

  /// Whether this node, when isolated, should release its runners: at least two peers are not isolated, and one of them
  /// accepts runners. Peers that can call each other show that the fault is at this node. In a cluster of two, or if
  /// every node is isolated, no owner is better than another.
  var hasCallableSuccessors: Bool {
    let others = members.values.filter { $0.isPresent && $0.name != me && !isolated.contains($0.name) }
    return others.count >= 2 && others.contains { !$0.profile.isDraining }
  }

  package func health(of node: MemberName) -> NodeHealth { impaired[node] ?? NodeHealth() }

  /// Returns the nodes with the best health. A queue's configured node needs no slots, as that may be the intention.
  private func healthiest(_ nodes: [MemberName], _ queue: QueueName) -> [MemberName] {
    if impaired.isEmpty { return nodes }
    let grades = nodes.map { node -> NodeHealth.Grade in
      let grade = health(of: node).grade
      return grade == .noSlots && preferences[queue]?.member == node ? .healthy : grade
    }
    let best = grades.min()
    return zip(nodes, grades).filter { $0.1 == best }.map { $0.0 }
  }

  // MARK: Placement constraints

  mutating func learn(_ labels: NodeLabels, of node: MemberName) { self.labels[node] = labels }

  /// Sets a runner's placement constraints.
  /// - Parameter queue: the configured queue; `nil` for a runner that is not in the configuration.
  mutating func learn(_ demand: NodeDemand, of name: RunnerName, queue: QueueName?) {
    demands[name] = demand.isEmpty ? nil : demand
    guard let queue = claims[name].map(\.queueName) ?? queue else { return }
    setQueueDemand(demands[name], of: name, queue)
  }

  private mutating func setQueueDemand(_ demand: NodeDemand?, of name: RunnerName, _ queue: QueueName) {
    guard demand != nil || queueDemands[queue] != nil else { return }
    queueDemands[queue, default: [:]][name] = demand
    if queueDemands[queue]!.isEmpty { queueDemands[queue] = nil }
  }

  /// The combined constraints of a queue's runners; `nil` if there are none.
  private func demand(of queue: QueueName) -> NodeDemand? {
    queueDemands[queue]?.values.reduce(into: NodeDemand()) { $0.add($1) }
  }

  /// Returns the nodes that satisfy a queue's required label terms; among those the healthiest, and among those the
  /// ones that satisfy the most of its preferred terms.
  private func fitting(_ nodes: [MemberName], _ queue: QueueName) -> [MemberName] {
    guard var demand = demand(of: queue) else { return healthiest(nodes, queue) }
    // If no node is large enough, the labels still count.
    if !demand.size.isEmpty, !nodes.contains(where: { demand.isMet(by: labels[$0] ?? NodeLabels()) }) {
      demand.size = ResourceAmounts()
    }
    let allowed = healthiest(nodes.filter { demand.isMet(by: labels[$0] ?? NodeLabels()) }, queue)
    let suitable = allowed.map { ($0, labels[$0] ?? NodeLabels()) }
      .map { node, labels in (node, demand.preferred.count { $0.isMet(by: labels) }) }
    let bestScore = suitable.map(\.1).max()
    return suitable.filter { $0.1 == bestScore }.map(\.0)
  }

  /// Whether a peer is as good an owner of a queue as this node, by labels, preferences and health.
  package func isAlternative(_ peer: NodeName, for queue: QueueName) -> Bool {
    preferences[queue]?.member != me && fitting([me, peer.member], queue).contains(peer.member)
  }

  /// Local queues whose required label terms this node does not satisfy, each with a node that does.
  package var misplacedQueues: [(queue: QueueName, place: NodeName)] {
    queueDemands.keys.compactMap { queue in
      guard runnerCounts[queue]?[me] != nil, let demand = demand(of: queue),
        !demand.isMet(by: labels[me] ?? NodeLabels()),
        let place = place(queue), demand.isMet(by: labels[place.member] ?? NodeLabels())
      else { return nil }
      return (queue, place)
    }
  }

  // MARK: Decisions

  /// Picks a node for a queue without an owner: the configured one if it is eligible, otherwise by rendezvous hashing.
  /// - Parameter nodes: restricts the candidates; `nil` allows all.
  package func place(_ queue: QueueName, besides node: NodeName? = nil, among nodes: Set<NodeName>? = nil) -> NodeName?
  {
    let names = nodes.map { Set($0.map(\.member)) }
    let all = eligible.filter { $0 != node?.member && names?.contains($0) ?? true }
    // If no node meets the requirements, any node may own the queue: it accepts jobs there, but starts none.
    let suitable = fitting(all, queue)
    let candidates = suitable.isEmpty ? healthiest(all, queue) : suitable
    if let preferred = preferences[queue], candidates.contains(preferred.member) { return preferred }
    return Rendezvous.winner(of: queue.rawValue, among: inOneZone(candidates, queue))?.nodeName
  }

  /// Picks the first owner of a queue: a node that suits it, and if possible one where the other queues leave room
  /// for a job. This node wins a tie. Returns `nil` if the queue has an owner, or the demand singles out no node.
  package func home(of name: RunnerName, in queue: QueueName, _ wanted: NodeDemand) -> NodeName? {
    guard !wanted.isEmpty, owner(of: queue) == nil else { return nil }
    var planned = self
    planned.queueDemands = [queue: [name: wanted]]
    var nodes = planned.fitting(eligible, queue)
    if !wanted.size.isEmpty, nodes.count > 1 {
      var left = labels.mapValues(\.resources)
      for other in queueDemands.keys {
        guard let size = demand(of: other)?.size, let host = runnerCounts[other]?.keys.min() else { continue }
        left[host] = left[host]?.subtracting(size)
      }
      let roomy = nodes.filter { wanted.size.fits(in: left[$0] ?? ResourceAmounts()) }
      if !roomy.isEmpty { nodes = roomy }
    }
    return nodes.contains(me) ? me.nodeName : planned.place(queue, among: Set(nodes.map(\.nodeName)))
  }

  /// The queues and where each may live: on its configured node, or else on one that
  /// fits its labels best. Queues that are changing their owner anyway are left out.
  package var spread: QueueSpread {
    let nodes = eligible.sorted()
    let queues = runnerCounts.compactMap { queue, owners -> QueueSpread.Queue? in
      guard owners.count == 1, let owner = owners.keys.first, nodes.contains(owner) else { return nil }
      var allowed = fitting(nodes, queue)
      if let pin = preferences[queue]?.member, allowed.contains(pin) { allowed = [pin] }
      return QueueSpread.Queue(name: queue, owner: owner, allowed: allowed.isEmpty ? [owner] : allowed)
    }
    return QueueSpread(queues, among: nodes)
  }

  /// Narrows the candidates to one zone by rendezvous hashing. Every zone gets an equal share of queues regardless of
  /// its size, so no single zone failure takes down most of the work.
  private func inOneZone(_ names: [MemberName], _ queue: QueueName) -> [MemberName] {
    guard hasZones else { return names }
    let zones = Dictionary(grouping: names) { MemberName(members[$0]?.profile.zone ?? "") }
    return Rendezvous.winner(of: queue.rawValue, among: Array(zones.keys)).flatMap { zones[$0] } ?? names
  }

  /// Returns the node that hosts a queue, if any; for a queue split across nodes, the one that should keep it. Never
  /// returns a node that accepts no runners: callers assign the queue's other runners to the result, and such a node
  /// would not take them.
  package func owner(of queue: QueueName) -> NodeName? {
    let owners = callable(runnerCounts[queue]?.keys.filter(takesRunners) ?? [])
    let suitable = fitting(owners, queue)
    return Rendezvous.winner(of: queue.rawValue, among: suitable.isEmpty ? owners : suitable)?.nodeName
  }

  /// Returns the orphaned runners that this node should adopt, each with its next epoch.
  func adoptions(at now: ContinuousClock.Instant) -> [RegisteredRunner] {
    claims.compactMap { name, claim in
      guard isGone(claim.owner, at: now) else { return nil }
      // Keep a queue together: prefer the node that owns its other runners.
      let queue = claim.queueName
      guard (owner(of: queue) ?? place(queue))?.member == me else { return nil }
      return RegisteredRunner(next: claim, name)
    }
  }

  /// Whether this node owns any runner.
  package var hasRunners: Bool { claims.values.contains { $0.owner == me } }

  /// Whether the runner exists and its owner has stopped.
  package func isOrphan(_ name: RunnerName) -> Bool { claims[name].map { isStopped($0.owner) } ?? false }

  /// Whether any runner is still claimed by a node that is not a live member.
  package var hasOrphans: Bool { claims.values.contains { !isPresent($0.owner) } }

  /// Split queues whose local runners should move, each with the node that keeps the queue.
  var splits: [(queue: QueueName, keeper: NodeName)] {
    runnerCounts.compactMap { queue, owners in
      guard owners.count > 1, owners[me] != nil, let keeper = owner(of: queue), keeper.member != me else { return nil }
      return (queue, keeper)
    }
  }
}
