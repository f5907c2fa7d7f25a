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
        hero-supervisor cluster rebalance --services
      """)

  @OptionGroup var client: ClientOptions
  @Flag(name: [.long, .customShort("n")], help: "List the moves without making them.") var dryRun = false
  @Flag(help: "Instead of queues, spread the services that have no directory or pin. They restart one at a time.")
  var services = false

  func run() async throws {
    if services { return try await spreadServices() }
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
    if let count = result["service_moves"]?.elements.count {
      StandardStreams.error("note: the services are uneven; --services would move \(count) of them\n")
    }
    let failures = moves.compactMap { move in move["error"].map { "\(describe(move)): \($0[cell: "message"])" } }
    guard failures.isEmpty else {
      throw CommandFailure.failed(
        "could not move \(failures.count) of \(counted(moves.count, "queue"))", hints: failures)
    }
  }

  /// Each call makes one move, and the next waits until that service works.
  private func spreadServices() async throws {
    let node = try NodeConnection.open(client)
    var moves: [JSON] = []
    defer {
      if client.json { StandardStreams.out(json: ["moves": .array([]), "service_moves": .array(moves)]) }
    }
    func report(_ move: JSON) {
      moves.append(move)
      if client.json { return }
      let route = "from \(move[cell: "from"]) to \(move[cell: "to"])"
      StandardStreams.out("\(dryRun ? "would move" : "moved") service \(move[cell: "service"]) \(route)\n")
    }
    while true {
      let result = try await node.call("cluster.rebalance", ["dry_run": .bool(dryRun), "services": true])
      let planned = result["service_moves"]?.elements ?? []
      guard let move = planned.first, !dryRun else {
        planned.forEach(report)
        if moves.isEmpty, !client.json { StandardStreams.out("no service can move to a node with fewer\n") }
        return
      }
      let name = move[cell: "service"]
      let isRepeat = moves.contains(move)
      let trouble = try await ServiceArrival(name: name, origin: move[cell: "from"], node: node).wait()
      if let reason = trouble ?? (isRepeat ? "service \(name) does not stay on \(move[cell: "to"])" : nil) {
        throw CommandFailure.failed(
          reason, hints: ["no further service was moved", ServiceProgress.logHint(for: name)])
      }
      report(move)
    }
  }
}
