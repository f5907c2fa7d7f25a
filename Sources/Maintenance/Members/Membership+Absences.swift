import Cluster
import EventLoop
import ExactText
import Gossip

// Members whose absence needs no operator. Records keep this knowledge across restarts.

extension Membership {
  /// Returns the absent members whose place a new node has taken. That needs a shared store, which has all their data.
  package func replacedMembers() async -> Set<MemberName> {
    var replaced: Set<MemberName> = []
    for member in view.ownership.members.values where !member.isPresent {
      if await successor(of: member) != nil { replaced.insert(member.name) }
    }
    return replaced
  }

  /// Whether all of this node's peers have left or were forgotten, and its address has not changed since.
  package func isLastMember() async -> Bool {
    guard let address = view.ownership.members[node.member]?.profile.address else { return false }
    return await memberNote(.lastMember, node.member) == address.rawValue
  }

  /// Whether an operator has removed a member.
  package func isForgotten(_ name: MemberName) async -> Bool {
    guard view.ownership.members[name] == nil else { return false }
    return await memberNote(.forgottenMember, name) != nil
  }

  /// Call it once the node has joined. A member that fails during the rest of the start is reported, and not replaced.
  package func noteJoin() {
    if view.ownership.hasPeers { membersAtJoin = Array(view.ownership.members.values) }
  }

  /// Runs until it is cancelled.
  package func watchAbsences() async {
    guard let cluster = view.cluster else { return }
    var known = Set(view.ownership.members.keys)
    var awaitsPeers = cluster.isNew && local.store.asShared != nil
    var replacement: Replacement?
    repeat {
      let members = view.ownership.members
      if awaitsPeers, view.ownership.hasPeers, let me = members[node.member] {
        var predecessor: Replacement.Vacancy?
        if let former = await cluster.predecessor { predecessor = await vacancy(of: former) }
        (awaitsPeers, replacement) = (
          false, Replacement(by: me, among: membersAtJoin ?? Array(members.values), predecessor: predecessor)
        )
      }
      if replacement?.isOver(at: GossipNode.now) == true { replacement = nil }
      if replacement != nil, let member = replacement?.choose(among: await vacancies()) {
        await setMemberNote(.replacedMember, member.name, to: Self.absence(of: member) + node.rawValue)
      }
      view.setReplaced(await replacedMembers())
      await noteLastMember(peers: known.union(members.keys).subtracting([node.member]))
      known = Set(members.keys)
    } while (try? await core.loop.sleep(for: .seconds(1))) != nil
  }

  private func vacancies() async -> [Replacement.Vacancy] {
    var vacancies: [Replacement.Vacancy] = []
    for member in view.ownership.members.values where member.state != .alive {
      vacancies.append(await vacancy(of: member))
    }
    return vacancies
  }

  private func vacancy(of member: Member) async -> Replacement.Vacancy {
    let needed = local.labels[member.nodeName].list.filter { !$0.hasPrefix("node=") && !$0.hasPrefix("zone=") }
    return Replacement.Vacancy(
      member, successor: await successor(of: member), isSuitable: Set(local.labels[node].list).isSuperset(of: needed))
  }

  /// Returns why a new machine may not take the name of an absent member; `nil` if it may.
  package func obstacleToReusing(_ name: NodeName) async throws(SupervisorError) -> String? {
    guard let store = local.store.asShared else { return "its jobs are on its disk" }
    for service in local.catalog.services.all where service.pin.node == name || service.pin.formerNodes.contains(name) {
      return "the service \(service.name) \(service.pin.node == name ? "is" : "was") pinned to it"
    }
    for service in local.catalog.services.all where local.catalog.services.home(of: service) == name {
      return "the service \(service.name) has its files on it"
    }
    let pin = NodeTerm("node=\(name)")
    for runner in view.names {
      let required = local.catalog[runner].required ?? local.configured[runner]?.nodes.required ?? []
      if required.contains(where: { $0 == pin }) { return "the runner \(runner) is pinned to it" }
    }
    do throws(JobStoreError) {
      return try await store.leaseholders().contains(name) ? "its lease has not expired yet" : nil
    } catch {
      throw .store(error)
    }
  }

  /// Does not wait for `watchAbsences`, because this node may stop as soon as the removal is acknowledged.
  func noteRemoval(of peer: NodeName) async {
    await noteLastMember(peers: Set(view.ownership.members.keys).union([peer.member]).subtracting([node.member]))
  }

  private func noteLastMember(peers: Set<MemberName>) async {
    guard !view.ownership.hasPeers else { return await setMemberNote(.lastMember, node.member, to: nil) }
    guard !peers.isEmpty else { return }
    for name in peers.subtracting(await replacedMembers()) where view.ownership.members[name]?.state != .left {
      guard await isForgotten(name) else { return }
    }
    await setMemberNote(.lastMember, node.member, to: view.ownership.members[node.member]?.profile.address.rawValue)
  }

  /// Differs if the member returns and fails again.
  private static func absence(of member: Member) -> String {
    "\(member.profile.startedAt) \(member.incarnation.rawValue) "
  }

  private func successor(of member: Member) async -> MemberName? {
    let prefix = Self.absence(of: member).utf8
    guard let note = await memberNote(.replacedMember, member.name), note.utf8.starts(with: prefix) else { return nil }
    return MemberName(String(decoding: note.utf8.dropFirst(prefix.count), as: UTF8.self))
  }

  private func memberNote(_ kind: RecordKind, _ name: MemberName) async -> String? {
    let subject = Record.Subject(kind: kind, name: ExactText(name.rawValue))
    guard let record = await view.cluster?.record(subject), !record.isRemoved else { return nil }
    return String(decoding: record.body, as: UTF8.self)
  }

  private func setMemberNote(_ kind: RecordKind, _ name: MemberName, to text: String?) async {
    guard await memberNote(kind, name) != text else { return }
    let subject = Record.Subject(kind: kind, name: ExactText(name.rawValue))
    try? await view.cluster?.publish(subject, body: Array((text ?? "").utf8), isRemoved: text == nil)
  }
}
