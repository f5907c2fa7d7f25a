import Cluster
import EventLoop
import Gossip
import Logging

/// Watches the nodes to which this node has leased jobs: pushes stop requests to them, and ends their leases early when
/// their process is certainly gone, or their lease on a shared store has ended. Otherwise the leases of a silent node run
/// their course.
package actor ExecutingPeers {
  private nonisolated let loop: EventLoop
  package nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let view: ClusterView
  private let peers: Peers
  private let tasks: BackgroundTasks
  private let logger: Logger
  private let shared: (any SharedJobStore)?
  private var leases: [NodeRun: [LeasedWork]] = [:]

  /// The pause between two looks at a peer's membership, and between two tries to reach it.
  private static var interval: Duration { .milliseconds(100) }

  package init(
    view: ClusterView, peers: Peers, shared: (any SharedJobStore)?, tasks: BackgroundTasks, on loop: EventLoop,
    logger: Logger
  ) {
    self.view = view
    self.peers = peers
    self.shared = shared
    self.tasks = tasks
    self.loop = loop
    self.logger = logger
  }

  func add(_ work: LeasedWork, of peer: NodeRun) {
    // A node ends the leases of its own worker services itself.
    if work.lease.peer == nil, peer.node.member == view.ownership.me { return }
    if leases[peer] == nil { tasks.start { await self.watch(peer) } }
    leases[peer, default: []].append(work)
  }

  /// Tells a peer to stop a job.
  func stop(_ work: LeasedWork, _ lease: WorkLease, at peer: NodeRun) {
    tasks.start { [loop, peers] in
      // The request can overtake the response that grants the lease.
      repeat {
        let isKnown = try? await peers.ask(peer.node, "job \(lease.job)") { try await $0.call(Calls.stopWork, lease) }
        guard isKnown != true, (try? await loop.sleep(for: Self.interval)) != nil else { return }
      } while await !work.hasEnded
    }
  }

  /// At this node's shutdown: leaves a job to the next owner. If its peer stops too, the job ends anyway, and this node
  /// waits for the report.
  func recall(_ work: LeasedWork, _ lease: WorkLease, from peer: NodeRun, mayRestart: Bool) {
    tasks.start {
      guard await self.isStopping(peer.node) else { return await work.end(.detached) }
      if mayRestart { await self.stop(work, lease, at: peer) }
    }
  }

  private func isStopping(_ node: NodeName) async -> Bool {
    if node.member == view.ownership.me { return true }
    guard let member = view.ownership.members[node.member], member.isPresent, member.profile.isDraining else {
      return false
    }
    let answer = try? await peers.ask(node, within: .seconds(1), "its state") { try await $0.call(Calls.isStopping) }
    return answer == true
  }

  private func watch(_ peer: NodeRun) async {
    defer { leases[peer] = nil }
    // A restart raises the incarnation, even if it is too quick for the node to be declared failed.
    var verified: UInt64?
    var nextLookup = ContinuousClock.now
    // A dead member may be forgotten while it has jobs.
    var absentee: Member?
    var grants = GrantChecks()
    while (try? await loop.sleep(for: Self.interval)) != nil {
      leases[peer]!.removeAll { $0.assumeIsolated { $0.hasEnded } }
      if leases[peer]!.isEmpty { return }
      guard let member = view.ownership.members[peer.node.member] ?? absentee else { continue }
      absentee = member.isPresent ? nil : member
      if !member.isPresent {
        if await view.cluster?.hasExited(member, at: peer.address) == true {
          await expireLeases(of: peer, except: view.cluster?.heldResults(at: peer.address) ?? [])
        } else if nextLookup <= .now {
          await expireLeasesIfFenced(of: peer)
          nextLookup = .now + .seconds(1)
        }
      } else if member.incarnation.rawValue != verified {
        let run = try? await peers.ask(peer.node, within: .seconds(1), "its run") {
          try await $0.call(Calls.currentRun)
        }
        guard let run else { continue }
        if run == peer {
          verified = member.incarnation.rawValue
        } else if await isReplaced(peer, by: run, of: member), let spooled = await spooledLeases(of: member) {
          await expireLeases(of: peer, except: spooled)
          // The new process renews the others until it has delivered them.
          verified = member.incarnation.rawValue
        }
      } else if member.supports(.lifelines), case let due = grants.due(among: leases[peer]!), !due.isEmpty {
        if await releaseLostGrants(due, to: peer) { grants.checked.formUnion(due.map(\.lease.number)) }
      }
    }
  }

  /// Chooses the leases to ask a peer about: each once, and only if it lasts for a few seconds.
  private struct GrantChecks {
    var checked: Set<UInt64> = []
    private var seen: Set<UInt64> = []
    private var next = ContinuousClock.now

    mutating func due(among leases: [LeasedWork]) -> [LeasedWork] {
      guard next <= .now else { return [] }
      let granted = leases.filter { $0.lease.peer != nil }
      let earlier = exchange(&seen, with: Set(granted.map(\.lease.number)))
      next = .now + .seconds(2)
      checked.formIntersection(seen)
      return granted.filter { earlier.contains($0.lease.number) && !checked.contains($0.lease.number) }
    }
  }

  /// Takes back the jobs whose leases have never reached a peer. They would otherwise wait for the leases to expire.
  /// - Returns: whether the peer has responded.
  private func releaseLostGrants(_ works: [LeasedWork], to peer: NodeRun) async -> Bool {
    let numbers = works.map(\.lease.number)
    let lost = try? await peers.ask(peer.node, within: .seconds(1), "its leases") {
      try await $0.call(Calls.disownLeases, (peer, numbers))
    }
    for work in works where lost?.contains(work.lease.number) == true { await work.end(.released) }
    return lost != nil
  }

  /// Only one process can listen at an address.
  private func isReplaced(_ former: NodeRun, by run: NodeRun, of member: Member) async -> Bool {
    if run.address == former.address { return true }
    return await view.cluster?.hasExited(member, at: former.address) == true
  }

  /// Returns the numbers of the leases whose ends a peer has on its disk; `nil` if it cannot be asked.
  private func spooledLeases(of member: Member) async -> Set<UInt64>? {
    guard member.supports(.lifelines) else { return [] }
    return try? await peers.ask(member.nodeName, within: .seconds(1), "its spool") {
      Set(try await $0.call(Calls.spooledLeases))
    }
  }

  private func expireLeases(of peer: NodeRun, except spared: Set<UInt64>) async {
    guard leases[peer]?.contains(where: { !spared.contains($0.lease.number) }) == true,
      (try? await loop.sleep(for: PortProbe.guardTime)) != nil
    else { return }
    logger.notice(
      "a node's process has exited; the leases of its jobs were ended", metadata: ["node": "\(peer.node)"])
    for work in leases[peer] ?? [] where !spared.contains(work.lease.number) { await work.end(.expired) }
  }

  /// A node kills its jobs before its node lease ends, and never launches one that it had ordered before then.
  private func expireLeasesIfFenced(of peer: NodeRun) async {
    // List first: the node may regain its lease and take new jobs during the read.
    // Worker services outlast that lease.
    let listed = leases[peer, default: []].filter { $0.lease.peer != nil }
    guard !listed.isEmpty, let alive = try? await shared?.leaseholders(), !alive.contains(peer.node) else { return }
    logger.notice("a node's lease has ended, and with it the leases of its jobs", metadata: ["node": "\(peer.node)"])
    for work in listed { await work.end(.expired) }
  }
}
