import JobModel
import TestKit
import Testing

@testable import NodeSettings

@Suite("The cluster part of a configuration", .timeLimit(.minutes(5)))
struct ClusterConfigurationTests {
  private func load(_ json: String = "{}", environment: [String: String] = [:]) throws -> NodeConfiguration {
    let directory = TemporaryDirectory()
    let file = directory.write(json, to: "c.json")
    return try ConfigurationLoader(file: file, environment: ["HOME": directory.path].merging(environment) { $1 }).load()
      .configuration
  }

  private func problems(_ json: String, environment: [String: String] = [:]) -> [String] {
    let directory = TemporaryDirectory()
    let file = directory.write(json, to: "c.json")
    do throws(ConfigurationError) {
      _ = try ConfigurationLoader(file: file, environment: ["HOME": directory.path].merging(environment) { $1 }).load()
      return []
    } catch {
      return error.problems.map { $0.description.replacing(file, with: "c.json") }
    }
  }

  @Test("is off until anyone sets a part of it, in any layer")
  func configured() throws {
    #expect(try !load().cluster.isConfigured)
    #expect(try !load(#"{"cluster": {}}"#).cluster.isConfigured)
    #expect(try !load(#"{"cluster": {"advertise": null}}"#).cluster.isConfigured)
    #expect(try !load(environment: ["HERO_CLUSTER_LISTEN": "", "HERO_NODE_NAME": "n1"]).cluster.isConfigured)

    #expect(try load(#"{"cluster": {"listen": "127.0.0.1:0"}}"#).cluster.isConfigured)
    let cluster = try load(environment: ["HERO_CLUSTER_LISTEN": "127.0.0.1:7000"]).cluster
    #expect(cluster.isConfigured && "\(cluster.listen)" == "127.0.0.1:7000")
  }

  @Test(
    "beyond loopback is refused without a key",
    arguments: [
      #"{"listen": "0.0.0.0:7946"}"#, #"{"seeds": ["10.0.0.1:7946"]}"#, #"{"listen": "10.1.2.3:0"}"#, #"{"zone": "a"}"#,
      #"{"listen": "[::]:7946", "keys": []}"#,
    ])
  func keyless(section: String) {
    let found = problems(#"{"cluster": \#(section)}"#)
    #expect(found.count == 1 && found[0].hasPrefix("cluster.keys: required"), "\(found)")
    #expect(found.first?.contains("`hero-supervisor cluster keygen`") == true)
    let key = ClusterKey.random().revealHexadecimal()
    #expect(problems(#"{"cluster": \#(section)}"#, environment: ["HERO_CLUSTER_KEYS": key]).isEmpty)
    #expect(
      problems(#"{"cluster": \#(section)}"#, environment: ["HERO_CLUSTER_LISTEN": "127.0.0.1:0"]).isEmpty)
  }

  @Test("tells of a key that is not there once, and not that there is none")
  func absentKey() {
    #expect(
      problems(#"{"cluster": {"keys": ["env:NO_KEY"]}}"#) == [
        "cluster.keys[0]: the environment variable NO_KEY is not set (c.json)"
      ])
  }

  @Test("on loopback, has a private key of its user by default")
  func defaultKey() throws {
    let (mine, theirs) = (TemporaryDirectory(), TemporaryDirectory())
    func keys(_ home: TemporaryDirectory, _ rest: String = "") throws -> [[UInt8]] {
      try load(#"{"cluster": {"listen": "127.0.0.1:0"\#(rest)}}"#, environment: ["HOME": home.path]).cluster.keys
        .reveal()
    }
    #expect(try keys(mine).count == 1 && keys(mine) == keys(mine, #", "keys": ["user"]"#))
    #expect(try keys(mine) != keys(theirs))
    let homeless = problems(#"{"cluster": {"listen": "127.0.0.1:0"}}"#, environment: ["HOME": ""])
    #expect(homeless.count == 1 && homeless[0].contains("or configure another key"), "\(homeless)")
  }

  @Test("has a zone and a name of a bounded length, since they travel in packets")
  func labels() throws {
    let loopback = #""listen": "127.0.0.1:0""#
    #expect(try load().cluster.options.zone == "")
    #expect(try load(#"{"cluster": {\#(loopback), "zone": "rack 7"}}"#).cluster.options.zone == "rack 7")
    for (key, value) in [("zone", String(repeating: "z", count: 65)), ("zone", #"a\nb"#), ("name", "")] {
      let found = problems(#"{"cluster": {\#(loopback), "\#(key)": "\#(value)"}}"#)
      #expect(found.count == 1 && found[0].hasPrefix("cluster.\(key): expected a string of"), "\(found)")
    }
  }

  @Test("puts a runner on the node that it names, and its queue with it")
  func runnerNodes() throws {
    let configuration = try load(
      """
      {"runners": [{"name": "a", "queue": "q"}, {"name": "b", "queue": "q", "node": "n1"}, {"name": "c"},
                   {"name": "d", "node": "n2"}]}
      """)
    let nodes = configuration.runners.compactMap { runner in
      configuration.preferredNodes[runner.queue].map { "\(runner.name)=\($0)" }
    }.sorted()
    #expect(nodes == ["a=n1", "b=n1", "d=n2"])
    #expect(configuration.runners.count == 4)
  }

  @Test("does not put a queue on two nodes")
  func splitQueue() {
    let found = problems(
      #"{"runners": [{"name": "a", "queue": "q", "node": "n1"}, {"name": "b", "queue": "q", "node": "n2"}]}"#)
    #expect(
      found == [#"runners[1].node: a queue has one owner, and runners[0] has put "q" on "n1" (c.json)"#])
    let nameless = problems(#"{"runners": [{"name": "a", "node": ""}]}"#)
    #expect(nameless == [#"runners[0].node: must not be empty, got "" (c.json)"#])
  }
}
