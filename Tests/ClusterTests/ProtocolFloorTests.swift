import Gossip
import Testing

@testable import Cluster

@Suite(.timeLimit(.minutes(5))) struct ProtocolFloorTests {
  private let newest = SWIM.supportedProtocols.upperBound

  @Test func `a raised floor keeps older members out across restarts`() async throws {
    try await withCluster(["a"]) { nodes, directory in
      let a = nodes[0]
      let upgraded = try await TestNode("b", join: [a.address], directory: directory, records: "\(directory)/records")
      #expect(await upgraded.cluster.join())
      try await upgraded.records?.raiseProtocolFloor(to: newest)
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
