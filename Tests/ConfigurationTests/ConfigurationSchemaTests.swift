import Terminal
import TestKit
import Testing

@testable import NodeSettings

@Suite("The schema of the configuration", .timeLimit(.minutes(5)))
struct ConfigurationSchemaTests {
  private static let root = #filePath.split(separator: "/").dropLast(3).map { "/\($0)" }.joined()

  private func text(_ path: String) throws -> String {
    String(decoding: try FileBytes.read("\(Self.root)/\(path)").bytes, as: UTF8.self)
  }

  @Test("accepts cluster.example.json, also when confined, with every address on loopback")
  func exampleLoads() throws {
    func load(home: String) throws -> ConfigurationLoader.Loaded {
      let environment = ["HOME": home, "HERO_JOBS_CONFINE": "true"]
      return try ConfigurationLoader(file: "\(Self.root)/cluster.example.json", environment: environment).load()
    }
    let (home, otherHome) = (TemporaryDirectory(), TemporaryDirectory())
    let loaded = try load(home: home.path)
    let configuration = loaded.configuration
    // One user's nodes share a key, which neither other users nor confined jobs have.
    #expect(try load(home: home.path).configuration.cluster.keys.reveal() == configuration.cluster.keys.reveal())
    #expect(try load(home: otherHome.path).configuration.cluster.keys.reveal() != configuration.cluster.keys.reveal())
    #expect(configuration.privatePaths.contains("\(home.path)/.config/hero-supervisor/cluster.key"))
    #expect(loaded.warnings.isEmpty)
    #expect(configuration.runners.map(\.name.rawValue) == ["default"])
    #expect(configuration.api.listen.isLoopback && configuration.cluster.listen.isLoopback)
    #expect(Set(configuration.cluster.options.seeds.map { $0.0 }) == ["127.0.0.1"])
  }

  @Test("has exactly the settings of docs/reference/configuration.md")
  func documentation() throws {
    let known = ConfigurationSchema.known.map(\.pattern)
    let sections = Set(known.map { $0.prefix(while: \.isLetter) })
    let documented = try text("docs/reference/configuration.md").split(separator: "\n")
      .filter { $0.hasPrefix("| `") }.map { line in String(line.dropFirst(3).prefix { $0 != "`" }) }
      .filter { sections.contains($0.prefix(while: \.isLetter)) }
    #expect(Set(known).symmetricDifference(documented) == ["runners", "executors", "webhooks"])
  }

  @Test("names each variable by one rule, and no two alike")
  func variables() {
    let names = ConfigurationSchema.known.compactMap(\.environmentName)
    #expect(Set(names).count == names.count)
    #expect(names.contains("HERO_JOBS_KILL_GRACE_SECONDS") && names.contains("HERO_RUNNERS"))
    #expect(!names.contains { $0.contains("*") || $0.contains("[") })
  }

  @Test("finds the word that was meant")
  func suggestions() {
    #expect(suggestion(for: "listne", among: ["level", "listen"]) == "listen")
    #expect(suggestion(for: "LISTEN", among: ["listen"]) == "listen")
    #expect(suggestion(for: "entirely-else", among: ["listen"]) == nil)
    #expect(suggestion(for: "ab", among: ["ba"]) == "ba")
  }
}
