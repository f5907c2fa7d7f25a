import Testing

@testable import Gossip
@testable import JobModel
@testable import Placement

struct PlacementActionTests {
  @Test func `a newer claim releases or ends a hosted runner, and an older one does not`() {
    let (runner, peer) = (RunnerName(trusted: "r"), NodeName(trusted: "m"))
    var claim = RunnerClaim(runner: "r", queue: "q", owner: peer.member, epoch: 3, revision: 1, state: .running)
    func actions(hostedAt epoch: UInt64) -> [PlacementAction] {
      let now = ContinuousClock.now
      var ownership = Ownership(me: NodeName(trusted: "n"), preferences: [:])
      ownership.learn(claim, at: now)
      return ownership.failovers(PlacementState(hosted: [runner: epoch]), at: now)
    }
    #expect(actions(hostedAt: 2) == [.release(runner, to: peer, epoch: 3)])
    #expect(actions(hostedAt: 4).isEmpty)
    claim.state = .removed
    #expect(actions(hostedAt: 3) == [.end(runner)])
    #expect(actions(hostedAt: 4).isEmpty)
  }
}
