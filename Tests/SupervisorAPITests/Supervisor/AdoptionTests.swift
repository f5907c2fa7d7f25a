import Supervisor
import Testing

@testable import Cluster
@testable import Gossip
@testable import Hosting
@testable import JobModel
@testable import Placement
@testable import Registry

/// What becomes of runners whose owner comes back while another node adopts them, part by part; and of what is kept of
/// members and runners that are gone.
@Suite(.timeLimit(.minutes(5))) struct AdoptionTests {
  private func claim(_ runner: String, _ owner: String) -> RunnerClaim {
    RunnerClaim(runner: runner, queue: runner, owner: MemberName(owner), epoch: 3, revision: 1, state: .running)
  }

  @Test func `a runner is adopted only if its owner is still away when its part's turn comes`() async throws {
    try await TestNode.run { node async throws in
      let registry = node.registry
      await registry.placement.stop()
      let claims = (0..<3).map { claim("back\($0)", "n2") } + (0..<3).map { claim("away\($0)", "n3") }
      await registry.know(
        [sampleMember("n1", .alive), sampleMember("n2", .failed), sampleMember("n3", .failed)], claims)
      let chosen = registry.view.ownership.adoptions(at: .now)
      #expect(chosen.count == 6)
      // It refutes that it has failed; another runner is removed meanwhile.
      var removed = claim("away0", "n3")
      removed.state = .removed
      await registry.know([sampleMember("n2", .alive)], [removed])
      await registry.placement.carryOut([.host(chosen, .adopted)])
      let hosted = await registry.hosting.claims().map(\.runner).sorted()
      #expect(hosted == ["away1", "away2", "r"])
      let owners = registry.view.ownership.claims
      for (name, claim) in owners where name.rawValue.hasPrefix("back") { #expect(claim.owner == MemberName("n2")) }
    }
  }

  @Test func `calls wait for runners only, and what a member said goes with it`() async throws {
    try await TestNode.run { node async throws in
      let registry = node.registry
      await registry.placement.stop()
      let members = [sampleMember("n1", .alive), sampleMember("n2", .failed), sampleMember("n3", .alive)]
      await registry.know(members, [claim("away", "n2")])
      for name in ["away", "no-runner", "another"] {
        await registry.placement.prioritizeAdoption(of: try RunnerName(name))
      }
      #expect(await Array(registry.placement.prioritized.keys) == [try RunnerName("away")])
      let fault = PathFault(peer: MemberName("n1"), kind: .noLink)
      for name in ["n2", "n3"] { await registry.faultReports.record([fault], of: NodeName(trusted: name)) }
      registry.view.keep([members[0], members[2]])
      await registry.faultReports.record([fault], of: NodeName(trusted: "n3"))
      #expect(await registry.faultReports.reports.keys.map(\.rawValue) == ["n3"])
    }
  }
}

extension RunnerRegistry {
  fileprivate func know(_ members: [Member], _ claims: [RunnerClaim]) {
    for member in members { view.learn(member) }
    for claim in claims { view.learn(claim) }
  }
}
