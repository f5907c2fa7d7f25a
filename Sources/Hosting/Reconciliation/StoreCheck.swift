import Cluster
import EventLoop
import Gossip

/// Keeps nodes with different stores from forming one cluster.
actor StoreCheck: NodeActor {
  nonisolated let core: NodeCore
  /// The start times of the peers that are known to use this node's store.
  private var verified: [NodeName: UInt64] = [:]

  private static var pollInterval: Duration { .seconds(3) }

  init(_ core: NodeCore) { self.core = core }

  private var store: (any ClusterStore)? { core.store.asShared }
  private var isJoining: Bool { core.lifecycle.phase == .joining }

  func storeView(for session: Int64) async throws(SupervisorError) -> StoreView {
    guard let store else { return StoreView(identity: "", hasCaller: true, isJoining: isJoining) }
    let (identity, hasSession) = try await mappingStoreErrors(await store.identify(session: session))
    return StoreView(identity: identity, hasCaller: hasSession, isJoining: isJoining)
  }

  /// Returns whether this node may serve; otherwise it shuts down. Members that it meets later are checked then.
  func admit(to cluster: ClusterNode) async -> Bool {
    guard await check(cluster) else { return false }
    await cluster.confirmDatabase()
    core.tasks.start { [loop = core.loop] in
      while (try? await loop.sleep(for: Self.pollInterval)) != nil, await self.check(cluster) {}
    }
    return true
  }

  private func check(_ cluster: ClusterNode) async -> Bool {
    let members = view.ownership.members.values.filter { $0.isPresent && $0.name != node.member }
    verified = verified.filter { view.ownership.members[$0.member]?.profile.startedAt == $1 }
    let unverified = members.filter { verified[$0.nodeName] == nil }
    guard !unverified.isEmpty, let own = try? await storeView(for: store?.session ?? 0) else { return true }
    var vote = StoreVote(voters: await ask(unverified, own))
    if !own.isJoining {
      // A serving node stops only if it would lose even with all silent members on its side.
      let responded = Set(vote.voters.map(\.node))
      for member in members where !responded.contains(member.nodeName) {
        vote.voters.append(.init(node: member.nodeName, isJoining: false, agrees: true))
      }
    }
    vote.voters.append(.init(node: node, isJoining: own.isJoining, agrees: true))
    guard vote.isLost else { return true }
    let names = vote.opponents.map(\.rawValue).joined(separator: ", ")
    await cluster.resign(
      because: store == nil
        ? "this node uses SQLite, but the store of \(names) is PostgreSQL; set store.postgres.url"
        : "this node's database is not the store of \(names); check store.postgres.url and the search_path")
    return false
  }

  private func ask(_ members: [Member], _ own: StoreView) async -> [StoreVote.Voter] {
    await withTaskGroup(of: StoreVote.Voter?.self) { group in
      for member in members { group.addTask { await self.ask(member, own) } }
      var voters: [StoreVote.Voter] = []
      for await case let voter? in group {
        // One serving node has been through this check, so a silent one need not delay the start.
        if own.isJoining, voter.agrees, !voter.isJoining {
          group.cancelAll()
          return [voter]
        }
        voters.append(voter)
      }
      return voters
    }
  }

  /// - Returns: `nil` if the member or its store does not respond.
  private func ask(_ member: Member, _ own: StoreView) async -> StoreVote.Voter? {
    let (name, session) = (member.nodeName, Int(store?.session ?? 0))
    let theirs = try? await peers.ask(name, within: .seconds(2), "its store") {
      try await $0.call(Calls.storeView, session)
    }
    guard let theirs else { return nil }
    // The row of a serving node's lease may be missing for a while, as after a pause or a failover.
    let isCopy = own.isJoining && own.hasCaller && !theirs.hasCaller
    let voter = StoreVote.Voter(
      node: name, isJoining: theirs.isJoining, agrees: theirs.identity == own.identity && !isCopy)
    if voter.agrees { verified[name] = member.profile.startedAt }
    return voter
  }
}
