import ArgumentParser
import JSONRPC
import Terminal

/// `hero-supervisor runner pause`
struct RunnerPause: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "pause", abstract: "Pause a runner: it accepts jobs but starts none; running jobs continue.",
    discussion: """
      The runner stays paused across restarts and moves until it is resumed; `runner
      start` does not resume it.

      EXAMPLES
        hero-supervisor runner pause reports
        hero-supervisor runner resume reports
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The runner name.", completion: .runnerName) var name: String

  func run() async throws { try await client.change(name, by: "runner.pause", "paused") }
}

/// `hero-supervisor runner resume`
struct RunnerResume: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "resume", abstract: "Resume a paused runner.",
    discussion: """
      EXAMPLES
        hero-supervisor runner resume reports
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The runner name.", completion: .runnerName) var name: String

  func run() async throws { try await client.change(name, by: "runner.resume", "resumed") }
}

/// `hero-supervisor runner show`
struct RunnerShow: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "show", abstract: "Show a runner's settings.",
    discussion: """
      `runner status` shows its node, state and job counts.

      EXAMPLES
        hero-supervisor runner show reports
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The runner name.", completion: .runnerName) var name: String

  func run() async throws {
    let settings = try await client.call("runner.get", ["name": .string(name)])
    if client.json { StandardStreams.out(json: settings) } else { Self.print(settings) }
  }

  static func print(_ settings: JSON) {
    for (key, value) in settings.objectValue?.members ?? [] {
      StandardStreams.out("\(key): \(key.hasSuffix("resources") ? ResourceFlags.text(value) : value.cell)\n")
    }
  }
}

/// `hero-supervisor runner set`
struct RunnerSet: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "set", abstract: "Change or show a runner's settings.",
    discussion: """
      Changes apply immediately on every node, and override the configuration until
      --reset. Without options, shows the current settings.

      EXAMPLES
        hero-supervisor runner set reports --concurrency 8
        hero-supervisor runner set reports --retries 4 --backoff 30s
        hero-supervisor runner set renders --workers remote --lease 5m
        hero-supervisor runner set mails --rate 100/1m
        hero-supervisor runner set train --resource cpus=4 --resource gpus=1
        hero-supervisor runner set reports --reset
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The runner name.", completion: .runnerName) var name: String
  @OptionGroup(title: "Settings") var changes: RunnerOptions
  @Flag(help: "Revert to the configured settings.") var reset = false

  func run() async throws {
    var params: JSONObject = ["name": .string(name)]
    if reset { params["reset"] = true }
    try changes.add(to: &params)
    let node = try NodeConnection.open(client)
    if changes.changesAmounts, !reset {
      let present = try await node.call("runner.get", ["name": .string(name)])
      try changes.addAmounts(to: &params, over: present)
    }
    // With no parameter besides the name there is nothing to change.
    let update = params.count > 1 ? await RunnerUpdate(of: name, on: node) : nil
    let settings = try await node.call(update == nil ? "runner.get" : "runner.update", .object(params))
    update?.report(params, changes.retry, settings: settings)
    if client.json { return StandardStreams.out(json: settings) }
    RunnerShow.print(settings)
    changes.noteSingleNode(name, settings)
  }
}
