import Cluster
import EventLoop
import ExactText
import Gossip

// Members whose absence needs no operator. Records keep this knowledge across restarts.

extension Membership {
  /// Returns the failed members whose place a new node has taken. That needs a shared store, which has all their data.
  package func replacedMembers() async -> Set<MemberName> {
    var replaced: Set<MemberName> = []
    for member in view.ownership.members.values where member.state == .failed {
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

  /// Runs until it is cancelled.
  package func watchAbsences() async {
    guard view.cluster != nil else { return }
    var known = Set(view.ownership.members.keys)
    await services.loop.repeating(every: .seconds(1)) {
      if known.count == view.ownership.members.count, view.ownership.hasPeers,
        view.ownership.members.keys.allSatisfy(known.contains)
      {
        return await setMemberNote(.lastMember, node.member, to: nil)
      }
      let members = view.ownership.members.values.sorted { $0.name < $1.name }
      for new in members where new.isPresent && !known.contains(new.name) && local.abilities.shared != nil {
        await noteReplacement(by: new, among: members.filter { known.contains($0.name) })
      }
      await noteLastMember(peers: known.union(members.map(\.name)).subtracting([node.member]))
      known = Set(members.map(\.name))
    }
  }

  private func noteReplacement(by new: Member, among members: [Member]) async {
    let labels = Set(local.labels[new.nodeName].list)
    var vacant: Member?
    for member in members where member.state == .failed || member.state == .suspect {
      let taken = await successor(of: member)
      if taken == new.name.rawValue { return }
      let needed = local.labels[member.nodeName].list.filter { !$0.hasPrefix("node=") && !$0.hasPrefix("zone=") }
      if vacant == nil, taken == nil, labels.isSuperset(of: needed) { vacant = member }
    }
    guard let vacant else { return }
    await setMemberNote(.replacedMember, vacant.name, to: Self.absence(of: vacant) + new.name.rawValue)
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

  private func successor(of member: Member) async -> String? {
    let prefix = Self.absence(of: member).utf8
    guard let note = await memberNote(.replacedMember, member.name), note.utf8.starts(with: prefix) else { return nil }
    return String(decoding: note.utf8.dropFirst(prefix.count), as: UTF8.self)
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
