import ArgumentParser
import JSONRPC
import Terminal

/// `hero-supervisor runner pause`
struct RunnerPause: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "pause", abstract: "Let a runner take jobs and start none; what runs goes on.",
    discussion: """
      It stays so, also after a restart or on another node, until it is resumed;
      `runner start` does not undo it.

      EXAMPLES
        hero-supervisor runner pause reports
        hero-supervisor runner resume reports
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The runner.", completion: .runnerName) var name: String

  func run() async throws { try await client.change(name, by: "runner.pause", "paused") }
}

/// `hero-supervisor runner resume`
struct RunnerResume: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "resume", abstract: "Let a paused runner start jobs again.",
    discussion: """
      EXAMPLES
        hero-supervisor runner resume reports
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The runner.", completion: .runnerName) var name: String

  func run() async throws { try await client.change(name, by: "runner.resume", "resumed") }
}

/// `hero-supervisor runner set`
struct RunnerSet: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "set", abstract: "Change how a runner works, at once; or show it.",
    discussion: """
      What is set holds at every node, and before what the configuration says, until
      it is taken back by --reset. Without an option the present settings are shown.

      EXAMPLES
        hero-supervisor runner set reports --concurrency 8
        hero-supervisor runner set reports --max-attempts 5 --retry-on failed
        hero-supervisor runner set renders --workers remote --lease 5m
        hero-supervisor runner set mails --rate 100/1m
        hero-supervisor runner set reports --reset
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The runner.", completion: .runnerName) var name: String
  @OptionGroup(title: "Settings") var changes: RunnerOptions
  @Flag(help: "Take back what was set; the configuration holds again.") var reset = false

  func run() async throws {
    var params: JSONObject = ["name": .string(name)]
    if reset { params["reset"] = true }
    changes.add(to: &params)
    let node = try NodeConnection.open(client)
    let settings =
      params.members.count > 1
      ? try await node.call("runner.update", .object(params))
      : try await node.call("runner.get", ["name": .string(name)])
    if client.json { return StandardStreams.out(json: settings) }
    for (key, value) in settings.objectValue?.members ?? [] {
      StandardStreams.out("\(key): \(value.cell)\n")
    }
  }
}
