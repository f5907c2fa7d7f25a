import Supervisor
import Synchronization
import Testing

@testable import Cluster
@testable import Gossip
@testable import JobModel
@testable import Placement
@testable import Registry
@testable import Runners
@testable import Wire

/// What happens when a node asks a peer.
private final class PeerCalls: Sendable {
  let onCall = Mutex<@Sendable () async -> Void>({})

  /// Runs `onCall` and answers that the peer does not have the job.
  func answerNo() async -> [UInt8] {
    await onCall.withLock { $0 }()
    return [ClusterSystem.Outcome.value.rawValue] + false.wireBytes
  }
}

/// A job is not reported as unknown because its node returned, or the job moved, during the search.
@Suite(.timeLimit(.minutes(5))) struct EmbeddedRoutingTests {
  /// A node with a peer that has no job, and one that is away until that peer is asked.
  private func withReturningPeer(_ body: (RunnerRegistry) async throws -> Void) async throws {
    let calls = PeerCalls()
    var options = TestNode.Options()
    options.peers = { _ throws(ClusterError) in await calls.answerNo() }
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

  @Test func `a job that a returning node may have is not reported as unknown`() async throws {
    try await withReturningPeer { registry in
      do {
        _ = try await registry.jobs.summary(JobID(trusted: "job"))
        Issue.record("nobody has it")
      } catch let error as SupervisorError {
        guard case .ownerUnreachable(let nodes, _) = error else { throw error }
        #expect(nodes.map(\.rawValue) == ["n3"])
      }
    }
  }

  @Test func `a job that moves here while its former node is asked is found`() async throws {
    let calls = PeerCalls()
    var options = TestNode.Options()
    options.peers = { _ throws(ClusterError) in await calls.answerNo() }
    try await TestNode.run(options) { node async throws in
      node.registry.context.lifecycle.enter(.open)
      for name in ["n1", "n2"] { node.registry.view.learn(sampleMember(name, .alive)) }
      let (job, store) = (sampleJob(), node.store)
      await #expect(throws: SupervisorError.store(.notFound(job.id))) { try await node.registry.jobs.summary(job.id) }
      calls.onCall.withLock { $0 = { _ = try? await store.create(JobRecord(job: job, createdAt: .now), output: nil) } }
      #expect(try await node.registry.jobs.summary(job.id).status == .created)
    }
  }

  @Test func `a list of jobs says that those of a returning node are missing`() async throws {
    try await withReturningPeer { registry in
      let page = try await registry.lists.query(JobQuery())
      #expect(page.unreachable.map(\.rawValue).contains("n3"))
    }
  }
}
