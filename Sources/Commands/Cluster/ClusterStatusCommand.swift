import ArgumentParser
import JSONRPC
import Supervisor
import SupervisorAPI
import Terminal

/// `hero-supervisor cluster status`: the state of the cluster, as one node sees it.
struct ClusterStatusCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "status", abstract: "Show the state of the cluster, as one node sees it.",
    discussion: """
      "unreachable" names the members whose data is missing from lists. "health" is
      the node's local health score: 0 is healthy, and higher values lengthen its
      probe timeouts. "handover" counts the jobs that wait to be transferred to the
      new owner of their runner, and those "in doubt": jobs that another node may
      have moved here, and has not confirmed yet. "alone" says why the node has
      reached none of its peers. "isolation" names the members that isolate jobs less
      than their peers, and executors that are exempt from confinement. The
      cluster's problems follow the table; they do not change the exit status.
      "failover" says whether the jobs of a failed node run elsewhere, and "size"
      that the cluster has too many nodes for SQLite. "data" names the oldest release
      that you can go back to, and "replaced" the members that new nodes replaced.

      `hero-supervisor status` also lists failed scheduled runs, and exits with 1 if
      anything needs attention.

      EXAMPLES
        hero-supervisor cluster status
        hero-supervisor cluster status --json | jq -e '.unreachable == []'
      """)

  @OptionGroup var client: ClientOptions

  func run() async throws {
    let node = try NodeConnection.open(client, reportsOutages: true)
    var status = try await node.call("cluster.status", .array([]))
    if let problems = try await Self.problems(node), var fields = status.objectValue {
      fields["problems"] = problems
      status = .object(fields)
    }
    if client.json { return StandardStreams.out(json: status) }
    StandardStreams.out(table: Table(["FIELD", "VALUE"], rows: Self.rows(status).map { [$0, $1] }).rendered)
    for problem in status["problems"]?.elements ?? [] {
      let cells = problem.cells("kind", "subject", "since", "cause", "remedy").map(\.printableBelow)
      StandardStreams.out(
        "\nproblem: \(cells[0]) \(cells[1]), since \(cells[2])\n  cause:  \(cells[3])\n  remedy: \(cells[4])\n")
    }
  }

  /// - Returns: `nil` for a key that may read only the status.
  private static func problems(_ node: NodeConnection) async throws(CommandFailure) -> JSON? {
    do throws(CommandFailure) {
      let answer = try await node.answer(to: "cluster.problems", .array([]))
      MissingMembers(answer).warn(one: "its problems are missing", several: "their problems are missing")
      return answer.result["problems"]
    } catch {
      guard error.code == ErrorCode.unauthorized else { throw error }
      StandardStreams.error("warning: this key may not list the problems\n")
      return nil
    }
  }

  /// Returns the table's rows, with a dash for each value that the node did not report.
  static func rows(_ status: JSON) -> [(String, String)] {
    let members = status["members"]
    let counts = ["alive", "suspect", "failed", "left"].map { "\(members?[$0]?.cell ?? "-") \($0)" }
    let (runners, handover) = (status["runners"] ?? .null, status["handover"] ?? .null)
    let unavailable = runners[cell: "unavailable"]
    let unreachable = status["unreachable"]?.elements.map(\.cell) ?? []
    var rows = [
      ("node", status[cell: "node"]),
      ("cluster", status[cell: "cluster"]),
      ("ready", readiness(status)),
      ("members", counts.joined(separator: ", ")),
      ("runners", "\(runners[cell: "owned"]) here, \(runners[cell: "total"]) total, \(unavailable) unavailable"),
      ("unreachable", unreachable.isEmpty ? "-" : unreachable.joined(separator: ", ")),
      ("health", status[cell: "health"]),
      ("handover", "\(handover[cell: "jobs"]) jobs pending, \(handover[cell: "in_doubt"]) in doubt"),
      ("store", store(status["store"])),
    ]
    if let summary = status["failover"]?["summary"]?.stringValue { rows.append(("failover", summary)) }
    if let warning = status["failover"]?["size_warning"]?.stringValue { rows.append(("size", warning)) }
    if status["paused"] == .bool(true) { rows.append(("paused", RestoreHold.notice)) }
    for name in status["draining"]?.elements ?? [] { rows.append(("draining", name.cell)) }
    for member in status["disks"]?.elements ?? [] { rows.append(("disk", disk(member))) }
    if status["balanced"] == .bool(false) { rows.append(("queues", "uneven; run `hero-supervisor cluster rebalance`")) }
    for link in status["links"]?.elements ?? [] { rows.append(("link", Self.link(link))) }
    for member in status["isolation"]?.elements ?? [] {
      rows += (member["weaker"]?.elements ?? []).map { ("isolation", $0.cell) }
    }
    for member in [NodeIsolation](json: status["isolation"]) {
      for name in member.exposing where member.confinesJobs && member.executors[name] == .unconfined {
        rows.append(("isolation", "\(member.node) does not confine \(name) jobs"))
      }
    }
    if let reason = status["alone"]?.stringValue { rows.append(("alone", reason)) }
    if let release = status["oldest_release"]?.stringValue { rows.append(("data", "for \(release) or later")) }
    let replaced = status["replaced"]?.elements.map(\.cell) ?? []
    if !replaced.isEmpty { rows.append(("replaced", replaced.joined(separator: ", "))) }
    return rows
  }

  /// Describes a connectivity fault between two nodes. Its `missing` field says what fails: `link` for the peer link,
  /// anything else for UDP datagrams.
  private static func link(_ link: JSON) -> String {
    let reason = link["reason"]?.stringValue.flatMap { $0.isEmpty ? nil : ": \($0)" } ?? ""
    let (from, to) = (link[cell: "from"], link[cell: "to"])
    return link["missing"] == "link" ? "none between \(to) and \(from)\(reason)" : "no UDP from \(from) to \(to)"
  }

  /// Says whether each node has a store of its own or all share one, and in that case how long this node's lease lasts.
  private static func store(_ store: JSON?) -> String {
    guard let store, store["shared"] == .bool(true) else { return "local to each node" }
    return "shared, lease for \(store[cell: "lease_remaining_seconds"]) s, schema \(store[cell: "schema"])"
  }

  private static func disk(_ disk: JSON) -> String {
    func size(_ field: String) -> String { disk[field]?.doubleValue.flatMap { Int(exactly: $0) }.map(sizeText) ?? "-" }
    let sizes = "store \(size("store_bytes")), \(size("free_bytes")) of \(size("total_bytes")) free"
    return "\(disk[cell: "node"]): \(sizes)\(disk["full"] == .bool(true) ? "; refuses new work" : "")"
  }

  private static func readiness(_ status: JSON) -> String {
    let reason = status["reason"]?.stringValue.map { ": \($0)" } ?? ""
    return status["ready"]?.boolValue.map { ($0 ? "yes" : "no") + reason } ?? "-"
  }
}
