import ArgumentParser
import JSONRPC
import Terminal

struct ClusterDecommission: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "decommission", abstract: "Hand over a node's work and data, and remove it from the cluster.",
    discussion: """
      Drains the node and waits for its running jobs. With SQLite, a peer then gets
      its finished jobs, with their output and history, and its undelivered webhook
      messages. Finally the node leaves the member list and exits.

      If the command is interrupted, the node stays drained; repeat it to continue.
      Requires an admin key.

      EXAMPLES
        hero-supervisor cluster decommission node-2
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The node name.", completion: .nodeName) var node: String
  @Option(help: ArgumentHelp("Stop waiting after this time, with exit status 124.", valueName: "duration"))
  var timeout: TimeSpan?

  func validate() throws {
    if timeout?.seconds == 0 { throw ValidationError("--timeout must be more than 0") }
  }

  func run() async throws {
    let progress = NodeProgress(
      try NodeConnection.open(client), node: node, showing: NodeProgress.Count.allCases, timeout: timeout)
    let status = try await progress.follow("node.decommission", pausing: .zero) { (status) throws(CommandFailure) in
      status["state"] == "decommissioned"
    }
    StandardStreams.out(client.json ? status.pretty() : "decommissioned \(node)\n")
    StandardStreams.error(
      """
      \(node.printable()) still has the cluster's credentials. Wipe its data directory and configuration, including any of:
        cluster.keys ca.key node.key admin.secret secrets.keys postgres.url recovery.json
      If you cannot, rotate them on the remaining nodes.

      """)
  }
}
