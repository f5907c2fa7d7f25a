import ArgumentParser
import JSONRPC
import Terminal

/// `hero-supervisor runner history`
struct RunnerHistory: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "history", abstract: "List a runner's deployments, or show one.",
    discussion: """
      A runner keeps its last ten deployments, and its last ten successful ones.

      EXAMPLES
        hero-supervisor runner history shop
        hero-supervisor runner history shop 12
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The runner name.", completion: .runnerName) var name: String
  @Argument(help: "The deployment to show, with its changes, its error and the output of before_update.")
  var number: Int?

  func run() async throws {
    let all = try await client.call("deployment.list", ["runner": .string(name), "limit": 100])
    guard let number else {
      if client.json { return StandardStreams.out(json: all) }
      let header = ["NUMBER", "STARTED", "BY", "COMMIT", "RELEASE", "OUTCOME", "CHANGES"]
      let table = Table(header, rightAligned: ["NUMBER"], rows: all.elements.map(row))
      return StandardStreams.out(table: table.rendered(dropping: ["CHANGES", "RELEASE"]))
    }
    guard let deployment = all.elements.first(where: { part(of: $0)["number"] == .int(Int64(number)) }) else {
      throw CommandFailure(
        message: "runner \(quoted(name)) has no deployment \(number) in its history",
        hints: ["`hero-supervisor runner history \(shellWord(name))` lists them"], status: .refused)
    }
    if client.json { StandardStreams.out(json: deployment) } else { StandardStreams.out(details(of: deployment)) }
  }

  private func part(of deployment: JSON) -> JSON {
    deployment["runners"]?.elements.first { $0[cell: "name"] == name } ?? .null
  }

  private func row(_ deployment: JSON) -> [String] {
    let part = part(of: deployment)
    let changes = (deployment["changes"]?.elements ?? []).map { $0.cells("kind", "name").joined(separator: " ") }
    let commit = deployment["commit"]?.stringValue.map {
      String($0.prefix(12)) + ($0.count > 12 && $0.hasSuffix("+dirty") ? "+dirty" : "")
    }
    return [
      part[cell: "number"], deployment["started_at"].map { "\(ShortTime.since($0)) ago" } ?? "-",
      deployment[cell: "by"],
      commit ?? "-", part[cell: "release"], Self.outcome(of: deployment),
      deployment["kind"] == "rollback" ? rollback(part) : listing(changes, atMost: 3),
    ]
  }

  private func rollback(_ part: JSON) -> String { "rollback" + (part["restores"]?.intValue.map { " to \($0)" } ?? "") }

  /// The step, while it runs.
  private static func outcome(of deployment: JSON) -> String {
    deployment["outcome"]?.stringValue ?? String(deployment[cell: "step"].prefix { $0 != "_" })
  }

  private func details(of deployment: JSON) -> String {
    let part = part(of: deployment)
    let kind = deployment["kind"] == "rollback" ? rollback(part) : deployment[cell: "kind"]
    let facts = [
      ("number", part[cell: "number"]), ("kind", kind), ("by", deployment[cell: "by"]),
      ("commit", deployment[cell: "commit"]), ("started at", deployment[cell: "started_at"]),
      ("ended at", deployment[cell: "ended_at"]), ("release", part[cell: "release"]),
      ("previous release", part[cell: "previous_release"]), ("outcome", Self.outcome(of: deployment)),
    ]
    var lines = facts.map { "\($0.0): \($0.1.printable())" }
    func add(_ title: String, _ texts: [String]) {
      if !texts.isEmpty { lines += ["\(title):"] + texts.map { "  \($0.printable())" } }
    }
    add(
      "changes",
      (deployment["changes"]?.elements ?? []).map { $0.cells("action", "kind", "name").joined(separator: " ") })
    add("error", (deployment["error"]?.stringValue ?? "").split(whereSeparator: \.isNewline).map(String.init))
    add("notes", deployment["notes"]?.strings ?? [])
    if let migration = part["migration"], !migration.isNull {
      lines +=
        ["before_update on \(migration[cell: "node"]): \(migration[cell: "state"])"]
        + DeploymentWatch.output(of: migration)
    }
    return lines.map { "\($0)\n" }.joined()
  }
}
