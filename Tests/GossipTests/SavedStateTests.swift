import Testing

@testable import Gossip

@Suite struct SavedStateTests {
  private let week = Duration.seconds(7 * 86_400)

  private func member(_ number: Int, owning runner: String? = nil) -> SWIM {
    let name = MemberName("n\(number)")
    var swim = SWIM(
      name: name, profile: MemberProfile(address: MemberAddress("127.0.0.1:\(number)")), seed: 1, now: .zero)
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
}
