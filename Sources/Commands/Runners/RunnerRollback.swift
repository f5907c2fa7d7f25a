import ArgumentParser
import JSONRPC
import Terminal

/// `hero-supervisor runner rollback`
struct RunnerRollback: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "rollback", abstract: "Return a runner's jobs and services to its previous code and variables.",
    discussion: """
      No migration runs or is undone, and schedules and templates stay as they are.
      A second rollback returns to the newer release. If a deployment is unfinished,
      the command only ends that one.

      EXAMPLES
        hero-supervisor runner rollback shop
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The runner name.", completion: .runnerName) var name: String
  @OptionGroup var progress: ServiceProgress

  func run() async throws {
    let node = try NodeConnection.open(client)
    let settings = try await node.call("runner.rollback", ["name": .string(name)])
    let release = settings["release"].map { "runs release \($0.cell)" } ?? "has no release"
    StandardStreams.out(client.json ? settings.pretty() : "runner \(name) \(release)\n")
    if !progress.noWait { try await ServiceProgress.follow(servicesOf: name, at: node, isQuiet: client.json) }
  }
}
