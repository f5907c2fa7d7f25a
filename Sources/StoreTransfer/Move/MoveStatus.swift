import JSONRPC
import Supervisor

/// The result of `store.move`.
package struct MoveStatus: Sendable {
  package enum State: String, Sendable { case planned, waiting, moving, moved, cancelled }

  package struct Node: Sendable {
    package let name: String
    package let jobs: Int
    package var copied = 0
    package var running = 0
    package var transfers = 0
    package var isGivenUp = false
  }

  package let state: State
  package var nodes: [Node] = []
  /// For how long the API is expected to be down.
  package var downtimeSeconds: Int?
  package var warnings: [String] = []

  // Cautious rates; `Benchmarks/store-move` compares the estimate with a real move. All nodes share the database.
  private static let jobsPerSecond = 5000
  private static let bytesPerSecond = 20 << 20
  private static let restartSeconds = 5

  init(_ state: State) { self.state = state }

  /// Describes a move that is not committed yet.
  init(_ state: State, checks: MoveChecks, activity: [MoveReport]) {
    self.state = state
    nodes = zip(checks.members, activity).map {
      Node(name: $0.node.rawValue, jobs: $0.report.jobs, running: $1.running, transfers: $1.transfers)
    }
    downtimeSeconds =
      Self.restartSeconds + max(checks.total(\.jobs) / Self.jobsPerSecond, checks.total(\.bytes) / Self.bytesPerSecond)
    warnings = checks.warnings
  }

  /// Describes a committed move.
  package init(_ state: State, _ ledger: MoveLedger) {
    self.state = state
    for member in ledger.members {
      let isGivenUp = member.stage == .givenUp
      nodes.append(Node(name: member.node.rawValue, jobs: member.jobs, copied: member.copied, isGivenUp: isGivenUp))
      if let problem = member.problem, !member.isDone { warnings.append("\(member.node) tries again: \(problem)") }
      if member.renamed > 0 {
        warnings.append(
          "\(member.renamed) of \(member.node)'s jobs had a duplicate id, and are kept under a derived id")
      }
    }
  }

  package var json: JSON {
    func number(_ value: Int) -> JSON { .int(Int64(value)) }
    let rows = nodes.map { node -> JSON in
      [
        "node": .string(node.name), "jobs": number(node.jobs), "copied": number(node.copied),
        "running": number(node.running), "transfers": number(node.transfers), "given_up": .bool(node.isGivenUp),
      ]
    }
    return [
      "state": .string(state.rawValue), "nodes": .array(rows),
      "downtime_seconds": downtimeSeconds.map(number) ?? .null, "warnings": JSON(strings: warnings),
    ]
  }

  /// Decodes a result; returns `nil` if its state is unknown.
  package init?(_ json: JSON) {
    guard let state = json["state"]?.stringValue.flatMap(State.init(rawValue:)) else { return nil }
    self.state = state
    for row in json["nodes"]?.arrayValue ?? [] {
      func number(_ key: String) -> Int { Int(row[key]?.intValue ?? 0) }
      nodes.append(
        Node(
          name: row["node"]?.stringValue ?? "", jobs: number("jobs"), copied: number("copied"),
          running: number("running"), transfers: number("transfers"), isGivenUp: row["given_up"] == true))
    }
    downtimeSeconds = json["downtime_seconds"]?.intValue.map { Int($0) }
    warnings = json["warnings"]?.strings ?? []
  }
}
