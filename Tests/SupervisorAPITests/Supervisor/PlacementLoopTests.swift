import Cluster
import Supervisor
import TestKit
import Testing

@testable import Gossip
@testable import Hosting
@testable import JobModel
@testable import Placement
@testable import Registry
@testable import Runners

@Suite(.timeLimit(.minutes(5))) struct PlacementLoopTests {
  @Test func `a claim that names this node makes it host the runner at the next epoch`() async throws {
    try await TestNode.run { node async throws in
      let (registry, name) = (node.registry, RunnerName(trusted: "new"))
      let claim = RunnerClaim(
        runner: "new", queue: "new", owner: MemberName("n1"), epoch: 3, revision: 1, state: .running)
      await registry.placement.handle(.claim(claim))
      await eventually { await registry.local.placementState.hosted[name] != nil }
      #expect(await registry.local.placementState.hosted[name] == 4)
    }
  }
}
