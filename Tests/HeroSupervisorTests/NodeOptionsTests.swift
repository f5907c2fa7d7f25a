import Configuration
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

  private func values(_ options: NodeOptions) -> [[String?]] {
    [
      [options.file, options.name, options.api, options.cluster, options.advertise], options.join,
      [options.dataDir, options.logLevel, options.logFormat],
    ]
  }

  @Test("mean the same with and without the parser")
  func withoutParser() throws {
    let flags = NodeOptions.helpMessage().matches(of: /\n  (--[a-z-]+) </).map { String($0.1) }
    #expect(flags.count == Mirror(reflecting: NodeOptions()).children.count)
    let all = flags.flatMap { [$0, "of \($0)"] }
    for arguments in [[], all, all + flags.flatMap { [$0, "again"] }] + flags.flatMap({ [[$0, "a=b"], [$0, ""]] }) {
      let node = try #require(NodeCommand(usual: ["node"] + arguments), "\(arguments)")
      #expect(values(node.options) == values(try NodeOptions.parse(arguments)), "\(arguments)")
    }
  }

  @Test(
    "are left to the parser unless they are pairs of a known flag and a value",
    arguments: [
      [], ["worker"], ["node", "--help"], ["node", "--name"], ["node", "--name", "--help"], ["node", "--name=a"],
      ["node", "--nmae", "a"], ["node", "--join", "a", "b", "c"], ["node", "--", "a"],
    ])
  func leftToParser(arguments: [String]) { #expect(NodeCommand(usual: arguments) == nil) }
}
