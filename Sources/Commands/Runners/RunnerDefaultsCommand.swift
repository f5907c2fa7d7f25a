import ArgumentParser
import JSONRPC
import Terminal

/// `hero-supervisor runner defaults`
struct RunnerDefaultsCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "defaults", abstract: "Change or show the settings that new runners get.",
    discussion: """
      They apply to each runner that a client or `apply` creates from now on, unless
      it names its own. Existing and configured runners keep their settings; change
      them with `runner set`. Without options, shows the defaults. A change needs an
      admin key.

      EXAMPLES
        hero-supervisor runner defaults --workers cluster
        hero-supervisor runner defaults --workers cluster --concurrency 32
        hero-supervisor runner defaults --reset
      """)

  @OptionGroup var client: ClientOptions
  @Option(help: ArgumentHelp("Where their jobs run: local, cluster, remote or both.", valueName: "mode"))
  var workers: String?
  @Option(help: "The maximum number of concurrent jobs of each.") var concurrency: Int?
  @Flag(help: "Clear the earlier defaults.") var reset = false

  func run() async throws {
    var params = JSONObject()
    if reset { params["reset"] = true }
    if let workers { params["workers"] = .string(workers) }
    if let concurrency { params["concurrency"] = .int(Int64(concurrency)) }
    let method = params.members.isEmpty ? "runner.defaults" : "runner.set_defaults"
    let node = try NodeConnection.open(client)
    var before: JSON?
    if !params.isEmpty { before = await node.lookUp("runner.defaults", [:]) }
    let defaults = try await node.call(method, .object(params))
    UpdateReport("runner defaults").print(from: before, to: defaults)
    if client.json { return StandardStreams.out(json: defaults) }
    for (key, value) in defaults.objectValue?.members ?? [] {
      StandardStreams.out("\(key): \(value.isNull ? "not set" : value.cell)\n")
    }
  }
}
