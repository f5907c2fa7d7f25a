import TestKit
import Testing

@testable import Cluster
@testable import JobModel
@testable import Jobs
@testable import Placement
@testable import Registry
@testable import Wire

@Suite(.timeLimit(.minutes(5))) struct PeersTests {
  @Test func `a call that was never sent is distinguished from one that may have run`() async throws {
    try await withLoop { loop in
      let (node, peer) = (NodeName(trusted: "n"), NodeName(trusted: "m"))
      let cases: [(ClusterError, SupervisorError)] = [
        (.unreachable(peer.member, reason: "refused"), .nodeNotReached(peer, "job j: refused")),
        (.timedOut(peer.member), .callLost(peer, "job j: \(ClusterError.timedOut(peer.member))")),
        (.overloaded(peer.member), .store(.unavailable("node m is overloaded", retryAfterMilliseconds: 1000))),
        (.cancelled, .store(.cancelled)),
      ]
      for (failure, expected) in cases {
        let system = ClusterSystem(node: node.member, loop: loop, errors: SupervisorError.self) {
          (_, _, _) throws(ClusterError) in throw failure
        }
        await #expect(throws: expected) {
          try await Peers(system).ask(peer, "job j") { try await $0.call(Calls.has, JobID(trusted: "j")) }
        }
      }
    }
  }
}
