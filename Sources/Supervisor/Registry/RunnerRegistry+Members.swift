import Cluster
import Distributed
import Gossip

// The members of the cluster: their status, and draining or forgetting them.

extension RunnerRegistry {
  /// The advertised API addresses of all known members, whatever their state.
  public var apiAddresses: [String] { view.ownership.members.values.map(\.profile.api).filter { !$0.utf8.isEmpty } }

  /// Returns all members, sorted by name; a node without a cluster returns only itself.
  public func members() async -> [ClusterMember] {
    let counts = Dictionary(grouping: view.ownership.claims.values, by: \.owner).mapValues(\.count)
    guard let cluster = view.cluster else {
      return [
        ClusterMember(
          name: node, state: "alive", address: "", api: "", incarnation: 0, zone: "",
          labels: context.labels[node].list, version: "",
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
        zone: member.profile.zone, labels: context.labels[member.nodeName].list,
        version: member.profile.version, runners: counts[member.name] ?? 0,
        since: Timestamp(milliseconds: wall.milliseconds - ageMilliseconds), isDraining: member.profile.isDraining,
        problems: member.name == node.member && isIsolated
          ? ["no link with any member"] : faultReports.problems(of: member.name, faults))
    }
  }

  /// Summarizes members, runners and pending transfers from this node's view.
  public func clusterStatus() async -> ClusterStatus {
    var states = Dictionary(uniqueKeysWithValues: MemberState.allCases.map { ("\($0)", 0) })
    for member in await members() { states[member.state, default: 0] += 1 }
    let unavailable = view.ownership.claims.values.filter { !view.ownership.isPresent($0.owner) }.count
    let status = await ownership.status()
    return ClusterStatus(
      node: node, cluster: view.cluster?.configuration.cluster ?? "", members: states,
      runners: view.ownership.claims.count,
      ownedRunners: view.ownership.claims.values.filter { $0.owner == node.member }.count,
      unavailableRunners: unavailable,
      unreachable: view.ownership.absent, health: await view.cluster?.healthScore ?? 0, unreadiness: await unreadiness,
      jobsToTransfer: status.jobsToTransfer, jobsInDoubt: status.jobsInDoubt,
      sharedStore: status.sharedStore, pathFaults: await faultReports.current,
      joinFailure: await view.cluster?.joinFailure)
  }

  /// A one-sentence connectivity warning for operators about a node that is otherwise serving; `nil` if there is none.
  public var remark: String? {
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

  /// Whether every known member supports a feature. Unlike `require`, this lets older members join later.
  package func allMembersSupport(_ feature: ClusterFeature) -> Bool {
    view.ownership.allSupport(feature)
  }

  /// Call this before storing something that members without `feature` would misread. It throws while there are
  /// such members, and otherwise keeps them from joining again.
  /// - Parameter subject: names the use in the error, instead of the feature's own description.
  package func require(_ feature: ClusterFeature, for subject: String? = nil) async throws(SupervisorError) {
    if context.lifecycle.phase == .joining, router.isClustered { throw .joining }
    let older: [Member]
    do throws(RecordsUnwritable) { older = try await view.cluster?.require(feature) ?? [] } catch {
      throw .store(.unavailable("cannot write to disk: \(error.reason)"))
    }
    if older.isEmpty { return }
    let names = older.map { "\($0.name) (\($0.profile.version))" }.joined(separator: ", ")
    throw .nodeUnavailable(
      nil, "\(subject ?? feature.description) is not supported by \(names); upgrade or forget these members first")
  }

  /// Gives the runners of a node to its peers; the node stays, and takes none until this is undone.
  public func drainNode(_ target: NodeName, undo: Bool) async throws(SupervisorError) {
    try context.lifecycle.requireOpen()
    try view.requirePresent(target)
    try await router.ask(target, within: nil, "draining node \(target)") { try await $0.drainNode(undo: undo) }
  }

  /// Makes the cluster forget a node that failed or left, which otherwise happens after 72 hours. Jobs stored only on
  /// that node are unknown from then on, unless it returns.
  public func forgetNode(_ target: NodeName) async throws(SupervisorError) {
    guard let cluster = view.cluster else { throw .nodeUnavailable(target, "this node is not in a cluster") }
    do throws(ForgetRefusal) { try await cluster.forget(target.member) } catch {
      switch error {
      case .unknown: throw .nodeUnavailable(target, "no member has that name")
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
  }
}
