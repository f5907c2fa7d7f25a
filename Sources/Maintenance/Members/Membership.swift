import Cluster
import Gossip

/// The members of the cluster: their status and features, and draining or forgetting them.
package actor Membership: NodeActor {
  package nonisolated let core: NodeCore
  nonisolated let router: Router
  nonisolated let placement: PlacementLoop
  package nonisolated let ownership: any RunnerOwnership
  package nonisolated let faultReports: FaultReports
  private nonisolated let started = Timestamp.now
  /// `nil` if the node was alone then.
  var membersAtJoin: [Member]?

  package init(
    _ core: NodeCore, _ router: Router, _ placement: PlacementLoop, _ ownership: any RunnerOwnership,
    _ faultReports: FaultReports
  ) {
    self.core = core
    self.router = router
    self.placement = placement
    self.ownership = ownership
    self.faultReports = faultReports
  }

  /// The advertised API addresses of all known members, whatever their state.
  package nonisolated var apiAddresses: [String] {
    view.ownership.members.values.map(\.profile.api).filter { !$0.utf8.isEmpty }
  }

  /// Returns all members, sorted by name; a node without a cluster returns only itself.
  package func members() async -> [ClusterMember] {
    let counts = Dictionary(grouping: view.ownership.claims.values, by: \.owner).mapValues(\.count)
    guard let cluster = view.cluster else {
      return [
        ClusterMember(
          name: node, state: "alive", address: "", api: "", incarnation: 0, zone: "",
          labels: local.labels[node].list, version: "",
          runners: view.ownership.claims.count, since: started, isDraining: false, problems: [])
      ]
    }
    let (now, wall) = (GossipNode.now, Timestamp.now)
    let faults = await faultReports.current
    let isIsolated = await cluster.isolation.map { $0 >= PathFaults.linkTimeout } ?? false
    return await cluster.members.map { member in
      let (seconds, attoseconds) = (now - member.since).components
      let ageMilliseconds = max(0, seconds * 1000 + attoseconds / 1_000_000_000_000_000)
      return ClusterMember(
        name: member.nodeName, state: "\(member.state)",
        address: member.profile.address.rawValue, api: member.profile.api, incarnation: member.incarnation.rawValue,
        zone: member.profile.zone, labels: local.labels[member.nodeName].list,
        version: member.profile.version, runners: counts[member.name] ?? 0,
        since: Timestamp(milliseconds: wall.milliseconds - ageMilliseconds), isDraining: member.profile.isDraining,
        problems: member.name == node.member && isIsolated
          ? ["no link with any member"] : faultReports.problems(of: member.name, faults))
    }
  }

  /// Summarizes members, runners and pending transfers from this node's view.
  package func clusterStatus() async -> ClusterStatus {
    var states = Dictionary(uniqueKeysWithValues: MemberState.allCases.map { ("\($0)", 0) })
    for member in await members() { states[member.state, default: 0] += 1 }
    let unavailable = view.ownership.claims.values.filter { !view.ownership.isPresent($0.owner) }.count
    let status = await ownership.status()
    return ClusterStatus(
      node: node, cluster: view.cluster?.configuration.cluster ?? "", members: states,
      runners: view.ownership.claims.count,
      ownedRunners: view.ownership.claims.values.filter { $0.owner == node.member }.count,
      unavailableRunners: unavailable,
      unreachable: view.ownership.missing, health: await view.cluster?.healthScore ?? 0, unreadiness: await unreadiness,
      jobsToTransfer: status.jobsToTransfer, jobsInDoubt: status.jobsInDoubt,
      sharedStore: status.sharedStore, pathFaults: await faultReports.current,
      joinFailure: await view.cluster?.joinFailure)
  }

  /// A one-sentence connectivity warning for operators about a node that is otherwise serving; `nil` if there is none.
  package var remark: String? {
    get async {
      if let reason = await view.cluster?.joinFailure {
        return "alone: this node is configured to join a cluster, but no member has accepted it: \(reason)"
      }
      if let remark = await isolationRemark { return remark }
      let mine = await faultReports.current.filter { $0.observer == node }.map(\.fault.description)
      return mine.isEmpty ? nil : "connectivity problems between members: \(mine.joined(separator: "; "))"
    }
  }

  /// Tells operators that no member can call this node; `nil` unless that has lasted for `PathFaults.linkTimeout`.
  private var isolationRemark: String? {
    get async {
      guard let time = await view.cluster?.isolation, time >= PathFaults.linkTimeout else { return nil }
      let remark = "no member of the cluster can call this node, for \(time.components.seconds) s: no peer link"
      guard await view.lastingIsolation != nil, let outcome = ownership.isolationOutcome else { return remark }
      return "\(remark); \(outcome)"
    }
  }

  /// Gives the runners of a node to its peers; the node stays, and takes none until this is undone.
  package func drainNode(_ target: NodeName, undo: Bool) async throws(SupervisorError) {
    try core.lifecycle.requireOpen()
    try view.requirePresent(target)
    try await router.ask(target, within: nil, "draining node \(target)") { try await $0.call(Calls.drainNode, undo) }
  }

  /// Makes the cluster forget a node that failed or left. Jobs stored only on that node are unknown from then on, unless
  /// it returns.
  /// - Parameter isDead: whether an operator vouches that its machine is off, so that its vote goes without a majority.
  package func forgetNode(_ target: NodeName, isDead: Bool = false) async throws(SupervisorError) {
    guard let cluster = view.cluster else { throw .nodeUnavailable(target, "this node is not in a cluster") }
    let wasVoter = try await removeVoter(target, of: cluster, isDead: isDead)
    do throws(ForgetRefusal) { try await cluster.forget(target.member) } catch {
      switch error {
      case .unknown: if !wasVoter { throw .nodeUnavailable(target, "no member has that name") }
      case .present:
        throw .nodeUnavailable(
          nil, "node \(target) is a live member; stop it first, or wait until it is declared failed")
      case .unwritable(let reason):
        throw .store(.unavailable("cannot write to disk: \(reason)", retryAfterMilliseconds: 1000))
      }
    }
    view.keep(await cluster.members)
    reconciliation.request()
    view.changed()
    await noteRemoval(of: target)
  }

  /// - Returns: whether the node was an absent voter.
  private func removeVoter(_ target: NodeName, of cluster: ClusterNode, isDead: Bool) async throws(SupervisorError)
    -> Bool
  {
    guard !view.isPresent(target.member), let voters = await cluster.majorityKeeper, await voters.isVoter(target.member)
    else { return false }
    if !isDead {
      // Its services would start elsewhere while its lease lasts.
      let isAbsent = await voters.awaitAbsence(of: target.member)
      do throws(NoMajority) { try await voters.refresh([.voter(target.member)]) } catch {
        throw .noMajority(error.missing.map(\.nodeName))
      }
      guard isAbsent, !view.isPresent(target.member) else {
        throw .nodeUnavailable(nil, "node \(target) still renews its lease with other members; stop it first")
      }
    }
    do throws(RecordsUnwritable) { try await voters.remove(target.member) } catch {
      throw .store(.unavailable("cannot write to disk: \(error.reason)", retryAfterMilliseconds: 1000))
    }
    return true
  }

  /// Like `forgetNode`, but first ends the node's lease on a shared store, even if it has been forgotten already.
  package func forgetDeadNode(_ target: NodeName) async throws(SupervisorError) {
    let hadLease = view.isPresent(target.member) ? false : try await ownership.endLease(ofDead: target)
    if !hadLease || view.ownership.isMember(target) { try await forgetNode(target, isDead: true) }
  }

  /// Why the node is not ready to serve calls; `nil` if it is ready.
  package var unreadiness: String? {
    get async {
      if core.lifecycle.phase == .joining, let conflict = await view.cluster?.versionConflict {
        return "the cluster runs an incompatible version: \(conflict)"
      }
      if let reason = core.lifecycle.unreadiness { return reason }
      return await placement.unreadiness
    }
  }
}
