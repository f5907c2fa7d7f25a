import Gossip
import Testing

@testable import Cluster

@Suite(.timeLimit(.minutes(5))) struct ProtocolFloorTests {
  private let newest = SWIM.supportedProtocols.upperBound

  @Test func `a new feature waits for older members, and then keeps them out across restarts`() async throws {
    try await withCluster(["a"]) { nodes, directory in
      let (a, feature) = (nodes[0], ClusterFeature(newest, "a new feature"))
      let old = try await TestNode("b", join: [a.address], directory: directory) { $0.protocols = 1...(newest - 1) }
      #expect(await old.cluster.join())
      #expect(try await a.cluster.require(feature).map(\.name) == [old.name])
      await old.cluster.leave()
      await old.stop()

      let upgraded = try await TestNode("b", join: [a.address], directory: directory, records: "\(directory)/records")
      #expect(await upgraded.cluster.join())
      #expect(try await upgraded.cluster.require(feature).isEmpty)
      try await eventually { await a.cluster.member(a.name)?.profile.protocols.lowerBound == newest }
      await upgraded.stop()
      let restarted = try await TestNode("b", directory: directory, records: "\(directory)/records")
      #expect(await restarted.cluster.member(restarted.name)?.profile.protocols.lowerBound == newest)
      await restarted.stop()

      let late = try await TestNode("c", join: [a.address], directory: directory) {
        $0.protocols = 1...(newest - 1)
        $0.joinTimeout = .milliseconds(500)
      }
      #expect(await !late.cluster.join())
      try await eventually { await late.cluster.versionConflict?.contains("versions \(newest) to") == true }
      await late.stop()
    }
  }
}
