import Synchronization
import Testing

@testable import Cluster
@testable import Gossip
@testable import Supervisor

/// What happens when a node asks a peer.
private final class PeerCalls: Sendable {
  let onCall = Mutex<@Sendable () -> Void>({})
}

/// A node that returns during a search is not queried, so its jobs count as unreachable rather than unknown.
@Suite(.timeLimit(.minutes(5))) struct EmbeddedRoutingTests {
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
        view.learn(sampleMember(name, state))
      }
      let back = sampleMember("n3", .alive)
      calls.onCall.withLock { $0 = { view.learn(back) } }
      try await body(node.registry)
    }
  }

  @Test func `a job that it may have is not reported as unknown`() async throws {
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
