import ArgumentParser
import JSONRPC
import Terminal

struct ClusterRebalance: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "rebalance", abstract: "Spread the queues evenly over the nodes, with the fewest moves.",
    discussion: """
      A queue goes to its configured node (runners[].node), or else to one that fits
      its labels best. Drained nodes get none. Running jobs finish where they are.
      Services on one node follow their queue unless they are pinned. Requires an
      admin key.

      EXAMPLES
        hero-supervisor cluster rebalance --dry-run
        hero-supervisor cluster rebalance
      """)

  @OptionGroup var client: ClientOptions
  @Flag(name: [.long, .customShort("n")], help: "List the moves without making them.") var dryRun = false

  func run() async throws {
    let result = try await client.call("cluster.rebalance", ["dry_run": .bool(dryRun)])
    let moves = result["moves"]?.elements ?? []
    func describe(_ move: JSON) -> String {
      let services = (move["services"]?.elements ?? []).map(\.cell)
      let followers = services.isEmpty ? "" : ", with the service\(services.count == 1 ? "" : "s") "
      return "\(move[cell: "queue"]) from \(move[cell: "from"]) to \(move[cell: "to"])"
        + followers + services.joined(separator: ", ")
    }
    let lines = moves.filter { $0["error"] == nil }.map { "\(dryRun ? "would move" : "moved") \(describe($0))\n" }
    StandardStreams.out(client.json ? result.pretty() : moves.isEmpty ? "the queues are balanced\n" : lines.joined())
    let failures = moves.compactMap { move in move["error"].map { "\(describe(move)): \($0[cell: "message"])" } }
    guard failures.isEmpty else {
      throw CommandFailure.failed(
        "could not move \(failures.count) of \(counted(moves.count, "queue"))", hints: failures)
    }
  }
}
