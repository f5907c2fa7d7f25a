import ArgumentParser
import JSONRPC
import Supervisor
import Terminal

/// `hero-supervisor cluster top`: the load of each node.
struct ClusterTop: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "top", abstract: "Show a live view of the nodes, sorted by load.",
    discussion: """
      LOAD is the share of busy slots, QUEUED the backlog of the node's queues, and
      FAILED their jobs that failed or timed out in the last minute, wherever they
      ran. Nodes that are not alive come first, then the busiest. Ctrl-C exits. If
      standard output is not a terminal, it prints once. Where jobs declare resources,
      LOAD counts their CPUs, and a second table shows what is in use.

      EXAMPLES
        hero-supervisor cluster top
        hero-supervisor cluster top --json | jq -r '.[] | select(.load > 0.9).node'
      """)

  @OptionGroup var client: ClientOptions
  @OptionGroup var partial: PartialFlag

  func run() async throws {
    let node = try NodeConnection.open(client)
    var failures = RecentFailures()
    guard Screen.isTerminal, !client.json else {
      let events = try await node.call("events.list", ["limit": 1000, "kinds": ["job.failed", "job.timeout"]])
      failures.add(events["events"]?.elements ?? [])
      let (nodes, missing) = try await loads(node, failures.count(now: .now))
      StandardStreams.out(client.json ? JSON.array(nodes.map(\.json)).pretty() : NodeLoad.table(nodes))
      return try partial.check(missing)
    }
    try await Watch(node: node).run { (events) throws(CommandFailure) in
      failures.add(events)
      let (nodes, missing) = try await loads(node.silent, failures.count(now: .now))
      return (missing.text() ?? "") + NodeLoad.table(nodes)
    }
  }

  private func loads(_ node: NodeConnection, _ failures: [String: Int]) async throws(CommandFailure) -> (
    [NodeLoad], MissingMembers
  ) {
    let members = try await node.call("cluster.members", .array([]))
    let runners = try await node.answer(to: "get_all_runner_status", .array([]))
    let slots = try await node.silent.call("cluster.slots", .array([]))
    return (
      NodeLoad.list(members: members, runners: runners.result, slots: slots, failures: failures),
      MissingMembers(runners)
    )
  }
}

/// The jobs that failed or timed out in the last minute.
struct RecentFailures {
  private struct Failure: Hashable {
    let job: JSON?
    let node: String
    let at: Timestamp
  }
  /// A set, because events are read again after a failed poll.
  private var all: Set<Failure> = []

  /// - Parameter events: events from `events.list`.
  mutating func add(_ events: [JSON]) {
    for event in events where event["event"] == "job.failed" || event["event"] == "job.timeout" {
      guard let node = event["node"]?.stringValue, let at = event["at"]?.stringValue.flatMap(Timestamp.init(rfc3339:))
      else { continue }
      all.insert(Failure(job: event["job"], node: node, at: at))
    }
  }

  /// Discards failures older than a minute and counts the rest by node.
  mutating func count(now: Timestamp) -> [String: Int] {
    all = all.filter { $0.at.milliseconds > now.milliseconds - 60_000 }
    return all.reduce(into: [:]) { $0[$1.node, default: 0] += 1 }
  }
}

/// One node's workload: a row of `cluster top`.
struct NodeLoad: Equatable {
  let node: String
  let state: String
  var runners = 0
  /// How many jobs the node may execute at once.
  var slots = 0
  var running = 0
  var queued = 0
  /// The jobs that failed or timed out in the last minute.
  var failures = 0
  /// The total and the use of each resource; empty if the node does not report them.
  var resources = JSONObject()
  var enforcesMemory = false

  var load: Double {
    let share: Double = slots == 0 ? 0 : Double(running) / Double(slots)
    guard let cpus = resources["cpus"], let used = cpus["used"]?.doubleValue, let total = cpus["total"]?.doubleValue,
      used > 0
    else { return share }
    return min(1, max(share, used / total))
  }

  /// - Parameters:
  ///   - members: the result of `cluster.members`.
  ///   - runners: the result of `get_all_runner_status`.
  ///   - slots: the result of `cluster.slots`.
  static func list(members: JSON, runners: JSON, slots: JSON = .array([]), failures: [String: Int]) -> [NodeLoad] {
    var nodes: [String: NodeLoad] = [:]
    for member in members.elements {
      let name = member[cell: "name"]
      let isDraining = member["draining"] == .bool(true) && member["state"] == "alive"
      nodes[name] = NodeLoad(node: name, state: isDraining ? "draining" : member[cell: "state"])
    }
    // All runners of a queue report the same backlog, so count it once.
    var queues: Set<[String]> = []
    for runner in runners.elements {
      func number(_ name: String) -> Int { Int(runner[name]?.intValue ?? 0) }
      let name = runner[cell: "node"]
      var node = nodes[name] ?? NodeLoad(node: name, state: "-")
      node.runners += 1
      node.slots += number("concurrency")
      node.running += number("running")
      if queues.insert([name, runner["queue"]?.cell ?? ""]).inserted { node.queued += number("queued") }
      nodes[name] = node
    }
    for usage in slots.elements where usage["capped"] == .bool(true) {
      nodes[usage[cell: "node"]]?.slots = Int(usage["limit"]?.intValue ?? 0)
      nodes[usage[cell: "node"]]?.running = Int(usage["used"]?.intValue ?? 0)
    }
    for usage in slots.elements {
      nodes[usage[cell: "node"]]?.resources = usage["resources"]?.objectValue ?? JSONObject()
      nodes[usage[cell: "node"]]?.enforcesMemory = usage["memory_enforced"]?.boolValue ?? false
    }
    for (name, count) in failures { nodes[name]?.failures = count }
    return nodes.values.sorted { a, b in
      if a.isAlive != b.isAlive { return b.isAlive }
      if a.load != b.load { return a.load > b.load }
      return a.queued == b.queued ? a.node < b.node : a.queued > b.queued
    }
  }

  private var isAlive: Bool { state == "alive" || state == "draining" }

  var json: JSON {
    var object: JSONObject = [
      "node": .string(node), "state": .string(state), "runners": .int(Int64(runners)), "slots": .int(Int64(slots)),
      "running": .int(Int64(running)), "load": .double(load), "queued": .int(Int64(queued)),
      "failed_last_minute": .int(Int64(failures)),
    ]
    if !resources.isEmpty {
      object["resources"] = .object(resources)
      object["memory_enforced"] = .bool(enforcesMemory)
    }
    return .object(object)
  }

  /// Renders the table for 80 columns, truncating long node names.
  static func table(_ nodes: [NodeLoad]) -> String {
    let rows = nodes.map { node -> [String] in
      [
        node.node.printable().cut(toWidth: 20), node.state, "\(Int((node.load * 100).rounded()))%", "\(node.running)",
        "\(node.slots)", "\(node.queued)", "\(node.failures)", "\(node.runners)",
      ]
    }
    let numbers = ["LOAD", "RUNNING", "SLOTS", "QUEUED", "FAILED", "RUNNERS"]
    let table = Table(["NODE", "STATE"] + numbers, rightAligned: Set(numbers), rows: rows)
    func sum(_ value: (NodeLoad) -> Int) -> Int { nodes.reduce(0) { $0 + value($1) } }
    let counts =
      "\(counted(nodes.count, "node")), \(sum(\.running)) running, \(sum(\.queued)) queued, "
      + "\(sum(\.failures)) failed in the last minute"
    return "\(counts)\n\n\(table.rendered)\(ResourceTable.text(nodes))"
  }
}
