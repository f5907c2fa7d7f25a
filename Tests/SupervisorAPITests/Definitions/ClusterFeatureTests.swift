import Cluster
import Supervisor
import Testing

@testable import Gossip
@testable import Registry

@Suite(.timeLimit(.minutes(1))) struct ClusterFeatureTests {
  private let feature = ClusterFeature(ClusterVersions.peerProtocols.upperBound, "a new feature")

  @Test func `a node without a cluster raises the floor at the first use of a feature`() async throws {
    try await TestNode.run { node async throws in
      let records = RecordWriter(node.records)
      #expect(await records.oldestRelease == "0.6.0")
      try await records.require(feature, of: node.registry)
      #expect(await node.records.records.protocolFloor == feature.version)
      #expect(await records.oldestRelease == "0.7.0")
    }
  }

  @Test func `a member of the previous release holds back a feature, even while it is down`() async throws {
    try await TestNode.run { node async throws in
      await node.registry.placement.stop()
      var profile = MemberProfile(address: MemberAddress("127.0.0.1:1"))
      (profile.protocols, profile.version) = (6...feature.version - 1, "0.6.0")
      node.registry.view.learn(
        Member(name: MemberName("n2"), profile: profile, incarnation: Incarnation(1), state: .failed, since: .zero))
      let error = await #expect(throws: SupervisorError.self) {
        try await RecordWriter(node.records).require(feature, of: node.registry)
      }
      #expect(error?.description.contains("a new feature is not supported by n2 (0.6.0)") == true)
      #expect(await node.records.protocolFloor == 0)
    }
  }
}
