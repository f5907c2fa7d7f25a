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

      --wait exits with 1 if a service that should move does not work on another
      node. The node is drained all the same.

      EXAMPLES
        hero-supervisor cluster drain node-2
        hero-supervisor cluster drain node-2 --wait --timeout 1h
        hero-supervisor cluster drain node-2 --undo
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The node name.", completion: .nodeName) var node: String
  @Flag(help: "Let the node accept runners again.") var undo = false
  @Flag(help: "Wait until no job runs on the node, and its healthy, unpinned services work on other nodes.")
  var wait = false
  @Flag(help: "Like --wait, but change nothing if a service has nowhere to go.") var waitServices = false
  @Flag(help: "With --wait: wait only for the jobs.") var noWaitServices = false
  @Option(help: ArgumentHelp("Stop waiting after this time, with exit status 124.", valueName: "duration"))
  var timeout: TimeSpan?

  func validate() throws {
    if wait || waitServices, undo { throw ValidationError("pass either --wait or --undo, not both") }
    if noWaitServices, waitServices { throw ValidationError("pass either --wait-services or --no-wait-services") }
    if noWaitServices, !wait { throw ValidationError("--no-wait-services needs --wait") }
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
    let before = try await progress.call("node.status", with: noWaitServices ? [:] : ["services": true])
    progress.show(before)
    let services = before["services"]?.elements ?? []
    let stranded = services.compactMap { service in
      service["obstacle"]?.stringValue.map { "no other node can run service \(service[cell: "name"]) (\($0))" }
    }
    if waitServices, !stranded.isEmpty {
      throw CommandFailure.failed(
        stranded.joined(separator: "\n"), hints: ["nothing was changed; correct that, or drain with --wait instead"])
    }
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
    try await require(arrivals, besides: stranded, progress)
    StandardStreams.out(client.json ? status.pretty() : "drained \(node)\n")
  }

  /// - Parameter stranded: why other services cannot move at all.
  private func require(_ arrivals: [ServiceArrival], besides stranded: [String], _ progress: NodeProgress)
    async throws(CommandFailure)
  {
    var troubles = stranded
    for arrival in arrivals {
      let trouble = try await arrival.wait { () throws(CommandFailure) in
        try progress.checkTime(waitingFor: "service \(arrival.name)")
      }
      if let trouble { troubles.append(trouble) }
    }
    if troubles.isEmpty { return }
    throw .failed(
      troubles.joined(separator: "\n"),
      hints: [
        "\(node) stays drained; `hero-supervisor cluster drain \(shellWord(node)) --undo` lets services return",
        "--no-wait-services waits only for the jobs",
      ])
  }
}
