import ArgumentParser
import JSONRPC
import Terminal

/// `hero-supervisor runner rollback`
struct RunnerRollback: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "rollback", abstract: "Return a runner to an earlier deployment.",
    discussion: """
      It restores the code, variables, settings, services, schedules and templates.
      No migration runs or is undone. A later rollback goes further back. If a
      deployment is running or halted, the command undoes that one instead, but it
      only follows a running rollback.

      EXAMPLES
        hero-supervisor runner rollback shop
        hero-supervisor runner rollback shop --to 12
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The runner name.", completion: .runnerName) var name: String
  @Option(
    help: ArgumentHelp(
      "A successful deployment from `runner history`. (default: the one before the current)", valueName: "number"))
  var to: Int?
  @Option(help: ArgumentHelp("Undo this running or halted deployment, or else change nothing.", valueName: "number"))
  var undo: Int?
  @OptionGroup var progress: ServiceProgress

  func validate() throws {
    if to != nil, undo != nil { throw ValidationError("Use either --to or --undo.") }
  }

  func run() async throws {
    let node = try NodeConnection.open(client)
    var params: JSONObject = ["name": .string(name)]
    if let to { params["to"] = .int(Int64(to)) }
    if let undo { params["undo"] = .int(Int64(undo)) }
    var (watch, result) = (DeploymentWatch(at: node), JSON.null)
    let deployment = try await watch.run(waits: !progress.noWait) {
      let begun = try await node.call("runner.rollback", .object(params))
      // If another rollback comes first and ends, a repeated call must not go further back.
      if begun["undoes"] == false, let target = begun["deployment"]?["runners"]?[0]?["restores"], !target.isNull {
        params["to"] = target
      }
      return begun
    } accepted: {
      result = $0
    }
    if let deployment, progress.noWait {
      let number = deployment["runners"]?.elements.first { $0[cell: "name"] == name }?[cell: "number"] ?? ""
      return StandardStreams.out(
        client.json ? result.pretty() : "runner \(name) is rolling back (deployment \(number))\n")
    }
    if let deployment {
      // The deployment that it has undone ends as failed.
      let isUndone = deployment["outcome"] == "failed" && result["undoes"] == true
      if !isUndone, let failure = DeploymentWatch.failure(of: deployment) { throw failure }
      for note in deployment["notes"]?.strings ?? [] { StandardStreams.error("\(note.printable())\n") }
      var settings = try await node.poll("runner.get", ["name": .string(name)]).objectValue ?? [:]
      settings["deployment"] = deployment
      result = .object(settings)
    }
    let release = result["release"].map { "runs release \($0.cell)" } ?? "has no release"
    StandardStreams.out(client.json ? result.pretty() : "runner \(name) \(release)\n")
    if !progress.noWait { try await ServiceProgress.follow(servicesOf: name, at: node, isQuiet: client.json) }
  }
}
