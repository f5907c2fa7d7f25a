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
  @Option(help: ArgumentHelp("Stop waiting after this time, with exit status 124.", valueName: "duration"))
  var timeout: TimeSpan?

  func validate() throws {
    if wait, undo { throw ValidationError("pass either --wait or --undo, not both") }
    if timeout != nil, !wait { throw ValidationError("--timeout needs --wait") }
    if timeout?.seconds == 0 { throw ValidationError("--timeout must be more than 0") }
  }

  func run() async throws {
    guard wait else {
      return try await client.perform(
        "node.drain", ["node": .string(node), "undo": .bool(undo)],
        confirmation: undo ? "\(node) accepts runners again" : "drained \(node)")
    }
    let progress = NodeProgress(
      try NodeConnection.open(client), node: node, showing: [.runners, .running, .queued], timeout: timeout)
    do throws(CommandFailure) {
      // Shows what has to move, and fails before the drain if it could not be awaited.
      progress.show(try await progress.call("node.status"))
    } catch {
      guard error.code == ErrorCode.methodNotFound else { throw error }
      throw CommandFailure.failed("--wait needs an upgraded node", hints: ["name one with --endpoint"])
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
    StandardStreams.out(client.json ? status.pretty() : "drained \(node)\n")
  }
}
