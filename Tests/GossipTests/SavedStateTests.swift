import Testing

@testable import Gossip

@Suite struct SavedStateTests {
  private let week = Duration.seconds(7 * 86_400)

  private func member(
    _ number: Int, owning runner: String? = nil, protocols: ClosedRange<UInt8> = SWIM.supportedProtocols
  ) -> SWIM {
    let name = MemberName("n\(number)")
    let profile = MemberProfile(address: MemberAddress("127.0.0.1:\(number)"), protocols: protocols)
    var swim = SWIM(name: name, profile: profile, seed: 1, now: .zero)
    if let runner {
      _ = swim.claim(
        RunnerClaim(runner: runner, queue: runner, owner: name, epoch: 1, revision: 1, state: .running), at: .zero)
    }
    return swim
  }

  /// Restarts n1, which knew n2 and n3. Each of the three owned a runner.
  private func restarted(after downtime: Duration, beside peer: SWIM?) -> SWIM {
    var before = member(1, owning: "a")
    for other in [member(2, owning: "b"), member(3, owning: "c")] { _ = before.merge(other.state, at: .zero) }
    var after = member(1)
    if let peer { _ = after.merge(peer.state, at: .zero) }
    _ = after.restore(before.stateToSave, downtime: downtime, at: .zero)
    return after
  }

  @Test func `a lone member knows its peers as failed, however long all were down`() {
    let swim = restarted(after: week, beside: nil)
    #expect(swim.members.map(\.state) == [.alive, .failed, .failed])
    #expect(swim.claims.map(\.runner) == ["b", "c"])
  }

  @Test func `only the missing member is suspected`() {
    #expect(restarted(after: week, beside: member(2)).members.map(\.state) == [.alive, .alive, .suspect])
  }

  @Test func `a state that is older than the tombstones of a running cluster is ignored`() {
    let peer = member(2, owning: "b")
    #expect(restarted(after: .seconds(60), beside: peer).claims.map(\.runner) == ["b", "c"])
    let swim = restarted(after: week, beside: peer)
    #expect(swim.claims.map(\.runner) == ["b"])
    #expect(swim.members.count == 2)
  }

  // MARK: An upgrade that skips a release

  private let n3 = MemberName("n3")
  private let old = 1...(SWIM.supportedProtocols.lowerBound - 1)

  /// Upgrades n1, which knew n2 as alive, n3 as the owner of a runner, and n4 as left.
  private func upgraded(beside peer: SWIM?) -> (swim: SWIM, directives: [SWIM.Directive]) {
    var (before, leaver) = (member(1, protocols: old), member(4, protocols: old))
    _ = leaver.leave(at: .zero)
    for other in [member(2, protocols: old), member(3, owning: "c", protocols: old), leaver] {
      _ = before.merge(other.state, at: .zero)
    }
    var after = member(1)
    if let peer { _ = after.merge(peer.state, at: .zero) }
    let directives = after.restore(before.stateToSave, downtime: .seconds(60), at: .zero)
    return (after, directives)
  }

  private func hasConflict(_ directives: [SWIM.Directive]) -> Bool {
    directives.contains { if case .incompatible = $0 { true } else { false } }
  }

  @Test(arguments: [true, false]) func `saved members of an older protocol are down, not a conflict`(isAlone: Bool) {
    let (swim, directives) = upgraded(beside: isAlone ? nil : member(2))
    #expect(swim.members.map(\.state) == [.alive, isAlone ? .failed : .alive, .failed, .left])
    #expect(swim.claim(of: "c")?.owner == n3)
    #expect(swim.stateToSave.updates.count == 3)
    #expect(!hasConflict(directives))
  }

  @Test(arguments: [true, false]) func `peers learn of an older member that is down`(byPacket: Bool) {
    var peer = member(2)
    let swim = upgraded(beside: peer).swim
    let directives =
      byPacket
      ? peer.receive(Packet(updates: swim.state.updates), from: swim.me.profile.address, at: .zero)
      : peer.merge(swim.state, at: .zero)
    #expect(peer.members == swim.members)
    #expect(!hasConflict(directives))
  }

  @Test func `an older member is replaced when it returns upgraded`() {
    var (swim, returned) = (upgraded(beside: nil).swim, member(3))
    let stale = swim.state
    _ = returned.merge(swim.state, at: .zero)
    for state in [returned.state, stale] { _ = swim.merge(state, at: .zero) }
    #expect(swim[n3]?.state == .alive)
    #expect(swim[n3]?.profile == returned.me.profile)
  }

  @Test(arguments: [MemberState.alive, .suspect])
  func `an older member stays down when it returns as it was`(state: MemberState) {
    var swim = upgraded(beside: nil).swim
    let profile = member(3, protocols: old).me.profile
    let update = MemberUpdate(name: n3, state: state, incarnation: Incarnation(2), profile: profile, source: n3)
    let directives = swim.receive(Packet(updates: [update]), from: profile.address, at: .zero)
    #expect(hasConflict(directives))
    #expect(swim[n3]?.state == .failed)
  }
}
