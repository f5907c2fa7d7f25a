import ArgumentParser
import JSONRPC
import Terminal

struct ClusterDrain: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "drain", abstract: "Move a node's runners to its peers, and place no new ones on it.",
    discussion: """
      Queued jobs move with their runners; running jobs finish where they are. The
      node stays a member and serves the API; --undo lets it accept runners again.
      Its services stop or move to a peer after its jobs. Requires an admin key.

      EXAMPLES
        hero-supervisor cluster drain node-2
        hero-supervisor cluster drain node-2 --wait --timeout 1h
        hero-supervisor cluster drain node-2 --undo
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The node name.", completion: .nodeName) var node: String
  @Flag(help: "Let the node accept runners again.") var undo = false
  @Flag(help: "Wait until no job runs on the node, and show progress.") var wait = false
  @Flag(help: "Like --wait, but also require that its healthy, unpinned services work on other nodes.")
  var waitServices = false
  @Option(help: ArgumentHelp("Stop waiting after this time, with exit status 124.", valueName: "duration"))
  var timeout: TimeSpan?

  func validate() throws {
    if wait || waitServices, undo { throw ValidationError("pass either --wait or --undo, not both") }
    if timeout != nil, !wait, !waitServices { throw ValidationError("--timeout needs --wait") }
    if timeout?.seconds == 0 { throw ValidationError("--timeout must be more than 0") }
  }

  func run() async throws {
    guard wait || waitServices else {
      return try await client.perform(
        "node.drain", ["node": .string(node), "undo": .bool(undo)],
        confirmation: undo ? "\(node) accepts runners again" : "drained \(node)")
    }
    let connection = try NodeConnection.open(client)
    let progress = NodeProgress(connection, node: node, showing: [.runners, .running, .queued], timeout: timeout)
    let before = try await statusBeforeDrain(progress, connection)
    progress.show(before)
    let services = before["services"]?.elements ?? []
    let stranded = services.compactMap { service in
      service["obstacle"]?.stringValue.map { "no other node can run service \(service[cell: "name"]) (\($0))" }
    }
    if waitServices, !stranded.isEmpty {
      throw CommandFailure.failed(
        stranded.joined(separator: "\n"), hints: ["nothing was changed; correct that, or drain with --wait instead"])
    }
    StandardStreams.warn(stranded)
    _ = try await progress.call("node.drain")
    let status = try await progress.follow("node.status", pausing: .milliseconds(250)) {
      (status) throws(CommandFailure) in
      if status["state"] == "failed" || status["state"] == "left" {
        throw .failed("\(node) went down before its jobs had finished")
      }
      if status["state"] != "decommissioned", status["draining"] != .bool(true) {
        throw .failed("the drain of \(node) was undone, or the node has restarted")
      }
      return status["idle"] == .bool(true)
    }
    let arrivals = services.filter { $0["obstacle"]?.stringValue == nil }.map {
      ServiceArrival(name: $0[cell: "name"], origin: node, node: connection)
    }
    if waitServices { try await require(arrivals, progress) } else { await warn(about: arrivals) }
    StandardStreams.out(client.json ? status.pretty() : "drained \(node)\n")
  }

  /// Tells what has to move.
  private func statusBeforeDrain(_ progress: NodeProgress, _ connection: NodeConnection) async throws(CommandFailure)
    -> JSON
  {
    if !waitServices {
      // It waits for all nodes, and a mere warning must not use up the timeout.
      let limit = Duration.milliseconds(min(2000, (timeout?.milliseconds ?? .max) / 4))
      let params: JSON = ["node": .string(node), "services": true]
      if let status = try? await connection.silent.call("node.status", params, timeout: limit) { return status }
    }
    return try await progress.call("node.status", with: waitServices ? ["services": true] : [:])
  }

  private func require(_ arrivals: [ServiceArrival], _ progress: NodeProgress) async throws(CommandFailure) {
    var troubles: [String] = []
    for arrival in arrivals {
      let trouble = try await arrival.wait { () throws(CommandFailure) in
        try progress.checkTime(waitingFor: "service \(arrival.name)")
      }
      if let trouble { troubles.append(trouble) }
    }
    if troubles.isEmpty { return }
    throw .failed(
      troubles.joined(separator: "\n"),
      hints: ["\(node) stays drained; `hero-supervisor cluster drain \(shellWord(node)) --undo` lets services return"])
  }

  /// Shutdown scripts rely on the exit status of `--wait`, so nothing here fails or waits long.
  private func warn(about arrivals: [ServiceArrival]) async {
    if arrivals.isEmpty { return }
    let listed = try? await arrivals[0].node.silent.call("service.list", [:], timeout: .seconds(5))
    let services = Dictionary((listed?.elements ?? []).map { ($0[cell: "name"], $0) }) { $1 }
    let troubles = arrivals.compactMap { arrival in services[arrival.name].flatMap(arrival.trouble) }
    StandardStreams.warn(troubles.map { "\($0); --wait-services waits for it" })
  }
}
