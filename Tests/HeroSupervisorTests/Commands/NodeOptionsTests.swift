import NodeSettings
import TestKit
import Testing

@testable import Commands

@Suite("The flags of a node")
struct NodeOptionsTests {
  private func load(_ flags: String...) throws -> ClusterConfiguration {
    let directory = TemporaryDirectory()
    let file = directory.write("{}", to: "c.json")
    return try NodeOptions.parse(["--config", file] + flags).load().configuration.cluster
  }

  @Test("set the cluster part of its configuration, and so turn it on")
  func cluster() throws {
    let cluster = try load(
      "--cluster", "127.0.0.1:7001", "--advertise", "n1:7001", "--join", "n2:7946", "--join", "n3:7946")
    #expect(cluster.isConfigured && "\(cluster.listen)" == "127.0.0.1:7001" && cluster.advertise?.host == "n1")
    #expect(cluster.options.seeds.map { "\($0.host):\($0.port)" } == ["n2:7946", "n3:7946"])
    #expect(try load("--cluster", "[::1]:0").isConfigured)
  }
}
