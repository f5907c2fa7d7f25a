import Synchronization
import Testing

@testable import Cluster
@testable import Gossip
@testable import Supervisor

/// What becomes of runners whose owner comes back while another node adopts them, part by part; and of what is kept of
/// members and runners that are gone.
@Suite(.timeLimit(.minutes(5))) struct AdoptionTests {
  private func member(_ name: String, _ state: MemberState) -> Member {
    Member(
      name: MemberName(name), profile: MemberProfile(address: MemberAddress("127.0.0.1:1")),
      incarnation: Incarnation(1), state: state, since: .zero)
  }

  private func claim(_ runner: String, _ owner: String) -> RunnerClaim {
    RunnerClaim(runner: runner, queue: runner, owner: MemberName(owner), epoch: 3, revision: 1, state: .running)
  }

  @Test func `a runner is adopted only if its owner is still away when its part's turn comes`() async throws {
    try await TestNode.run { node async throws in
      let registry = node.registry
      await registry.placement.stop()
      let claims = (0..<3).map { claim("back\($0)", "n2") } + (0..<3).map { claim("away\($0)", "n3") }
      await registry.know([member("n1", .alive), member("n2", .failed), member("n3", .failed)], claims)
      let chosen = registry.view.ownership.adoptions(at: .now)
      #expect(chosen.count == 6)
      // It refutes that it has failed; another runner is removed meanwhile.
      var removed = claim("away0", "n3")
      removed.state = .removed
      await registry.know([member("n2", .alive)], [removed])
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
      let members = [member("n1", .alive), member("n2", .failed), member("n3", .alive)]
      await registry.know(members, [claim("away", "n2")])
      for name in ["away", "no-runner", "another"] { await registry.placement.want(try RunnerName(name)) }
      #expect(await Array(registry.placement.wanted.keys) == [try RunnerName("away")])
      let fault = PathFault(peer: MemberName("n1"), kind: .noLink)
      for name in ["n2", "n3"] { await registry.faultReports.record([fault], of: NodeName(trusted: name)) }
      registry.view.keep([members[0], members[2]])
      await registry.faultReports.record([fault], of: NodeName(trusted: "n3"))
      #expect(await registry.faultReports.reports.keys.map(\.rawValue) == ["n3"])
    }
  }
}

/// What happens when a node asks a peer.
private final class PeerCalls: Sendable {
  let onCall = Mutex<@Sendable () -> Void>({})
}

/// A node that comes back while others are asked is asked by nobody: what it may have is missing, and not unknown.
@Suite(.timeLimit(.minutes(5))) struct ReturnDuringSearchTests {
  private func member(_ name: String, _ state: MemberState) -> Member {
    Member(
      name: MemberName(name), profile: MemberProfile(address: MemberAddress("127.0.0.1:1")),
      incarnation: Incarnation(1), state: state, since: .zero)
  }

  /// A node with a peer that has no job, and one that is away until that peer is asked.
  private func withReturningPeer(_ body: (RunnerRegistry) async throws -> Void) async throws {
    let calls = PeerCalls()
    var options = TestNode.Options()
    options.peers = { _ throws(ClusterError) in
      calls.onCall.withLock { $0 }()
      return [ClusterSystem.Outcome.value.rawValue] + false.wireBytes
    }
    try await TestNode.run(options) { node async throws in
      let view = node.registry.view
      for (name, state) in [("n1", MemberState.alive), ("n2", .alive), ("n3", .failed)] {
        view.learn(member(name, state))
      }
      let back = member("n3", .alive)
      calls.onCall.withLock { $0 = { view.learn(back) } }
      try await body(node.registry)
    }
  }

  @Test func `a job that it may have is not said to be unknown`() async throws {
    try await withReturningPeer { registry in
      do {
        _ = try await registry.summary(JobID(trusted: "job"))
        Issue.record("nobody has it")
      } catch let error as SupervisorError {
        guard case .ownerUnreachable(let nodes, _) = error else { throw error }
        #expect(nodes.map(\.rawValue) == ["n3"])
      }
    }
  }

  @Test func `a list of jobs says that its jobs are missing`() async throws {
    try await withReturningPeer { registry in
      let page = try await registry.query(JobQuery())
      #expect(page.unreachable.map(\.rawValue).contains("n3"))
    }
  }
}

extension RunnerRegistry {
  fileprivate func know(_ members: [Member], _ claims: [RunnerClaim]) {
    for member in members { view.learn(member) }
    for claim in claims { view.learn(claim) }
  }
}
