import ArgumentParser
import JSONRPC
import Supervisor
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
    for (key, value) in settings.objectValue?.members ?? [] where key != "warnings" {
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
        hero-supervisor runner set reports --env DB_HOST=db --secret-env PASSWORD=db
        hero-supervisor runner set reports --reset
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The runner name.", completion: .runnerName) var name: String
  @OptionGroup(title: "Settings") var changes: RunnerOptions
  @Option(help: ArgumentHelp("Set a variable for its jobs and services. Repeatable.", valueName: "name=value"))
  var env: [String] = []
  @Option(help: ArgumentHelp("Set such a variable to one of the runner's secrets. Repeatable.", valueName: "var=name"))
  var secretEnv: [String] = []
  @Option(help: ArgumentHelp("Remove a variable, as env.NAME or secret-env.NAME. Repeatable.", valueName: "field"))
  var unset: [String] = []
  @Flag(help: "Revert to the configured settings, without code or variables.") var reset = false

  func run() async throws {
    var params: JSONObject = ["name": .string(name)]
    if reset { params["reset"] = true }
    try changes.add(to: &params)
    let node = try NodeConnection.open(client)
    if changes.changesAmounts, !reset {
      let present = try await node.call("runner.get", ["name": .string(name)])
      try changes.addAmounts(to: &params, over: present)
    }
    try await addVariables(to: &params, on: node)
    // With no parameter besides the name there is nothing to change.
    let update = params.count > 1 ? await RunnerUpdate(of: name, on: node) : nil
    let settings = try await node.call(update == nil ? "runner.get" : "runner.update", .object(params))
    update?.report(params, changes.retry, settings: settings)
    if client.json { StandardStreams.out(json: settings) } else { RunnerShow.print(settings) }
    StandardStreams.warn(settings["warnings"]?.strings ?? [])
    if !client.json { changes.noteSingleNode(name, settings) }
    if update?.changesRelease(to: settings) == true {
      try await ServiceProgress.follow(servicesOf: name, at: node, isQuiet: client.json)
    }
  }

  private func addVariables(to params: inout JSONObject, on node: NodeConnection) async throws {
    let removals = try UnsetFields(unset, among: RunnerVariables.fields)
    if env.isEmpty, secretEnv.isEmpty, unset.isEmpty { return }
    var variables = reset ? [:] : try await node.call("runner.get", ["name": .string(name)]).objectValue ?? [:]
    try removals.remove(from: &variables, of: "runner \(name)")
    variables["env_vars"] = .object(try JobFlags.variables(env, over: variables["env_vars"]?.objectValue ?? [:]))
    try variables.add(secretEnv, to: "secret_env", flag: "--secret-env", form: "VAR=NAME")
    for field in RunnerVariables.fields { params[field] = variables[field] ?? .object([:]) }
  }
}
