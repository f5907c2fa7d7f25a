import ArgumentParser
import JSONRPC
import Terminal

struct ClusterForget: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "forget", abstract: "Remove a node that has failed or left from the member list.",
    discussion: """
      Until then, nodes list it, and assume that it may hold any job that they cannot
      find. Afterwards such a job is reported as not found. With SQLite, the command
      shows what is lost, and asks unless the node had no unfinished jobs.
      `cluster decommission` loses no job.

      An active member cannot be forgotten; a forgotten node that returns becomes a
      member again. Requires an admin key.

      With PostgreSQL, the jobs and services of a silent node wait for its lease, and
      --dead ends that lease after 15 s of silence. With SQLite, --dead removes the
      node's vote without a majority. Use it only if the machine is off:
      if the node is merely cut off, they run twice at the same time.

      EXAMPLES
        hero-supervisor cluster forget node-9 --dry-run
        hero-supervisor cluster forget node-9
        hero-supervisor cluster forget node-9 --dead
        hero-supervisor cluster forget --gone
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The node name.", completion: .nodeName) var node: String?
  @Flag(help: "Forget every member that has failed or left.") var gone = false
  @Flag(help: "Declare that its machine is off, and end its lease.") var dead = false
  @Flag(name: [.long, .customShort("n")], help: "Only print what would be lost.") var dryRun = false

  @Flag(name: [.long, .customShort("y")], help: "Do not ask, even if unfinished jobs are lost.") var yes = false

  func validate() throws {
    if node == nil, !gone { throw ValidationError("Missing expected argument '<node>', or --gone") }
    if node != nil, gone { throw ValidationError("pass either a node or --gone, not both") }
    if dead, gone { throw ValidationError("--dead needs the name of a node, not --gone") }
  }

  func run() async throws {
    let connection = try NodeConnection.open(client)
    if let node {
      try await confirmLoss(on: node, connection)
      let result = try await forget(node, connection)
      if client.json { StandardStreams.out(json: result) }
      return
    }
    let members = try await connection.call("cluster.members", .array([])).elements
    let names = members.filter { $0["state"] == "failed" || $0["state"] == "left" }.map { $0[cell: "name"] }
    for name in names { try await confirmLoss(on: name, connection) }
    for name in names { _ = try await forget(name, connection) }
    if client.json { StandardStreams.out(json: JSON(strings: names)) }
    if names.isEmpty { StandardStreams.error("no member has failed or left\n") }
  }

  /// Reports the outcome, unless JSON is wanted.
  /// - Returns: the response to print as JSON.
  private func forget(_ node: String, _ connection: NodeConnection) async throws -> JSON {
    let params: JSON = ["node": .string(node)]
    if dryRun {
      let status = try await connection.call("node.status", params)
      guard status["state"] != "alive", status["state"] != "suspect" else {
        throw CommandFailure(
          message: "node \(node) is a live member",
          hints: ["`hero-supervisor cluster decommission \(shellWord(node))` removes it"],
          status: .refused)
      }
      if !client.json { StandardStreams.out(warning(about: node, status) ?? "forgetting \(node) loses no jobs\n") }
      if dead { warnOfOverlaps(node) }
      return status
    }
    let result =
      dead
      // The wait is intended, so the client need not warn of it.
      ? try await connection.silent.call("cluster.forget", ["node": .string(node), "dead": true])
      : try await connection.call("cluster.forget", params)
    if !client.json { StandardStreams.out("forgot \(node)\n") }
    return result
  }

  private func warnOfOverlaps(_ node: String) {
    StandardStreams.error(
      "warning: --dead ends the lease of \(node.printable()); if that node is still running, its jobs and services "
        + "will run twice at once\n")
  }

  private func confirmLoss(on node: String, _ connection: NodeConnection) async throws {
    if dryRun { return }
    // `cluster.forget` reports any problem, such as a live member.
    let status = try? await connection.silent.call("node.status", ["node": .string(node)], timeout: .seconds(5))
    if dead, status?["state"] != "alive" { warnOfOverlaps(node) }
    guard let status, status["state"] == "failed" || status["state"] == "left",
      let warning = warning(about: node, status)
    else { return }
    StandardStreams.error("warning: \(warning)")
    let counts = status["holds"]?.objectValue.map { holds in ["queued", "running", "in_doubt"].map { holds[$0] ?? 0 } }
    if !yes, !(counts ?? [status["unfinished_jobs"] ?? .null]).allSatisfy({ $0 == 0 }) {
      try Question.requireConsent("Forget \(node.printable())?")
    }
  }

  /// Describes what only the node has; `nil` if that is nothing.
  private func warning(about node: String, _ status: JSON) -> String? {
    let unfinished = status["unfinished_jobs"]?.intValue.map {
      $0 == 0 ? "no unfinished job, but the" : "about \(counted(Int($0), "unfinished job")), and the"
    }
    let loss =
      status["holds"]?.objectValue == nil
      ? "\(unfinished ?? "all queued, running and") finished jobs and undelivered webhook messages on its disk"
      : NodeProgress.describe(NodeProgress.Count.allCases.filter { $0 != .runners }, of: status)
    guard !loss.isEmpty else { return nil }
    return """
      forgetting \(node) loses \(loss)
        their output, history and events are lost too, and jobs that depend on them cannot start
        to keep the jobs, start \(node) and run `hero-supervisor cluster decommission \(shellWord(node))`

      """
  }
}
