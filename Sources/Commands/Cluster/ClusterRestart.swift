import ArgumentParser
import JSON
import JSONRPC
import NodeSettings
import Terminal

struct ClusterRestart: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "restart", abstract: "Restart nodes in place, without stopping their jobs and services.",
    discussion: """
      Each node checks the installed program and its configuration, then runs them.
      Nodes restart one at a time, and the command stops at the first that fails.
      It exits with 1 if the check or the restart fails, and with 4 if the change
      needs a full restart. Requires an admin key.

      EXAMPLES
        hero-supervisor cluster restart node-2
        hero-supervisor cluster restart --all
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The node name.", completion: .nodeName) var node: String?
  @Flag(help: "Restart all nodes that are up.") var all = false
  @Flag(help: "Restart this machine's node, or the one at --endpoint.") var local = false

  /// Longer than a node's guard allows a restart to take.
  private static let patience = Duration.seconds(60)

  func validate() throws {
    guard [node != nil, all, local].count(where: \.self) == 1 else {
      throw ValidationError("pass one of a node's name, --all and --local")
    }
  }

  func run() async throws {
    var options = client
    if local, options.endpoint.isEmpty {
      options.endpoint = ["unix:\(DataDirectory.socket(in: DataDirectory.standard(environment: processEnvironment())))"]
    }
    let connection = try NodeConnection.open(options)
    let names = try await targets(connection)
    var reports = JSONObject()
    defer { if client.json { StandardStreams.out(JSON.object(reports).pretty()) } }
    for (index, name) in names.enumerated() {
      do throws(CommandFailure) {
        let report = try await restart(name, connection)
        reports[name] = report
        let facts = ["version", "jobs", "copies"].map { report[$0]?.cell ?? "" }
        if client.json { continue }
        StandardStreams.out(
          "restarted \(name): version \(facts[0]), jobs kept: \(facts[1]), service copies kept: \(facts[2])\n")
      } catch {
        var failure = error
        if error.code == ErrorCode.wrongState { failure.status = .failed }
        if error.code == ErrorCode.conflict {
          failure.hints = ["drain it if its jobs must finish, then run there: systemctl restart hero-supervisor"]
        }
        if index + 1 < names.count {
          failure.hints.append("not tried: \(names[(index + 1)...].joined(separator: ", "))")
        }
        throw failure
      }
    }
  }

  private func targets(_ connection: NodeConnection) async throws(CommandFailure) -> [String] {
    if let node { return [node] }
    if local { return [try await connection.call("cluster.status", .array([]))["node"]?.cell ?? ""] }
    return try await connection.call("cluster.members", .array([])).elements.compactMap { member in
      let name = member["name"]?.cell ?? ""
      guard Self.isDown(member) else { return name }
      StandardStreams.error("warning: \(name) is down, and was skipped\n")
      return nil
    }
  }

  private static func isDown(_ member: JSON) -> Bool { member["state"] != "alive" && member["state"] != "suspect" }

  private func restart(_ name: String, _ connection: NodeConnection) async throws(CommandFailure) -> JSON {
    let params: JSON = ["node": .string(name)]
    let id = try await connection.call("node.restart", params)["id"]
    let hints = ["see its log; jobs that it ran are handled as after a crash"]
    let deadline = ContinuousClock.now + Self.patience
    while deadline > .now {
      try? await connection.loop.sleep(for: .milliseconds(50))
      let status: JSON
      do { status = try await connection.silent.call("node.status", params, timeout: .seconds(15)) } catch {
        // The new configuration may lack the key. Other errors are to be expected until the node is ready.
        if error.code == ErrorCode.unauthorized { throw error }
        continue
      }
      guard !Self.isDown(status), let report = status["restart"] else {
        throw .failed("\(name) went down during its restart", hints: hints)
      }
      guard report["id"] == id else { throw .failed("\(name) was restarted again by another client") }
      if let error = report["error"] {
        let outcome = report["state"] == "done" ? "has restarted, but" : "continues with its former program:"
        throw .failed("\(name) \(outcome) \(error.cell)")
      }
      if report["state"] == "done" { return report }
    }
    throw .failed("\(name) did not return from its restart", hints: hints)
  }
}
