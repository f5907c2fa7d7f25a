import Testing

@testable import Gossip

@Suite struct FactMapTests {
  @Test func `the given rule picks the winner, and losers leave no trace in the digest`() {
    let claims = [2, 3, 1, 1].map {
      RunnerClaim(runner: "r", queue: "q", owner: MemberName("a"), epoch: $0, revision: 0, state: .running)
    }
    var map = FactMap<RunnerClaim> { $0.epoch < $1.epoch }
    let merged = claims.map { map.merge($0) }
    #expect(merged == [true, false, true, false])
    #expect(map.all == [claims[2]])
    #expect(map.digest != 0)
    map.remove(claims[0].subject)
    #expect(map.digest == 0)
  }
}
